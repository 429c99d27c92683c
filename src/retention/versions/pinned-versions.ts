/**
 * Outside live stores, a pinned version dies only by a load, an unpin or a free. When the store replaces or
 * deletes a pinned file, new readers follow the store, but a program may still have the old version open or
 * mapped. So its segments keep their protection until a load lists the file again.
 */
import type { ReplicatedState } from '../../cluster/membership/consensus/replicated-state.ts';
import {
  activeJobsAround,
  provedLoadOf,
  recordsAround,
  type LoadedState,
} from '../../cluster/state/records/loaded-paths.ts';
import { pathsUpwards, type RulesInForce } from '../../cluster/state/rule-book.ts';
import type { ChangesInForce } from '../../versions/changes-in-force.ts';

export interface PinnedVersionsOptions {
  readonly state: Pick<ReplicatedState, 'current' | 'onChange'>;
  readonly rules: Pick<RulesInForce, 'isPinned' | 'live'>;
  readonly changes: Pick<ChangesInForce, 'numberOf'>;
  /** A load has begun or ended around a pin under which a version was spared. */
  readonly onLoad: (root: string) => void;
}

export class PinnedVersions {
  readonly #options: PinnedVersionsOptions;
  /** By each pin under which a version was spared, the loads around it at that time. */
  readonly #spared = new Map<string, string>();

  constructor(options: PinnedVersionsOptions) {
    this.#options = options;
    let seen: LoadedState = options.state.current;
    options.state.onChange(() => {
      const now = options.state.current;
      if (now.jobs !== seen.jobs || now.loadedPaths !== seen.loadedPaths) this.#review();
      seen = now;
    });
  }

  /** The pins under which versions wait for a load. */
  get roots(): string[] {
    return [...this.#spared.keys()];
  }

  /**
   * Whether a version of the file stays although no record has it any more.
   * @param isReported a home has given up its record, perhaps for a change that this peer has yet to apply
   */
  spares(path: string, isReported: boolean): boolean {
    const { state, rules, changes } = this.#options;
    if (!rules.isPinned(path) || rules.live.has(path)) return false;
    if (activeJobsAround(state.current, path).length > 0) return false;
    const listedAfter = provedLoadOf(state.current, path)?.number ?? 0;
    if (!isReported && changes.numberOf(path) <= listedAfter) return false;
    const root = pathsUpwards(path).findLast((above) => rules.isPinned(above)) ?? path;
    this.#spared.getOrInsertComputed(root, () => this.#loadsAround(root));
    return true;
  }

  #review(): void {
    for (const [root, loads] of this.#spared) {
      if (loads === this.#loadsAround(root)) continue;
      this.#spared.delete(root);
      this.#options.onLoad(root);
    }
  }

  #loadsAround(root: string): string {
    const { current } = this.#options.state;
    return JSON.stringify([
      activeJobsAround(current, root).map(({ id }) => id),
      recordsAround(current, root).map(({ jobId, number }) => [jobId, number]),
    ]);
  }
}
