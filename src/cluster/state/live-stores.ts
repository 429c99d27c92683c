/**
 * The stores with `writes=live`, and what they mean for snapshots.
 *
 * An ordinary path there shows the store as it is. So its freshness is `always` (`rule-book.ts`), and
 * a snapshot is reached only by its versioned path. The cluster state records loads, snapshots and
 * writes as in any other store, so a store can be switched in both directions.
 */
import { LivePaths } from '../../stores/live-paths.ts';
import { SnapshotSets } from './snapshots/snapshot-sets.ts';

const NO_SETS = SnapshotSets.of();

export class LiveStores extends LivePaths {
  #seen = NO_SETS;
  #shown = NO_SETS;

  /** The snapshot directories that readers of a path, and of those below it, see at their ordinary paths. */
  shownAt(path: string, all: SnapshotSets): SnapshotSets {
    if (this.borders.length === 0) return all;
    for (const { root, after } of all.changesSince(this.#seen))
      if (!this.has(root))
        this.#shown = after ? this.#shown.with(after) : this.#shown.without(root);
    this.#seen = all;
    // Only a peer's configuration can put a live store into a snapshot directory.
    return this.has(path) && this.#shown.at(path) ? NO_SETS : this.#shown;
  }
}

/** As `RulesInForce` has them. */
export interface KnowsLive {
  readonly live: LiveStores;
}

export const NO_LIVE_STORES = new LiveStores([]);
