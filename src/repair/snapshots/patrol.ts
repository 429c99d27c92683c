/**
 * Repeats a check of the copies: at once when there is a cause, soon while something is not in order,
 * and now and then, because a disk may lose copies unannounced. A round is never broken off for a new
 * cause: where hosts keep changing, none would reach the last files. Long rounds get long pauses.
 */
import { backoff, sleep, type Clock } from '../../base/clock.ts';
import { errorFields } from '../../base/errors.ts';
import type { Logger } from '../../base/logger.ts';
import { StopController, type StopSignal } from '../../base/stop-signal.ts';

export interface PatrolOptions {
  /**
   * Resolves with true if all is in order.
   * @param failureCount rounds in a row that were not in order, since the last cause
   */
  readonly round: (failureCount: number, signal: StopSignal) => Promise<boolean>;
  readonly clock: Clock;
  readonly logger: Logger;
}

const RETRY_MIN_MS = 1000;
const RETRY_MAX_MS = 30_000;
const REST_MIN_MS = 600_000;
/** A pause is at least so many times as long as the round before it. */
const RETRY_FACTOR = 2;
const REST_FACTOR = 100;
const PAUSE_MAX_MS = 86_400_000;

export class Patrol {
  /** No round runs, and the last one has found all in order. */
  isAtRest = true;
  readonly #options: PatrolOptions;
  readonly #stop = new StopController();
  /** Ends the pause after the round that runs or has run last. Undefined before the first cause. */
  #pause: StopController | undefined;
  #round: Promise<unknown> = Promise.resolve();

  constructor(options: PatrolOptions) {
    this.#options = options;
  }

  /** Settles when the round that runs has ended. Never rejects. */
  get round(): Promise<unknown> {
    return this.#round;
  }

  /** @param isInOrder the cause has cost no copy, so it does not end a rest */
  request(isInOrder = false): void {
    if (!this.#pause) void this.#run(isInOrder);
    else if (!isInOrder || !this.isAtRest) this.#pause.abort();
  }

  close(): void {
    this.#stop.abort();
    this.#pause?.abort();
  }

  async #run(restsFirst: boolean): Promise<void> {
    const { clock } = this.#options;
    if (restsFirst && !this.#stop.aborted)
      await sleep(clock, REST_MIN_MS, (this.#pause = new StopController())).catch(() => undefined);
    for (let failureCount = 0; !this.#stop.aborted;) {
      const pause = (this.#pause = new StopController());
      const beganMs = clock.nowMs();
      this.isAtRest = false;
      const isInOrder = await (this.#round = this.#try(failureCount));
      this.isAtRest = isInOrder;
      const tookMs = clock.nowMs() - beganMs;
      failureCount = isInOrder ? 0 : failureCount + 1;
      const pauseMs = isInOrder
        ? Math.max(REST_MIN_MS, REST_FACTOR * tookMs)
        : Math.max(backoff(failureCount, RETRY_MIN_MS, RETRY_MAX_MS), RETRY_FACTOR * tookMs);
      await sleep(clock, Math.min(pauseMs, PAUSE_MAX_MS), pause).catch(() => (failureCount = 0));
    }
  }

  async #try(failureCount: number): Promise<boolean> {
    const { round, logger } = this.#options;
    try {
      return await round(failureCount, this.#stop);
    } catch (thrown) {
      if (!this.#stop.aborted) logger.warn('check of snapshots not finished', errorFields(thrown));
      return false;
    }
  }
}
