import { asAbortSignal, StopController } from '../base/stop-signal.ts';

/**
 * Gives each piece of work its own stop signal. A signal can be aborted by its id, because single
 * tasks may be recalled; or all signals can be aborted together.
 */
export class TaskSignals {
  /** With the id of each piece of work. */
  readonly #running = new Map<StopController, number | undefined>();
  #reason: Error | undefined;

  get isAborted(): boolean {
    return this.#reason !== undefined;
  }

  throwIfAborted(): void {
    if (this.#reason) throw this.#reason;
  }

  /**
   * The signal of one piece of work, which has to call {@link end}. After a call of `abort`, new
   * signals are aborted from the start.
   * @param id for {@link abortOne}.
   */
  begin(id?: number): StopController {
    const signal = new StopController();
    if (this.#reason) signal.abort(this.#reason);
    this.#running.set(signal, id);
    return signal;
  }

  end(signal: StopController): void {
    this.#running.delete(signal);
  }

  /** Runs work that needs an AbortSignal. */
  async runAbortable<T>(work: (signal: AbortSignal) => Promise<T>): Promise<T> {
    const signal = this.begin();
    try {
      return await work(asAbortSignal(signal));
    } finally {
      this.end(signal);
    }
  }

  abortOne(id: number, reason: Error): void {
    for (const [signal, known] of this.#running) if (known === id) signal.abort(reason);
  }

  /** Only the first call has an effect. */
  abort(reason: Error): void {
    if (this.#reason) return;
    this.#reason = reason;
    for (const signal of this.#running.keys()) signal.abort(reason);
  }
}
