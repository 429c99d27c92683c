/**
 * Some gateways keep an ETag when the bytes change, and report only another time. Cached segments are named by the
 * version, so a load would take the old ones for the new. Therefore the record of a cached file gets another time
 * only after its cached segments were compared with the store's bytes. So is a segment without a record, if it was
 * stored for another time.
 *
 * Other bytes need another version, because snapshots and open files may need the old ones. So the cluster learns
 * that the store keeps ETags (`stores/timed-versions.ts`), and the leader looks the file up again. Where versions
 * cannot have times, the file fails.
 */
import { gather } from '../../../base/calls/peer-call.ts';
import { groupBy } from '../../../base/collections/group-by.ts';
import { RingloadError } from '../../../base/errors.ts';
import type { PeerId } from '../../../base/ids.ts';
import { forEachAtOnce } from '../../../base/limits/work-limit.ts';
import { ownersOfCopies } from '../../../base/model/copies.ts';
import { isOtherTime } from '../../../base/model/file-time.ts';
import type { ReadPlacement } from '../../../base/model/placement.ts';
import { storeVersionOf } from '../../../base/model/timed-version.ts';
import { asAbortSignal } from '../../../base/stop-signal.ts';
import { isCorrupt, type FileCatalog, type FileRecord } from '../../../cache/file-catalog.ts';
import {
  isOtherUpload,
  segmentKeyOf,
  segmentKeysOf,
  segmentLengthOf,
  type Crc32c,
  type SegmentCache,
  type SegmentKey,
} from '../../../cache/segment-cache.ts';
import { kindOf } from '../../../stores/table.ts';
import type { UnderStores } from '../../../stores/under-store.ts';
import { sumOfRange } from '../../../versions/loads/store-sums.ts';
import type { OldVersionsOptions } from './old-versions.ts';
import type { Work } from './task-work.ts';

const KEY_MAX_COUNT = 1000;
const READS_AT_ONCE = 8;

export interface RewrittenFilesOptions extends Pick<OldVersionsOptions, 'recordAt'> {
  readonly stores: Pick<UnderStores, 'storeOf'>;
  readonly cache: Pick<SegmentCache, 'lacks' | 'lookup'>;
  readonly catalog: Pick<FileCatalog, 'get'>;
  readonly placement: () => ReadPlacement;
  /** The CRC32C of each segment at a peer; null for one that it lacks. */
  readonly sumsAt: (
    peer: PeerId,
    keys: readonly SegmentKey[],
  ) => Promise<readonly (number | null)[]>;
  readonly crc32c: Crc32c;
  /** Resolves when the store gives files from this time on a timed version. Undefined: it cannot. */
  readonly timeVersions: (path: string, fromMs: number) => Promise<unknown> | undefined;
}

/** Whether the store has written a file again under the version that is cached. */
export function isRewritten(known: FileRecord, wanted: FileRecord): boolean {
  if (known.version !== wanted.version || wanted.sizeBytes === 0 || isCorrupt(known)) return false;
  return known.sizeBytes !== wanted.sizeBytes || isOtherTime(known.mtimeMs, wanted.mtimeMs);
}

/** @throws ufs_changed or conflict if the store has other bytes; peer_unreachable, no_leader, ufs_* */
export async function checkRewritten(
  options: RewrittenFilesOptions,
  work: Work,
  known: FileRecord,
): Promise<void> {
  const { record } = work;
  const { sizeBytes, segmentSizeBytes } = record;
  if (known.sizeBytes !== sizeBytes) await giveNewVersion(options, record);
  if (await isCheckedAtSource(options, work)) return;
  const ended = new AbortController();
  const signal = AbortSignal.any([asAbortSignal(work.signal), ended.signal]);
  // A load takes no segment of another length.
  const before = { sizeBytes: known.sizeBytes, segmentSizeBytes };
  const keys = [...segmentKeysOf({ ...record, mtimeMs: 0 })].filter(
    ({ index }) => segmentLengthOf(before, index) === segmentLengthOf(record, index),
  );
  while (keys.length > 0) {
    const cached = await cachedSums(options, known, keys.splice(0, KEY_MAX_COUNT));
    await forEachAtOnce([...cached], READS_AT_ONCE, async ([{ index }, sums]) => {
      const sum = await sumAtStore(options, work, index, signal);
      if (sums.every((each) => each === sum)) return;
      await giveNewVersion(options, record);
      throw otherBytesError(record);
    }).catch((thrown: unknown) => {
      ended.abort();
      throw thrown;
    });
  }
}

/**
 * Before a task takes or replaces a cached segment of its name, which a read or a snapshot may have brought for
 * another upload of the file. Undefined: there is none.
 * @throws as `checkRewritten` does
 */
export function checkCached(options: RewrittenFilesOptions, work: Work): Promise<void> | undefined {
  const { cache, catalog } = options;
  const { record, task } = work;
  if (work.importer || !kindOf(record.path)?.mayKeepVersions) return undefined;
  const key = segmentKeyOf({ ...record, mtimeMs: 0 }, task.index);
  if (cache.lacks(key)) return undefined;
  return cache.lookup(key).then(async (cached) => {
    if (!cached) return;
    if (cached.lengthBytes !== task.length) return giveNewVersion(options, record);
    if (!isOtherUpload(cached.timeS, work.key.timeS)) return;
    const isReadThrough = !(await cache.lookup(work.key));
    if (isReadThrough) {
      const sum = await sumAtStore(options, work, task.index, asAbortSignal(work.signal));
      if (sum !== cached.crc32c) await giveNewVersion(options, record);
    } else if (task.record && (await catalog.get(record.path))?.version !== record.version)
      await checkRewritten(options, work, record);
  });
}

async function sumAtStore(
  { stores, crc32c }: RewrittenFilesOptions,
  { record, meter }: Work,
  index: number,
  signal: AbortSignal,
): Promise<number> {
  const { path, version, sizeBytes, segmentSizeBytes } = record;
  const [offset, length] = [index * segmentSizeBytes, segmentLengthOf(record, index)];
  const range = { path, version, sizeBytes, offset, length };
  const sum = await sumOfRange(stores.storeOf(path), range, crc32c, signal);
  meter?.('ufs', length);
  return sum;
}

/** Returns only if the file cannot get one. @throws ufs_changed */
async function giveNewVersion(
  { timeVersions }: RewrittenFilesOptions,
  { path, version, mtimeMs }: FileRecord,
): Promise<void> {
  const canHaveOne = mtimeMs > 0 && storeVersionOf(version) === version;
  const timing = canHaveOne && timeVersions(path, 1000 * Math.floor(mtimeMs / 1000));
  if (!timing) return;
  await timing;
  throw new RingloadError('ufs_changed', `${path} has other bytes under the ETag ${version}`);
}

/** So the store is read once, however many homes a file has. */
async function isCheckedAtSource(
  { recordAt }: RewrittenFilesOptions,
  { task, record }: Work,
): Promise<boolean> {
  const source = task.copy ? task.sources[0] : undefined;
  const theirs = source && (await recordAt(source, record.path).catch(() => undefined));
  return !!theirs && theirs.version === record.version && !isRewritten(theirs, record);
}

/** Of the segments that some member has. One that no owner has may still be at a former owner. */
async function cachedSums(
  { placement: placementNow, sumsAt }: RewrittenFilesOptions,
  known: FileRecord,
  keys: readonly SegmentKey[],
): Promise<Map<SegmentKey, number[]>> {
  const placement = placementNow();
  const found = new Map<SegmentKey, number[]>();
  const isAsked = (peer: PeerId): boolean => peer === placement.self || placement.isReachable(peer);
  const ask = async (peersOf: (key: SegmentKey) => readonly PeerId[]): Promise<void> => {
    const byPeer = groupBy(keys, (key) => (found.has(key) ? [] : peersOf(key).filter(isAsked)));
    const { failed } = await gather([...byPeer.keys()], async (peer) => {
      const asked = byPeer.get(peer) ?? [];
      const sums = await sumsAt(peer, asked);
      for (const [at, key] of asked.entries())
        if (typeof sums[at] === 'number') found.getOrInsert(key, []).push(sums[at]);
    });
    if (failed.length > 0)
      throw new RingloadError('peer_unreachable', `no checksums came from ${failed.join(', ')}`);
  };
  const { path, segmented } = known;
  await ask(({ index }) => ownersOfCopies(placement, { path, index, segmented }, known));
  await ask(() => placement.members);
  return found;
}

function otherBytesError({ path, version }: FileRecord): RingloadError {
  const message = `${path} has other bytes than the cached ones, but its store still reports the version ${version}: load it with --reload, which also changes it in existing snapshots, or write it under another name`;
  return new RingloadError('conflict', message, { details: { final: true } });
}
