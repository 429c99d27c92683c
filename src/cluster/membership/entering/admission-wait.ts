/**
 * A new member gets the log only after it was admitted. Until it has applied its own admission it lacks the
 * snapshots, stores, rules and members that the cluster had when it came, so it must serve no client: it would
 * answer with what the store has, or with "not found".
 */
import { unlessAborted } from '../../../base/stop-signal.ts';
import type { PeerId } from '../../../base/ids.ts';
import type { ReplicatedState } from '../consensus/replicated-state.ts';
import { FOUNDER_RAFT_ID, type Membership } from '../membership.ts';

export interface AdmissionWaitOptions {
  readonly self: PeerId;
  readonly membership: Pick<Membership, 'raftId'>;
  readonly state: Pick<ReplicatedState, 'current' | 'onChange'>;
  readonly onWait: (text: string) => void;
  /** Resolves when the peer has to end anyway. */
  readonly ended: Promise<unknown>;
  readonly giveUp: AbortSignal;
}

/** Nobody admits the founder, and nothing came before it. @throws the reason of `giveUp` */
export async function untilAdmissionApplied(options: AdmissionWaitOptions): Promise<void> {
  const { self, membership, state, onWait, ended, giveUp } = options;
  if (membership.raftId === FOUNDER_RAFT_ID || state.current.members.has(self)) return;
  onWait('it was admitted, and waits for the state of the cluster');
  let unfollow = (): void => undefined;
  const applied = new Promise<void>((resolve) => {
    unfollow = state.onChange(() => {
      if (state.current.members.has(self)) resolve();
    });
  });
  await unlessAborted(Promise.race([applied, ended]), giveUp).finally(unfollow);
}
