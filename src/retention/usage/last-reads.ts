/**
 * Remembers when this peer has last handed out bytes below each path. It uses the reports that serving
 * threads send anyway, so it adds no cost to a read. A read is noted up to a second after it happened.
 */
import { BoundedMap } from '../../base/collections/bounded-map.ts';
import type { UsagePaths } from '../../base/model/read-tally.ts';
import { isWithin } from '../../cluster/state/records/guests.ts';

const PATH_MAX_COUNT = 4096;

/**
 * The time that is noted if a FUSE mount has only been told where the bytes of a path are, and has reported
 * no read.
 */
export const ONLY_LENT = -Infinity;

export class LastReads {
  /** The latest time among the paths that the full tables have dropped. Any file may have been read until then. */
  #droppedMs: number | undefined;
  /**
   * The times by the current list of usage paths (`named-paths.ts`). A path covers only the files that no
   * inner path covers.
   */
  readonly #current = this.#newTable();
  /** The times by the paths of earlier lists. A path covers all files below it. */
  readonly #earlier = this.#newTable();

  /** @param isCurrent whether the path is from the current list of usage paths */
  note(path: string, isCurrent: boolean, atMs: number): void {
    raise(isCurrent ? this.#current : this.#earlier, path, atMs);
  }

  /** Call it when the list of usage paths changes. */
  changePaths(): void {
    for (const [path, atMs] of this.#current) raise(this.#earlier, path, atMs);
    this.#current.clear();
  }

  /**
   * The last time at which the file may have been read. Undefined: it has not been read.
   * @param root a snapshot directory. Reads at its versioned paths count too.
   */
  of(file: string, paths: UsagePaths, root?: string): number | undefined {
    const own = paths.of(file);
    const isInRoot = (path: string): boolean => root !== undefined && isWithin(root, path);
    let lastMs = this.#droppedMs;
    for (const table of [this.#current, this.#earlier]) {
      for (const [path, atMs] of table) {
        const covers = table === this.#current ? path === own : isWithin(path, file);
        if (covers || isInRoot(path)) lastMs = Math.max(lastMs ?? atMs, atMs);
      }
    }
    return lastMs;
  }

  #newTable(): BoundedMap<string, number> {
    return new BoundedMap(PATH_MAX_COUNT, {
      onDrop: (_path, atMs) => (this.#droppedMs = Math.max(this.#droppedMs ?? atMs, atMs)),
    });
  }
}

function raise(table: Map<string, number>, path: string, atMs: number): void {
  table.set(path, Math.max(atMs, table.get(path) ?? atMs));
}
