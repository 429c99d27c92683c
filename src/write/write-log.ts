/**
 * Tells the log of the writes through this peer, after the store has them.
 *
 * No reader depends on that. Only a live store takes writes, and its readers ask the store. The log tells FUSE
 * mounts of a write, and lets the caches drop the replaced version. So a write succeeds without a leader too, and
 * its change waits in memory. If the process ends first, the change is lost. That is why a store's records are
 * doubted when it stops being live (`cluster/state/store-marks.ts`).
 */
import type { ClusterState } from '../cluster/state/cluster-state.ts';
import type { ChangeDraft, WriteKind } from '../cluster/state/records/changes.ts';
import { marksOfStore } from '../cluster/state/store-marks.ts';
import { mountOf } from '../stores/path.ts';
import type { UnderStores } from '../stores/under-store.ts';
import type { ChangeQueue } from '../versions/change-queue.ts';

/** While so many changes wait, a mark of the store stands for further writes. */
export const WAITING_MAX_COUNT = 100_000;

export interface WriteLogOptions {
  readonly queue: ChangeQueue;
  readonly state: { readonly current: ClusterState };
  readonly stores: Pick<UnderStores, 'mounts'>;
}

export class WriteLog {
  readonly #options: WriteLogOptions;
  /** The stores with writes that have found no room in the queue. */
  readonly #unmarked = new Set<string>();

  constructor(options: WriteLogOptions) {
    this.#options = options;
  }

  /**
   * For paths that the store may have changed. Resolves when every current peer knows, so that the write comes
   * before a load that its client starts next. It does not wait for a quorum, and never rejects.
   */
  async add(paths: readonly string[], kind: WriteKind): Promise<void> {
    const { queue, stores } = this.#options;
    if (queue.count < WAITING_MAX_COUNT) await queue.add(paths.map((path) => changeOf(path, kind)));
    else for (const path of paths) void this.#markLater(mountOf(path, stores.mounts) ?? path);
  }

  async #markLater(store: string): Promise<void> {
    const { queue, state, stores } = this.#options;
    if (this.#unmarked.has(store)) return;
    this.#unmarked.add(store);
    await queue.addPatiently([]);
    this.#unmarked.delete(store);
    await queue.add(marksOfStore(state.current, store, stores.mounts));
  }
}

/**
 * A peer of 0.9.0 takes a seen `write` for a loaded file that the store has replaced, and reports its load as
 * short. It does not do that for a `rename`, which means the same to all other code.
 */
function changeOf(path: string, kind: WriteKind): ChangeDraft {
  return { kind: kind === 'write' ? 'rename' : kind, path, isSeen: true };
}
