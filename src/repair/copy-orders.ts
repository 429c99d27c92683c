/**
 * Copy orders. The first home of a file finds the segments that owners lack and the peers that have
 * them; each owner then copies its segments.
 */
import { homesOf, ownersOfCopies } from '../base/model/copies.ts';
import { withTimeout, type Clock } from '../base/clock.ts';
import { errorFields, toRingloadError } from '../base/errors.ts';
import { WEIGHTS, type Share } from '../base/collections/fair-queue.ts';
import { groupBy } from '../base/collections/group-by.ts';
import type { PeerId } from '../base/ids.ts';
import type { Logger } from '../base/logger.ts';
import { isDiskFull } from '../base/model/disk-shortage.ts';
import { holdersOf, STAND_IN_MAX_COUNT } from '../base/model/stand-ins.ts';
import { isInPart } from '../base/model/part.ts';
import { crossesZones } from '../base/model/placement.ts';
import type { FileRecord } from '../cache/file-catalog.ts';
import { segmentKeyOf, segmentLengthOf } from '../cache/segment-cache.ts';
import type { SegmentLoader } from '../load/fill/segment-loader.ts';
import type { CopyOrder, CopyResult, RepairNetwork } from './repair-network.ts';
import type { RepairPlacement } from '../base/model/repair-placement.ts';

/** Maximum number of segments in one order. Small orders end soon, so the next one can start. */
const ORDER_MAX_COUNT = 8;
/** Peers after the owners that are also asked: after two ring changes they may hold the data. */
const NEIGHBOUR_COUNT = 2;
/** Further sources of a selected peer, in case its first one fails. */
const SPARE_SOURCE_COUNT = 2;

/** Where copies wait for the same peer, the riskier ones get more of it, and last copies more than any load. */
const SHARES: Readonly<Record<NonNullable<CopyOrder['risk']>, Share>> = {
  last: { id: 'last copies', weight: 16 * WEIGHTS.high },
  pinned: { id: 'pinned copies', weight: WEIGHTS.high },
};

/** One copy of a segment. */
interface Step {
  readonly to: PeerId;
  readonly sources: readonly PeerId[];
  /** It begins when the steps of all earlier waves have ended. */
  readonly wave: number;
  readonly isFurther?: boolean;
}

export interface CopyPlan {
  /** In the order of their waves. */
  readonly orders: readonly (CopyOrder & Step)[];
  /** Number of segments that no responding peer holds. */
  readonly missingCount: number;
  /** True when a peer that may matter did not respond: the file has to be checked again. */
  readonly isWaiting: boolean;
  /** By index, the holders of the segments for whose owners others stand in. */
  readonly displaced: ReadonlyMap<number, readonly PeerId[]>;
}

interface WantedSegment {
  readonly index: number;
  readonly owners: readonly PeerId[];
  /** All peers that may hold the segment, owners first. */
  readonly candidates: readonly PeerId[];
}

/** What each peer holds of the segments it was asked about. No entry: it did not respond. */
type HeldByPeer = Map<PeerId, ReadonlySet<number>>;

export function segmentCountOf(record: FileRecord): number {
  return Math.ceil(record.sizeBytes / record.segmentSizeBytes);
}

/** Bytes of all segments of an order. */
export function bytesOf({ record, indexes }: CopyOrder): number {
  return indexes.reduce((sum, index) => sum + segmentLengthOf(record, index), 0);
}

/**
 * The files of one segment that all their owners hold. Each owner is asked once for all of them: a
 * request for each small file would cost as much as its load did.
 */
export async function placedAmong(
  records: readonly FileRecord[],
  placement: RepairPlacement,
  network: RepairNetwork,
): Promise<ReadonlySet<FileRecord>> {
  const placed = new Set(
    records.filter((record) => segmentCountOf(record) === 1 && record.part === undefined),
  );
  const byOwner = groupBy(placed, (record) => homesOf(placement, record.path, record));
  await Promise.all(
    [...byOwner].map(async ([owner, owned]) => {
      const keys = owned.map((record) => segmentKeyOf(record, 0));
      const held = placement.isReachable(owner)
        ? await network.holds(owner, keys).catch(() => [])
        : [];
      for (const [position, record] of owned.entries())
        if (held[position] !== true) placed.delete(record);
    }),
  );
  return placed;
}

/** @param fullPeers their disks are full, so others stand in for them where they lack a segment */
export async function planCopies(
  record: FileRecord,
  indexes: readonly number[],
  placement: RepairPlacement,
  network: RepairNetwork,
  fullPeers: ReadonlySet<PeerId> = new Set(),
): Promise<CopyPlan> {
  const nearCount = fullPeers.size > 0 ? STAND_IN_MAX_COUNT : NEIGHBOUR_COUNT;
  const segments = indexes.map((index) => wantedSegment(record, index, placement, nearCount));
  const displaced = new Map<number, readonly PeerId[]>();
  const responses = await askAll(record, segments, placement, network);
  await askOthers(record, segments, responses, placement, network);
  const grouped = new Map<string, Step & { indexes: number[] }>();
  let missingCount = 0;
  let isWaiting = false;
  for (const { index, owners: ringOwners, candidates } of segments) {
    const holders = [...new Set([...candidates, ...responses.keys()])].filter((peer) =>
      responses.get(peer)?.has(index),
    );
    // An earlier load may have left segments outside the part. They are kept, but not missed.
    if (holders.length === 0 && !isInPart(record, index)) continue;
    const lacksRoom = (peer: PeerId): boolean => fullPeers.has(peer) && !holders.includes(peer);
    const place = { path: record.path, index, segmented: record.segmented };
    const owners = ringOwners.some(lacksRoom)
      ? holdersOf(placement, place, record, lacksRoom)
      : ringOwners;
    if (owners !== ringOwners) displaced.set(index, owners);
    const asked = holders.length === 0 ? candidates : owners;
    isWaiting ||= asked.some((peer) => !responses.has(peer));
    if (holders.length === 0) {
      missingCount += 1;
      continue;
    }
    const lacking = owners.filter((to) => !holders.includes(to) && responses.has(to));
    const first = owners.find((owner) => holders.includes(owner)) ?? lacking[0];
    const steps: Step[] = record.on
      ? doublingSteps(holders, lacking, placement)
      : lacking.map((to) => ({
          to,
          sources: sourcesFor(to, holders, lacking, placement),
          wave: 0,
          isFurther: to !== first && !record.space,
        }));
    for (const step of steps) {
      const name = `${step.wave} ${step.to} ${step.isFurther === true} ${step.sources.join(' ')}`;
      const group = grouped.get(name) ?? { ...step, indexes: [] };
      group.indexes.push(index);
      grouped.set(name, group);
    }
  }
  const orders = [...grouped.values()].flatMap((group) =>
    chunks(group.indexes, ORDER_MAX_COUNT).map((part) => ({ ...group, record, indexes: part })),
  );
  return { orders: orders.sort((a, b) => a.wave - b.wave), missingCount, isWaiting, displaced };
}

/**
 * Spreads a segment over many peers. In each wave every holder serves one of them, which is a holder from
 * the next wave on. The segment crosses into a zone once.
 */
function doublingSteps(
  first: readonly PeerId[],
  lacking: readonly PeerId[],
  { zoneOf }: RepairPlacement,
): Step[] {
  const steps: Step[] = [];
  let holders = first;
  for (let wave = 0, waiting = lacking; waiting.length > 0; wave += 1) {
    const idle = new Set(holders);
    const served: PeerId[] = [];
    for (const to of waiting) {
      if (idle.size === 0) break;
      const isNear = (peer: PeerId): boolean => !crossesZones(zoneOf?.(to), zoneOf?.(peer));
      const near = holders.filter(isNear);
      if (near.length === 0 && served.some(isNear)) continue;
      const source = (near.length > 0 ? near : holders).find((peer) => idle.has(peer));
      if (source === undefined) continue;
      idle.delete(source);
      served.push(to);
      // The last one has held the segment from the start, so it does not depend on an earlier step.
      const sources = new Set([source, ...near.slice(0, SPARE_SOURCE_COUNT), ...first.slice(0, 1)]);
      steps.push({ to, sources: [...sources], wave });
    }
    holders = [...holders, ...served];
    waiting = waiting.filter((peer) => !served.includes(peer));
  }
  return steps;
}

/**
 * The holders, those in the zone of `to` first. A segment crosses into a zone without a holder once:
 * orders run one after the other, so the first owner there is the source of the others.
 */
function sourcesFor(
  to: PeerId,
  holders: readonly PeerId[],
  lacking: readonly PeerId[],
  { zoneOf }: RepairPlacement,
): readonly PeerId[] {
  const isNear = (peer: PeerId): boolean => !crossesZones(zoneOf?.(to), zoneOf?.(peer));
  const near = holders.filter(isNear);
  const first = near.length > 0 ? near : lacking.filter(isNear).slice(0, 1);
  return [...new Set([...first, ...holders])].filter((peer) => peer !== to);
}

function wantedSegment(
  record: FileRecord,
  index: number,
  placement: RepairPlacement,
  nearCount: number,
): WantedSegment {
  const { path, segmented, replicaCount } = record;
  const segment = { path, index, segmented };
  const near = placement.ownersOf(segment, replicaCount + nearCount);
  const former = placement.formerOwnersOf(segment, replicaCount);
  const owners = ownersOfCopies(placement, segment, record);
  return { index, owners, candidates: [...new Set([...owners, ...near, ...former])] };
}

/**
 * Asks all other members about segments that no candidate holds. After several ring changes in a
 * short time data may be far from its owners, and the under store must not be read for it.
 */
async function askOthers(
  record: FileRecord,
  segments: readonly WantedSegment[],
  responses: HeldByPeer,
  placement: RepairPlacement,
  network: RepairNetwork,
): Promise<void> {
  const lost = segments.filter(
    ({ index, candidates }) =>
      isInPart(record, index) && !candidates.some((peer) => responses.get(peer)?.has(index)),
  );
  if (lost.length === 0) return;
  const wider = lost.map(({ candidates, ...segment }) => ({
    ...segment,
    candidates: placement.members.filter((peer) => !candidates.includes(peer)),
  }));
  for (const [peer, held] of await askAll(record, wider, placement, network)) {
    responses.set(peer, new Set([...(responses.get(peer) ?? []), ...held]));
  }
}

/** Asks every reachable candidate once, about all of its segments. */
async function askAll(
  record: FileRecord,
  segments: readonly WantedSegment[],
  placement: RepairPlacement,
  network: RepairNetwork,
): Promise<HeldByPeer> {
  const asked = groupBy(segments, ({ candidates }) => candidates);
  const responses = new Map<PeerId, ReadonlySet<number>>();
  await Promise.all(
    [...asked].map(async ([peer, wanted]) => {
      if (!placement.isReachable(peer)) return;
      const indexes = wanted.map(({ index }) => index);
      const keys = indexes.map((index) => segmentKeyOf(record, index));
      // A peer that fails to respond must not stop the others.
      const held = await network.holds(peer, keys).catch(() => undefined);
      if (held) responses.set(peer, new Set(indexes.filter((_index, position) => held[position])));
    }),
  );
  return responses;
}

function chunks<T>(items: readonly T[], size: number): T[][] {
  const parts: T[][] = [];
  for (let at = 0; at < items.length; at += size) parts.push(items.slice(at, at + size));
  return parts;
}

export interface CopyOptions {
  readonly loader: SegmentLoader;
  readonly endpointOf: (peer: PeerId) => string | undefined;
  /** Deadline of the whole order, divided equally among its segments. */
  readonly deadlineMs: number;
  /** Whether this peer may store segments of the file now. */
  readonly mayStore: (record: FileRecord) => boolean;
  readonly clock: Clock;
  readonly logger: Logger;
  /** Called for each segment that was not on this peer before. */
  readonly onCopied: () => void;
  /** Protects a segment of a snapshot from eviction. Absent: there are no snapshots. */
  readonly keep?: (record: FileRecord, index: number) => Promise<unknown>;
}

/**
 * Carries out a copy order on this peer: copies segments from other peers, one after the other.
 * Never rejects.
 */
export async function copySegments(options: CopyOptions, order: CopyOrder): Promise<CopyResult> {
  const { loader, endpointOf, deadlineMs, clock, logger, onCopied, mayStore } = options;
  const { record, indexes, sources, isFurther = false, risk } = order;
  const peerEndpoints = sources.flatMap((peer) => endpointOf(peer) ?? []);
  const shareMs = Math.max(1, Math.floor(deadlineMs / indexes.length));
  let copiedCount = 0;
  let leftOutCount = 0;
  let isFull = false;
  for (const index of indexes) {
    // Why the check is repeated: the file may be freed while its segments are being copied.
    if (!mayStore(record)) break;
    const request = {
      key: segmentKeyOf(record, index),
      lengthBytes: segmentLengthOf(record, index),
      fileSizeBytes: record.sizeBytes,
      peerEndpoints,
      isRepair: true,
      share: risk && SHARES[risk],
      ...(isFurther && { isFurther }),
      allowUfs: false,
    };
    try {
      const load = (signal: AbortSignal) => loader.load(request, signal);
      const { filled } = await withTimeout(clock, shareMs, load);
      if (filled) onCopied();
      if (record.space) await options.keep?.(record, index);
      copiedCount += 1;
    } catch (thrown) {
      isFull ||= isDiskFull(toRingloadError(thrown));
      if (isFurther && toRingloadError(thrown).code === 'cache_full') leftOutCount += 1;
      // Why the loop continues: one failed segment must not stop the others; the next round of repair
      // finds what is still missing.
      logger.debug('copy not made', { path: record.path, segment: index, ...errorFields(thrown) });
    }
  }
  if (isFull) return { copiedCount, leftOutCount, isDiskFull: true };
  return leftOutCount > 0 ? { copiedCount, leftOutCount } : copiedCount;
}
