/** When readers have last been switched to other versions of a path. A FUSE mount hears of that a little later. */
import type { Clock } from '../../base/clock.ts';
import { BoundedMap } from '../../base/collections/bounded-map.ts';
import type { ClusterState } from '../../cluster/state/cluster-state.ts';
import { pathsUpwards } from '../../cluster/state/rule-book.ts';
import { pathsBetween } from '../../cluster/state/switched-paths.ts';

const PATH_MAX_COUNT = 1024;

export class Switches {
  /** Any path may have been switched by then. */
  #anyMs: number;
  readonly #times = new BoundedMap<string, number>(PATH_MAX_COUNT, {
    onDrop: (_path, atMs) => (this.#anyMs = Math.max(this.#anyMs, atMs)),
  });

  constructor(
    state: { readonly current: ClusterState; onChange(listener: () => void): unknown },
    clock: Clock,
  ) {
    this.#anyMs = clock.nowMs();
    let before = state.current;
    state.onChange(() => {
      for (const path of pathsBetween(before, state.current)) {
        if (path === undefined) this.#anyMs = clock.nowMs();
        else this.#times.set(path, clock.nowMs());
      }
      before = state.current;
    });
  }

  lastMsOf(file: string): number {
    return Math.max(this.#anyMs, ...pathsUpwards(file).flatMap((it) => this.#times.get(it) ?? []));
  }
}
