/** How a pass backs off after failures: units wait for their retry, and windows become smaller. */
import { backoff } from '../../../base/clock.ts';
import { jitter, type Random } from '../../../base/random.ts';
import type { Unit } from './unit.ts';

export interface RetryDelays {
  readonly retryDelayMs: number;
  readonly retryDelayMaxMs: number;
}

/**
 * Units that wait between two attempts. Each wait is longer than the one before, with a random part
 * so that units do not all return at once.
 */
export class RetryQueue {
  readonly #limits: RetryDelays;
  readonly #random: Random;
  readonly #units = new Set<Unit>();

  constructor(limits: RetryDelays, random: Random) {
    this.#limits = limits;
    this.#random = random;
  }

  get length(): number {
    return this.#units.size;
  }

  /** @param timesCount how often the unit has waited for the same reason, including this time. */
  add(unit: Unit, timesCount: number, nowMs: number): void {
    const { retryDelayMs, retryDelayMaxMs } = this.#limits;
    unit.dueMs = nowMs + jitter(this.#random, backoff(timesCount, retryDelayMs, retryDelayMaxMs));
    this.#units.add(unit);
  }

  /** The unit waits for something else now, or is given up. */
  delete(unit: Unit): void {
    this.#units.delete(unit);
  }

  /** Removes and returns the units whose waiting time is over. */
  takeDue(nowMs: number): Unit[] {
    const due = [...this.#units].filter(({ dueMs }) => dueMs <= nowMs);
    for (const unit of due) {
      unit.dueMs = 0;
      this.#units.delete(unit);
    }
    return due;
  }
}

const SHARE_MIN = 1 / 64;
const STEP_MS = 500;
/**
 * Time without such a request before the share grows again. Within this time, owners that were told
 * to wait try again.
 */
const QUIET_MS = 2000;

/**
 * The share of their windows that owners may use. It is halved when the under store asks to slow
 * down, and grows back afterwards.
 */
export class Throttle {
  #share = 1;
  #changedMs = -Infinity;
  #complaintMs = -Infinity;

  /** Greater than 0, at most 1. */
  get share(): number {
    return this.#share;
  }

  /** Requests that come close together count once. */
  slowDown(nowMs: number): void {
    this.#complaintMs = nowMs;
    if (nowMs - this.#changedMs < STEP_MS) return;
    this.#share = Math.max(SHARE_MIN, this.#share / 2);
    this.#changedMs = nowMs;
  }

  recover(nowMs: number): void {
    const isQuiet = nowMs - this.#complaintMs >= QUIET_MS;
    if (this.#share === 1 || !isQuiet || nowMs - this.#changedMs < STEP_MS) return;
    this.#share = Math.min(1, this.#share * 1.25);
    this.#changedMs = nowMs;
  }
}
