import { setImmediate } from 'node:timers/promises';
import type { Clock, Timer } from '../../../src/base/clock.ts';

interface ManualTimer extends Timer {
  readonly dueMs: number;
  readonly sequence: number;
  readonly callback: () => void;
  cancelled: boolean;
}

/**
 * A clock that moves only when {@link advance} is called. Timers of the same instant fire in the
 * order in which they were set.
 */
export class ManualClock implements Clock {
  #nowMs = 0;
  #sequence = 0;
  #timers: ManualTimer[] = [];
  readonly #wallOriginMs: number;

  constructor(wallOriginMs = 1_700_000_000_000) {
    this.#wallOriginMs = wallOriginMs;
  }

  nowMs(): number {
    return this.#nowMs;
  }

  wallMs(): number {
    return this.#wallOriginMs + this.#nowMs;
  }

  setTimer(delayMs: number, callback: () => void): Timer {
    const timer: ManualTimer = {
      dueMs: this.#nowMs + Math.max(0, delayMs),
      sequence: this.#sequence++,
      callback,
      cancelled: false,
      cancel: () => {
        timer.cancelled = true;
      },
    };
    this.#timers.push(timer);
    return timer;
  }

  /**
   * Moves the clock by `deltaMs` and fires, in order, every timer that is due until then, including
   * timers that are set meanwhile.
   */
  advance(deltaMs: number): void {
    const untilMs = this.#nowMs + deltaMs;
    for (let next = this.#takeDue(untilMs); next; next = this.#takeDue(untilMs)) {
      this.#nowMs = Math.max(this.#nowMs, next.dueMs);
      next.callback();
    }
    this.#nowMs = untilMs;
  }

  /** The result of work that waits for nothing but this clock, which moves from timer to timer. */
  async until<T>(work: Promise<T>): Promise<T> {
    const ended = Promise.allSettled([work]);
    while (!(await Promise.race([ended, setImmediate(false)]))) {
      const next = this.#takeDue(Infinity);
      if (!next) throw new Error('the work waits, and no timer is set');
      this.#nowMs = Math.max(this.#nowMs, next.dueMs);
      next.callback();
    }
    return work;
  }

  /** Moves the clock and fires no timer, as for a process that stands still. */
  stall(deltaMs: number): void {
    this.#nowMs += deltaMs;
  }

  #takeDue(untilMs: number): ManualTimer | undefined {
    this.#timers = this.#timers.filter((timer) => !timer.cancelled);
    let first: ManualTimer | undefined;
    for (const timer of this.#timers) {
      if (timer.dueMs > untilMs) continue;
      if (
        !first ||
        timer.dueMs < first.dueMs ||
        (timer.dueMs === first.dueMs && timer.sequence < first.sequence)
      ) {
        first = timer;
      }
    }
    if (first) this.#timers.splice(this.#timers.indexOf(first), 1);
    return first;
  }
}
