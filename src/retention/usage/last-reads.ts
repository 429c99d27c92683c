/**
 * When this peer has last handed out bytes below each path. It follows the reports of the threads, so a read
 * costs nothing more, and counts up to a second later than it happened.
 */
import { BoundedMap } from '../../base/collections/bounded-map.ts';
import type { UsagePaths } from '../../base/model/read-tally.ts';
import { isWithin } from '../../cluster/state/records/guests.ts';

const PATH_MAX_COUNT = 4096;

/** The time of a path for which a mount has only got the places of bytes. */
export const ONLY_LENT = -Infinity;

export class LastReads {
  /** The paths that the tables have dropped were read by then. */
  #droppedMs: number | undefined;
  /** By the paths of usage that are in force. Each stands only for the files that count toward it. */
  readonly #current = this.#newTable();
  /** By the paths of earlier lists. Each stands for all files below it. */
  readonly #earlier = this.#newTable();

  /** @param isCurrent the path is of the list that is in force */
  note(path: string, isCurrent: boolean, atMs: number): void {
    raise(isCurrent ? this.#current : this.#earlier, path, atMs);
  }

  /** Another list of paths comes into force. */
  changePaths(): void {
    for (const [path, atMs] of this.#current) raise(this.#earlier, path, atMs);
    this.#current.clear();
  }

  /**
   * The last time at which the file may have been read. Undefined: it has not.
   * @param root a snapshot directory, whose versioned paths count too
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
