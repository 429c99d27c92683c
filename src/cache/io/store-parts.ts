/** The objects that the classes of one file store share. */
import { RingloadError } from '../../base/errors.ts';
import type { ChunkPool } from '../chunk-pool.ts';
import type { Crc32c } from '../crc32c.ts';
import type { RecordCache } from '../record-cache.ts';
import type { ReadBudget } from '../read-budget.ts';
import type { Region } from '../regions/region.ts';
import type { RegionBoard } from '../regions/region-board.ts';
import type { SegmentKey } from '../segment-store.ts';
import type { SegmentTable } from '../index/segment-table.ts';
import type { EntryId, SegmentLocation } from '../index/segment-index.ts';
import type { KeyHash } from '../index/key-hash.ts';
import type { CacheDirectory } from './regions/cache-directory.ts';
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
