/**
 * The loop that times all work of repair. A *duty* gets a round at once when there is a cause, and again, later
 * and later, while something is not in order. A round is never broken off for a new cause: where hosts keep
 * changing, none would reach the last files. Nor does it hold up another duty, because its peer may hang.
 */
import { type Clock, type Timer, backoff } from '../base/clock.ts';
import { errorFields } from '../base/errors.ts';
import type { Logger } from '../base/logger.ts';
import { StopController, type StopSignal } from '../base/stop-signal.ts';

export interface DutyOptions {
  /**
   * Resolves with true if all is in order.
   * @param failureCount rounds in a row that were not in order, since the last cause
   * @param hasCause false: the time or `wake` has brought this round
   */
  readonly round: (failureCount: number, signal: StopSignal, hasCause: boolean) => Promise<boolean>;
  /** It also runs now and then, because a disk may lose copies unannounced. Long rounds get long pauses. */
  readonly isRoutine?: boolean;
  /** See {@link RepairLoop.giveWay}. */
  readonly isUrgent?: boolean;
}

export interface Duty {
  readonly request: () => void;
  /** The same for what concerns only a part of the duty's work: the round is told of no cause. */
  readonly wake: () => void;
  /** As `request`, and resolves when that round has ended, with any result. After a close it may never settle. */
  readonly run: () => Promise<void>;
  /** No round runs or is requested, and the last one has found all in order. */
  readonly isAtRest: () => boolean;
}

interface Entry extends DutyOptions {
  dueMs: number;
  isRequested: boolean;
  hasCause?: boolean;
  failureCount: number;
  running?: Promise<void> | undefined;
  /** The end of the round that is requested. */
  next?: { readonly ended: Promise<void>; readonly end: () => void } | undefined;
}

const RETRY_MIN_MS = 1000;
const RETRY_MAX_MS = 15_000;
const REST_MIN_MS = 600_000;
/** The pause of a routine is at least so many times as long as its round. */
const RETRY_FACTOR = 2;
const REST_FACTOR = 100;
const PAUSE_MAX_MS = 86_400_000;

export class RepairLoop {
  readonly #clock: Clock;
  readonly #logger: Logger;
  readonly #stop = new StopController();
  readonly #entries: Entry[] = [];
  #timer: Timer | undefined;

  constructor(clock: Clock, logger: Logger) {
    this.#clock = clock;
    this.#logger = logger;
  }

  add(options: DutyOptions): Duty {
    const dueMs = options.isRoutine ? this.#clock.nowMs() + REST_MIN_MS : Infinity;
    const entry: Entry = { ...options, dueMs, isRequested: false, failureCount: 0 };
    this.#entries.push(entry);
    this.#turn();
    const wake = (): void => {
      entry.isRequested = true;
      if (!entry.running) this.#turn();
    };
    const request = (): void => {
      entry.hasCause = true;
      wake();
    };
    return {
      request,
      wake,
      run: () => {
        const { ended } = (entry.next ??= nextEnd());
        request();
        return ended;
      },
      isAtRest: () => !entry.running && !entry.isRequested && entry.failureCount === 0,
    };
  }

  /** Resolves when the urgent rounds have ended that run now. Other duties await it between their pages. */
  async giveWay(): Promise<void> {
    for (const { isUrgent, running } of this.#entries) if (isUrgent) await running;
  }

  close(): void {
    this.#stop.abort();
    this.#timer?.cancel();
  }

  #turn(): void {
    this.#timer?.cancel();
    if (this.#stop.aborted) return;
    const nowMs = this.#clock.nowMs();
    let nextMs = Infinity;
    for (const entry of this.#entries.filter(({ running }) => !running)) {
      if (entry.isRequested || entry.dueMs <= nowMs)
        entry.running = Promise.resolve().then(() => this.#run(entry));
      else nextMs = Math.min(nextMs, entry.dueMs);
    }
    if (nextMs < Infinity)
      this.#timer = this.#clock.setTimer(Math.ceil(nextMs - nowMs), () => this.#turn());
  }

  async #run(entry: Entry): Promise<void> {
    const beganMs = this.#clock.nowMs();
    const { next, hasCause = false } = entry;
    if (entry.isRequested) entry.failureCount = 0;
    [entry.isRequested, entry.hasCause, entry.next] = [false, false, undefined];
    const round = entry.round(entry.failureCount, this.#stop, hasCause);
    const isInOrder = await round.catch((thrown: unknown) => {
      if (!this.#stop.aborted) this.#logger.warn('repair round not finished', errorFields(thrown));
      return false;
    });
    const nowMs = this.#clock.nowMs();
    entry.failureCount = isInOrder ? 0 : entry.failureCount + 1;
    entry.dueMs = nowMs + pauseOf(entry, nowMs - beganMs);
    entry.running = undefined;
    next?.end();
    this.#turn();
  }
}

function nextEnd(): NonNullable<Entry['next']> {
  const { promise: ended, resolve: end } = Promise.withResolvers<void>();
  return { ended, end };
}

function pauseOf({ isRoutine, failureCount }: Entry, tookMs: number): number {
  const retryMs = failureCount > 0 && backoff(failureCount, RETRY_MIN_MS, RETRY_MAX_MS);
  if (!isRoutine) return retryMs || Infinity;
  const factor = retryMs ? RETRY_FACTOR : REST_FACTOR;
  return Math.min(PAUSE_MAX_MS, Math.max(retryMs || REST_MIN_MS, factor * tookMs));
}
