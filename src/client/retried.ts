/** Retries within a deadline. */
import { setTimeout as delay } from 'node:timers/promises';
import { backoff } from '../base/clock.ts';
import { errorFields, toRingloadError } from '../base/errors.ts';
import type { Logger } from '../base/logger.ts';

/** How often connections are checked for silence. A shorter attempt could not end in time. */
export const CHECK_MS = 250;

/**
 * Repeats `attempt` after failures that may pass, until the deadline.
 * @param deadline `attempt` may move one that is an object
 * @throws the last failure
 */
export async function retried<T>(
  deadline: number | { readonly deadlineMs: number },
  logger: Logger,
  attempt: (round: number) => Promise<T>,
): Promise<T> {
  for (let round = 1; ; round++) {
    try {
      return await attempt(round);
    } catch (thrown) {
      const pauseMs = backoff(round, 100, 1000);
      const deadlineMs = typeof deadline === 'number' ? deadline : deadline.deadlineMs;
      const isLate = performance.now() + pauseMs + CHECK_MS >= deadlineMs;
      if (isLate || !toRingloadError(thrown).retryable) throw thrown;
      // The deadline may end the next attempt, and would then be the only reason in the log.
      logger.warn('an attempt has failed, and is repeated', errorFields(thrown));
      await delay(pauseMs);
    }
  }
}
