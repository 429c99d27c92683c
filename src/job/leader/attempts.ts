/** Decides whether and when the leader tries again what a store, an owner or the log refused. */
import { sleep, type Clock, backoff } from '../../base/clock.ts';
import type { RingloadError } from '../../base/errors.ts';
import { jitter, type Random } from '../../base/random.ts';
import { classify, renewalPatienceMs } from '../retry-policy.ts';

export const ATTEMPT_MAX_COUNT = 8;
const RETRY_DELAY_MS = 200;
const RETRY_DELAY_MAX_MS = 5000;

export interface AttemptsOptions {
  readonly clock: Clock;
  readonly random: Random;
  readonly limits: { readonly throttlePatienceMs: number };
}

export class Attempts {
  readonly #options: AttemptsOptions;

  constructor(options: AttemptsOptions) {
    this.#options = options;
  }

  /** Returns a function that decides after a failed attempt whether another one follows. */
  patience(): (error: RingloadError, attempt: number) => boolean {
    const { clock, limits } = this.#options;
    let refusedSinceMs: number | undefined;
    return (error, attempt) => {
      if (classify(error) !== 'renew') return error.retryable && attempt < ATTEMPT_MAX_COUNT;
      refusedSinceMs ??= clock.nowMs();
      return clock.nowMs() - refusedSinceMs < renewalPatienceMs(limits);
    };
  }

  /** Waits longer after each attempt, 5 s at most. Ends early when the signal is aborted. */
  async rest(attempt: number, signal: AbortSignal): Promise<void> {
    const { clock, random } = this.#options;
    const delayMs = backoff(attempt, RETRY_DELAY_MS, RETRY_DELAY_MAX_MS);
    await sleep(clock, jitter(random, delayMs), signal).catch(() => undefined);
  }
}
