/** Decides whether and when the leader tries again what a store, an owner or the log refused. */
import { sleep, type Clock, backoff } from '../../../base/clock.ts';
import { announcedWaitMs, toRingloadError, type RingloadError } from '../../../base/errors.ts';
import { jitter, type Random } from '../../../base/random.ts';
import { beyondPatience, classify, renewalPatienceMs } from '../retry-policy.ts';

const ATTEMPT_MAX_COUNT = 8;
const RETRY_DELAY_MS = 200;
const RETRY_DELAY_MAX_MS = 5000;

export interface AttemptsOptions {
  readonly clock: Clock;
  readonly random: Random;
  readonly limits: { readonly throttlePatienceMs: number };
}

export class Attempts {
  readonly #options: AttemptsOptions;
  #waitEndMs = -Infinity;
  /** Why the store has refused the credentials, while a call waits for new ones. */
  refusal: RingloadError | undefined;
  /** Why a call has failed more than once, while it is tried again. */
  setback: RingloadError | undefined;

  constructor(options: AttemptsOptions) {
    this.#options = options;
  }

  /** What is left of the longest wait that a store has announced; 0 if none. */
  get waitMs(): number {
    return Math.max(0, this.#waitEndMs - this.#options.clock.nowMs());
  }

  /**
   * Calls `ask` again while it fails with errors that a retry may solve. Announced waits use up no
   * attempt.
   * @throws the last error
   */
  async insist<T>(
    ask: () => Promise<T>,
    signal: AbortSignal,
    onFailure?: (error: RingloadError, attempt: number) => void,
  ): Promise<T> {
    const { clock, limits } = this.#options;
    let refusedSinceMs: number | undefined;
    for (let attempt = 1; ; attempt += 1) {
      try {
        const value = await this.obeyWaits(ask, signal);
        if (refusedSinceMs !== undefined) this.refusal = undefined;
        if (attempt > 1) this.setback = undefined;
        return value;
      } catch (thrown) {
        const error = toRingloadError(thrown);
        if (signal.aborted) throw error;
        onFailure?.(error, attempt);
        const isWorthwhile =
          classify(error) === 'renew'
            ? clock.nowMs() - (refusedSinceMs ??= clock.nowMs()) < renewalPatienceMs(limits)
            : error.retryable && attempt < ATTEMPT_MAX_COUNT;
        if (refusedSinceMs !== undefined) {
          this.refusal = isWorthwhile && classify(error) === 'renew' ? error : undefined;
        }
        if (attempt > 1) this.setback = isWorthwhile ? error : undefined;
        if (!isWorthwhile) throw error;
        await this.rest(attempt, signal);
      }
    }
  }

  /**
   * Calls `ask` again after each wait that the store announces.
   * @throws other errors; ufs_throttled as soon as the waits exceed the patience
   */
  async obeyWaits<T>(ask: () => Promise<T>, signal: AbortSignal): Promise<T> {
    const { clock, random, limits } = this.#options;
    for (let sinceMs: number | undefined; ;) {
      try {
        return await ask();
      } catch (thrown) {
        const error = toRingloadError(thrown);
        const waitMs = announcedWaitMs(error);
        if (waitMs === undefined || signal.aborted) throw thrown;
        const endMs = clock.nowMs() + waitMs;
        const refusal = beyondPatience(error, endMs - (sinceMs ??= clock.nowMs()), limits);
        if (refusal) throw refusal;
        this.#waitEndMs = Math.max(this.#waitEndMs, endMs);
        await sleep(clock, waitMs + jitter(random, RETRY_DELAY_MS), signal);
      }
    }
  }

  /** Waits longer after each attempt, 5 s at most. Ends early when the signal is aborted. */
  async rest(attempt: number, signal: AbortSignal): Promise<void> {
    const { clock, random } = this.#options;
    const delayMs = backoff(attempt, RETRY_DELAY_MS, RETRY_DELAY_MAX_MS);
    await sleep(clock, jitter(random, delayMs), signal).catch(() => undefined);
  }
}
