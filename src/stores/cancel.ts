/** Cancelling of calls to an under store: errors of aborted signals, combined signals, deadlines. */
import { asAbortSignal, cancellation, StopController } from '../base/stop-signal.ts';
import type { StopSignal } from '../base/stop-signal.ts';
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
  /** The first of its sources. */
  readonly caller: StopSignal;
  readonly #controller = new StopController();
  #signal: AbortSignal | undefined;
  readonly #undo = new Set<() => void>();
  #restart: (() => void) | undefined;

  constructor(action: string, sources: readonly StopSignal[]) {
    this.action = action;
    this.caller = sources[0] ?? this.#controller;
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

  get stop(): StopSignal {
    return this.#controller;
  }

  /** Costs more than {@link stop}: for functions that accept nothing else. */
  get signal(): AbortSignal {
    return (this.#signal ??= asAbortSignal(this.#controller));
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

  /** As {@link limit}, for a call of many steps: each {@link progress} starts the time again. */
  limitSilence(clock: Clock, timeoutMs: number): void {
    let lift = this.limit(clock, timeoutMs);
    this.#restart = () => {
      lift();
      lift = this.limit(clock, timeoutMs);
    };
    this.#undo.add(() => (this.#restart = undefined));
  }

  /** The store has answered a step of the call. */
  progress(): void {
    this.#restart?.();
  }

  /**
   * Waits for the promise, but rejects with the {@link cancellation} as soon as the signal aborts.
   * For operations that may ignore the signal. A value that arrives after the abort is passed to
   * `discard`, which has to close it.
   */
  race<T>(promise: Promise<T>, discard?: (late: T) => void): Promise<T> {
    const { stop } = this;
    return new Promise((resolve, reject) => {
      const onAbort = (): void => reject(cancellation(stop));
      if (stop.aborted) onAbort();
      stop.addEventListener('abort', onAbort);
      const end = (): void => stop.removeEventListener('abort', onAbort);
      promise.then(end, end);
      promise.then((value) => (stop.aborted ? discard?.(value) : resolve(value)), reject);
    });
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
