/**
 * What the search for a place needs of a cache. The files of a peer have these parts, and so has the
 * copy in memory on which a plan tries out what a load would evict.
 */
import type { DiskShortage } from '../../base/model/reports/disk-shortage.ts';
import type { Evictions } from '../index/evictions.ts';
import type { SegmentIndex, EntryId } from '../index/segment-index.ts';
import type { SegmentTable } from '../index/segment-table.ts';
import type { NewSegmentPlace, Region } from './region.ts';
import type { RegionSet } from './region-set.ts';

export interface ReclaimedTable extends Pick<
  SegmentTable,
  | 'liveSpaceOf'
  | 'retiredSpace'
  | 'keptSpaceOf'
  | 'releaseCountOf'
  | 'spaceAtRank'
  | 'leasedBytes'
  | 'isKept'
  | 'isSpared'
  | 'unleased'
  | 'rankOf'
  | 'purge'
  | 'putBack'
> {
  readonly index: Pick<SegmentIndex, 'takeRegion' | 'isLive' | 'heatOf' | 'lengthOf'>;
}

export interface ReclaimedDirectory {
  readonly index: number;
  readonly set: RegionSet;
  readonly table: ReclaimedTable;
  readonly files: { readonly directoryPath: string };
  readonly room: {
    readonly obstacle: 'busy' | 'full' | undefined;
    readonly missing: DiskShortage | undefined;
  };
  readonly state: 'ok' | 'failed' | 'returning' | 'closed';
  readonly capacityBytes: number;
  reservedBytes: number;
  /** @throws cache_io when the directory is out of service. */
  checkServing(): void;
  pin(region: Region): void;
  unpin(region: Region): void;
  /** Lets other work of the thread run. */
  pause?(): Promise<void>;
  prepareNextRegion(): void;
  openNextRegion(): Promise<void>;
  retire(region: Region): Promise<void>;
}

/** A segment that goes from a region that is being emptied to another place in its directory. */
export interface SegmentMove<Directory extends ReclaimedDirectory> {
  readonly id: EntryId;
  readonly place: NewSegmentPlace;
  readonly directory: Directory;
  /** Entries that are still in the region. A moved entry is removed from the set. */
  readonly remaining: Set<EntryId>;
}

/** @throws cache_io when the new place cannot be written. */
export type MoveSegment<Directory extends ReclaimedDirectory> = (
  move: SegmentMove<Directory>,
) => Promise<void>;

/**
 * Drops segments that nobody needs any more, so that no others go in their place. Undefined: there are
 * none. The promise settles soon, and never rejects.
 */
export type BeforeEviction = () => Promise<void> | undefined;

export interface ReclaimedParts<Directory extends ReclaimedDirectory> {
  readonly table: ReclaimedTable;
  readonly directories: readonly Directory[];
  /** Absent: the evictions are only tried out. */
  readonly evictions?: Pick<Evictions, 'note'>;
  readonly users?: { readonly beforeEviction: BeforeEviction };
  readonly retention: {
    /** True when every segment is in the group of its path. Nothing is evicted before that. */
    readonly isKnown: boolean;
    readonly pinnedPaths: readonly string[];
  };
  readonly reading: {
    /** True when every segment on the disks is in the index. Nothing is evicted before that. */
    readonly isDone: boolean;
  };
}
