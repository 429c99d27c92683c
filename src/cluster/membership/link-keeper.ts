/**
 * Decides which links this peer keeps open; all others open on demand.
 *
 * | this peer | keeps links to |
 * |---|---|
 * | in a small cluster, or the leader | all members |
 * | any other | the leader, and its two neighbours in the order of ids |
 * | a voter | the other voters too, so that an election needs no dial |
 * | without a leader | the voters too: the next leader is one of them |
 * | long without a leader | suspected members too, because nobody corrects the verdicts on them |
 *
 * So an idle peer without a vote has three links in a cluster of any size. The leader judges all members
 * by its own links. Its helpers for a silent member are the peers to which that member has or opens
 * links: its neighbours and the voters.
 */
import { repeat, type Clock, type Timer } from '../../base/clock.ts';
import type { PeerId, RaftId } from '../../base/ids.ts';
import { isSuspected, type Member } from '../state/records/member.ts';
import type { LinkTarget, PeerAddress, PeerNetwork } from '../peer-network.ts';
import type { Consensus } from '../../raft/consensus.ts';
import type { AddressBook } from './member-search.ts';
import type { ReplicatedState } from './consensus/replicated-state.ts';

/** Links of a joiner that has no cluster state yet, unless the cluster is small. */
const JOINER_LINK_COUNT = 3;
const CHECK_MS = 1000;
/** Verdicts count as outdated after this many times `suspectAfterMs` without a leader. */
const OUTDATED_FACTOR = 3;

export interface LinkSituation {
  readonly self: PeerId;
  /** Those that may have links. */
  readonly members: readonly Member[];
  readonly voters: readonly RaftId[];
  /** Undefined if there is none, or this peer does not hear it. */
  readonly leader: PeerId | undefined;
  readonly areVerdictsOutdated: boolean;
  readonly meshMaxPeers: number;
}

/** How this peer links to each other member. Pure. */
export function linkTargets(situation: LinkSituation): LinkTarget[] {
  const { self, members, voters, leader, areVerdictsOutdated, meshMaxPeers } = situation;
  const voterIds = members.filter(({ raftId }) => voters.includes(raftId)).map(({ id }) => id);
  // A joiner may not accept links yet.
  const live = members.filter(({ state }) => state === 'up').map(({ id }) => id);
  const kept = new Set([leader, ...neighboursOf(self, live)]);
  if (leader === undefined || voterIds.includes(self)) for (const id of voterIds) kept.add(id);
  const keepsAll = leader === self || members.length <= meshMaxPeers;
  const helpers = leader === self ? helpersOf(members, voterIds) : undefined;
  return members
    .filter(({ id }) => id !== self)
    .map((member): LinkTarget => {
      const { id, address, generation } = member;
      const isKept = keepsAll || kept.has(id) || (areVerdictsOutdated && isSuspected(member));
      const target = {
        id,
        address,
        generation,
        isOnDemand: !isKept,
        isSuspected: isSuspected(member),
      };
      return helpers ? { ...target, helpers: helpers.get(id) ?? [] } : target;
    });
}

/** The next smaller and the next larger id, around the circle. No sort: every peer runs it often. */
function neighboursOf(self: PeerId, ids: readonly PeerId[]): (PeerId | undefined)[] {
  const precedes = (a: PeerId, b: PeerId): boolean => (a > self === b > self ? a < b : a > self);
  let next: PeerId | undefined;
  let previous: PeerId | undefined;
  for (const id of ids) {
    if (id === self) continue;
    if (next === undefined || precedes(id, next)) next = id;
    if (previous === undefined || precedes(previous, id)) previous = id;
  }
  return [previous, next];
}

function helpersOf(members: readonly Member[], voters: readonly PeerId[]): Map<PeerId, PeerId[]> {
  const ids = members.map(({ id }) => id).sort();
  return new Map(
    ids.map((id, at) => {
      const neighbours = [ids.at(at - 1) ?? id, ids[(at + 1) % ids.length] ?? id];
      return [id, [...new Set([...neighbours, ...voters])].filter((helper) => helper !== id)];
    }),
  );
}

export interface LinkKeeperOptions {
  readonly self: PeerId;
  readonly network: PeerNetwork;
  readonly state: ReplicatedState;
  readonly consensus: Consensus;
  readonly book: AddressBook;
  /** As Raft names it. A learner remembers a leader that is gone until it hears of another one. */
  readonly leader: () => PeerId | undefined;
  /** When the last message of Raft arrived. */
  readonly lastRaftMessageMs: () => number;
  /** Called at least once a second while this peer is a member and hears no leader. */
  readonly onUnled: () => void;
  readonly limits: { readonly meshMaxPeers: number; readonly suspectAfterMs: number };
  readonly clock: Clock;
}

/** Gives the network its targets, again whenever members, voters or the leader change. */
export class LinkKeeper {
  readonly #options: LinkKeeperOptions;
  #timer: Timer | undefined;
  #unsubscribe: readonly (() => void)[] = [];
  #startedMs = 0;
  /** When this peer last had a leader. */
  #ledMs = 0;
  /** What the last targets were computed from. */
  #inputs: readonly unknown[] = [];
  #kept: readonly PeerAddress[] | undefined;

  constructor(options: LinkKeeperOptions) {
    this.#options = options;
  }

  start(): void {
    const { state, consensus, network, leader, clock } = this.#options;
    const check = (): void => {
      this.#check();
    };
    this.#startedMs = clock.nowMs();
    this.#unsubscribe = [
      state.onChange(check),
      consensus.onStatusChange(check),
      network.onLinkChange(({ peerId }) => {
        // Not at once: the network may be in the middle of `setPeers`.
        if (peerId === leader()) void Promise.resolve().then(check);
      }),
    ];
    this.#timer = repeat(clock, CHECK_MS, check);
    check();
  }

  close(): void {
    for (const unsubscribe of this.#unsubscribe) unsubscribe();
    this.#timer?.cancel();
    this.#timer = undefined;
  }

  /** The members to which this peer keeps links; before the start, those to which it will. */
  kept(): readonly PeerAddress[] {
    return this.#kept ?? keptOf(this.#targets(undefined, false));
  }

  /** The address book has changed. */
  refresh(): void {
    this.#inputs = [];
    this.#check();
  }

  #check(): void {
    if (!this.#timer) return;
    const { self, network, state, consensus, limits, clock, lastRaftMessageMs } = this.#options;
    const named = this.#options.leader();
    const silentMs = clock.nowMs() - Math.max(this.#startedMs, lastRaftMessageMs());
    const isHeard = (id: PeerId): boolean => {
      const { reachable = true, graceMs = 0 } = network.linkTo(id) ?? {};
      return reachable && silentMs < limits.suspectAfterMs + graceMs;
    };
    const leader = named !== undefined && (named === self || isHeard(named)) ? named : undefined;
    if (leader !== undefined) this.#ledMs = clock.nowMs();
    else if (state.current.members.has(self)) this.#options.onUnled();
    const unledMs = clock.nowMs() - Math.max(this.#startedMs, this.#ledMs);
    const isOutdated = unledMs > OUTDATED_FACTOR * limits.suspectAfterMs;
    const inputs = [state.current.members, consensus.status().voters.join(), leader, isOutdated];
    if (inputs.every((input, at) => input === this.#inputs[at])) return;
    this.#inputs = inputs;
    const targets = this.#targets(leader, isOutdated);
    this.#kept = keptOf(targets);
    network.setPeers(targets);
  }

  #targets(leader: PeerId | undefined, areVerdictsOutdated: boolean): readonly LinkTarget[] {
    const { self, state, consensus, book } = this.#options;
    const { meshMaxPeers } = this.#options.limits;
    const members = [...state.current.members.values()].filter((each) => book.mayLink(each));
    if (members.length === 0) {
      const reported = book.peers([]);
      const count = reported.length < meshMaxPeers ? Infinity : JOINER_LINK_COUNT;
      return reported.map((peer, at) => ({
        ...peer,
        isOnDemand: at >= count && peer.id !== leader,
      }));
    }
    const { voters } = consensus.status();
    const situation = { self, members, voters, leader, areVerdictsOutdated, meshMaxPeers };
    return [
      ...linkTargets({ ...situation, members: members.map((member) => book.locate(member)) }),
      ...book.leadersBeyond(state.current.members),
    ];
  }
}

function keptOf(targets: readonly LinkTarget[]): readonly PeerAddress[] {
  return targets.filter(({ isOnDemand }) => isOnDemand !== true);
}
