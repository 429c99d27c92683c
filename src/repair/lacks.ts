/** Counts what repair could not restore. */
import { isSpace } from '../base/model/snapshots/snapshot-path.ts';

export interface SavedLacks {
  readonly missingCount: number;
  readonly leftOutCount: number;
  readonly byName: readonly (readonly [string, number])[];
}

const NAME_MAX_COUNT = 10_000;

export class Lacks {
  /** Segments that no peer holds. */
  missingCount: number;
  /** The same for the first files that have any. */
  readonly byName: Map<string, number>;
  /** Further copies that owners have no room for. */
  leftOutCount: number;
  /** Some of the missing segments may be of snapshots. */
  #missesInSnapshots: boolean;

  constructor(saved?: SavedLacks) {
    this.missingCount = saved?.missingCount ?? 0;
    this.leftOutCount = saved?.leftOutCount ?? 0;
    this.byName = new Map(saved?.byName);
    this.#missesInSnapshots = this.missingCount > 0;
  }

  /** False: a new count can leave out the snapshots, of which there may be thousands. */
  get mayBeInSnapshots(): boolean {
    return this.#missesInSnapshots || this.leftOutCount > 0;
  }

  get saved(): SavedLacks {
    const { missingCount, leftOutCount, byName } = this;
    return { missingCount, leftOutCount, byName: [...byName] };
  }

  /** A file that is checked again must not count twice. */
  noteMissing(name: string, count: number, isFirstCheck: boolean): void {
    const { byName } = this;
    this.#missesInSnapshots ||= count > 0 && isSpace(name);
    const isListed = byName.has(name) || (count > 0 && byName.size < NAME_MAX_COUNT);
    if (isListed || isFirstCheck) this.missingCount += count - (byName.get(name) ?? 0);
    if (isListed) byName.set(name, count);
  }
}
