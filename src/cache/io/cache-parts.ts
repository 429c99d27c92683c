/**
 * The objects that the classes of one cache on disk share, and how they find and drop one copy of a
 * segment. A copy is dropped in memory at once, and on the disk with the next group of records.
 */
import { RingloadError } from '../../base/errors.ts';
import type { JobId } from '../../base/ids.ts';
import type { ExpectedFiles } from '../index/eviction-order.ts';
import type { Evictions } from '../index/evictions.ts';
import type { KeyHash } from '../index/key-hash.ts';
import { type EntryId, type SegmentLocation, NO_ENTRY } from '../index/segment-index.ts';
import type { SegmentTable } from '../index/segment-table.ts';
import type { ChunkPool, ReadBudget, RecordCache } from '../read-budget.ts';
import type { RegionBoard } from '../regions/region-board.ts';
import type { BeforeEviction } from '../regions/reclaimed-parts.ts';
import type { Region } from '../regions/region.ts';
import { encodeDropRecords, type SegmentRecord } from '../regions/sidecar-format.ts';
import type { Crc32c, ResidentSegment, ScanSegment, SegmentKey } from '../segment-cache.ts';
import type { CacheDirectory } from './regions/cache-directory.ts';
import { isShortOfFiles } from './regions/disk.ts';
import type { LeaseRecords } from './regions/lease-records.ts';

export interface CacheCounters {
  corrupt: number;
}

export interface CacheParts {
  readonly table: SegmentTable;
  readonly crc32c: Crc32c;
  readonly counters: CacheCounters;
  readonly evictions: Evictions;
  readonly records: RecordCache;
  readonly leaseRecords: LeaseRecords;
  readonly readBudget: ReadBudget;
  readonly chunks: ChunkPool;
  readonly scan: ScanSegment;
  /** By slot. */
  readonly regions: readonly Region[];
  readonly board: RegionBoard;
  readonly directories: readonly CacheDirectory[];
  readonly users: CacheUsers;
  readonly retention: RetentionView;
  readonly labels: { labelOf(path: string): string };
  readonly reading: IndexReading;
}

/** The current retention rules, as far as the cache needs them. */
export interface RetentionView {
  /** True when every segment is in the group of its path. Nothing is evicted before that. */
  readonly isKnown: boolean;
  /** Set until segments whose protection the index logs may lack have it again. */
  readonly protecting: Promise<void> | undefined;
  readonly pinnedPaths: readonly string[];
  groupOf(path: string): string;
}

/** Resolves when the index has every segment and every lease, as it does not right after a start. */
export async function whenLeasesKnown({ reading, retention }: CacheParts): Promise<void> {
  await reading.done;
  await retention.protecting;
}

/** The reading of the index logs after the cache was opened, as far as the cache needs it. */
export interface IndexReading {
  /** True when every segment on the disks is in the index. */
  readonly isDone: boolean;
  /** Resolves when {@link isDone}, or after {@link stop}. Never rejects. */
  readonly done: Promise<void>;
  /** Starts to read the regions that were not needed to open the cache. May be called again. */
  begin(): void;
  /**
   * Brings a segment into the index that is on a disk. A segment that is not in the index afterwards
   * is not cached.
   */
  lookUp(hash: KeyHash): Promise<void>;
  /** Ends the reading early. */
  stop(): Promise<void>;
}

/** What the cache asks and tells the parts that use it. */
export interface CacheUsers {
  /** The cached files that a job has yet to ask for. It is called only for an eviction. */
  readonly expectedBy: (job: JobId) => ExpectedFiles | undefined;
  /** Called with the key of a segment whose copy was dropped because it is damaged. */
  readonly onDamaged: (key: SegmentKey) => void;
  /** Called before a region or a quota evicts, which wait for it. */
  readonly beforeEviction: BeforeEviction;
  /**
   * Called before a job evicts loaded data. It resolves when files that the store has deleted may have given their
   * room, and never rejects. Undefined: no more will.
   */
  readonly awaitDeleted: (job: JobId) => Promise<void> | undefined;
}

/** The current or former place of one copy of a segment. */
export interface SegmentCopy {
  readonly hash: KeyHash;
  readonly location: SegmentLocation;
  readonly region: Region;
  readonly directory: CacheDirectory;
}

/**
 * The name of a copy's record in the {@link RecordCache}. It contains the generation of the region,
 * so a reset region has new names.
 */
export function recordName(region: Region, indexOffset: number): string {
  return `${region.slot}:${region.sequence}:${indexOffset}`;
}

/** Where the segment of an entry of the index is. */
export function copyOf(parts: CacheParts, id: EntryId): SegmentCopy {
  const { table } = parts;
  const location = table.locationOf(id);
  return { hash: table.index.hashOf(id), location, ...placeOf(parts, location.slot) };
}

/** Undefined when the record is damaged. @throws cache_io */
export async function recordOf(copy: SegmentCopy): Promise<SegmentRecord | undefined> {
  const { directory, region, location, hash } = copy;
  const indexRecord = await directory.readRecord(region, location.indexOffset, hash);
  return indexRecord?.offset === location.offset ? indexRecord : undefined;
}

export function residentOf({ table }: CacheParts, id: EntryId, key: SegmentKey): ResidentSegment {
  const loadedBy = table.loadedByOf(id);
  const timeS = table.index.timeOf(id);
  return {
    key,
    lengthBytes: table.index.lengthOf(id),
    crc32c: table.index.crc32cOf(id),
    ...(loadedBy !== undefined && { loadedBy }),
    ...(timeS !== 0 && { timeS }),
  };
}

/** The region with this slot, and its directory. */
export function placeOf(
  { regions, directories }: CacheParts,
  slot: number,
): Pick<SegmentCopy, 'region' | 'directory'> {
  const region = regions[slot];
  const directory = region && directories[region.directoryIndex];
  if (!directory) throw new RingloadError('internal', `region slot ${slot} does not exist`);
  return { region, directory };
}

/**
 * Writes that the record at `indexOffset` is not valid any more.
 * @throws cache_io
 */
export function recordDrop(
  cache: CacheParts,
  copy: Pick<SegmentCopy, 'region' | 'directory'>,
  indexOffset: number,
): Promise<void> {
  return recordDrops(cache, copy, [indexOffset]);
}

/** The same for many records of one region. */
export async function recordDrops(
  cache: CacheParts,
  { region, directory }: Pick<SegmentCopy, 'region' | 'directory'>,
  indexOffsets: readonly number[],
): Promise<void> {
  for (const indexOffset of indexOffsets) cache.records.delete(recordName(region, indexOffset));
  await directory.commits.commit({
    region,
    isAboutNewData: false,
    encode: () => encodeDropRecords(indexOffsets, { salt: region.salt, crc32c: cache.crc32c }),
  });
}

/**
 * Writes that a copy was replaced by the resident one, which takes over its leases on the disk, too.
 * Nothing is resident when the segment was dropped meanwhile.
 */
export function recordReplaced(cache: CacheParts, hash: KeyHash, replaced: SegmentLocation): void {
  const { table, leaseRecords } = cache;
  const place = placeOf(cache, replaced.slot);
  recordDrop(cache, place, replaced.indexOffset).catch(() => undefined);
  const id = table.index.find(hash);
  if (id === NO_ENTRY) return;
  const { slot, indexOffset } = table.locationOf(id);
  for (const job of table.leasesOf(id)) {
    if (job === table.loadedByOf(id)) continue;
    leaseRecords.add({ ...placeOf(cache, slot), indexOffset, job });
  }
}

/**
 * Drops and counts a damaged copy, if it is still the resident one.
 * @param key passed to the `onDamaged` listener. Leave it out when the key is unknown or when the
 *   caller reports the damage itself.
 */
export function dropDamaged(cache: CacheParts, copy: SegmentCopy, key?: SegmentKey): void {
  const { slot, indexOffset } = copy.location;
  const id = cache.table.findAt(copy.hash, slot, indexOffset);
  if (id === NO_ENTRY) return;
  cache.table.kill(id);
  cache.counters.corrupt++;
  copy.directory.logger.warn('dropped a damaged segment', {
    region: copy.region.id,
    offset: copy.location.offset,
  });
  recordDrop(cache, copy, indexOffset).catch(() => undefined);
  if (key) cache.users.onDamaged(key);
}

/** Drops a copy that cannot be read, in the same way as a damaged one. */
export function dropUnreadable(
  cache: CacheParts,
  copy: SegmentCopy,
  error: unknown,
  key?: SegmentKey,
): void {
  // If only a descriptor is missing, the copy is still good.
  if (!isShortOfFiles(error)) dropDamaged(cache, copy, key);
}
