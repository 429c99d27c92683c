/** Cancelling of calls to an under store: errors of aborted signals, combined signals, deadlines. */
import { cancellation, type StopSignal } from '../base/stop-signal.ts';
import type { Clock } from '../base/clock.ts';
import { RingloadError } from '../base/errors.ts';

export { cancellation };

/** @throws the {@link cancellation} of an aborted signal. */
export function throwIfCancelled(signal: StopSignal): void {
  if (signal.aborted) throw cancellation(signal);
}

/**
 * The abort signal of one call. It aborts when any of its source signals aborts, or at its own
 * deadline. The code that creates a scope must call `release`: otherwise long-lived source signals
 * collect listeners.
 */
export class Scope {
  /** Names the call in messages, for example `read s3://bucket/key`. */
  readonly action: string;
  readonly #controller = new AbortController();
  readonly #undo = new Set<() => void>();

  constructor(action: string, sources: readonly StopSignal[]) {
    this.action = action;
    for (const source of sources) {
      const onAbort = (): void => {
        this.#controller.abort(source.reason);
      };
      if (source.aborted) onAbort();
      source.addEventListener('abort', onAbort, { once: true });
      this.#undo.add(() => {
        source.removeEventListener('abort', onAbort);
      });
    }
  }

  get signal(): AbortSignal {
    return this.#controller.signal;
  }

  /** Aborts with `ufs_unavailable` after `timeoutMs`. The returned function cancels this deadline. */
  limit(clock: Clock, timeoutMs: number): () => void {
    const timer = clock.setTimer(timeoutMs, () => {
      const message = `cannot ${this.action}: no answer within ${timeoutMs} ms`;
      this.#controller.abort(new RingloadError('ufs_unavailable', message));
    });
    const lift = (): void => {
      timer.cancel();
      this.#undo.delete(lift);
    };
    this.#undo.add(lift);
    return lift;
  }

  /**
   * Waits for the promise, but rejects with the {@link cancellation} as soon as the signal aborts.
   * For operations that may ignore the signal. A value that arrives after the abort is passed to
   * `discard`, which has to close it.
   */
  async race<T>(promise: Promise<T>, discard: (late: T) => void = () => undefined): Promise<T> {
    const { signal } = this;
    let stop = (): void => undefined;
    const aborted = new Promise<never>((_resolve, reject) => {
      const onAbort = (): void => {
        reject(cancellation(signal));
      };
      if (signal.aborted) onAbort();
      signal.addEventListener('abort', onAbort, { once: true });
      stop = () => {
        signal.removeEventListener('abort', onAbort);
      };
    });
    let isLate = true;
    try {
      const value = await Promise.race([aborted, promise]);
      isLate = false;
      return value;
    } catch (thrown) {
      throw signal.aborted ? cancellation(signal) : thrown;
    } finally {
      stop();
      if (isLate) promise.then(discard, () => undefined);
    }
  }

  /** As {@link race}, for a scope that ends with this wait. */
  last<T>(promise: Promise<T>): Promise<T> {
    return this.race(promise).finally(() => {
      this.release();
    });
  }

  release(): void {
    for (const undo of this.#undo) undo();
    this.#undo.clear();
  }
}
