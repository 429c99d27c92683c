import { asAbortSignal, StopController } from '../../base/stop-signal.ts';

/**
 * Gives each piece of work its own stop signal. Some of them can be aborted, because tasks
 * may be recalled; or all of them together.
 */
export class TaskSignals<Work = never> {
  readonly #running = new Map<StopController, Work | undefined>();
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
   * @param work for {@link running}
   */
  begin(work?: Work): StopController {
    const signal = new StopController();
    if (this.#reason) signal.abort(this.#reason);
    this.#running.set(signal, work);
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

  /** The work that has not ended, with its signals. */
  running(): (readonly [StopController, Work])[] {
    return [...this.#running].flatMap(([signal, work]) => (work ? [[signal, work] as const] : []));
  }

  /** Only the first call has an effect. */
  abort(reason: Error): void {
    if (this.#reason) return;
    this.#reason = reason;
    for (const signal of this.#running.keys()) signal.abort(reason);
  }
}
