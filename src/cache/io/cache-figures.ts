/** How much room the cache has, and what takes it. */
import type { JobId } from '../../base/ids.ts';
import type { CacheRoomFigures } from '../../base/model/reports/cache-room.ts';
import type {
  CachedBytes,
  SnapshotPart,
  UsagePathChange,
} from '../../base/model/reports/read-tally.ts';
import { RANK_PINNED } from '../index/retention.ts';
import { capacityOf } from '../regions/place-finder.ts';
import type { CacheUsage } from '../segment-cache.ts';
import type { CacheParts } from './cache-parts.ts';
import type { CachedBytesCount } from './cached-bytes.ts';

export class CacheFigures {
  readonly #parts: CacheParts;
  readonly #labels: CachedBytesCount;

  constructor(parts: CacheParts, labels: CachedBytesCount) {
    this.#parts = parts;
    this.#labels = labels;
  }

  /** Bytes that the directories can hold when their disks work and have room for the configured size. */
  get configuredBytes(): number {
    return this.#parts.directories.reduce((sum, { configuredBytes }) => sum + configuredBytes, 0);
  }

  /** Bytes by the group of their paths (see `retention.ts`). */
  spaceByGroup(): ReadonlyMap<string, number> {
    return this.#parts.table.spaceByGroup();
  }

  /** The same without what was read through, or loaded by the jobs that are named for the group. */
  ownSpaceByGroup(othersOf: (group: string) => readonly JobId[]): [string, number][] {
    const { table } = this.#parts;
    const own = table.cohorts.where(
      (id) => !table.isOfOthers(id, { jobs: othersOf(table.groupOf(id)), withReads: true }),
    );
    return own.map(({ first, space }) => [table.groupOf(first), space]);
  }

  changeUsagePaths(change: UsagePathChange): void {
    this.#labels.changePaths(this.#parts, change);
  }

  /** By the paths of {@link changeUsagePaths}. @throws cache_io */
  cachedBytes(isOfSnapshot: (lease: JobId) => boolean): Promise<CachedBytes[]> {
    return this.#labels.count(this.#parts, isOfSnapshot);
  }

  /** From sums in memory. @param spaces only the parts that one of these keeps. Default: all. */
  snapshotParts(
    isOfSnapshot: (lease: JobId) => boolean,
    spaces?: readonly string[],
  ): SnapshotPart[] {
    return this.#labels.parts(isOfSnapshot, spaces && new Set(spaces));
  }

  /** The leases of running loads end by themselves, and do not count as protection. */
  room(isOfSnapshot: (lease: JobId) => boolean): CacheRoomFigures {
    const { table } = this.#parts;
    const kept = table.cohorts.where(
      (id) => table.rankOf(id) === RANK_PINNED || [...table.leasesOf(id)].some(isOfSnapshot),
    );
    const protectedBytes = kept.reduce((sum, { space }) => sum + space, 0);
    return { capacityBytes: capacityOf(this.#parts), usedBytes: table.usedBytes, protectedBytes };
  }

  usage(): CacheUsage {
    const { table, counters, directories } = this.#parts;
    return {
      capacityBytes: capacityOf(this.#parts),
      usedBytes: table.usedBytes,
      segmentCount: table.usedCount,
      leasedBytes: table.leasedBytes,
      pinnedBytes: table.spaceAtRank[RANK_PINNED] ?? 0,
      evictedSegmentCount: this.#parts.evictions.segmentCount,
      corruptSegmentCount: counters.corrupt,
      directories: directories.map(({ files, health, room }) => ({
        path: files.directoryPath,
        state: health.fault ? 'failed' : 'ok',
        ...(room.shortage && { shortage: room.shortage }),
      })),
    };
  }
}
