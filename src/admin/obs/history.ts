/**
 * What counters have added up to in each step of the last hour, in memory of fixed size.
 *
 * The steps follow the monotonic clock, so a change of the wall clock loses none. They begin at the
 * multiples of their length by the wall clock, and so at the same time on all peers.
 */
import type { Clock, Timer } from '../../base/clock.ts';

export const STEP_MS = 10_000;
export const STEP_COUNT = 360;

export interface HistoryView<Name extends string> {
  /** Milliseconds since the end of the newest step. */
  readonly ageMs: number;
  /** Amounts, newest last. Null for steps before the start of the process. */
  readonly series: Readonly<Record<Name, readonly (number | null)[]>>;
}

export interface HistoryOptions<Name extends string> {
  readonly clock: Clock;
  /** Counters that never fall, as they are now. */
  readonly totals: () => Promise<Readonly<Record<Name, number>>>;
  readonly names: readonly Name[];
}

export class History<Name extends string> {
  readonly #options: HistoryOptions<Name>;
  readonly #originMs: number;
  /** The values of a step are at its number, modulo {@link STEP_COUNT}. */
  readonly #amounts: ReadonlyMap<Name, Float64Array>;
  readonly #known: Map<Name, number>;
  #endedCount = 0;
  #taking: Promise<void> | undefined;
  #timer: Timer;
  #isClosed = false;

  constructor(options: HistoryOptions<Name>) {
    const { clock, names } = options;
    this.#options = options;
    this.#originMs = clock.nowMs() - (clock.wallMs() % STEP_MS);
    this.#amounts = new Map(names.map((name) => [name, new Float64Array(STEP_COUNT).fill(NaN)]));
    this.#known = new Map(names.map((name) => [name, 0]));
    this.#timer = this.#next();
  }

  /** @param count the newest steps only, at most {@link STEP_COUNT} */
  async view(count = STEP_COUNT): Promise<HistoryView<Name>> {
    await this.#take();
    const first = this.#endedCount - Math.min(count, STEP_COUNT);
    const steps = Array.from({ length: this.#endedCount - first }, (_, index) => first + index);
    const entries = [...this.#amounts].map(([name, amounts]) => [
      name,
      steps.map((step) => {
        const amount = step < 0 ? NaN : (amounts[step % STEP_COUNT] ?? NaN);
        return Number.isNaN(amount) ? null : amount;
      }),
    ]);
    return {
      ageMs: this.#options.clock.nowMs() - this.#endMs(),
      series: Object.fromEntries(entries) as HistoryView<Name>['series'],
    };
  }

  close(): void {
    this.#isClosed = true;
    this.#timer.cancel();
  }

  #endMs(): number {
    return this.#originMs + this.#endedCount * STEP_MS;
  }

  #next(): Timer {
    const { clock } = this.#options;
    // At least a millisecond: by rounding, a step may not have ended although no time is left of it.
    return clock.setTimer(Math.max(1, this.#endMs() + STEP_MS - clock.nowMs()), () => {
      void this.#take().finally(() => {
        if (!this.#isClosed) this.#timer = this.#next();
      });
    });
  }

  /** Takes the amounts of the steps that have ended. Two calls at the same time take them once. */
  #take(): Promise<void> {
    return (this.#taking ??= this.#takeEnded().finally(() => {
      this.#taking = undefined;
    }));
  }

  async #takeEnded(): Promise<void> {
    const { clock, totals } = this.#options;
    const endedCount = Math.floor((clock.nowMs() - this.#originMs) / STEP_MS);
    const stepCount = endedCount - this.#endedCount;
    if (stepCount <= 0) return;
    const now = await totals();
    for (const [name, amounts] of this.#amounts) {
      const amount = now[name] - (this.#known.get(name) ?? 0);
      this.#known.set(name, now[name]);
      // Several steps if the process stood still: they share the amount.
      const upTo = (count: number): number => Math.round((amount * count) / stepCount);
      for (let count = Math.max(1, stepCount - STEP_COUNT + 1); count <= stepCount; count++) {
        const step = this.#endedCount + count - 1;
        amounts[step % STEP_COUNT] = upTo(count) - upTo(count - 1);
      }
    }
    this.#endedCount = endedCount;
  }
}
