/**
 * Tells which members are away, while the cluster has snapshots.
 *
 * A member is *away* by the leader's verdict. Without a leader there is none, so a member is also away when
 * this peer has not reached it for the time after which it would be suspect. The same holds for *down*.
 */
import { type Clock, type Timer, repeat } from '../../base/clock.ts';
import type { PeerId } from '../../base/ids.ts';
import { isOnRing, isPresent, type Member } from '../../cluster/state/records/member.ts';
import type { ReplicatedState } from '../../cluster/membership/consensus/replicated-state.ts';
import type { PeerNetwork } from '../../cluster/peer-network.ts';
import { SnapshotSets } from '../../cluster/state/snapshots/snapshot-sets.ts';

export interface AwayMembersOptions {
  readonly self: PeerId;
  readonly state: ReplicatedState;
  readonly network: PeerNetwork;
  readonly stopping: { isStopping(peer: PeerId): boolean };
  /** Start generation of this process. */
  readonly generation: number;
  readonly suspectAfterMs: number;
  readonly downAfterMs: number;
  /**
   * `copies`: a member has gone away, gone down or come back, or this one has started again. `starts`: another one has, and
   * tells of its losses itself (`own-start.ts`). `ring`: a join or a drain, which costs no copy.
   */
  readonly onChange: (what: (typeof CHANGES)[number]) => void;
  readonly clock: Clock;
}

const CHANGES = ['copies', 'starts', 'ring'] as const;
const TICK_MS = 250;

export class AwayMembers {
  readonly #options: AwayMembersOptions;
  readonly #unsubscribe: () => void;
  #timer: Timer | undefined;
  /** For how many ticks in a row each member was not reached. A stall of this peer is one tick. */
  #silentCounts = new Map<PeerId, number>();
  #generations = new Map<PeerId, number>();
  #sets = SnapshotSets.of();
  /** Grows when a directory shows another snapshot. */
  #switchCount = 0;
  #seen: Partial<Record<(typeof CHANGES)[number], unknown>>;

  constructor(options: AwayMembersOptions) {
    const { self, state, generation, clock } = options;
    this.#options = options;
    this.#seen = { copies: generation > 1 ? 'unknown' : '' };
    const follow = (): void => {
      const { snapshots, members } = state.current;
      if (snapshots.size > 0)
        return void (this.#timer ??= repeat(clock, TICK_MS, () => this.#look()));
      this.#timer?.cancel();
      this.#timer = undefined;
      this.#silentCounts.clear();
      if (members.get(self)?.generation === generation) this.#seen = { copies: '' };
    };
    this.#unsubscribe = state.onChange(follow);
    follow();
  }

  isAway(peer: PeerId): boolean {
    const { self, state, suspectAfterMs } = this.#options;
    if (peer === self) return false;
    const standing = state.current.members.get(peer)?.state;
    if (standing !== 'up' && standing !== 'draining') return true;
    return (this.#silentCounts.get(peer) ?? 0) * TICK_MS > suspectAfterMs;
  }

  /** It is not expected back. */
  isDown(peer: PeerId): boolean {
    const { state, downAfterMs } = this.#options;
    const standing = state.current.members.get(peer)?.state ?? 'left';
    if (standing === 'down' || standing === 'left') return true;
    return (this.#silentCounts.get(peer) ?? 0) * TICK_MS > downAfterMs;
  }

  /** Whether a member is gone by its plan, and no other one is away. So a plan also ends without a leader. */
  isRestartPlanned(): boolean {
    const { self, state, network, stopping } = this.#options;
    const hasBegun = (id: PeerId): boolean =>
      (id !== self && !network.linkTo(id)?.reachable) || stopping.isStopping(id);
    const [only, second] = state.current.members
      .values()
      .filter((it) => isOnRing(it) && (this.isAway(it.id) || (it.restart && hasBegun(it.id))));
    if (!only?.restart || second) return false;
    return (this.#silentCounts.get(only.id) ?? 0) * TICK_MS <= only.restart.withinMs;
  }

  close(): void {
    this.#unsubscribe();
    this.#timer?.cancel();
  }

  #look(): void {
    const { self, state, network, generation, onChange } = this.#options;
    const { epoch, members, snapshots } = state.current;
    const present = [...members.values()].filter((it) => isPresent(it) && it.state !== 'joining');
    const silent = present.filter(({ id }) => id !== self && !network.linkTo(id)?.reachable);
    // The leader may know of a start before this peer has a link to it.
    const countOf = (it: Member): number =>
      it.generation === this.#generations.get(it.id) ? (this.#silentCounts.get(it.id) ?? 0) : 0;
    this.#silentCounts = new Map(silent.map((it) => [it.id, countOf(it) + 1]));
    this.#generations = new Map(silent.map((it) => [it.id, it.generation]));
    const away = present.filter((it) =>
      it.id === self ? it.generation !== generation : this.isAway(it.id),
    );
    const changes = snapshots.changesSince(this.#sets);
    if (changes.some(({ before, after }) => before?.current !== after?.current))
      this.#switchCount++;
    this.#sets = snapshots;
    const starts = present.flatMap((it) => (it.generation > 1 ? it.generation : [])).join();
    const copies = [
      ...away.map(({ id }) => (this.isDown(id) ? `${id} down` : id)),
      ...(away.length > 0 && this.isRestartPlanned() ? ['planned'] : []),
      // A new snapshot has all its copies, unless one of their peers has just gone.
      ...(away.some(isOnRing) ? [this.#switchCount] : []),
    ];
    const now = { copies: copies.join(), starts, ring: epoch };
    const changed = CHANGES.find((what) => (this.#seen[what] ?? now[what]) !== now[what]);
    this.#seen = now;
    if (changed) onChange(changed);
  }
}
