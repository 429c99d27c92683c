/**
 * Adds up what is evicted by folder. The number of folders is bounded: when there are too many, the
 * deepest ones are added to the folders around them.
 */
import type { PlannedEviction } from '../report/load-plan.ts';

/** Number of folders that a plan names. */
export const FOLDER_MAX_COUNT = 100;
const KEPT_MAX_COUNT = 10 * FOLDER_MAX_COUNT;

type Mutable<T> = { -readonly [Name in keyof T]: T[Name] };

export class FolderSums {
  #sums = new Map<string, Mutable<PlannedEviction>>();

  add(eviction: PlannedEviction): void {
    const { path, rule, priority, segments, bytes } = eviction;
    const name = JSON.stringify([path, rule, priority]);
    const sum = this.#sums.get(name);
    if (sum) {
      sum.segments += segments;
      sum.bytes += bytes;
      return;
    }
    this.#sums.set(name, { ...eviction });
    while (this.#sums.size > KEPT_MAX_COUNT && this.#fold());
  }

  /** The folders with the most bytes come first. */
  largest(): PlannedEviction[] {
    while (this.#sums.size > FOLDER_MAX_COUNT && this.#fold());
    const sums = [...this.#sums.values()].sort((a, b) => b.bytes - a.bytes);
    return sums.slice(0, FOLDER_MAX_COUNT);
  }

  /** Adds the deepest folders to their parents. False when no folder has a parent. */
  #fold(): boolean {
    const sums = [...this.#sums.values()];
    const deepest = Math.max(...sums.map(({ path }) => depthOf(path)));
    if (deepest <= 0) return false;
    this.#sums = new Map();
    for (const sum of sums) {
      const { path, ...rest } = sum;
      const isFolded = path !== undefined && depthOf(path) === deepest;
      this.add(isFolded ? { ...rest, path: folderOf(path) } : sum);
    }
    return true;
  }
}

/** The folder that contains the path. */
export function folderOf(path: string): string {
  return path.slice(0, path.lastIndexOf('/'));
}

/** Folders above the path: 0 for a bucket. */
function depthOf(path: string | undefined): number {
  return path === undefined ? 0 : path.split('/').length - 3;
}
