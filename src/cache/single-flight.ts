/**
 * Runs one piece of work per key at a time and shares its result with all callers that ask for the
 * key meanwhile. A caller can stop waiting alone. The work is cancelled only when no caller waits
 * for it any more.
 *
 * Invariant: a key is in the map exactly while its work runs and a caller waits for it.
 */
import { StopController, type StopSignal } from '../base/stop-signal.ts';

interface Flight<T> {
  readonly result: Promise<T>;
  readonly controller: StopController;
  waiterCount: number;
}

export class SingleFlight<T> {
  readonly #flights = new Map<string, Flight<T>>();

  /** Number of keys whose work is running. */
  get size(): number {
    return this.#flights.size;
  }

  has(key: string): boolean {
    return this.#flights.has(key);
  }

  /**
   * The result of `work`, or of the work that already runs for `key`. `signal` ends the wait of
   * this caller with its reason. The signal that `work` gets aborts when the last caller has
   * stopped waiting.
   */
  run(key: string, work: (signal: StopSignal) => Promise<T>, signal?: StopSignal): Promise<T> {
    return new Promise((resolve, reject) => {
      signal?.throwIfAborted();
      const flight = this.#flights.get(key) ?? this.#start(key, work);
      flight.waiterCount++;
      const leave = (): void => {
        if (!signal) return;
        reject(signal.reason);
        if (--flight.waiterCount === 0 && this.#end(key, flight))
          flight.controller.abort(signal.reason);
      };
      const end = (): void => {
        this.#end(key, flight);
        signal?.removeEventListener('abort', leave);
      };
      signal?.addEventListener('abort', leave, { once: true });
      flight.result.then(end, end);
      flight.result.then(resolve, reject);
    });
  }

  #start(key: string, work: (signal: StopSignal) => Promise<T>): Flight<T> {
    const controller = new StopController();
    // `work` starts in a microtask, so that an exception from it becomes a rejection.
    const result = Promise.resolve(controller).then(work);
    const flight: Flight<T> = { result, controller, waiterCount: 0 };
    this.#flights.set(key, flight);
    return flight;
  }

  /** False when the flight has ended already. */
  #end(key: string, flight: Flight<T>): boolean {
    return this.#flights.get(key) === flight && this.#flights.delete(key);
  }
}
