/**
 * Limits how many prefetches run at once after an under store asked to slow down (429 or 503). A
 * complaint halves the number. When no complaint has come for a while, the number grows by a
 * quarter every half second, until no prefetch waits any more.
 *
 * The peer that met the complaint tells all members, so every member slows down.
 */
import type { StopSignal } from '../base/stop-signal.ts';
import { sleep, type Clock } from '../base/clock.ts';
import type { Urgency } from './urgency.ts';

const STEP_MS = 500;
/**
 * No growth for so long after a complaint: fills that the store refused are tried again within this
 * time.
 */
const QUIET_MS = 2000;
const GROWTH = 1.25;

export class SlowDown {
  readonly #clock: Clock;
  #limit = Infinity;
  #underWayCount = 0;
  /**
   * The most fills under way at once in the last half second: at the moment of a complaint it may
   * be none.
   */
  #peakCount = 0;
  #peakMs = -Infinity;
  #complaintMs = -Infinity;
  #changedMs = -Infinity;

  constructor(clock: Clock) {
    this.#clock = clock;
  }

  /** Fills that may be under way; infinite without complaints. */
  get limit(): number {
    return this.#limit;
  }

  /**
   * Notes a complaint of an under store. Complaints within half a second count once.
   * @returns whether this one counted
   */
  complain(): boolean {
    const nowMs = this.#clock.nowMs();
    this.#complaintMs = nowMs;
    if (nowMs - this.#changedMs < STEP_MS) return false;
    this.#limit = Math.max(1, Math.floor(Math.min(this.#limit, this.#peakCount) / 2));
    this.#changedMs = nowMs;
    return true;
  }

  /**
   * Runs `fill` as soon as the limit allows, or at once when a reader waits for it.
   * @throws the signal's reason, or what `fill` throws
   */
  async run<T>(fill: () => Promise<T>, signal: StopSignal, urgency?: Urgency): Promise<T> {
    while (!this.#mayBegin() && urgency?.isUrgent !== true)
      await sleep(this.#clock, STEP_MS / 10, signal);
    this.#underWayCount++;
    this.#notePeak();
    try {
      return await fill();
    } finally {
      this.#underWayCount--;
    }
  }

  /** Counts so many fills as under way until {@link ended}. False: the limit has no room for all. */
  beginAll(count: number): boolean {
    if (this.#underWayCount + count > this.#limit) return false;
    this.#underWayCount += count;
    this.#notePeak();
    return true;
  }

  ended(count: number): void {
    this.#underWayCount -= count;
  }

  #notePeak(): void {
    const nowMs = this.#clock.nowMs();
    if (this.#underWayCount < this.#peakCount && nowMs - this.#peakMs < STEP_MS) return;
    this.#peakCount = this.#underWayCount;
    this.#peakMs = nowMs;
  }

  #mayBegin(): boolean {
    if (this.#underWayCount < this.#limit) return true;
    const nowMs = this.#clock.nowMs();
    if (nowMs - this.#complaintMs < QUIET_MS || nowMs - this.#changedMs < STEP_MS) return false;
    this.#limit = Math.ceil(this.#limit * GROWTH);
    this.#changedMs = nowMs;
    return this.#underWayCount < this.#limit;
  }
}
