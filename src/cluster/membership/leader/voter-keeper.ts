/**
 * Lets the votes follow the members that are well, while this peer leads. `raft/membership.ts` chooses each
 * change; this tells it what the links show, and carries the changes out one at a time.
 *
 * A member that has been away gets a vote only after it has been back for a while, twice as long after
 * each further absence. So a link that flaps causes a few changes, and then none.
 */
import type { Clock } from '../../../base/clock.ts';
import type { PeerId } from '../../../base/ids.ts';
import type { Logger } from '../../../base/logger.ts';
import type { Consensus, MembershipChange } from '../../../raft/consensus.ts';
import { planMembership, type MemberHealth } from '../../../raft/membership.ts';
import { DEFAULT_TUNING } from '../../../raft/options.ts';
import type { PeerNetwork } from '../../peer-network.ts';
import type { ClusterState } from '../../state/cluster-state.ts';
import { isSlow, type Member } from '../../state/records/member.ts';
import { successorOf } from '../leaving.ts';
import type { SlowMembers } from '../slow-members.ts';
import type { StoppingPeers } from '../stopping.ts';
import type { LivenessJudge } from './liveness-judge.ts';

export interface VoterLimits {
  readonly maxVoters: number;
  readonly replaceVoterAfterMs: number;
  readonly suspectAfterMs: number;
}

export interface VoterKeeperOptions {
  readonly self: PeerId;
  readonly consensus: Consensus;
  readonly network: PeerNetwork;
  readonly state: () => ClusterState;
  readonly stopping: Pick<StoppingPeers, 'isStopping'>;
  readonly slow: Pick<SlowMembers, 'isLeaderSlow'>;
  readonly limits: VoterLimits;
  readonly clock: Clock;
  readonly logger: Logger;
}

const CHANGE_DEADLINE_MS = 10_000;
const DOUBLING_MAX_COUNT = 6;
/** Absences are forgotten after so many times `suspectAfterMs` without one. */
const FORGET_FACTOR = 4 * 2 ** DOUBLING_MAX_COUNT;

interface Absences {
  readonly count: number;
  /** When the member was last seen to be away. */
  readonly lastMs: number;
  readonly isOver: boolean;
}

export class VoterKeeper {
  readonly #options: VoterKeeperOptions;
  readonly #judge: Pick<LivenessJudge, 'silenceMs'>;
  #absences = new Map<PeerId, Absences>();
  /** The member that is being removed. */
  #barred: PeerId | undefined;
  #change: MembershipChange | undefined;
  #step: Promise<void> | undefined;
  #isLeading = false;

  constructor(options: VoterKeeperOptions, judge: Pick<LivenessJudge, 'silenceMs'>) {
    this.#options = options;
    this.#judge = judge;
  }

  start(): void {
    this.#absences.clear();
    this.#isLeading = true;
  }

  stop(): void {
    this.#isLeading = false;
  }

  /** Begins the next change, unless one is under way. Must be called several times a second. */
  tick(onFailure: (thrown: unknown) => void): void {
    this.#noteAbsences();
    this.#step ??= this.#takeStep()
      .catch(onFailure)
      .finally(() => (this.#step = this.#change = undefined));
  }

  /** Gives the leadership to another voter. Returns false if none can take it. */
  async handOver(): Promise<boolean> {
    const { consensus } = this.#options;
    const successor = this.#successor();
    if (successor !== undefined) await consensus.transferLeadership(successor, CHANGE_DEADLINE_MS);
    return successor !== undefined;
  }

  /**
   * Takes the member's vote, and then removes it. Why in this order: the process of a member ends with its
   * removal. If two voters ended together, the others might have no quorum left to change the voters.
   */
  async withoutVote(id: PeerId, remove: () => Promise<void>): Promise<void> {
    const { consensus, state } = this.#options;
    this.#barred = id;
    try {
      await this.#step;
      const raftId = state().members.get(id)?.raftId;
      if (raftId !== undefined && consensus.status().voters.includes(raftId))
        await consensus.changeMembership({ kind: 'demote', id: raftId }, CHANGE_DEADLINE_MS);
      await remove();
    } finally {
      this.#barred = undefined;
    }
  }

  async #takeStep(): Promise<void> {
    const { consensus, logger } = this.#options;
    if (this.#barred !== undefined) return;
    // The next leader takes this peer's vote. Without a successor, the change gives one a vote.
    if ((this.#isGoing() || this.#options.slow.isLeaderSlow) && (await this.handOver())) return;
    const change = (this.#change = this.#plan());
    if (!change) return;
    logger.info('change of the raft configuration', { change: change.kind, member: change.id });
    await consensus.changeMembership(change, CHANGE_DEADLINE_MS);
  }

  /** Whether this peer leads, and the voters need the member no more. */
  mayEnd(id: PeerId): boolean {
    if (!this.#isLeading) return false;
    const { self, consensus, state } = this.#options;
    const raftId = state().members.get(id)?.raftId;
    if (raftId === undefined) return true;
    if (this.#change?.id === raftId) return false;
    if (!consensus.status().voters.includes(raftId)) return true;
    const isHandingOver = (id === self || this.#isGoing()) && this.#successor() !== undefined;
    return !isHandingOver && !this.#change && !this.#plan();
  }

  #successor(): ReturnType<typeof successorOf> {
    const { consensus, state, network, stopping } = this.#options;
    const isUnfit = (id: PeerId): boolean => stopping.isStopping(id) || this.#isTooSlowToLead(id);
    return successorOf(consensus.status(), state(), network, isUnfit);
  }

  /** A slow leader looks for a successor as one that stops does, but not among slow members. */
  #isTooSlowToLead(id: PeerId): boolean {
    const { self, state, slow } = this.#options;
    return slow.isLeaderSlow && (id === self || isSlow(state().members.get(id)));
  }

  #isGoing(): boolean {
    const { self, state, stopping } = this.#options;
    const own = state().members.get(self)?.state;
    return own === 'draining' || own === 'left' || stopping.isStopping(self);
  }

  #plan(): MembershipChange | undefined {
    const { consensus, state, limits } = this.#options;
    const members = [...state().members.values()].map((member) => this.#healthOf(member));
    return planMembership(consensus.status(), members, {
      maxVoters: limits.maxVoters,
      replaceAfterMs: Math.min(limits.replaceVoterAfterMs, 2 * limits.suspectAfterMs),
      promoteLagEntries: DEFAULT_TUNING.promoteLagEntries,
    });
  }

  #healthOf({ id, raftId, zone, state }: Member): MemberHealth {
    const { self, network, stopping, limits, clock } = this.#options;
    const link = network.linkTo(id);
    const silentMs = this.#judge.silenceMs(id, link?.lastHeardMs, clock.nowMs());
    const absences = this.#absences.get(id);
    const waitMs = limits.suspectAfterMs * 2 ** Math.min(absences?.count ?? 0, DOUBLING_MAX_COUNT);
    return {
      raftId,
      zone,
      alive: id === self || (silentMs < limits.suspectAfterMs && link?.reachable === true),
      goneForMs: silentMs < limits.suspectAfterMs ? 0 : silentMs - (link?.graceMs ?? 0),
      // Why other members count as leaving only when they have left: until then they still vote.
      leaving: state === 'left' || (id === self && state === 'draining'),
      stopping: stopping.isStopping(id) || this.#isTooSlowToLead(id),
      // One that has just fallen silent may be dead.
      unsteady:
        3 * silentMs >= limits.suspectAfterMs ||
        clock.nowMs() - (absences?.lastMs ?? -Infinity) < waitMs,
    };
  }

  /** A peer that joins or has stopped in order is not away. */
  #noteAbsences(): void {
    const { network, state, stopping, limits, clock } = this.#options;
    const nowMs = clock.nowMs();
    const absences = new Map<PeerId, Absences>();
    for (const { id, state: memberState } of state().members.values()) {
      const known = this.#absences.get(id);
      const silentMs = this.#judge.silenceMs(id, network.linkTo(id)?.lastHeardMs, nowMs);
      const isExcused = memberState === 'joining' || stopping.isStopping(id);
      if (silentMs >= limits.suspectAfterMs && !isExcused) {
        const count = (known?.count ?? 0) + (known?.isOver === false ? 0 : 1);
        absences.set(id, { count, lastMs: nowMs, isOver: false });
      } else if (known && nowMs - known.lastMs < FORGET_FACTOR * limits.suspectAfterMs) {
        absences.set(id, { ...known, isOver: true });
      }
    }
    this.#absences = absences;
  }
}
