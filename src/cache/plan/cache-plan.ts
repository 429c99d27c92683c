/**
 * Tries out what a cache would do with the segments of a load: which ones it has, which ones it would
 * store, and what it would evict for them. Places are found, regions are emptied and quotas are kept
 * by the code that does it for real, on a copy in memory of what that code decides by.
 *
 * The segments have to come in the order in which the load would ask for them, one after the other.
 */
import type { Clock } from '../../base/clock.ts';
import { toRingloadError, RingloadError } from '../../base/errors.ts';
import { type CohortTest, type ExpectedFiles, expectedAmong } from '../index/eviction-order.ts';
import { QuotaRoom, type QuotaCache } from '../index/quota-room.ts';
import { EVICTABLE, quotaFull, type Retention, type Rank } from '../index/retention.ts';
import { NO_ENTRY, type EntryId } from '../index/segment-index.ts';
import type { SegmentTable } from '../index/segment-table.ts';
import { ChangeSignal, PlaceFinder } from '../regions/place-finder.ts';
import { stepsOfLoad, stepsOfSparingLoad } from '../regions/eviction-steps.ts';
import { paddedBytesOf } from '../regions/layout.ts';
import type { ReclaimedDirectory, ReclaimedTable } from '../regions/reclaimed-parts.ts';
import type { RegionSet } from '../regions/region-set.ts';
import type { Region } from '../regions/region.ts';
import type { SegmentKey } from '../segment-cache.ts';
import { PlannedTable } from './planned-table.ts';

/** `full`: neither free space nor evictions would make room for the segment. */
export type PlannedSegment = 'resident' | 'stored' | 'full';

export interface EvictedSegments {
  /** The file. Absent when only the sum for a region is known. */
  readonly path?: string;
  /** The group of paths with the same rules. */
  readonly group: string;
  readonly rank: Rank;
  readonly segmentCount: number;
  readonly bytes: number;
}

/** The response of a cache to a plan, which stores and evicts nothing. */
export interface SegmentPlan {
  /**
   * What the cache would do with the next segment of the load.
   * @param reload store it again, even if it is resident
   */
  take(
    key: SegmentKey,
    lengthBytes: number,
    reload: boolean,
    isSparing?: boolean,
  ): Promise<PlannedSegment>;
  /** What was evicted for the segments so far. */
  evicted(): AsyncIterable<EvictedSegments>;
  /** By how much the plan changes the bytes in use; less than 0 if more goes than comes. */
  readonly addedBytes: number;
  /** Why a segment had no room. Undefined while all had. */
  readonly obstacle: string | undefined;
}

/** How often a place is looked for, when the regions emptied so far did not give one. */
const SCAN_MAX_COUNT = 16;

export class CachePlan {
  protected readonly table: PlannedTable;
  readonly #isExpected: CohortTest | undefined;
  readonly #quotas: QuotaRoom;
  readonly #cache: QuotaCache;
  readonly #places: PlaceFinder<PlannedDirectory>;
  /** Segments of at least this length have no place any more: a plan only fills the cache. */
  #fullFromBytes = Infinity;
  #obstacle: string | undefined;

  constructor(cache: {
    readonly table: SegmentTable;
    readonly directories: readonly ReclaimedDirectory[];
    readonly rules: Retention;
    readonly expected?: ExpectedFiles | undefined;
  }) {
    this.#isExpected = cache.expected && expectedAmong(cache.table, cache.expected);
    const table = new PlannedTable(cache.table);
    this.table = table;
    this.#quotas = new QuotaRoom(cache.rules);
    this.#cache = {
      table,
      evict: (id) => {
        table.remove(id);
      },
    };
    this.#places = new PlaceFinder({
      parts: {
        table,
        directories: cache.directories.map((each) => new PlannedDirectory(each, table)),
        retention: { isKnown: true, pinnedPaths: cache.rules.pinnedPaths ?? [] },
        reading: { isDone: true },
      },
      moveSegment: ({ id, place, remaining }) => {
        table.move(id, place.region.slot);
        remaining.delete(id);
        return Promise.resolve();
      },
      changes: new ChangeSignal(),
      clock: countingClock(),
      placeWaitMs: SCAN_MAX_COUNT,
      isPlanned: true,
      checkOpen: () => undefined,
    });
  }

  get addedBytes(): number {
    return this.table.addedBytes;
  }

  /** Why a segment had no place. Undefined while all had one. */
  get obstacle(): string | undefined {
    return this.#obstacle;
  }

  /** @param id the entry of the segment in the index; NO_ENTRY when it is not resident */
  protected async takeEntry(
    id: EntryId,
    path: string,
    lengthBytes: number,
    { reload, isSparing }: { readonly reload: boolean; readonly isSparing: boolean },
  ): Promise<PlannedSegment> {
    const { index } = this.table;
    const isResident = id !== NO_ENTRY && index.isLive(id) && index.lengthOf(id) === lengthBytes;
    if (isResident && !reload) {
      this.table.lease(id);
      return 'resident';
    }
    if (!(await this.#store(path, lengthBytes, isSparing ? 'sparing' : 'wanted'))) return 'full';
    // The new copy replaces the old one, unless that was evicted to make room.
    if (id !== NO_ENTRY && index.isLive(id)) this.table.replace(id);
    return 'stored';
  }

  async #store(
    path: string,
    lengthBytes: number,
    admission: 'wanted' | 'sparing',
  ): Promise<boolean> {
    if (lengthBytes >= this.#fullFromBytes) return false;
    const { rules } = this.#quotas;
    const group = rules.groupOf(path);
    const space = paddedBytesOf(lengthBytes);
    const quota = this.#quotas.reserve(this.#cache, path, space, {
      ranks: EVICTABLE[admission],
      isExpected: this.#isExpected,
    });
    if (quota) {
      this.#obstacle ??= quotaFull(path, lengthBytes, quota).message;
      return false;
    }
    const steps = admission === 'wanted' ? stepsOfLoad(this.#isExpected) : stepsOfSparingLoad;
    try {
      const { directory, place } = await this.#places.find(lengthBytes, steps, { cause: 'load' });
      directory.unpin(place.region);
      this.table.put(place.region.slot, lengthBytes, { group, rank: rules.policyOf(group).rank });
      return true;
    } catch (thrown) {
      this.#fullFromBytes = lengthBytes;
      this.#obstacle ??= toRingloadError(thrown).message;
      return false;
    } finally {
      this.#quotas.giveBack(group, space);
    }
  }
}

/** A clock for work that waits for nothing: each look at it takes a millisecond, and no timer waits. */
function countingClock(): Clock {
  let nowMs = 0;
  return {
    nowMs: () => (nowMs += 1),
    wallMs: () => 0,
    setTimer: (_delayMs, callback) => {
      queueMicrotask(callback);
      return { cancel: () => undefined };
    },
  };
}

type DirectoryFacts = Pick<
  ReclaimedDirectory,
  'index' | 'set' | 'files' | 'room' | 'state' | 'reservedBytes'
>;

/** A cache directory as a plan fills and empties it: its regions in memory, and no files. */
export class PlannedDirectory implements ReclaimedDirectory {
  readonly table: ReclaimedTable;
  readonly set: RegionSet;
  reservedBytes: number;
  readonly #directory: DirectoryFacts;

  constructor(directory: DirectoryFacts, table: ReclaimedTable) {
    this.#directory = directory;
    this.table = table;
    this.set = directory.set.copy();
    this.reservedBytes = directory.reservedBytes;
  }

  get index(): number {
    return this.#directory.index;
  }
  get files(): ReclaimedDirectory['files'] {
    return this.#directory.files;
  }
  get room(): ReclaimedDirectory['room'] {
    return this.#directory.room;
  }
  get state(): ReclaimedDirectory['state'] {
    return this.#directory.state;
  }
  get capacityBytes(): number {
    return this.set.capacityBytes;
  }

  checkServing(): void {
    if (this.state === 'ok') return;
    const message = `the cache directory ${this.files.directoryPath} is ${this.state}`;
    throw new RingloadError('cache_io', message);
  }

  pin(region: Region): void {
    region.pinCount += 1;
  }

  unpin(region: Region): void {
    region.pinCount -= 1;
  }

  prepareNextRegion(): void {
    // A plan has no files to prepare.
  }

  openNextRegion(): Promise<void> {
    this.set.openNext().sequence = this.set.nextSequence();
    return Promise.resolve();
  }

  retire(region: Region): Promise<void> {
    this.set.drain(region);
    region.clear();
    this.set.release(region);
    return Promise.resolve();
  }
}
