/**
 * Sorts the resident segments anew when the paths change by which they are grouped or labelled. Only those
 * below a path that has come or gone are read.
 */
import type { EntryId } from '../index/segment-index.ts';
import { decodePath } from '../regions/sidecar-format.ts';
import type { CacheParts } from './cache-parts.ts';
import { listEntries } from './list-segments.ts';

export class PathSorting {
  /** Below these paths, segments may be sorted by earlier paths. Empty text: anywhere. */
  readonly #unsettled = new Set<string>();
  #work: Promise<void> = Promise.resolve();

  /** An absent list is unknown. */
  changed(before: readonly string[] | undefined, now: readonly string[] | undefined): void {
    const [had, has] = [new Set(before), new Set(now)];
    if (!before || !now) this.#unsettled.add('');
    for (const path of [...had, ...has])
      if (had.has(path) !== has.has(path)) this.#unsettled.add(path);
  }

  /**
   * Resolves when the changes so far apply to all segments.
   * @param sort goes by the newest paths
   * @throws cache_io; the next call tries again
   */
  settle(cache: CacheParts, sort: (id: EntryId, path: string) => void): Promise<void> {
    const work = async (): Promise<void> => {
      await cache.reading.done;
      const roots = [...this.#unsettled];
      this.#unsettled.clear();
      try {
        for await (const { id, indexRecord } of listEntries(cache, roots))
          if (cache.table.index.isLive(id)) sort(id, decodePath(indexRecord));
      } catch (thrown) {
        for (const root of roots) this.#unsettled.add(root);
        throw thrown;
      }
    };
    return (this.#work = this.#work.then(work, work));
  }
}
