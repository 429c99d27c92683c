/** Counts what repair could not restore. */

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

  constructor(saved?: SavedLacks) {
    this.missingCount = saved?.missingCount ?? 0;
    this.leftOutCount = saved?.leftOutCount ?? 0;
    this.byName = new Map(saved?.byName);
  }

  get saved(): SavedLacks {
    const { missingCount, leftOutCount, byName } = this;
    return { missingCount, leftOutCount, byName: [...byName] };
  }

  /** A file that is checked again must not count twice. */
  noteMissing(name: string, count: number, isFirstCheck: boolean): void {
    const { byName } = this;
    const isListed = byName.has(name) || (count > 0 && byName.size < NAME_MAX_COUNT);
    if (isListed || isFirstCheck) this.missingCount += count - (byName.get(name) ?? 0);
    if (isListed) byName.set(name, count);
  }
}
