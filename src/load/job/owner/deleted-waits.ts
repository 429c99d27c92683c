/**
 * Lets a load that would evict loaded data wait for the leader, which searches for the load's deleted files
 * (`deleted-room.ts`). After a wait in vain, the run does not wait again, although the search may still make room.
 */
import type { Call } from '../../../base/calls/peer-call.ts';
import type { JobId, PeerId } from '../../../base/ids.ts';
import type { ClusterState } from '../../../cluster/state/cluster-state.ts';
import { isActiveState } from '../../../cluster/state/records/job-record.ts';
import { parseLease } from '../protocol.ts';

export interface DeletedWaitsOptions {
  readonly calls: { readonly deletedSearch: Pick<Call<JobId, boolean>, 'ask'> };
  readonly leader: () => PeerId | undefined;
  readonly state: { readonly current: Pick<ClusterState, 'jobs'> };
}

interface Search {
  readonly run: number;
  isOver: boolean;
  asking?: Promise<void> | undefined;
}

export class DeletedWaits {
  readonly #options: DeletedWaitsOptions;
  readonly #searches = new Map<JobId, Search>();

  constructor(options: DeletedWaitsOptions) {
    this.#options = options;
  }

  /** Undefined: there is nothing to wait for. Never rejects. */
  waitOf(holder: JobId): Promise<void> | undefined {
    const { calls, state } = this.#options;
    const [{ jobs }, leader] = [state.current, this.#options.leader()];
    for (const [id, { run }] of this.#searches)
      if (jobs.get(id)?.run !== run) this.#searches.delete(id);
    const job = jobs.get(parseLease(holder).jobId);
    const removesDeleted = job && !job.spec.keepDeleted && !job.spec.from;
    if (!removesDeleted || !isActiveState(job.state) || !leader) return undefined;
    const search = this.#searches.getOrInsertComputed(job.id, () => ({
      run: job.run,
      isOver: false,
    }));
    if (search.isOver) return undefined;
    return (search.asking ??= calls.deletedSearch
      .ask(leader, job.id)
      .catch(() => false)
      .then((mayFindMore) => {
        [search.isOver, search.asking] = [!mayFindMore, undefined];
      }));
  }
}
