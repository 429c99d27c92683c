/**
 * The bytes in the cache, by the paths under which usage is shown. Each segment has such a path as its
 * label, so a count adds the sums of cohorts, and reads nothing.
 */
import type { JobId } from '../../base/ids.ts';
import {
  UsagePaths,
  type CachedBytes,
  type SnapshotPart,
  type UsagePathChange,
} from '../../base/model/reports/read-tally.ts';
import type { SegmentTable } from '../index/segment-table.ts';
import { HELD_PATH } from '../segment-cache.ts';
import type { CacheParts } from './cache-parts.ts';
import { PathSorting } from './path-sorting.ts';

/** Beyond so many rows beside the named paths, a directory that nobody has named counts toward its mount. */
const ROW_MAX_COUNT = 1000;

export class CachedBytesCount {
  readonly #table: SegmentTable;
  readonly #sorting = new PathSorting();
  readonly #paths = new UsagePaths();

  constructor(table: SegmentTable) {
    this.#table = table;
  }

  /** Empty: the bytes are not shown. */
  labelOf(file: string): string {
    const { labels } = this.#table.cohorts;
    const path = file === HELD_PATH ? '' : this.#paths.of(file);
    const isFull = labels.size >= ROW_MAX_COUNT + this.#paths.namedCount && !labels.has(path);
    return isFull && !this.#paths.isNamed(path) ? this.#paths.mountOf(path) : path;
  }

  changePaths(cache: CacheParts, change: UsagePathChange): void {
    this.#sorting.changed(change.removed, change.added);
    this.#sorting.changed(this.#paths.mounts, change.mounts);
    this.#paths.change(change);
    // The next count meets the error again.
    this.#settle(cache).catch(() => undefined);
  }

  /** @throws cache_io */
  async count(cache: CacheParts, isOfSnapshot: (lease: JobId) => boolean): Promise<CachedBytes[]> {
    await this.#settle(cache);
    const table = this.#table;
    const rows = new Map<string, { path: string; bytes: number; snapshotBytes: number }>();
    for (const { label: path, first, bytes } of table.cohorts.where((id) => !table.isRetired(id))) {
      const row = rows.get(path) ?? { path, bytes: 0, snapshotBytes: 0 };
      if (path !== '') rows.set(path, row);
      row.bytes += bytes;
      if ([...table.leasesOf(first)].some(isOfSnapshot)) row.snapshotBytes += bytes;
    }
    return [...rows.values()];
  }

  /** @param wanted only the parts that one of these keeps. Undefined: all. */
  parts(isOfSnapshot: (lease: JobId) => boolean, wanted?: ReadonlySet<string>): SnapshotPart[] {
    const table = this.#table;
    const parts = new Map<string, [string[], number]>();
    for (const { first, bytes } of table.cohorts.where(() => true)) {
      const spaces = [...table.leasesOf(first)].filter(isOfSnapshot).sort();
      if (spaces.some((space) => wanted?.has(space) ?? true))
        parts.getOrInsert(spaces.join(), [spaces, 0])[1] += bytes;
    }
    return [...parts.values()];
  }

  #settle(cache: CacheParts): Promise<void> {
    return this.#sorting.settle(cache, (id, path) => this.#table.relabel(id, this.labelOf(path)));
  }
}
