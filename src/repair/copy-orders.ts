/**
 * How repair, rescues and verifications have another peer copy segments. The peer gets a batch of orders, and
 * hands them to its copier. What has not begun after a few seconds has no result, and is ordered again. So a
 * batch fits any link, and its sender sees the progress and can stop.
 */
import type { Clock } from '../base/clock.ts';
import { WEIGHTS, type Share } from '../base/collections/fair-queue.ts';
import { errorFields, RingloadError } from '../base/errors.ts';
import type { PeerId, JobId } from '../base/ids.ts';
import type { Logger } from '../base/logger.ts';
import { isDiskFull } from '../base/model/reports/disk-shortage.ts';
import { StopController, type StopSignal } from '../base/stop-signal.ts';
import { segmentKeyOf, segmentLengthOf, type SegmentKey } from '../cache/segment-cache.ts';
import type { SegmentCopier } from '../transfer/copier.ts';
import type { Loaded, LoadRequest } from '../transfer/load-request.ts';
import type { CopyOrder, CopyResult, FileSegments, Results } from './repair-network.ts';
import type { FileRef } from '../cache/file-catalog.ts';

/** A peer begins orders for so long, and ends them before the deadline of the call. */
const BEGIN_MS = 3000;
const END_MS = 290_000;
const TOO_SLOW = new RingloadError('deadline_exceeded', `not copied within ${END_MS} ms`);

/** Where copies wait for the same peer, the riskier ones get more of it, and last copies more than any load. */
const SHARES: Readonly<Record<NonNullable<CopyOrder['risk']>, Share>> = {
  last: { id: 'last copies', weight: 16 * WEIGHTS.high },
  pinned: { id: 'pinned copies', weight: WEIGHTS.high },
};
const FETCHES: Share = { id: 'snapshots', weight: WEIGHTS.low };

/** Asks until each order has its result. @throws what `ask` throws */
export async function sendOrders<Order, Result>(
  orders: readonly Order[],
  ask: (orders: readonly Order[]) => Promise<Results<Result>>,
  onResult?: (order: Order, result: Result) => void,
): Promise<void> {
  for (let open = orders; open.length > 0;) {
    const results = await ask(open);
    open = open.filter((order, at) => {
      const result = results[at] ?? null;
      if (result !== null) onResult?.(order, result);
      return result === null;
    });
  }
}

export interface OrderTaker {
  readonly copier: SegmentCopier;
  readonly endpointOf: (peer: PeerId) => string | undefined;
  readonly clock: Clock;
}

type OrderedRequest = LoadRequest & { readonly record: FileRef; readonly at: number };

/** @param copy resolves with a result for each request of a unit */
export async function takeOrders<Result>(
  { copier, endpointOf, clock }: OrderTaker,
  orders: readonly CopyOrder[],
  copy: (unit: readonly OrderedRequest[], signal: StopSignal) => Promise<readonly Result[]>,
): Promise<Results<Result>> {
  const results = orders.map((): Result | null => null);
  const requests = orders.map(
    ({ record, index, sources, isFurther = false, isSparing, isFetch, risk, job }, at) => ({
      record,
      at,
      key: segmentKeyOf(record, index),
      lengthBytes: segmentLengthOf(record, index),
      fileSizeBytes: record.sizeBytes,
      peerEndpoints: sources.flatMap((peer) => endpointOf(peer) ?? []),
      allowUfs: isFetch === true,
      isRepair: true,
      ...(job && { job }),
      isFurther,
      isSparing,
      share: isFetch ? FETCHES : risk && SHARES[risk],
    }),
  );
  let untilMs: number | undefined;
  await copier.inUnits([requests], async (unit) => {
    if (clock.nowMs() > (untilMs ??= clock.nowMs() + BEGIN_MS)) return;
    const stop = new StopController();
    const timer = clock.setTimer(END_MS, () => stop.abort(TOO_SLOW));
    const ends = await copy(unit, stop).finally(() => timer.cancel());
    for (const [position, { at }] of unit.entries()) results[at] = ends[position] ?? null;
  });
  return results;
}

export interface CopyOptions extends OrderTaker {
  /** Whether this peer may store segments of the file now. */
  readonly mayStore: (record: FileRef) => boolean;
  readonly logger: Logger;
  /** Called for each segment that was not on this peer before. */
  readonly onCopied: () => void;
  /** The cache protects what a job has stored. */
  readonly endLease: (key: SegmentKey, job: JobId) => unknown;
  /** Protects segments of snapshots from eviction, as far as they are here. */
  readonly keep: (files: readonly FileSegments[]) => Promise<unknown>;
}

/** Protects those of the segments that belong to snapshots. */
export async function keepCopied(
  { keep }: Pick<CopyOptions, 'keep'>,
  unit: readonly OrderedRequest[],
): Promise<void> {
  const kept = unit.filter(({ record }) => record.space);
  if (kept.length > 0)
    await keep(kept.map(({ record, key }) => ({ record, indexes: [key.index] })));
}

/** Carries out the orders of repair or of a rescue on this peer. */
export function copySegments(
  options: CopyOptions,
  orders: readonly CopyOrder[],
): Promise<Results<CopyResult>> {
  const { copier, mayStore, onCopied, logger } = options;
  const resultOf = ({ request: { key }, outcome }: Loaded<LoadRequest>): CopyResult => {
    if (!(outcome instanceof RingloadError)) {
      if (outcome.own && outcome.filled) onCopied();
      return 'held';
    }
    logger.debug('copy not made', { path: key.path, segment: key.index, ...errorFields(outcome) });
    if (isDiskFull(outcome)) return 'disk-full';
    if (['ufs_changed', 'ufs_not_found'].includes(outcome.code)) return 'gone';
    if (outcome.code.startsWith('ufs_')) return 'store-failed';
    return outcome.code === 'cache_full' ? 'no-room' : 'failed';
  };
  return takeOrders(options, orders, async (unit, signal) => {
    // A file may have been freed while earlier units were copied.
    const wanted = unit.filter(({ record }) => mayStore(record));
    const loaded = await copier.load(wanted, signal);
    for (const { key, job } of wanted) if (job) options.endLease(key, job);
    await keepCopied(options, wanted);
    const results = new Map(loaded.map((end) => [end.request.at, resultOf(end)]));
    return unit.map(({ at }) => results.get(at) ?? 'failed');
  });
}
