/**
 * Deletes freed records and bytes from the disk of a guest. A free does not wait for this, because the
 * records count as removed as soon as the guest has applied the free's log entry.
 */
import type { StopSignal } from '../base/stop-signal.ts';
import { type ResidentSegment, type SegmentCache, HELD_PATH } from '../cache/segment-cache.ts';
import type { ClusterState } from '../cluster/state/cluster-state.ts';
import { keepReason, coversRecord } from '../cluster/state/records/frees.ts';
import { isAtOrBelow } from '../stores/path.ts';
import { KEY_MAX_COUNT, type RingCopies } from './ring-copies.ts';
import { jobId } from '../base/ids.ts';
import type { GuestMarks } from '../versions/loads/guest-marks.ts';
import type { KeptNames } from './kept-names.ts';
import { isTouchedByLoad } from '../cluster/state/records/loaded-paths.ts';
import type { CopyProgress } from './copy-progress.ts';

export interface GuestFreesOptions {
  readonly progress: Pick<CopyProgress, 'stepped'>;
  readonly cache: Pick<SegmentCache, 'segments' | 'drop'>;
  readonly ring: Pick<RingCopies, 'compare' | 'recordsOf'>;
  readonly names: KeptNames;
  readonly marks: GuestMarks;
  readonly state: { readonly current: ClusterState };
}

/**
 * A segment without a record does not tell how its file was placed. These values make the search ask all
 * members.
 */
const ANY_LOAD = { replicaCount: 1, segmented: true, loadedBy: jobId('any') };

/** Drops what the new frees cover. The files of the snapshots that this guest knows stay. */
export async function carryOutFrees(options: GuestFreesOptions): Promise<void> {
  const { cache, state, names, marks } = options;
  const { lastFree } = state.current;
  const frees = state.current.frees.filter(({ number }) => number > marks.progress.lastFree);
  if (frees.length === 0) return;
  for (const free of frees)
    for await (const page of names.below(free.path))
      await names.drop(page.filter((record) => coversRecord(free, record)));
  const covers = (path: string): boolean =>
    frees.some((free) => isAtOrBelow(free.path, path) && keepReason(free, path) === undefined);
  for await (const batch of inBatches(cache.segments(frees.map(({ path }) => path)))) {
    const covered = await withoutRecord(
      names,
      batch.filter(({ key }) => covers(key.path)),
    );
    await Promise.all(covered.map(({ key }) => cache.drop(key)));
    options.progress.stepped();
  }
  marks.update({
    lastFree,
    listed: marks.progress.listed.filter(({ root }) => isTouchedByLoad(state.current, root)),
  });
}

/**
 * For a guest that may have missed frees. It drops each segment that has no record here, if the ring has
 * neither a copy of the segment nor a record of its version.
 * @returns false if a peer that may have one of these has not responded
 */
export async function carryOutMissedFrees(
  options: GuestFreesOptions,
  signal: StopSignal,
): Promise<boolean> {
  let isSure = true;
  for await (const batch of inBatches(options.cache.segments())) {
    signal.throwIfAborted();
    isSure = (await dropUnknown(options, await withoutRecord(options.names, batch))) && isSure;
  }
  return isSure;
}

async function withoutRecord(
  names: KeptNames,
  segments: readonly ResidentSegment[],
): Promise<ResidentSegment[]> {
  const areNamed = await Promise.all(segments.map(({ key }) => names.hasVersionOf(key)));
  return segments.filter((_, at) => !areNamed[at]);
}

async function dropUnknown(
  { cache, ring }: GuestFreesOptions,
  segments: readonly ResidentSegment[],
): Promise<boolean> {
  const keys = segments.map(({ key }) => key).filter(({ path }) => path !== HELD_PATH);
  const copies = await ring.compare(keys.map((key) => ({ key, record: ANY_LOAD })));
  const lacking = keys.filter((_, at) => copies[at]?.crc32c === undefined && !copies[at]?.isUnsure);
  const records = await ring.recordsOf([...new Set(lacking.map(({ path }) => path))]);
  const unknown = lacking.filter(({ path, version }) => {
    const record = records.get(path);
    return record !== null && record?.version !== version;
  });
  await Promise.all(unknown.map((key) => cache.drop(key)));
  const isUnanswered = copies.some(({ crc32c, isUnsure }) => isUnsure && crc32c === undefined);
  return !isUnanswered && ![...records.values()].includes(null);
}

async function* inBatches<T>(items: AsyncIterable<T>): AsyncGenerator<readonly T[]> {
  let batch: T[] = [];
  for await (const item of items) {
    if (batch.push(item) < KEY_MAX_COUNT) continue;
    yield batch;
    batch = [];
  }
  if (batch.length > 0) yield batch;
}
