/**
 * Which members the leader gets rid of: it removes those that are gone for too long, if the operator wants
 * that, and prunes those that have left from the cluster state. A pruned member that comes back is known
 * by its Raft id, which no other member gets: see `hasLeft`.
 *
 * It also drops dead members that are in the way: when there are many, or when frees pile up for them. Such
 * a member is taken back when it returns (`entering/rejoin.ts`).
 *
 * It measures with the monotonic clock of the leader, and each leader begins to count anew. Only drops go by
 * the date: where hosts come and go no leader lasts long, and an early drop loses nothing.
 */
import type { PeerId } from '../../../base/ids.ts';
import type { ClusterState } from '../../state/cluster-state.ts';
import type { Member } from '../../state/records/member.ts';
import type { RaftStatus } from '../../../raft/consensus.ts';
import { OPEN_FREE_MAX_COUNT } from '../../state/apply/apply-free.ts';
import { sizeOf } from '../../state/record-size.ts';
import { STATE_LIMITS } from '../../state/state-limits.ts';

export const LEFT_MAX_COUNT = 100;
/** So many dead members stay in the state for good, and all others for some minutes. */
export const DEAD_MAX_COUNT = 32;
const DEAD_KEPT_MS = 10 * 60_000;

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

  /** The dead members to drop now. A voter is dropped only for frees, and has to keep its vote. */
  toDrop(
    { members, frees }: ClusterState,
    { voters }: RaftStatus,
    now: { readonly nowMs: number; readonly wallMs: number },
    isSilent: (id: PeerId) => boolean,
  ): PeerId[] {
    const dead = this.#follow(members, now.nowMs)
      .map(({ member }) => member)
      .filter(({ id, state }) => state !== 'left' && isSilent(id))
      .sort((a, b) => a.stateSinceMs - b.stateSinceMs);
    if (dead.length === 0) return [];
    const open = frees.filter(({ waitsFor }) => waitsFor.length > 0);
    const openBytes = open.reduce((sum, free) => sum + sizeOf(free), 0);
    const isPile =
      2 * open.length >= OPEN_FREE_MAX_COUNT || 2 * openBytes >= STATE_LIMITS.openFreesMaxBytes;
    const awaited = (isPile && open[0]?.waitsFor) || [];
    const surplus = dead
      .filter(({ raftId }) => !voters.includes(raftId))
      .slice(0, -DEAD_MAX_COUNT)
      .filter(({ stateSinceMs }) => now.wallMs - stateSinceMs >= DEAD_KEPT_MS);
    return [...new Set([...surplus, ...dead.filter(({ id }) => awaited.includes(id))])].map(
      ({ id }) => id,
    );
  }

  /** The members to prune now. Raft has to be done with them: it needs their peer ids. */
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
