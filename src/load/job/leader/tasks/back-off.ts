/** How a pass backs off after failures: units wait for their retry. */
import { backoff } from '../../../../base/clock.ts';
import { jitter, type Random } from '../../../../base/random.ts';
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
