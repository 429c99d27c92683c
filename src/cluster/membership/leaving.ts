/** How a member leaves: whether it may, its removal by force, and who leads after it. */
import { sleep, withTimeout, type Clock } from '../../base/clock.ts';
import { RingloadError, toRingloadError } from '../../base/errors.ts';
import type { PeerId, RaftId } from '../../base/ids.ts';
import { unlessAborted } from '../../base/stop-signal.ts';
import type { ClusterState } from '../state/cluster-state.ts';
import { isOnRing, isPresent, type Member } from '../state/records/member.ts';
import type { PeerNetwork } from '../peer-network.ts';
import type { RaftStatus } from '../../raft/consensus.ts';
import type { MemberCalls } from './member-calls.ts';
import { loadedPathsOf } from '../state/records/loaded-paths.ts';
import { isActiveState } from '../state/records/job-record.ts';

/**
 * @param force allows a removal that loses copies, or that leaves fewer peers than some load needs
 * @throws conflict when the removal would break something; the message says what to do instead
 */
export function checkLeave(
  member: Member,
  state: ClusterState,
  { voters }: RaftStatus,
  force: boolean,
): void {
  if (!isPresent(member)) return;
  const others = [...state.members.values()].filter(({ id }) => id !== member.id);
  if (!others.some(isPresent)) {
    throw new RingloadError('conflict', `remove peer ${member.id}: it is the only member`);
  }
  if (force && voters.length === 1 && voters[0] === member.raftId) {
    const message = `remove peer ${member.id} by force: it has the only vote; drain it instead`;
    throw new RingloadError('conflict', message);
  }
  if (force || !isOnRing(member)) return;
  const ownerCount = others.filter(isOnRing).length;
  const { replicaCount, path } = mostReplicas(state);
  if (ownerCount >= replicaCount) return;
  const copies = replicaCount === 1 ? '1 copy' : `${String(replicaCount)} copies`;
  const example = path && replicaCount > 1 ? ` (${path} has so many)` : '';
  const message = `remove peer ${member.id}: loads have up to ${copies}, each on its own peer, and ${String(ownerCount)} would remain; add a peer first, or add --force${example}`;
  throw new RingloadError('conflict', message, { details: { ownerCount, replicaCount } });
}

/**
 * Whether the peer was a member and is none any more. A peer that the state lacks although its Raft id
 * is used up, and that was not dropped, was pruned, or had joined in a part of the log that a recovery has lost.
 * @param raftId undefined: the peer does not tell it
 */
export function hasLeft(
  { members, dropped, nextRaftId }: ClusterState,
  id: PeerId,
  raftId?: RaftId,
): boolean {
  const member = members.get(id);
  if (member) return !isPresent(member);
  return raftId !== undefined && raftId < nextRaftId && !dropped.some((each) => each.id === id);
}

/** The highest number of copies that a load has asked for, at least 1, and a path of that load. */
function mostReplicas(state: ClusterState): {
  readonly replicaCount: number;
  readonly path?: string;
} {
  const { jobs, snapshots } = state;
  // No free ends the record of files that may lie anywhere, so it counts only as long as its job is listed.
  const records = loadedPathsOf(state).filter(
    ({ paths, jobId, wasSnapshot }) => !wasSnapshot && (paths[0] !== '' || jobs.has(jobId)),
  );
  const loads = [
    ...[...jobs.values()].flatMap((job) => (isActiveState(job.state) ? job.spec : [])),
    ...records.map(({ replicaCount, paths: [path = ''] }) => ({ replicaCount, path })),
    ...[...snapshots].flatMap(([path, set]) =>
      set.snapshots.map(({ replicaCount }) => ({ replicaCount, path })),
    ),
  ];
  return loads.sort((a, b) => b.replicaCount - a.replicaCount)[0] ?? { replicaCount: 1 };
}

const RETRY_DELAY_MS = 100;

interface Waiting {
  readonly id: PeerId;
  readonly from: PeerId;
  readonly resolve: () => void;
  readonly reject: (error: unknown) => void;
}

/**
 * Removal of members by force: at once, drained or not. Any peer takes the request, and the leader
 * removes the members one after the other in its rounds. It takes a member's vote before it removes the
 * member. Why: the process of a member ends when it hears of its removal, and several voters that end
 * quickly one after the other would leave the cluster without a quorum.
 *
 * Requests that the leader has received and not carried out yet.
 */
export class ForcedRemovals {
  readonly #waiting: Waiting[] = [];
  #isOpen = false;

  constructor(calls: MemberCalls) {
    calls.forceOut.handle(({ id }, from) => this.#add(from, id));
  }

  open(): void {
    this.#isOpen = true;
  }

  /** This peer has lost the leadership: the callers have to ask the next leader. */
  close(): void {
    this.#isOpen = false;
    for (const { reject } of this.#waiting.splice(0)) reject(notLeading());
  }

  /**
   * Removes the members that were asked for.
   * @param remove calls `proposed` when only the commit is left to wait for. A member that asks for its
   * own removal gets its response then, because the commit ends its link.
   */
  async perform(remove: (id: PeerId, proposed: () => void) => Promise<void>): Promise<void> {
    for (const { id, from, resolve, reject } of this.#waiting.splice(0)) {
      try {
        await remove(id, () => {
          if (from === id) resolve();
        });
        resolve();
      } catch (thrown) {
        reject(thrown);
      }
    }
  }

  #add(from: PeerId, id: PeerId): Promise<void> {
    if (!this.#isOpen) return Promise.reject(notLeading());
    return new Promise((resolve, reject) => {
      this.#waiting.push({ id, from, resolve, reject });
    });
  }
}

/**
 * Asks the leader to remove the member; resolves when it is removed.
 * @throws conflict when the other members would have no quorum; no_leader
 */
export async function forceOut(
  options: {
    readonly calls: MemberCalls;
    readonly leader: () => PeerId | undefined;
    readonly clock: Clock;
  },
  id: PeerId,
  deadlineMs: number,
): Promise<void> {
  const { calls, leader, clock } = options;
  const untilMs = clock.nowMs() + deadlineMs;
  for (;;) {
    try {
      const to = leader();
      if (to === undefined) throw new RingloadError('no_leader', 'no leader is known');
      // The deadline holds also when this peer leads.
      await withTimeout(clock, calls.forceOut.deadlineMs, (signal) =>
        unlessAborted(calls.forceOut.ask(to, { id }), signal),
      );
      return;
    } catch (thrown) {
      const error = toRingloadError(thrown);
      if (!error.retryable || clock.nowMs() + RETRY_DELAY_MS >= untilMs) throw error;
    }
    await sleep(clock, RETRY_DELAY_MS);
  }
}

function notLeading(): RingloadError {
  return new RingloadError('not_leader', 'this peer does not lead');
}

/**
 * The voter with the longest log, among those that have a link to this peer and are neither leaving
 * nor stopping. Slow members come last. Undefined: there is none.
 */
export function successorOf(
  { id, voters, matchIndex }: RaftStatus,
  { members }: ClusterState,
  network: PeerNetwork,
  isStopping: (id: PeerId) => boolean,
): RaftId | undefined {
  const linked = new Set<PeerId>();
  for (const link of network.links()) if (link.connected) linked.add(link.peerId);
  const fit = new Set<RaftId>();
  const slow = new Set<RaftId>();
  for (const member of members.values()) {
    const isLeaving = member.state === 'draining' || member.state === 'left';
    if (linked.has(member.id) && !isLeaving && !isStopping(member.id)) fit.add(member.raftId);
    if (member.slow) slow.add(member.raftId);
  }
  return voters
    .filter((voter) => voter !== id && fit.has(voter))
    .sort((a, b) => (matchIndex.get(b) ?? 0) - (matchIndex.get(a) ?? 0))
    .sort((a, b) => Number(slow.has(a)) - Number(slow.has(b)))[0];
}
