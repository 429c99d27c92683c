/**
 * Fills the index from the disks. The newest region of each directory is read first, and the
 * summaries of the others; then the cache can be used. The records of the others are read beside it,
 * so a peer with many segments starts nearly as soon as one with few. Meanwhile a segment that is not
 * in the index is looked up on the disk, and nothing is evicted.
 */
import { setImmediate as soon } from 'node:timers/promises';

import { toRingloadError } from '../../base/errors.ts';
import type { JobId } from '../../base/ids.ts';
import { type KeyHash, shortHash } from '../index/key-hash.ts';
import { NO_ENTRY, type SegmentLocation } from '../index/segment-index.ts';
import type { NewSegment } from '../index/segment-table.ts';
import { recordReplaced, type IndexReading, type CacheParts } from './cache-parts.ts';
import type { CacheDirectory } from './regions/cache-directory.ts';
import {
  type RegionContent,
  recoverDirectory,
  type RecoveredDirectory,
  type UnreadRegion,
} from './regions/recover-directory.ts';

/** Segments that are added to the index between two pauses: well below a millisecond of work. */
const SLICE_COUNT = 256;

export class LateReading implements IndexReading {
  readonly #end = Promise.withResolvers<void>();
  readonly done: Promise<void> = this.#end.promise;
  readonly #beginning = Promise.withResolvers<void>();
  readonly begin: () => void = this.#beginning.resolve;
  #isDone = false;
  #isStopped = false;
  /** Of each directory the newest one first. */
  readonly #unread: UnreadRegion[] = [];
  #cache: CacheParts | undefined;
  /** Short hashes. If two segments have the same one, the other one may be loaded again. */
  readonly #dropped = new Set<number>();
  readonly #released = new Set<JobId>();

  get isDone(): boolean {
    return this.#isDone;
  }

  /**
   * Resolves when the cache can be used. The rest is read after {@link begin}. A directory that cannot be used is reported as failed.
   */
  async start(cache: CacheParts): Promise<void> {
    this.#cache = cache;
    cache.table.watcher = {
      dropped: (hash) => this.#dropped.add(shortHash(hash)),
      released: (job) => this.#released.add(job),
    };
    const found = await Promise.all(cache.directories.map((each) => this.#open(cache, each)));
    for (const region of found.flatMap((each) => each?.unread ?? [])) this.#unread.push(region);
    const rest = cache.directories.map((directory, index) =>
      this.#readRest(directory, found[index]),
    );
    void Promise.all(rest).then(() => {
      cache.table.watcher = undefined;
      this.#isDone = true;
      for (const region of this.#unread) region.end();
      this.#unread.length = 0;
      this.#end.resolve();
    });
  }

  async lookUp(hash: KeyHash): Promise<void> {
    for (const region of [...this.#unread]) {
      if (region.isAdded) continue;
      if (!region.hasSummary) {
        this.begin();
        await region.added;
        if (this.#isDone || this.#isResident(hash)) return;
        continue;
      }
      const candidates = region.candidates(hash);
      if (candidates.length === 0) continue;
      const segment = await region.find(hash, candidates);
      // Why: then the index has all segments, and the region may have been emptied.
      if (this.#isDone) return;
      if (segment && region.directory.state === 'ok') this.#addSegment(segment);
      if (this.#isResident(hash)) return;
    }
  }

  async stop(): Promise<void> {
    this.#isStopped = true;
    this.begin();
    await this.done;
  }

  #isResident(hash: KeyHash): boolean {
    return this.#cache?.table.index.find(hash) !== NO_ENTRY;
  }

  async #open(
    cache: CacheParts,
    directory: CacheDirectory,
  ): Promise<RecoveredDirectory | undefined> {
    try {
      const found = await recoverDirectory(directory);
      for (const region of directory.set.regions) cache.board.tell(region);
      for (const content of found.read) await this.#add(directory, content);
      return found;
    } catch (error) {
      directory.fail(toRingloadError(error));
      return undefined;
    }
  }

  async #readRest(directory: CacheDirectory, found: RecoveredDirectory | undefined): Promise<void> {
    if (!found) return;
    await this.#beginning.promise;
    let segmentCount = 0;
    let { damagedCount } = found;
    const count = (content: RegionContent): void => {
      segmentCount += content.segments.size;
      damagedCount += content.damagedCount;
    };
    found.read.forEach(count);
    // Segments of regions without a summary cannot be looked up before the region is read.
    const blind = found.unread.filter(({ hasSummary }) => !hasSummary);
    for (const region of new Set([...blind, ...found.unread])) {
      if (this.#isStopped || directory.state !== 'ok') return;
      const content = await region.read();
      await this.#add(directory, content);
      region.setAdded();
      count(content);
    }
    directory.logger.info('read the index of a cache directory', { segmentCount, damagedCount });
  }

  async #add(directory: CacheDirectory, { segments }: RegionContent): Promise<void> {
    let count = 0;
    for (const segment of segments.inOrder('oldest')) {
      if (++count % SLICE_COUNT === 0) await soon();
      // Why here: the directory may have failed during a pause.
      if (directory.state !== 'ok') return;
      this.#addSegment(segment, segment.leases);
    }
  }

  /**
   * Adds a copy that was found on a disk; the same copy may be added again. What has happened since the
   * cache was opened counts: a segment that was dropped does not come back, a newer copy stays, and a
   * job that has released its leases gets none.
   * @param leases besides that of the job that loaded the segment
   */
  #addSegment(segment: NewSegment, leases: Iterable<JobId> = []): void {
    const cache = this.#cache;
    if (!cache) return;
    const { table } = cache;
    const { hash, loadedBy } = segment;
    const resident = table.index.find(hash);
    const jobs = new Set(leases);
    if (loadedBy !== undefined) jobs.add(loadedBy);
    for (const job of this.#released) jobs.delete(job);
    const order = resident === NO_ENTRY ? 1 : compare(cache, segment, table.locationOf(resident));
    let outdated: SegmentLocation | undefined;
    if (resident === NO_ENTRY && this.#dropped.has(shortHash(hash))) outdated = segment;
    else if (order > 0) outdated = table.put(segment, jobs).replaced;
    else {
      for (const job of jobs) table.lease(resident, job);
      if (order < 0) outdated = segment;
    }
    // Also on the disk, or the copy could come back after the next restart.
    if (outdated) recordReplaced(cache, hash, outdated);
  }
}

/**
 * Positive when the first copy is the newer one. 0 when both are the same, and for copies in different
 * directories: which one is newer is not known, and the resident one stays.
 */
function compare({ regions }: CacheParts, left: SegmentLocation, right: SegmentLocation): number {
  const [one, other] = [regions[left.slot], regions[right.slot]];
  if (one?.directoryIndex !== other?.directoryIndex) return 0;
  return (one?.sequence ?? 0) - (other?.sequence ?? 0) || left.indexOffset - right.indexOffset;
}
