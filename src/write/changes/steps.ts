/**
 * Makes a change of the current snapshot one step for all peers: who has seen the state after it never
 * gets the state before it from a peer that reaches the leader.
 *
 * A step has an intent, as a write has: its announcement. It is committed only when every holder of a lease
 * has applied that. So a peer with a lease and no open step knows all steps, and any other one catches up
 * with the leader for each read of a root.
 */
import { RingloadError } from '../../base/errors.ts';
import type { ClusterState } from '../../cluster/state/cluster-state.ts';
import type { Command, StepCommand } from '../../cluster/state/commands.ts';
import { SharedStat } from '../../read/engine/records/head-cache.ts';
import type { ChangeQueue } from './change-queue.ts';
import type { ReadLease } from '../../versions/leases/read-lease.ts';
import type { KnownSteps } from '../../read/snapshots/snapshot-reader.ts';

export interface StepsOptions {
  readonly state: () => Pick<ClusterState, 'snapshotSteps'>;
  readonly queue: Pick<ChangeQueue, 'add'>;
  readonly lease: Pick<ReadLease, 'leftMs' | 'want'>;
  /** Waits until this peer has applied all that is committed now. False if no leader confirms that. */
  readonly catchUp: () => Promise<boolean>;
}

export interface StepParts extends KnownSteps {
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

export function openSteps({ state, queue, lease, catchUp: ask }: StepsOptions): StepParts {
  const requests = new SharedStat<boolean>();
  const catchUp = (): Promise<boolean> => requests.run('', ask);
  const knownForMs = (): number =>
    state().snapshotSteps.some(({ isOpen }) => isOpen) ? 0 : lease.leftMs;
  return {
    knownForMs,
    catchUp,
    ensure: async () => {
      lease.want();
      if (knownForMs() <= 0) await catchUp();
    },
    take: async (commit, name, step) => {
      await commit({ kind: 'snapshot.announce', name });
      if (!(await queue.add([{}])))
        throw new RingloadError('no_leader', 'no leader has told the peers of the next snapshot');
      return commit({ ...step, step: name });
    },
  };
}
