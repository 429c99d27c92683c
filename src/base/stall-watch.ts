/**
 * Watches whether this process gets to run. It has two sources:
 *
 * - A timer that fires late shows a *stall*, whatever its cause. It is known only afterwards.
 * - The scheduler of the system tells how long the main thread ran, and how long it was ready and waited
 *   for a processor. Their ratio, the *slowdown*, shows a crowded host even while the peer is idle. So
 *   timeouts can grow before the first long stall, which comes with the first real work.
 */
import { repeat, type Clock, type Timer } from './clock.ts';

/** How long the thread has run, and how long it has waited for a processor. */
export interface ProcessorTimes {
  readonly runMs: number;
  readonly waitMs: number;
}

export interface Stall {
  readonly endMs: number;
  /** At least so long: the part before the timer was due is not seen. */
  readonly lengthMs: number;
}

/** The time between two samples. */
export interface CpuSample extends ProcessorTimes {
  readonly lengthMs: number;
  /** The main thread waited for a processor, or was late and did not run. */
  readonly withheldMs: number;
}

export const SAMPLE_MS = 500;
const STALL_MIN_MS = 1000;
export const STALLS_KEPT_MS = 300_000;
/** The slowdown is measured over so many samples. */
const WINDOW_COUNT = 2;
/** A host is crowded from this slowdown on. One that is merely in full use has two or three. */
const CROWDED_SLOWDOWN = 8;
/** With less waiting in a window the ratio is noise. */
const WAIT_MIN_MS = 100;
/** A long turn of the event loop on a free processor: a collection of garbage, or cold code. */
const LONG_TURN_MS = 60;
const EXPECTED_MAX_MS = 2500;

export class StallWatch {
  readonly #onSample: (sample: CpuSample) => void;
  readonly #clock: Clock;
  readonly #readTimes: () => ProcessorTimes | undefined;
  readonly #timer: Timer;
  #dueMs: number;
  #samples: readonly ProcessorTimes[] = [];
  #stalls: readonly Stall[] = [];
  #slowdown = 0;

  /** @param readTimes returns undefined while the system does not tell them */
  constructor(
    clock: Clock,
    readTimes: () => ProcessorTimes | undefined,
    onSample: (sample: CpuSample) => void,
  ) {
    this.#onSample = onSample;
    this.#clock = clock;
    this.#readTimes = readTimes;
    this.#dueMs = clock.nowMs() + SAMPLE_MS;
    this.#timer = repeat(clock, SAMPLE_MS, () => {
      this.#sample();
    });
  }

  close(): void {
    this.#timer.cancel();
  }

  /** How many times as long as on a free processor work takes; 0 unless the host is crowded. */
  get slowdown(): number {
    return this.#slowdown;
  }

  /** How long this process is likely to stand still when it gets work; 0 unless the host is crowded. */
  expectedDelayMs(): number {
    return Math.min(EXPECTED_MAX_MS, Math.round(this.#slowdown * LONG_TURN_MS));
  }

  /** The recent stalls, the oldest first. One that has ended before the timer could fire is included. */
  stalls(): readonly Stall[] {
    const nowMs = this.#clock.nowMs();
    const kept = this.#stalls.filter(({ endMs }) => nowMs - endMs < STALLS_KEPT_MS);
    const lengthMs = nowMs - this.#dueMs;
    return lengthMs < STALL_MIN_MS ? kept : [...kept, { endMs: nowMs, lengthMs }];
  }

  #sample(): void {
    this.#stalls = this.stalls();
    const lateMs = this.#clock.nowMs() - this.#dueMs;
    this.#dueMs = this.#clock.nowMs() + SAMPLE_MS;
    const times = this.#readTimes();
    if (!times) return;
    const [first = times] = this.#samples;
    const last = this.#samples.at(-1);
    this.#samples = [...this.#samples, times].slice(-WINDOW_COUNT);
    const waitMs = times.waitMs - first.waitMs;
    const slowdown = 1 + waitMs / Math.max(1, times.runMs - first.runMs);
    this.#slowdown = waitMs >= WAIT_MIN_MS && slowdown >= CROWDED_SLOWDOWN ? slowdown : 0;
    if (!last) return;
    const runMs = times.runMs - last.runMs;
    const waitedMs = times.waitMs - last.waitMs;
    const withheldMs = Math.max(waitedMs, lateMs - runMs);
    this.#onSample({ lengthMs: SAMPLE_MS + lateMs, runMs, waitMs: waitedMs, withheldMs });
  }
}
