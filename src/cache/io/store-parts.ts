/**
 * The objects that the classes of one file store share, and how they find and drop one copy of a
 * segment. A copy is dropped in memory at once, and on the disk with the next group of records.
 */
import { RingloadError } from '../../base/errors.ts';
import type { KeyHash } from '../index/key-hash.ts';
import { type EntryId, type SegmentLocation, NO_ENTRY } from '../index/segment-index.ts';
import type { SegmentTable } from '../index/segment-table.ts';
import type { ChunkPool, ReadBudget, RecordCache } from '../read-budget.ts';
import type { RegionBoard } from '../regions/region-board.ts';
import type { Region } from '../regions/region.ts';
import { encodeDropRecord, type SegmentRecord } from '../regions/sidecar-format.ts';
import type { Crc32c, ResidentSegment, SegmentKey } from '../segment-store.ts';
import type { CacheDirectory } from './regions/cache-directory.ts';
import { isShortOfFiles } from './regions/disk.ts';
import type { LeaseRecords } from './regions/lease-records.ts';

export interface StoreCounters {
  evicted: number;
  corrupt: number;
}

export interface StoreParts {
  readonly table: SegmentTable;
  readonly crc32c: Crc32c;
  readonly counters: StoreCounters;
  readonly records: RecordCache;
  readonly leaseRecords: LeaseRecords;
  readonly readBudget: ReadBudget;
  readonly chunks: ChunkPool;
  /** By slot. */
  readonly regions: readonly Region[];
  readonly board: RegionBoard;
  readonly directories: readonly CacheDirectory[];
  readonly listeners: StoreListeners;
  readonly retention: RetentionView;
  readonly reading: IndexReading;
}

/** The current retention rules, as far as the store needs them. */
export interface RetentionView {
  /** True when every segment is in the group of its path. Nothing is evicted before that. */
  readonly isKnown: boolean;
  readonly pinnedPaths: readonly string[];
  groupOf(path: string): string;
}

/** The reading of the index logs after the cache was opened, as far as the store needs it. */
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

export interface StoreListeners {
  /** Called with the key of a segment whose copy was dropped because it is damaged. */
  onDamaged: (key: SegmentKey) => void;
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
export function recordName(region: Region, recordOffset: number): string {
  return `${region.slot}:${region.sequence}:${recordOffset}`;
}

/** Where the segment of an entry of the index is. */
export function copyOf(parts: StoreParts, id: EntryId): SegmentCopy {
  const { table } = parts;
  const location = table.locationOf(id);
  return { hash: table.index.hashOf(id), location, ...placeOf(parts, location.slot) };
}

/** Undefined when the record is damaged. @throws cache_io */
export async function recordOf(copy: SegmentCopy): Promise<SegmentRecord | undefined> {
  const { directory, region, location, hash } = copy;
  const record = await directory.readRecord(region, location.recordOffset, hash);
  return record?.offset === location.offset ? record : undefined;
}

export function residentOf({ table }: StoreParts, id: EntryId, key: SegmentKey): ResidentSegment {
  const loadedBy = table.loadedByOf(id);
  const segment = { key, lengthBytes: table.index.lengthOf(id), crc32c: table.index.crc32cOf(id) };
  return loadedBy === undefined ? segment : { ...segment, loadedBy };
}

/** The region with this slot, and its directory. */
export function placeOf(
  { regions, directories }: StoreParts,
  slot: number,
): Pick<SegmentCopy, 'region' | 'directory'> {
  const region = regions[slot];
  const directory = region && directories[region.directoryIndex];
  if (!directory) throw new RingloadError('internal', `region slot ${slot} does not exist`);
  return { region, directory };
}

/**
 * Writes that the record at `recordOffset` is not valid any more.
 * @throws cache_io
 */
export async function recordDrop(
  store: StoreParts,
  copy: Pick<SegmentCopy, 'region' | 'directory'>,
  recordOffset: number,
): Promise<void> {
  const { region, directory } = copy;
  store.records.delete(recordName(region, recordOffset));
  await directory.commits.commit({
    region,
    isAboutNewData: false,
    encode: () => encodeDropRecord(recordOffset, { salt: region.salt, crc32c: store.crc32c }),
  });
}

/**
 * Writes that a copy was replaced by the resident one, which takes over its leases on the disk, too.
 * Nothing is resident when the segment was dropped meanwhile.
 */
export function recordReplaced(store: StoreParts, hash: KeyHash, replaced: SegmentLocation): void {
  const { table, leaseRecords } = store;
  const place = placeOf(store, replaced.slot);
  recordDrop(store, place, replaced.recordOffset).catch(() => undefined);
  const id = table.index.find(hash);
  if (id === NO_ENTRY) return;
  const { slot, recordOffset } = table.locationOf(id);
  for (const job of table.leasesOf(id)) {
    if (job === table.loadedByOf(id)) continue;
    leaseRecords.add({ ...placeOf(store, slot), recordOffset, job });
  }
}

/**
 * Drops and counts a damaged copy, if it is still the resident one.
 * @param key passed to the `onDamaged` listener. Leave it out when the key is unknown or when the
 *   caller reports the damage itself.
 */
export function dropDamaged(store: StoreParts, copy: SegmentCopy, key?: SegmentKey): void {
  const { slot, recordOffset } = copy.location;
  const id = store.table.findAt(copy.hash, slot, recordOffset);
  if (id === NO_ENTRY) return;
  store.table.kill(id);
  store.counters.corrupt++;
  copy.directory.logger.warn('dropped a damaged segment', {
    region: copy.region.id,
    offset: copy.location.offset,
  });
  recordDrop(store, copy, recordOffset).catch(() => undefined);
  if (key) store.listeners.onDamaged(key);
}

/** Drops a copy that cannot be read, in the same way as a damaged one. */
export function dropUnreadable(
  store: StoreParts,
  copy: SegmentCopy,
  error: unknown,
  key?: SegmentKey,
): void {
  // If only a descriptor is missing, the copy is still good.
  if (!isShortOfFiles(error)) dropDamaged(store, copy, key);
}
