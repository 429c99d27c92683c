/**
 * Decides whether and when a failed call to an under store is tried again.
 *
 * Two limits apply. Each call has a maximum number of retries. All calls to one store also share a
 * budget of retries, which successful calls refill, so that while a store responds to many requests with
 * 503 the retries add at most a tenth to the requests. No call is retried forever.
 */
import { backoff, sleep, type Clock } from '../base/clock.ts';
import type { StopSignal } from '../base/stop-signal.ts';
import type { RingloadError } from '../base/errors.ts';
import { jitter, type Random } from '../base/random.ts';
import { cancellation, throwIfCancelled } from './cancel.ts';
import { inDoubt, leftUntouched } from './write-outcome.ts';

/** An error with its error code, and whether the call may be tried again. */
export interface Failure {
  readonly error: RingloadError;
  /**
   * - `soon`: a new connection may help.
   * - `later`: the store asks to slow down.
   * - `corrected`: the cause is gone, as after a signature with a wrong time or old credentials.
   * - `moved`: the store takes such requests in another region or form, which the next one has.
   * - `never`: another attempt cannot help.
   */
  readonly again: 'soon' | 'later' | 'corrected' | 'moved' | 'never';
  /** The wait that the store has announced. The error has it as `retryAfterMs`. */
  readonly waitMs?: number;
}

/** Whether the cause of the failure is gone. */
export function isCured({ again }: Failure): boolean {
  return again === 'corrected' || again === 'moved';
}

/** The budget that all calls to one store share: a retry takes one token, a success adds a tenth. */
export class RetryBudget {
  static readonly CAPACITY = 64;
  static readonly REFILL = 0.1;
  readonly #spent: Float64Array;

  /** @param spent its first number counts the tokens. Threads that share it may lose a step. */
  constructor(spent: Float64Array = new Float64Array(1)) {
    this.#spent = spent;
  }

  get #tokens(): number {
    return RetryBudget.CAPACITY - (this.#spent[0] ?? 0);
  }

  set #tokens(count: number) {
    this.#spent[0] = RetryBudget.CAPACITY - count;
  }

  take(): boolean {
    if (this.#tokens < 1) return false;
    this.#tokens--;
    return true;
  }

  succeeded(): void {
    this.#tokens = Math.min(RetryBudget.CAPACITY, this.#tokens + RetryBudget.REFILL);
  }
}

export interface RetryPolicy {
  readonly clock: Clock;
  readonly random: Random;
  readonly budget: RetryBudget;
  readonly retryMaxCount: number;
  readonly retryDelayMs: number;
  readonly retryDelayMaxMs: number;
  /** Called each time the store asks to slow down. */
  readonly onSetback: (error: RingloadError) => void;
}

const THROTTLED_FACTOR = 4;

/** The retries of one call. */
export class RetryLoop {
  readonly #policy: RetryPolicy;
  #count = 0;
  #wasCorrected = false;
  #wasMoved = false;
  /** The store may have carried out an earlier attempt. */
  #mayHaveArrived = false;

  constructor(policy: RetryPolicy) {
    this.#policy = policy;
  }

  /**
   * Returns when the call should be tried again.
   * @throws the error of the failure if the call must not be retried, or not once more; cancelled.
   */
  async waitOrThrow(failure: Failure, signal: StopSignal): Promise<void> {
    const { clock, random, retryMaxCount, retryDelayMs, retryDelayMaxMs } = this.#policy;
    // The store has throttled, even if nobody waits for the call any more.
    if (failure.again === 'later') this.#policy.onSetback(failure.error);
    throwIfCancelled(signal);
    // The first such change is no retry: it is followed at once, also where no retry is allowed.
    if (failure.again === 'moved' && !this.#wasMoved) {
      this.#wasMoved = true;
      return;
    }
    if (failure.again === 'soon') this.#policy.onSetback(failure.error);
    // A long wait is the caller's: a job has patience for it, and a reader has not.
    const { waitMs = 0 } = failure;
    const isOver = this.#count >= retryMaxCount || waitMs > retryDelayMaxMs;
    if (failure.again === 'never' || isOver || !this.#mayRetry(failure)) {
      throw this.#mayHaveArrived ? inDoubt(failure.error) : failure.error;
    }
    this.#mayHaveArrived ||= !leftUntouched(failure.error);
    const factor = failure.again === 'later' ? THROTTLED_FACTOR : 1;
    const delayMs = backoff(++this.#count, retryDelayMs * factor, retryDelayMaxMs);
    try {
      await sleep(clock, waitMs + jitter(random, delayMs), signal);
    } catch {
      throw cancellation(signal);
    }
  }

  /**
   * Takes a token from the budget. The first retry after a corrected signature needs none, because
   * the store itself works.
   */
  #mayRetry({ again }: Failure): boolean {
    if (again !== 'corrected' || this.#wasCorrected) return this.#policy.budget.take();
    this.#wasCorrected = true;
    return true;
  }
}
