/**
 * Plans changes of the membership, and checks them before the leader proposes them. Pure functions.
 *
 * The library does not check enough: it installs an empty configuration when a change is
 * impossible, lets a leader that removed itself continue to lead, and does not check whether the
 * remaining voters are alive. So every change is checked here first, and each change concerns one
 * member only.
 */
import { RingloadError } from '../base/errors.ts';
import type { LogIndex, RaftId } from '../base/ids.ts';
import { quorumOf, spareVoterCount } from '../base/model/quorum.ts';
import type { MembershipChange, RaftStatus } from './consensus.ts';

export interface MembershipView {
  readonly self: RaftId;
  readonly voters: readonly RaftId[];
  readonly learners: readonly RaftId[];
  readonly commitIndex: LogIndex;
  readonly matchIndex: ReadonlyMap<RaftId, LogIndex>;
  /** Whether the member has sent a message a short while ago. */
  readonly isActive: (id: RaftId) => boolean;
  /** Number of entries that a learner may lack when it gets a vote. */
  readonly promoteLagEntries: number;
}

/** The voters after `change`. */
export function votersAfter(voters: readonly RaftId[], change: MembershipChange): RaftId[] {
  const others = voters.filter((id) => id !== change.id);
  if (change.kind === 'add-voter') return [...others, change.id];
  return change.kind === 'add-learner' && voters.includes(change.id) ? [...voters] : others;
}

/** Whether the members are already as `change` wants them. */
export function isSatisfied(change: MembershipChange, view: MembershipView): boolean {
  switch (change.kind) {
    case 'add-voter':
      return view.voters.includes(change.id);
    case 'add-learner':
    case 'demote':
      return view.learners.includes(change.id);
    case 'remove':
      return !view.voters.includes(change.id) && !view.learners.includes(change.id);
  }
}

/** @throws conflict when `change` is impossible or would put the cluster at risk. */
export function checkMembershipChange(change: MembershipChange, view: MembershipView): void {
  const { id, kind } = change;
  const isVoter = view.voters.includes(id);
  if (kind === 'add-learner' && isVoter) refuse(`member ${id} votes already: demote it instead`);
  if (kind === 'demote' && !isVoter) refuse(`member ${id} has no vote to lose`);
  if ((kind === 'demote' || kind === 'remove') && id === view.self) {
    refuse(`member ${id} leads: transfer leadership first`);
  }
  if (kind === 'add-voter') checkPromotion(id, view);
  const voters = votersAfter(view.voters, change);
  if (voters.length === 0) refuse(`member ${id} is the last voter`);
  const activeCount = voters.filter((voter) => voter === view.self || view.isActive(voter)).length;
  if (voters.length !== view.voters.length && activeCount < quorumOf(voters.length)) {
    refuse(`only ${activeCount} of ${voters.length} voters would be active after this change`);
  }
}

function checkPromotion(id: RaftId, view: MembershipView): void {
  if (!view.learners.includes(id)) refuse(`member ${id} has to be added as a learner first`);
  const lag = view.commitIndex - (view.matchIndex.get(id) ?? 0);
  if (lag > view.promoteLagEntries) refuse(`member ${id} still lacks ${lag} entries`);
}

function refuse(reason: string): never {
  throw new RingloadError('conflict', `refuse the membership change: ${reason}`);
}

export interface MemberHealth {
  readonly raftId: RaftId;
  readonly alive: boolean;
  /** Time since the member was last alive, in ms; 0 while it is alive. */
  readonly goneForMs: number;
  /** Members of one zone may fail together. Undefined when zones are not configured. */
  readonly zone: string | undefined;
  /** True when the member is to be removed from the cluster. */
  readonly leaving: boolean;
  /** Its process ends soon, or has ended in order. It stays a member. */
  readonly stopping?: boolean;
  /** It has been away lately, and gets no vote yet. It keeps one that it has. */
  readonly unsteady?: boolean;
}

export interface MembershipLimits {
  /**
   * Largest number of voters, rounded down to an odd number. The configuration has the default 5.
   */
  readonly maxVoters: number;
  /**
   * Time in ms after which a voter that is away loses its vote. Half of it while the quorum bears no
   * further failure.
   */
  readonly replaceAfterMs: number;
  /** Number of entries that a learner may lack when it gets a vote. */
  readonly promoteLagEntries: number;
}

/** Number of voters for a cluster of `memberCount` members that are not leaving. */
export function targetVoterCount(memberCount: number, maxVoters: number): number {
  const wanted = memberCount >= 5 ? 5 : memberCount >= 3 ? 3 : 1;
  const most = Math.max(1, maxVoters);
  return Math.min(wanted, most % 2 === 0 ? most - 1 : most);
}

/**
 * Decides which members should have a vote. The leader calls it with what it knows of the members,
 * and each call returns one small change.
 *
 * Goals, in this order: the voters always have a live majority; their number is odd; it is the one
 * that `targetVoterCount` returns for the members that are well; no voter is leaving, stopping or has
 * been away for long; they are spread over zones. Members that are away or stopping never take the
 * number below three: a single voter would end the cluster with its disk.
 *
 * A cluster of two members has one voter. With two voters, the death of either one stops the
 * cluster; with one, only the death of that voter does. So votes are given in pairs, from one to
 * three and from three to five, as soon as two learners have caught up. A cluster of three has
 * three voters after two changes.
 *
 * The next change of the membership. Undefined when no change is needed, when no safe change is
 * possible, or when this member does not lead. It never removes the leader's own vote. A leader
 * that is leaving or stopping gets undefined as soon as another member can take over; it must then transfer its
 * leadership first.
 */
export function planMembership(
  status: RaftStatus,
  members: readonly MemberHealth[],
  limits: MembershipLimits,
): MembershipChange | undefined {
  if (status.role !== 'leader') return undefined;
  const view = new PolicyView(status, members, limits);
  return view.candidates().find((change) => view.isSafe(change));
}

class PolicyView {
  readonly #status: RaftStatus;
  readonly #limits: MembershipLimits;
  readonly #members: ReadonlyMap<RaftId, MemberHealth>;
  /** Voters that should lose their vote. */
  readonly #unfit: ReadonlySet<RaftId>;
  readonly #target: number;

  constructor(status: RaftStatus, members: readonly MemberHealth[], limits: MembershipLimits) {
    this.#status = status;
    this.#limits = limits;
    this.#members = new Map(members.map((member) => [member.raftId, member]));
    this.#unfit = new Set(this.#unfitVoters());
    const staying = members.filter((member) => !member.leaving).map((member) => member.raftId);
    const well = staying.filter((id) =>
      status.voters.includes(id) ? !this.#unfit.has(id) : this.#mayGetVote(id),
    );
    const count = Math.max(well.length, Math.min(3, staying.length));
    this.#target = targetVoterCount(count, limits.maxVoters);
  }

  /** The changes that would help, the most urgent first. */
  candidates(): MembershipChange[] {
    const own = this.#members.get(this.#status.id);
    if (own?.leaving || own?.stopping) return this.#successorPromotions();
    return [
      ...this.#removals(this.#status.learners),
      ...this.#additions(),
      ...this.#promotions(),
      ...this.#surplus(),
      ...this.#removals(this.#status.voters),
    ];
  }

  /**
   * Whether the live voters are a majority before and after the change, and the change does not
   * concern the leader itself. A demotion never takes the last failure that the quorum survives.
   */
  isSafe(change: MembershipChange): boolean {
    const { id, voters, learners } = this.#status;
    if (change.id === id) return false;
    const unchanged = { ...this.#status, self: id, isActive: () => true, promoteLagEntries: 0 };
    if (isSatisfied(change, { ...unchanged, voters, learners })) return false;
    const after = votersAfter(voters, change);
    const spareCount = this.#spareCount(voters);
    const leastCount = change.kind === 'demote' ? Math.min(1, spareCount) : 0;
    return spareCount >= 0 && this.#spareCount(after) >= leastCount;
  }

  /**
   * A leader that is leaving only ensures that another member can take over. The next leader plans
   * all other changes; otherwise the last vote could stay with a member that must leave.
   */
  #successorPromotions(): MembershipChange[] {
    const hasSuccessor = this.#status.voters.some(
      (id) => id !== this.#status.id && this.#isFit(id),
    );
    return hasSuccessor ? [] : this.#promotableLearners().map((id) => ({ kind: 'add-voter', id }));
  }

  /** New members become learners first. */
  #additions(): MembershipChange[] {
    const known = new Set([...this.#status.voters, ...this.#status.learners]);
    return [...this.#members.values()]
      .filter((member) => member.alive && !member.leaving)
      .map((member) => member.raftId)
      .filter((id) => !known.has(id))
      .map((id) => ({ kind: 'add-learner', id }));
  }

  /** Removes members that are leaving, or that are not in the cluster's list of members. */
  #removals(ids: readonly RaftId[]): MembershipChange[] {
    return ids
      .filter((id) => this.#members.get(id)?.leaving ?? true)
      .map((id) => ({ kind: 'remove', id }));
  }

  #promotions(): MembershipChange[] {
    const voterCount = this.#status.voters.length;
    const learners = this.#promotableLearners();
    const isOdd = voterCount % 2 === 1;
    const isTooFew = voterCount < this.#target && (!isOdd || learners.length >= 2);
    // At most one voter above the target: the next step then removes the vote of an unfit voter.
    const isWanted = this.#unfit.size > 0 || this.#wouldSpread(learners[0]);
    const isReplacement = isOdd && voterCount <= this.#target && isWanted;
    if (!isTooFew && !isReplacement) return [];
    return learners.map((id) => ({ kind: 'add-voter', id }));
  }

  /** Whether the learner would spread the votes better than a voter of the zone with the most. */
  #wouldSpread(learner: RaftId | undefined): boolean {
    const { voters } = this.#status;
    if (learner === undefined || !voters.every((id) => this.#isFit(id))) return false;
    return voters.some((id) => this.#zoneWeight(id) >= this.#zoneWeight(learner) + 2);
  }

  /**
   * Votes to remove: when there are too many, or when their number is even and no learner can make
   * it odd.
   */
  #surplus(): MembershipChange[] {
    const { voters, learners } = this.#status;
    const isTooMany = voters.length > this.#target;
    const hasHope = learners.some((id) => this.#mayGetVote(id));
    const isStuckEven = voters.length % 2 === 0 && !hasHope;
    const removable = isTooMany || isStuckEven ? this.#removableVoters() : [];
    return removable.map((id) => ({
      kind: this.#members.get(id)?.leaving === false ? 'demote' : 'remove',
      id,
    }));
  }

  /**
   * Learners that may get a vote now. Those in the zones with the fewest voters come first. A second voter that
   * has just died would end the quorum, so a single voter takes the learner that has confirmed the newest entry.
   */
  #promotableLearners(): RaftId[] {
    const { voters, learners, commitIndex, matchIndex } = this.#status;
    const lagOf = (id: RaftId): number => commitIndex - (matchIndex.get(id) ?? 0);
    const riskOf = (id: RaftId): number => (voters.length === 1 ? lagOf(id) : 0);
    return learners
      .filter((id) => this.#mayGetVote(id) && this.#follows(id))
      .filter((id) => lagOf(id) <= this.#limits.promoteLagEntries)
      .sort((a, b) => riskOf(a) - riskOf(b) || this.#zoneWeight(a) - this.#zoneWeight(b) || a - b);
  }

  /**
   * Voters in the order in which they may lose their vote, without the leader: first unfit ones,
   * then dead ones, then those in the zones with the most voters.
   */
  #removableVoters(): RaftId[] {
    const health = (id: RaftId): number =>
      this.#unfit.has(id) ? 0 : this.#members.get(id)?.alive ? 2 : 1;
    return this.#status.voters
      .filter((id) => id !== this.#status.id)
      .sort((a, b) => health(a) - health(b) || this.#zoneWeight(b) - this.#zoneWeight(a) || b - a);
  }

  #unfitVoters(): RaftId[] {
    const { voters } = this.#status;
    const mayFail = spareVoterCount(voters.length, voters.filter((id) => this.#isFit(id)).length);
    const awayMs = this.#limits.replaceAfterMs / (mayFail > 0 ? 1 : 2);
    return voters.filter((id) => {
      if (id === this.#status.id) return false;
      const member = this.#members.get(id);
      if (!member || member.leaving || member.stopping) return true;
      return !member.alive && member.goneForMs >= awayMs;
    });
  }

  #isFit(id: RaftId): boolean {
    const member = this.#members.get(id);
    return member?.alive === true && !member.leaving && member.stopping !== true;
  }

  /** A new leader takes every member for alive at first. Only a confirmed entry shows that it is. */
  #follows(id: RaftId): boolean {
    return this.#members.get(id)?.alive === true && (this.#status.matchIndex.get(id) ?? 0) > 0;
  }

  #mayGetVote(id: RaftId): boolean {
    return this.#isFit(id) && this.#members.get(id)?.unsteady !== true;
  }

  #zoneWeight(id: RaftId): number {
    const zone = this.#members.get(id)?.zone;
    return this.#status.voters.filter(
      (voter) => !this.#unfit.has(voter) && this.#members.get(voter)?.zone === zone,
    ).length;
  }

  #spareCount(voters: readonly RaftId[]): number {
    const liveCount = voters.filter((id) => id === this.#status.id || this.#follows(id)).length;
    return spareVoterCount(voters.length, liveCount);
  }
}
