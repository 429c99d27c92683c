/**
 * Says for how long the word of a store holds at each path, and tells the serving threads (`age-bounds.ts`).
 *
 * The bound is `ufs.checkIntervalMs`, or 1 ms for each file of the innermost load if that is longer. A page has
 * 1,000 names and is renewed after half the bound. So a path costs at most two requests a second, whatever its size.
 */
import type { Border } from '../../../cache/evidence/age-bounds.ts';
import type { StoreStates } from '../../../cache/evidence/store-states.ts';
import { CHECKS_FORMAT } from '../../../cluster/state/cluster-format.ts';
import type { ClusterState } from '../../../cluster/state/cluster-state.ts';
import { isWithin, reachOf } from '../../../cluster/state/records/guests.ts';
import {
  activeJobsAround,
  loadedPathsOf,
  recordsThatMayCover,
} from '../../../cluster/state/records/loaded-paths.ts';
import type { RulesInForce } from '../../../cluster/state/rule-book.ts';
import { isSpared } from '../../../cluster/state/spared-pins.ts';
import { mountOf } from '../../../stores/path.ts';
import { kindOf } from '../../../stores/table.ts';
import type { UnderStores } from '../../../stores/under-store.ts';

export const MS_PER_FILE = 1;

export interface PathBoundsOptions {
  readonly state: () => ClusterState;
  readonly rules: Pick<RulesInForce, 'book' | 'explicitFreshnessOf'>;
  readonly stores: UnderStores;
  readonly states: StoreStates;
  /** 0: no file is tested. */
  readonly intervalMs: number;
}

/** A path of a load, within one store. */
export interface LoadedRoot {
  readonly root: string;
  readonly fileCount: number;
}

export class PathBounds {
  readonly #options: PathBoundsOptions;
  /** What the borders were made from. */
  #seen: readonly unknown[] = [];

  constructor(options: PathBoundsOptions) {
    this.#options = options;
  }

  /** To be called after each change of the state or the mounts. */
  follow(): void {
    const { state, rules, stores, states, intervalMs } = this.#options;
    const { format, sparedPins } = state();
    if (intervalMs === 0 || format < CHECKS_FORMAT) return;
    const loads = loadedPathsOf(state());
    const seen = [loads.length > 0 && loads, sparedPins, rules.book, stores.mounts];
    if (seen.every((part, at) => part === this.#seen[at])) return;
    this.#seen = seen;
    const ruled = rules.book.rules.flatMap(({ path, freshness }) => (freshness ? path : []));
    const pins = sparedPins?.paths ?? [];
    const large = loads.flatMap((it) => (MS_PER_FILE * it.fileCount > intervalMs ? it.paths : []));
    const outer = [...large, ...pins];
    const inner = loads.flatMap(({ paths }) =>
      paths.filter((path) => outer.some((root) => isWithin(root, path))),
    );
    const fixed = [...stores.mounts, ...ruled, ...pins];
    const borders = this.#bordersAt([...fixed, ...inner], (path) => this.#boundOf(path));
    states.longestBoundMs = borders.reduce(
      (most, it) => Math.max(most, it.boundMs ?? 0),
      intervalMs,
    );
    // The shortest bound costs requests, but is never wrong.
    if (!states.bounds.set(borders)) states.bounds.set(this.#bordersAt(fixed, () => intervalMs));
  }

  /** The innermost path of a load, ended or running, that has the file. Of several loads, the largest. */
  rootOf(path: string): LoadedRoot | undefined {
    const { state, stores } = this.#options;
    const running = activeJobsAround(state(), path).map(({ spec }) => ({
      paths: reachOf(spec),
      fileCount: 0,
    }));
    let found: LoadedRoot | undefined;
    for (const { paths, fileCount } of [...recordsThatMayCover(state(), path), ...running])
      for (const root of paths.filter((each) => isWithin(each, path))) {
        const depth = found ? root.length - found.root.length : 1;
        if ((depth || fileCount - (found?.fileCount ?? 0)) > 0) found = { root, fileCount };
      }
    const mount = mountOf(path, stores.mounts) ?? '';
    return found && found.root.length < mount.length ? { ...found, root: mount } : found;
  }

  #boundOf(path: string): number {
    return Math.max(this.#options.intervalMs, MS_PER_FILE * (this.rootOf(path)?.fileCount ?? 0));
  }

  #bordersAt(paths: readonly string[], boundOf: (path: string) => number): Border[] {
    const { state, rules, stores } = this.#options;
    return [...new Set(paths)].flatMap((path) => {
      const mount = mountOf(path, stores.mounts);
      if (mount === undefined) return [];
      const follows =
        kindOf(path)?.revisionOf === undefined &&
        rules.explicitFreshnessOf(path) === undefined &&
        !isSpared(state(), path);
      const boundMs = follows ? boundOf(path) : undefined;
      return { path, boundMs, store: stores.mounts.indexOf(mount) };
    });
  }
}
