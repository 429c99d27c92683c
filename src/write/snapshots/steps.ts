/**
 * Makes a change of the current snapshot one step for all peers: who has seen the state after it never
 * gets the state before it from a peer that is not cut off.
 *
 * A step is first announced, and is committed only when every holder of a lease has applied the announcement.
 * So a peer with a lease and no open step knows all steps, and any other one catches up
 * for each read of a root.
 *
 * A versioned path is served without a lease. So a removal, or the move of a tag, is acknowledged only when the
 * holders of leases and the reachable members have applied it.
 */
import type { Call } from '../../base/calls/peer-call.ts';
import type { PeerId } from '../../base/ids.ts';
import type { ClusterState } from '../../cluster/state/cluster-state.ts';
import type { Command, StepCommand } from '../../cluster/state/commands.ts';
import type { ChangeQueue } from '../../versions/change-queue.ts';
import type { ReadLease } from '../../versions/leases/read-lease.ts';

export interface StepsOptions {
  readonly state: () => Pick<ClusterState, 'snapshotSteps' | 'changes'>;
  readonly calls: { readonly changesApplied: Call<number, boolean> };
  readonly reachable: () => readonly PeerId[];
  readonly queue: Pick<ChangeQueue, 'untilApplied'>;
  readonly lease: Pick<ReadLease, 'leftMs'>;
}

export interface StepParts {
  /** For so long this peer learns of each step before it is taken. Not positive: it has to catch up. */
  readonly knownForMs: () => number;
  /**
   * Commits a command that changes what a root shows.
   * @param name one that no other step has
   */
  readonly take: (
    commit: (command: Command) => Promise<unknown>,
    name: string,
    step: StepCommand,
  ) => Promise<unknown>;
}

export function openSteps({ state, calls, reachable, queue, lease }: StepsOptions): StepParts {
  const knownForMs = (): number =>
    state().snapshotSteps.some(({ isOpen }) => isOpen) ? 0 : lease.leftMs;
  const untilAllKnow = async (): Promise<void> => {
    const nextRevision = state().changes.revision + 1;
    await queue.untilApplied();
    await calls.changesApplied.askAll(reachable(), nextRevision);
  };
  return {
    knownForMs,
    take: async (commit, name, step) => {
      await commit({ kind: 'snapshot.announce', name });
      await queue.untilApplied();
      const result = await commit({ ...step, step: name });
      // The change stands, even if its leader is lost before the others know of it.
      if (step.kind === 'snapshot.remove' || step.kind === 'snapshot.tag')
        await untilAllKnow().catch(() => undefined);
      return result;
    },
  };
}
