/**
 * The pool of store threads, as the main thread sees it. They move the bytes that lanes cannot move: fills
 * from streams, hashes, writes of clients, and reads past the caches.
 *
 * Each thread opens its own instance of each under store, so a kind of store needs no code for it. The main
 * thread keeps what a peer must have only once: reservations, bandwidth, write notices, metrics, health,
 * and the functions that a store marks with `onMainThread`.
 *
 * Handlers and notifications hold for all threads. A call goes to the first thread, unless it has a
 * {@link Spread}. If a thread fails, its calls fail with a retryable error after it has ended, and a write
 * that was under way counts as written. No thread blocks on a disk or a store.
 */
import { setTimeout as sleep } from 'node:timers/promises';
import type { Transferable, Worker } from 'node:worker_threads';
import { RingloadError, toRingloadError } from '../../../base/errors.ts';
import {
  WorkerPool,
  type PoolThread,
  type WorkerPoolOptions,
} from '../../../base/io/worker-pool.ts';
import { ThreadCalls, type CallMessage, type CallName } from './thread-calls.ts';
import type { CallOptions, Spread, StartedCall } from './thread-calls.ts';

/** Tells a thread to close its stores, which cancels their requests. */
export const CLOSE: CallName<undefined> = 'close';

/** Cancelled writes get this long to remove their unfinished files. */
const CLOSE_TIMEOUT_MS = 2000;
const CLOSE_POLL_MS = 10;

export interface StoreThreadsOptions extends Omit<WorkerPoolOptions<never>, 'name' | 'open'> {
  /** Called each time a thread starts. */
  readonly workerData: (number: number) => unknown;
}

/** The calls with one key. */
interface Series {
  readonly thread: StoreThread;
  callCount: number;
  expiry?: NodeJS.Timeout;
}

export class StoreThreads extends ThreadCalls {
  readonly maxCount: number;
  readonly #pool: WorkerPool<StoreThread>;
  readonly #series = new Map<string, Series>();

  constructor(options: StoreThreadsOptions) {
    super();
    this.maxCount = options.maxCount;
    this.#pool = new WorkerPool({
      ...options,
      name: 'store thread',
      open: (start, number) => new StoreThread(start(options.workerData(number)), this),
    });
  }

  /** Starts the first thread ahead of its first call. */
  prepare(): void {
    this.#pool.prepare();
  }

  async close(): Promise<void> {
    const { threads } = this.#pool;
    // The pool does not wait long for a thread while file calls are under way.
    await Promise.all([this.#pool.close(), ...threads.map((thread) => thread.drained())]);
    // A thread that a hung disk holds answers no call any more.
    for (const thread of threads) thread.ended();
  }

  override call<Input, Result, Event, Reply>(
    name: CallName<Input, Result, Event, Reply>,
    value: Input,
    options: CallOptions<Event> = {},
  ): StartedCall<Result, Reply> {
    const { spread } = options;
    let thread: StoreThread;
    try {
      thread = this.#threadFor(spread);
    } catch (thrown) {
      return {
        result: Promise.reject(toRingloadError(thrown)),
        reply: () => false,
        cancel: () => undefined,
      };
    }
    const call = thread.call(name, value, options);
    if (spread?.key !== undefined) {
      const leave = this.#join(spread.key, thread, spread.keepMs);
      call.result.then(leave, leave);
    }
    return call;
  }

  /** Only notifications come here. They start no thread. */
  protected post(message: CallMessage): void {
    for (const thread of this.#pool.threads) thread.post(message);
  }

  #threadFor(spread: Spread | undefined): StoreThread {
    if (this.#pool.isClosed) throw closed();
    if (!spread) return this.#pool.threads[0] ?? this.#pool.pick();
    const known = spread.key === undefined ? undefined : this.#series.get(spread.key)?.thread;
    return known && !known.hasEnded ? known : this.#pool.pick(spread.isLong);
  }

  /** @returns what to call at the end of the call */
  #join(key: string, thread: StoreThread, keepMs = 0): () => void {
    const known = this.#series.get(key);
    const series = known?.thread === thread ? known : { thread, callCount: 0 };
    if (series !== known) thread.seriesCount++;
    this.#series.set(key, series);
    series.callCount++;
    clearTimeout(series.expiry);
    const end = (): void => {
      thread.seriesCount--;
      if (this.#series.get(key) === series) this.#series.delete(key);
    };
    return () => {
      if (--series.callCount > 0) return;
      if (keepMs === 0) end();
      else series.expiry = setTimeout(end, keepMs).unref();
    };
  }
}

class StoreThread extends ThreadCalls implements PoolThread {
  seriesCount = 0;
  hasEnded = false;
  readonly #worker: Worker;
  #isClosed = false;

  constructor(worker: Worker, handlers: ThreadCalls) {
    super(handlers);
    this.#worker = worker;
    worker.on('message', (message: CallMessage) => this.receive(message));
  }

  /** A series between two calls keeps the thread, and is no work. */
  get taskCount(): number {
    return Math.max(this.pendingCount, Math.min(1, this.seriesCount));
  }

  post(message: CallMessage, transfer: readonly Transferable[] = []): void {
    this.#worker.postMessage(message, transfer);
  }

  async end(): Promise<void> {
    this.#isClosed = true;
    this.notify(CLOSE, undefined);
    await this.drained();
    await this.#worker.terminate();
  }

  async drained(): Promise<void> {
    for (let ms = 0; this.pendingCount > 0 && ms < CLOSE_TIMEOUT_MS; ms += CLOSE_POLL_MS)
      await sleep(CLOSE_POLL_MS);
  }

  ended(): void {
    this.hasEnded = true;
    const failed = new RingloadError('ufs_unavailable', 'the store thread has failed');
    this.endAll(this.#isClosed ? closed() : failed);
  }
}

function closed(): RingloadError {
  return new RingloadError('cancelled', 'the under store is closed');
}
