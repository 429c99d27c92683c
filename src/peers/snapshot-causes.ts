/**
 * Tells when the copies of snapshots have to be looked at: a member has gone away or come back, or this one has started.
 * A join and a drain cost no copy, and repair moves what they concern. It looks only while the cluster has snapshots.
 *
 * A member is *away* by the leader's verdict. Without a leader there is none, so a member is also away when
 * this peer has not reached it for the time after which it would be suspect.
 */
import { repeat, type Clock, type Timer } from '../base/clock.ts';
import type { PeerId } from '../base/ids.ts';
import { isOnRing, isPresent, type Member } from '../cluster/state/records/member.ts';
import type { ClusterParts } from './cluster-parts.ts';
import { startsDigestOf } from '../cluster/state/records/snapshot-record.ts';
import { isCertified } from './repair-causes.ts';
import type { ClusterState } from '../cluster/state/cluster-state.ts';
import { sharesRecords } from '../cluster/state/cluster-format.ts';

export interface SnapshotCausesOptions extends Pick<ClusterParts, 'self' | 'state' | 'network'> {
  /** Start generation of this process. */
  readonly generation: number;
  readonly suspectAfterMs: number;
  /** @param isInOrder the cause is a join, a drain, another peer's restart, or a first snapshot, whose verdict has proved its copies */
  readonly onCause: (isInOrder: boolean) => void;
  readonly clock: Clock;
}

const TICK_MS = 250;

export class SnapshotCauses {
  readonly #options: SnapshotCausesOptions;
  readonly #unsubscribe: () => void;
  #timer: Timer | undefined;
  /** For how many ticks in a row each member was not reached. A stall of this peer is one tick. */
  #silentCounts = new Map<PeerId, number>();
  #causes = '';
  /** This is the first start of this peer, and the snapshots were there before it. */
  #isNewcomer: boolean;
  /** The members of the last look; undefined for one that was away. */
  #seen = new Map<PeerId, Member | undefined>();

  constructor(options: SnapshotCausesOptions) {
    this.#options = options;
    this.#isNewcomer = options.generation === 1;
    const follow = (): void => {
      const { snapshots, members } = options.state.current;
      if (snapshots.size === 0 && members.has(options.self)) this.#isNewcomer = false;
      if (snapshots.size === 0) this.#rest();
      else this.#timer ??= repeat(options.clock, TICK_MS, () => this.#look());
    };
    this.#unsubscribe = options.state.onChange(follow);
    follow();
  }

  isAway(peer: PeerId): boolean {
    const { self, state, suspectAfterMs } = this.#options;
    if (peer === self) return false;
    const standing = state.current.members.get(peer)?.state;
    if (standing !== 'up' && standing !== 'draining') return true;
    return (this.#silentCounts.get(peer) ?? 0) * TICK_MS > suspectAfterMs;
  }

  close(): void {
    this.#unsubscribe();
    this.#rest();
  }

  #rest(): void {
    this.#timer?.cancel();
    this.#timer = undefined;
    this.#silentCounts.clear();
    this.#causes = '';
  }

  #look(): void {
    const { self, state, network, onCause } = this.#options;
    const { epoch, members, snapshots } = state.current;
    const present = [...members.values()].filter(isPresent);
    const silent = present.filter(({ id }) => id !== self && !network.linkTo(id)?.reachable);
    this.#silentCounts = new Map(
      silent.map(({ id }) => [id, (this.#silentCounts.get(id) ?? 0) + 1]),
    );
    const starts = present.map(({ id, generation }) => (this.isAway(id) ? '' : generation));
    // A new snapshot has all its copies, unless one of their peers has just gone.
    const isShort = present.some((member) => isOnRing(member) && this.isAway(member.id));
    const sets = isShort ? [...snapshots.values()] : [];
    const causes = [epoch, ...starts, ...sets.map(({ current }) => current)].join();
    if (causes !== this.#causes) onCause(!isShort && this.#hasCostNoCopy(state.current));
    this.#causes = causes;
    const arrived = present.filter((member) => member.state !== 'joining');
    this.#seen = new Map(arrived.map((it) => [it.id, this.isAway(it.id) ? undefined : it]));
  }

  #hasCostNoCopy(state: ClusterState): boolean {
    const { members } = state;
    // A peer of 0.5.0 does not tell the next counter of a snapshot what it has found.
    if (!sharesRecords(state)) return this.#causes === '' && areAllCertified(state);
    if (this.#causes === '') return this.#isNewcomer || areAllCertified(state);
    return [...this.#seen].every(([id, before]) => {
      const now = members.get(id);
      if (!before) return this.isAway(id);
      if (before.state === 'draining' && !(now && isPresent(now))) return true;
      // Another one that has restarted tells of its losses itself (`own-start.ts`).
      return id === this.#options.self ? now?.generation === before.generation : !this.isAway(id);
    });
  }
}

function areAllCertified(state: ClusterState): boolean {
  const all = [...state.snapshots.values()].flatMap(({ snapshots }) => snapshots);
  return all.every(({ jobId, starts }) => {
    const job = state.jobs.get(jobId);
    return starts === startsDigestOf(state) && job !== undefined && isCertified(job, state);
  });
}
