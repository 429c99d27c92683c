/**
 * Brings the verdicts of `slow-judge.ts` into the cluster state, from which readers, loads and clients take them.
 *
 * A member reports to the leader while it is starved or counts as slow. The leader then asks a few others for
 * their reports. So a healthy cluster sends nothing, and nobody waits for a response of the slow member. A
 * leader that finds itself slow hands over, and leaves the verdict to its successor.
 */
import type { Ailment, Ailments } from '../../base/ailments.ts';
import type { Clock } from '../../base/clock.ts';
import { errorFields } from '../../base/errors.ts';
import type { PeerId } from '../../base/ids.ts';
import type { Logger } from '../../base/logger.ts';
import type { CpuSample } from '../../base/stall-watch.ts';
import type { ClusterState } from '../state/cluster-state.ts';
import { isSlow, type Member, type Slowness } from '../state/records/member.ts';
import { holdersNameOf } from '../state/sole-records.ts';
import type { Proposer } from './consensus/proposer.ts';
import type { MemberCalls } from './member-calls.ts';
import { CpuWindow, REPORT_KEPT_MS, SlowJudge } from './slow-judge.ts';

export interface SlowMembersOptions {
  readonly self: PeerId;
  readonly calls: Pick<MemberCalls, 'cpuWanted' | 'cpuReport'>;
  readonly state: () => ClusterState;
  readonly leader: () => PeerId | undefined;
  readonly proposer: Pick<Proposer, 'commitAsLeader'>;
  /** Whether this peer's repair has nothing left to do under the current ring. */
  readonly isRepaired: () => boolean;
  readonly peerPatienceMs: number;
  readonly ailments: Ailments;
  readonly clock: Clock;
  readonly logger: Logger;
}

const COMPARED_MAX_COUNT = 16;

export class SlowMembers {
  /** This peer leads, and should not. */
  isLeaderSlow = false;
  readonly #options: SlowMembersOptions;
  readonly #window: CpuWindow;
  readonly #judge: SlowJudge;
  /** The members whose last report asks for a verdict. */
  readonly #candidates = new Map<PeerId, Slowness>();
  readonly #committing = new Set<PeerId>();
  #compared: readonly PeerId[] = [];
  #askedMs = -Infinity;
  #members: ClusterState['members'] = new Map();
  #slow: readonly Ailment[] = [];
  /** The last state under which this peer's repair had ended. */
  #repaired: ClusterState | undefined;

  constructor(options: SlowMembersOptions) {
    const { self, calls, state, leader, peerPatienceMs, clock } = options;
    this.#options = options;
    this.#window = new CpuWindow(2 * peerPatienceMs);
    this.#judge = new SlowJudge(2 * peerPatienceMs);
    calls.cpuWanted.handle((_, from) => this.#reportTo(from));
    calls.cpuReport.handle(({ cpu, ...slowness }, from) => {
      const member = state().members.get(from);
      if (leader() !== self || !member) return;
      this.#judge.take(from, cpu, clock.nowMs());
      if (cpu.starved ?? this.#countsAsSlow(member)) {
        this.#candidates.set(from, slowness);
        this.#askOthers();
      }
      for (const id of this.#candidates.has(from) ? [from] : this.#candidates.keys())
        this.#decide(id, id === from);
      if (!cpu.starved) this.#candidates.delete(from);
    });
  }

  /** Must be called with each sample of this process. */
  take(sample: CpuSample): void {
    const { self, state, leader, isRepaired, ailments } = this.#options;
    const [own, to] = [state().members.get(self), leader()];
    this.#window.add(sample);
    if (isRepaired()) this.#repaired = state();
    this.#followMembers();
    this.isLeaderSlow &&= to === self;
    ailments.report('slow members', to === self ? this.#slow : []);
    if (to && own && (this.#window.report().starved ?? this.#countsAsSlow(own))) this.#reportTo(to);
  }

  #countsAsSlow({ id, slow }: Member): boolean {
    return slow !== undefined || (id === this.#options.self && this.isLeaderSlow);
  }

  #followMembers(): void {
    const { members } = this.#options.state();
    if (members === this.#members) return;
    for (const { id, generation } of this.#members.values()) {
      if (members.get(id)?.generation === generation) continue;
      this.#judge.forget(id);
      this.#candidates.delete(id);
    }
    this.#members = members;
    this.#slow = [...members.values()].filter(isSlow).map(ailmentOf);
  }

  #reportTo(leader: PeerId): void {
    this.#options.calls.cpuReport.send(leader, {
      cpu: this.#window.report(),
      ...(this.#repaired && { repairedFor: holdersNameOf(this.#repaired) }),
    });
  }

  /** Ids are random, so the first members in their order stand for all. */
  #askOthers(): void {
    const { calls, state, clock } = this.#options;
    if (clock.nowMs() - this.#askedMs < REPORT_KEPT_MS / 2) return;
    this.#askedMs = clock.nowMs();
    const up = [...state().members.values()].flatMap(({ id, state }) => (state === 'up' ? id : []));
    this.#compared = up.sort().slice(0, COMPARED_MAX_COUNT);
    for (const id of this.#compared) calls.cpuWanted.send(id, null);
  }

  /** @param hasReported only a member's own report takes it back: silence is no recovery */
  #decide(id: PeerId, hasReported: boolean): void {
    const { self, state, clock, logger } = this.#options;
    const member = state().members.get(id);
    if (!member || this.#committing.has(id)) return;
    const others = this.#compared.filter((other) => other !== id);
    const isFound = this.#judge.isSlow(id, others, this.#countsAsSlow(member), clock.nowMs());
    if (!isFound && !hasReported) return;
    if (id === self) {
      if (isFound && !this.isLeaderSlow)
        logger.warn('this peer hardly gets the CPU, and hands the leadership over');
      this.isLeaderSlow = isFound;
      if (isFound) return;
    }
    const slow = isFound ? this.#candidates.get(id) : undefined;
    if (JSON.stringify(slow) === JSON.stringify(member.slow)) return;
    this.#committing.add(id);
    this.#commit(member, slow)
      .finally(() => this.#committing.delete(id))
      .catch((thrown: unknown) => logger.debug('verdict not committed', errorFields(thrown)));
  }

  async #commit({ id, generation }: Member, slow: Slowness | undefined): Promise<void> {
    const { proposer } = this.#options;
    await proposer.commitAsLeader({ kind: 'member.slow', id, generation, ...(slow && { slow }) });
  }
}

function ailmentOf({ id, address }: Member): Ailment {
  return {
    kind: 'member_slow',
    peer: id,
    subject: address,
    text: 'the peer hardly gets the CPU, so reads and loads go round it',
    remedy: 'reserve CPU for the peer, or limit the other work on its host',
  };
}
