/** The timing of a member: its ticks and its election timeout. */
import type { Clock, Timer } from '../base/clock.ts';
import { Patience } from '../base/patience.ts';
import type { RaftStatus } from './consensus.ts';
import type { ConsensusTuning } from './options.ts';
import { MESSAGE_TYPE, type WireMessage } from './wire-message.ts';

/** Timers are rounded down to whole milliseconds, so one may fire this much early. */
const EARLY_MS = 1;

/**
 * Counts time in ticks at a steady rate. It sets a timer only for ticks at which something can
 * happen: an idle member sleeps until its next heartbeat or election is due.
 *
 * The ticks of a sleep are counted when the timer fires, or when an input arrives before that. If
 * the whole process was stopped for a while, at most one tick is added for that time. If a sleep
 * ends late, waiting messages are read before its ticks count, because they may show that the
 * leader is alive.
 */
export class Ticker {
  readonly #clock: Clock;
  readonly #tickMs: number;
  readonly #onTicks: (count: number, lateMs: number) => void;
  #timer: Timer | undefined;
  #timerDueMs = 0;
  /** Time at which the last counted tick was due. */
  #lastMs = 0;
  /** Number of further ticks until something can happen. */
  #sleepTicks = 1;
  /** True from the end of a sleep until the next call of {@link sleep}. */
  #isAwake = true;
  #isStopped = false;

  /** @param onTicks called at the end of a sleep with the number of its ticks, and how late it is. */
  constructor(clock: Clock, tickMs: number, onTicks: (count: number, lateMs: number) => void) {
    this.#clock = clock;
    this.#tickMs = tickMs;
    this.#onTicks = onTicks;
  }

  start(): void {
    this.#lastMs = this.#clock.nowMs();
    this.#schedule();
  }

  stop(): void {
    this.#isStopped = true;
    this.#timer?.cancel();
    this.#timer = undefined;
  }

  /**
   * Sets the length of the sleep. Nothing happens before the given tick.
   * @param ticks >= 1, from the last counted tick on.
   */
  sleep(ticks: number): void {
    this.#sleepTicks = ticks;
    // A later time needs no new timer: the timer checks the time when it fires, and each heartbeat
    // moves the time again.
    const isToSet = this.#isAwake || this.#dueMs < this.#timerDueMs;
    this.#isAwake = false;
    if (isToSet && this.#timer) this.#schedule();
  }

  /**
   * Counts the ticks of the sleep that have passed and returns their number. The last tick of a
   * sleep is never included: only the timer counts it.
   */
  pass(): number {
    if (!this.#timer) return 0;
    const passed = Math.floor((this.#clock.nowMs() - this.#lastMs) / this.#tickMs);
    const count = Math.min(passed, this.#sleepTicks - 1);
    if (count > 0) this.#count(count);
    return Math.max(0, count);
  }

  get #dueMs(): number {
    return this.#lastMs + this.#sleepTicks * this.#tickMs;
  }

  #schedule(): void {
    this.#set(this.#dueMs, () => {
      this.#wake();
    });
  }

  #set(dueMs: number, callback: () => void): void {
    if (this.#isStopped) return;
    this.#timer?.cancel();
    const nowMs = this.#clock.nowMs();
    // Timers fire late. The next time is computed from the due time and not from now, so that
    // heartbeats do not slow down under load.
    this.#timerDueMs = Math.max(dueMs, nowMs);
    this.#timer = this.#clock.setTimer(this.#timerDueMs - nowMs, callback);
  }

  #wake(): void {
    const lateMs = this.#clock.nowMs() - this.#dueMs;
    if (lateMs > this.#tickMs && this.#sleepTicks > 1) {
      this.#set(this.#clock.nowMs(), () => {
        this.#end();
      });
    } else {
      this.#end();
    }
  }

  #end(): void {
    const lateMs = this.#clock.nowMs() - this.#dueMs;
    const isOver = lateMs >= -EARLY_MS;
    const ticks = this.#sleepTicks;
    if (isOver) {
      this.#count(ticks);
      this.#isAwake = true;
    }
    this.#schedule();
    if (isOver) this.#onTicks(ticks, lateMs);
  }

  #count(ticks: number): void {
    const passedMs = this.#lastMs + ticks * this.#tickMs;
    this.#lastMs = Math.max(passedMs, this.#clock.nowMs() - this.#tickMs);
    this.#sleepTicks = Math.max(1, this.#sleepTicks - ticks);
  }
}

/**
 * The election timeout of one member, which grows while heartbeats come late or elections fail.
 *
 * A gap between two heartbeats, or between two responses to them, shows every cause of a delay at once:
 * a stall of either process, a slow disk on either side, and the network. A gap that ended with a new
 * leader counts too, so one election does not become a series. Safety does not depend on the timeout,
 * and members need not agree on it.
 */
export class ElectionTimeout {
  readonly #tuning: ConsensusTuning;
  readonly #lateBeats: Patience;
  readonly #failedElections: Patience;
  #lastBeatMs: number | undefined;
  #term = 0;
  #hadLeader = true;

  constructor(tuning: ConsensusTuning) {
    this.#tuning = tuning;
    this.#lateBeats = new Patience(tuning.electionTicks * tuning.tickMs);
    this.#failedElections = new Patience(tuning.electionTicks * tuning.tickMs);
  }

  /** Late heartbeats count only while there is a leader to wait for: a split vote is retried soon. */
  ticks(hasLeader: boolean, nowMs: number): number {
    const { electionTicks, tickMs } = this.#tuning;
    const extraMs = Math.max(
      this.#failedElections.extraMs(nowMs),
      hasLeader ? this.#lateBeats.extraMs(nowMs) : 0,
    );
    return electionTicks + Math.floor(extraMs / tickMs);
  }

  /** This process has stalled for so long, or a voter is likely to. */
  onDelay(delayMs: number, nowMs: number): void {
    this.#lateBeats.note(delayMs, nowMs);
  }

  onMessage({ type }: WireMessage, nowMs: number): void {
    if (type !== MESSAGE_TYPE.heartbeat && type !== MESSAGE_TYPE.heartbeatResponse) return;
    const { heartbeatTicks, tickMs } = this.#tuning;
    const gapMs = nowMs - (this.#lastBeatMs ?? nowMs);
    this.#lastBeatMs = nowMs;
    this.#lateBeats.note(gapMs - heartbeatTicks * tickMs, nowMs);
  }

  onStatus({ term, leaderId }: RaftStatus, nowMs: number): void {
    if (term !== this.#term) {
      if (!this.#hadLeader) this.#failedElections.backOff(nowMs);
      // The first term that this member sees began before it ran.
      this.#hadLeader = this.#term === 0;
      this.#term = term;
    }
    this.#hadLeader ||= leaderId !== undefined;
  }
}
