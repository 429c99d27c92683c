/**
 * The store thread, as the main thread sees it. It moves the bytes that lanes cannot move: fills from
 * streams, writes of clients, and reads past the caches.
 *
 * It opens its own instance of each under store, so a kind of store needs no code for it. The main
 * thread keeps what a peer must have only once: reservations, bandwidth, write notices, metrics, health,
 * and the functions that a store marks with `onMainThread`.
 *
 * The thread starts with the first call, so an idle peer has none. If it fails, its calls fail with a
 * retryable error after it has ended, and the next call starts a new thread. It never blocks on a disk
 * or a store.
 *
 * A write that was under way when the thread failed counts as written. With `lanes.threadCount` 0, this
 * thread does all fills.
 */
import { setTimeout as sleep } from 'node:timers/promises';
import { Worker, type Transferable } from 'node:worker_threads';
import { THREAD_CODE_LIMIT } from '../../../../base/limits/process-limits.ts';
import { RingloadError } from '../../../../base/errors.ts';
import type { Logger } from '../../../../base/logger.ts';
import { ThreadCalls, type CallMessage, type CallName } from './thread-calls.ts';
import { untilThreadEnds } from '../../../../base/io/disk-queues.ts';

/** Tells the thread to close its stores, which cancels their requests. */
export const CLOSE: CallName<undefined> = 'close';

/** Cancelled writes get this long to remove their unfinished files. */
const CLOSE_TIMEOUT_MS = 2000;
const CLOSE_POLL_MS = 10;

export interface StoreThreadOptions {
  readonly file: URL;
  /** Called each time a thread starts. */
  readonly workerData: () => unknown;
  readonly logger: Logger;
}

export class StoreThread extends ThreadCalls {
  readonly #options: StoreThreadOptions;
  #worker: Worker | undefined;
  #isClosed = false;

  constructor(options: StoreThreadOptions) {
    super();
    this.#options = options;
  }

  /** Starts the thread ahead of its first call. */
  prepare(): void {
    if (!this.#isClosed) this.#worker ??= this.#start();
  }

  async close(): Promise<void> {
    this.#isClosed = true;
    this.notify(CLOSE, undefined);
    for (let ms = 0; this.pendingCount > 0 && ms < CLOSE_TIMEOUT_MS; ms += CLOSE_POLL_MS) {
      await sleep(CLOSE_POLL_MS);
    }
    await untilThreadEnds(this.#worker?.terminate());
  }

  /** Only a call starts the thread. Other messages are dropped while there is none. */
  protected post(message: CallMessage, transfer: readonly Transferable[] = []): void {
    if (message.kind === 'call') {
      if (this.#isClosed) throw closed();
      this.prepare();
    }
    this.#worker?.postMessage(message, transfer);
  }

  #start(): Worker {
    const { file, workerData, logger } = this.#options;
    const worker = new Worker(file, {
      workerData: workerData(),
      resourceLimits: THREAD_CODE_LIMIT,
      name: 'stores',
    });
    worker.on('message', (message: CallMessage) => {
      this.receive(message);
    });
    worker.on('error', (error: Error) => {
      logger.error('the store thread has failed', { reason: error.message });
    });
    worker.once('exit', () => {
      this.#worker = undefined;
      const failed = new RingloadError('ufs_unavailable', 'the store thread has failed');
      this.endAll(this.#isClosed ? closed() : failed);
    });
    return worker;
  }
}

function closed(): RingloadError {
  return new RingloadError('cancelled', 'the under store is closed');
}
