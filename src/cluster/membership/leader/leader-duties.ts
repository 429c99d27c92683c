/**
 * What the leader does besides running jobs. It judges which members are alive, removes members that have
 * drained, finds out when placement is in order, chooses the voters, and drops old jobs and members. It
 * does so in rounds, five times a second, while this peer leads. When one duty fails, the others are still done.
 */
import type { Timer } from '../../../base/clock.ts';
import { HungLogs } from '../hung-logs.ts';
import { RingloadError, toRingloadError } from '../../../base/errors.ts';
import type { PeerId } from '../../../base/ids.ts';
import type { Command } from '../../state/commands.ts';
import type { PinTimes } from '../consensus/command-times.ts';
import { ForcedRemovals } from '../leaving.ts';
import { LivenessJudge, type LivenessLimits } from './liveness-judge.ts';
import { MemberPruning, type MemberLimits } from './member-pruning.ts';
import type { MemberCalls } from '../member-calls.ts';
import { PlacementWatch, type PlacementWatchOptions } from './placement-watch.ts';
import { RestartTimes } from './restart-times.ts';
import { StatePruning, type PruningLimits } from './state-pruning.ts';
import { VoterKeeper, type VoterKeeperOptions, type VoterLimits } from './voter-keeper.ts';

export type DutyLimits = LivenessLimits & PruningLimits & MemberLimits & VoterLimits;

export interface LeaderDutiesOptions extends VoterKeeperOptions {
  readonly calls: MemberCalls & PlacementWatchOptions['calls'];
  readonly commit: (command: Command) => Promise<void>;
  readonly pinTimes: PinTimes;
  readonly limits: DutyLimits;
  readonly repairReport: PlacementWatchOptions['report'];
}

const ROUND_MS = 200;
/** When a tick is so late, this process was stopped, and could not hear the other peers meanwhile. */
const STALL_MS = 1000;
/** Removals in one round, so that the other duties do not wait for long. */
const REMOVE_MAX_COUNT = 8;
/** Members that are asked for their date before a pin ends. */
const DATE_MAX_COUNT = 4;

export class LeaderDuties {
  readonly #options: LeaderDutiesOptions;
  readonly #judge: LivenessJudge;
  readonly #hungLogs: HungLogs;
  readonly #placement: PlacementWatch;
  readonly #pruning: StatePruning;
  readonly #memberPruning: MemberPruning;
  readonly #forced: ForcedRemovals;
  readonly #voters: VoterKeeper;
  readonly #restarts: RestartTimes;
  #timer: Timer | undefined;
  #tickMs = 0;
  #leading = false;
  /** A round is under way; it may have begun in an earlier leadership. */
  #busy = false;

  constructor(options: LeaderDutiesOptions) {
    const { self, limits, repairReport } = options;
    this.#options = options;
    this.#judge = new LivenessJudge(self, limits);
    this.#hungLogs = new HungLogs(options.calls, options.clock);
    this.#voters = new VoterKeeper(options, this.#judge);
    this.#restarts = new RestartTimes(options.clock);
    this.#pruning = new StatePruning(limits);
    this.#memberPruning = new MemberPruning(limits);
    this.#forced = new ForcedRemovals(options.calls);
    options.calls.date.handle(() => options.clock.wallMs());
    this.#placement = new PlacementWatch({ ...options, report: repairReport });
  }

  start(): void {
    if (this.#leading) return;
    this.#leading = true;
    this.#forced.open();
    this.#voters.start();
    this.#tickMs = this.#options.clock.nowMs();
    this.#judge.restart(this.#tickMs);
    this.#pruning.restart();
    this.#memberPruning.restart();
    this.#next();
  }

  /** Must be called after every change of the state, also while this peer does not lead. */
  follow(): void {
    const { state, clock } = this.#options;
    this.#judge.follow(state().members, clock.nowMs());
  }

  /** True when every segment is known to lie on its owners under the current ring. */
  isPlacementInOrder(): boolean {
    return this.#placement.wasInOrder();
  }

  /** A load has left copies on peers that are not their owners. */
  disturbPlacement(): void {
    this.#placement.disturb();
  }

  stop(): void {
    this.#leading = false;
    this.#forced.close();
    this.#voters.stop();
    this.#timer?.cancel();
  }

  /** See {@link VoterKeeper.mayEnd}. */
  mayEnd(id: PeerId): boolean {
    return this.#voters.mayEnd(id);
  }

  #next(): void {
    this.#timer = this.#options.clock.setTimer(ROUND_MS, () => {
      this.#tick();
      if (this.#leading) this.#next();
    });
  }

  /** Ticks go on while a round waits, so that a stop of this process is noticed at any time. */
  #tick(): void {
    const nowMs = this.#options.clock.nowMs();
    const lengthMs = nowMs - this.#tickMs;
    if (lengthMs > ROUND_MS + STALL_MS) this.#judge.noteStall({ endMs: nowMs, lengthMs });
    this.#tickMs = nowMs;
    // Beside the round, which may wait for a silent member.
    this.#voters.tick((thrown) => this.#notDone(thrown));
    if (this.#busy) return;
    this.#busy = true;
    void this.#round(nowMs).finally(() => {
      this.#busy = false;
    });
  }

  async #round(nowMs: number): Promise<void> {
    await this.#attempt(() => this.#judgeMembers(nowMs));
    await this.#attempt(() => this.#endRestarts());
    await this.#attempt(() => this.#forced.perform((id, proposed) => this.#remove(id, proposed)));
    await this.#attempt(() => this.#removeDrained());
    await this.#removeGone();
    await this.#attempt(() => this.#dropDead());
    await this.#attempt(() => this.#checkPlacement());
    await this.#attempt(() => this.#prune());
    await this.#attempt(() => this.#pruneMembers());
    await this.#attempt(() => this.#endKeeping());
  }

  async #attempt(duty: () => Promise<void>): Promise<void> {
    if (!this.#leading) return;
    try {
      await duty();
    } catch (thrown) {
      this.#notDone(thrown);
    }
  }

  #notDone(thrown: unknown): void {
    const { code, message } = toRingloadError(thrown);
    this.#options.logger.debug('leader duty not done', { code, reason: message });
  }

  async #judgeMembers(nowMs: number): Promise<void> {
    const { clock, state, commit, logger, network, stopping } = this.#options;
    const heard = this.#lastHeard();
    const now = { nowMs, wallMs: clock.wallMs() };
    const commands = this.#judge.judge(
      state().members.values(),
      (id) => this.#hungLogs.sinceMs(id) ?? heard.get(id),
      now,
      (id) => network.linkTo(id)?.graceMs ?? 0,
      (id) => stopping.isStopping(id) && network.linkTo(id)?.connected !== true,
    );
    for (const { id, verdict } of commands) logger.info('member judged', { member: id, verdict });
    // Together: a verdict that waited for its turn could be out of date.
    await Promise.all(commands.map(commit));
  }

  async #endRestarts(): Promise<void> {
    const { clock, state, commit } = this.#options;
    const ids = this.#restarts.overAmong(state().members.values());
    if (ids.length > 0)
      await commit({ kind: 'member.plan', ids, withinMs: 0, atMs: clock.wallMs() });
  }

  /**
   * Removes the members that have handed all their data over. This peer itself is not one of them: it
   * hands the leadership over first.
   */
  async #removeDrained(): Promise<void> {
    const { self, state, limits, clock, logger } = this.#options;
    const draining = [...state().members.values()].filter((member) => member.state === 'draining');
    if (draining.length === 0) return;
    const heard = this.#lastHeard();
    const nowMs = clock.nowMs();
    // A member that stays silent is not waited for: the data that only it has is lost.
    const lost = draining.filter(
      ({ id }) => this.#judge.silenceMs(id, heard.get(id), nowMs) >= limits.downAfterMs,
    );
    if (lost.length === 0 && !(await this.#placement.check())) return;
    for (const { id } of lost.length > 0 ? lost : draining) {
      if (id === self) continue;
      if (lost.length === 0) logger.info('member drained', { member: id });
      else
        logger.warn('member went down while it drained: what only it had is lost', { member: id });
      await this.#remove(id);
    }
  }

  /** Removes the members that are gone for too long. One that cannot lose its vote holds up no other. */
  async #removeGone(): Promise<void> {
    const { state, clock, logger, network } = this.#options;
    const nowMs = clock.nowMs();
    const silenceMs = (id: PeerId): number =>
      this.#judge.silenceMs(id, network.linkTo(id)?.lastHeardMs, nowMs);
    const gone = this.#memberPruning.toRemove(state(), nowMs, silenceMs);
    for (const id of gone.slice(0, REMOVE_MAX_COUNT)) {
      await this.#attempt(async () => {
        await this.#remove(id);
        logger.warn('removed a member that was gone for liveness.removeAfterMs', { member: id });
      });
    }
  }

  async #dropDead(): Promise<void> {
    const { state, consensus, network, commit, limits, clock, logger } = this.#options;
    const now = { nowMs: clock.nowMs(), wallMs: clock.wallMs() };
    const isSilent = (id: PeerId): boolean =>
      this.#judge.silenceMs(id, network.linkTo(id)?.lastHeardMs, now.nowMs) >=
      limits.suspectAfterMs;
    const dead = this.#memberPruning.toDrop(state(), consensus.status(), now, isSilent);
    for (const id of dead.slice(0, REMOVE_MAX_COUNT)) {
      // Without its vote, three voters would become one.
      const raftId = state().members.get(id)?.raftId;
      const keepsVote = consensus.status().voters.some((voter) => voter === raftId);
      await commit({ kind: 'member.drop', id, atMs: now.wallMs, ...(keepsVote && { keepsVote }) });
      logger.info('dropped a dead member, which may come back', { member: id });
    }
  }

  /** @throws not_leader when `id` is this peer: it has handed over, and the new leader has to remove it */
  async #remove(id: PeerId, proposed: () => void = () => undefined): Promise<void> {
    const { self, commit, clock } = this.#options;
    if (id === self) {
      const message = `remove peer ${id}: no other member could lead then`;
      if (!(await this.#voters.handOver())) throw new RingloadError('conflict', message);
      throw new RingloadError('not_leader', 'leadership was handed over');
    }
    await this.#voters.withoutVote(id, () => {
      const committed = commit({ kind: 'member.remove', id, atMs: clock.wallMs() });
      proposed();
      return committed;
    });
  }

  async #checkPlacement(): Promise<void> {
    if (!this.#placement.wasInOrder()) await this.#placement.check();
  }

  async #prune(): Promise<void> {
    const { clock, state, commit } = this.#options;
    const jobIds = this.#pruning.due(state(), clock.nowMs());
    if (jobIds.length > 0) await commit({ kind: 'job.prune', jobIds });
  }

  async #pruneMembers(): Promise<void> {
    const { clock, state, commit, consensus } = this.#options;
    const ids = this.#memberPruning.toPrune(state(), consensus.status(), clock.nowMs());
    if (ids.length > 0) await commit({ kind: 'member.prune', ids });
  }

  /** Loads pin what they loaded for a time. */
  async #endKeeping(): Promise<void> {
    const { self, calls, pinTimes, state, commit, logger } = this.#options;
    if (pinTimes.due(state()).length === 0) return;
    const others = [...state().members.values()].filter(
      (each) => each.id !== self && each.state === 'up',
    );
    const asked = others.slice(0, DATE_MAX_COUNT).map(({ id }) => id);
    const { responses } = await calls.date.askAll(asked, null);
    for (const command of pinTimes.due(state(), [...responses.values()])) {
      await commit(command);
      logger.info('the time of a pin is over', { path: command.path });
    }
  }

  #lastHeard(): Map<PeerId, number | undefined> {
    return new Map(this.#options.network.links().map((link) => [link.peerId, link.lastHeardMs]));
  }
}
