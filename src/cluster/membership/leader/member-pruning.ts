/**
 * Which members the leader gets rid of: it removes those that are gone for too long, if the operator wants
 * that, and prunes those that have left from the cluster state. A pruned member that comes back is known
 * by its Raft id, which no other member gets: see `hasLeft`.
 *
 * It measures with the monotonic clock of the leader. Each leader begins to count anew.
 */
import type { PeerId } from '../../../base/ids.ts';
import type { ClusterState } from '../../state/cluster-state.ts';
import type { Member } from '../../state/records/member.ts';
import type { RaftStatus } from '../../../raft/consensus.ts';

export const LEFT_MAX_COUNT = 100;

export interface MemberLimits {
  /** 0: never. */
  readonly removeAfterMs: number;
  readonly pruneAfterMs: number;
}

interface Absent {
  readonly member: Member;
  /** When this leader first saw the member in its state. */
  readonly sinceMs: number;
}

export class MemberPruning {
  readonly #limits: MemberLimits;
  #members: ClusterState['members'] | undefined;
  /** Members that are joining, down or have left, in the order in which they became so. */
  #absent: readonly Absent[] = [];

  constructor(limits: MemberLimits) {
    this.#limits = limits;
  }

  restart(): void {
    this.#members = undefined;
    this.#absent = [];
  }

  /** The members to remove now. @param silenceMs for how long the leader has not heard a member */
  toRemove({ members }: ClusterState, nowMs: number, silenceMs: (id: PeerId) => number): PeerId[] {
    const { removeAfterMs } = this.#limits;
    if (removeAfterMs === 0) return [];
    return this.#follow(members, nowMs)
      .filter(({ member, sinceMs }) => member.state !== 'left' && nowMs - sinceMs >= removeAfterMs)
      .map(({ member }) => member.id)
      .filter((id) => silenceMs(id) >= removeAfterMs);
  }

  /** The members to drop from the state now. Raft has to be done with them: it needs their peer ids. */
  toPrune(state: ClusterState, { voters, learners }: RaftStatus, nowMs: number): PeerId[] {
    const left = this.#follow(state.members, nowMs).filter(({ member }) => member.state === 'left');
    const overCount = left.length - LEFT_MAX_COUNT;
    return left
      .filter(({ sinceMs }, at) => at < overCount || nowMs - sinceMs >= this.#limits.pruneAfterMs)
      .filter(({ member: { raftId } }) => !voters.includes(raftId) && !learners.includes(raftId))
      .map(({ member }) => member.id);
  }

  #follow(members: ClusterState['members'], nowMs: number): readonly Absent[] {
    if (members === this.#members) return this.#absent;
    const kept = this.#absent.filter(({ member }) => {
      const now = members.get(member.id);
      return now?.state === member.state && now.stateSinceMs === member.stateSinceMs;
    });
    const known = new Set(kept.map(({ member }) => member.id));
    for (const member of members.values()) {
      const { id, state } = member;
      const isAbsent = state === 'joining' || state === 'down' || state === 'left';
      if (isAbsent && !known.has(id)) kept.push({ member, sinceMs: nowMs });
    }
    this.#members = members;
    this.#absent = kept;
    return kept;
  }
}
