import { asAbortSignal, StopController } from '../../base/stop-signal.ts';

type OpenTasks = Iterable<{ readonly id: number }>;

/**
 * Gives each piece of work its own stop signal. A signal can be aborted by the ids of its tasks,
 * because tasks may be recalled; or all signals can be aborted together.
 */
export class TaskSignals {
  /** With the tasks that each piece of work has not ended yet. */
  readonly #running = new Map<StopController, OpenTasks | undefined>();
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
   * @param tasks for {@link abortTasks}.
   */
  begin(tasks?: OpenTasks): StopController {
    const signal = new StopController();
    if (this.#reason) signal.abort(this.#reason);
    this.#running.set(signal, tasks);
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

  /** Aborts the work that has no other tasks than these. */
  abortTasks(ids: ReadonlySet<number>, reason: Error): void {
    for (const [signal, tasks] of this.#running) {
      if (tasks && [...tasks].every(({ id }) => ids.has(id))) signal.abort(reason);
    }
  }

  /** Only the first call has an effect. */
  abort(reason: Error): void {
    if (this.#reason) return;
    this.#reason = reason;
    for (const signal of this.#running.keys()) signal.abort(reason);
  }
}
