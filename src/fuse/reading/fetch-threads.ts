/**
 * Has the bytes from peers received, and decrypted, by a pool of threads. The request thread receives only what
 * takes less time than the way to a thread and back, and what is wanted while no thread runs.
 */
import type { Worker } from 'node:worker_threads';
import { fromWireError, RingloadError } from '../../base/errors.ts';
import { type PoolThread, WorkerPool, type WorkerPoolOptions } from '../../base/io/worker-pool.ts';
import type { WantedFile } from '../../client/batch-body.ts';
import {
  type Carrier,
  type RangeTransfer,
  type Transfer,
  Transfers,
} from '../../client/transfers.ts';
import { isSmallFile } from '../nodes/node-table.ts';
import {
  FETCH_FORMAT,
  type FetchOrder,
  type FetchReport,
  type LeaveOrder,
} from './fetch-messages.ts';

interface FetchThread extends PoolThread {
  hasStarted: boolean;
  leave(order: LeaveOrder): void;
  run(order: FetchOrder, files: WantedFile[]): Promise<void>;
}

interface Running {
  readonly resolve: () => void;
  readonly reject: (error: Error) => void;
  /** Those of a batch that are not done. */
  readonly files: WantedFile[];
}

interface FetchThreadsOptions extends Pick<
  WorkerPoolOptions<never>,
  'maxCount' | 'busyShare' | 'logger'
> {
  /** Whether the threads also get small files. */
  readonly needsRelief: () => boolean;
}

const extension = import.meta.url.endsWith('.ts') ? 'ts' : 'js';
/** Of a range, and of the mean file of a batch. */
const HANDED_MIN_BYTES = 128 * 1024;
/** So much is received in the time that a thread takes to start. */
const FIRST_BYTES = 32 * 1024 * 1024;

export class FetchThreads implements Carrier {
  readonly #own = new Transfers();
  readonly #pool: WorkerPool<FetchThread>;
  readonly #needsRelief: () => boolean;
  #mayStart = true;
  #wantedBytes = 0;

  constructor({ needsRelief, ...options }: FetchThreadsOptions) {
    this.#needsRelief = needsRelief;
    this.#pool = new WorkerPool({
      ...options,
      name: 'fetching thread',
      program: new URL(`./fetch-thread.${extension}`, import.meta.url),
      open: (start) => this.#open(start(FETCH_FORMAT)),
      resourceLimits: { maxYoungGenerationSizeMb: 4, codeRangeSizeMb: 16 },
    });
  }

  range(transfer: RangeTransfer, target: Buffer): Promise<void> {
    const isOwn = isSmallFile(transfer) && !this.#needsRelief();
    const thread = isOwn ? undefined : this.#threadFor([target]);
    return thread?.run({ transfer, target }, []) ?? this.#own.range(transfer, target);
  }

  ranges(transfer: Transfer, target: Buffer): Promise<number> {
    return this.#own.ranges(transfer, target);
  }

  batch(transfer: Transfer, wanted: readonly WantedFile[]): Promise<void> {
    const thread = this.#threadFor(wanted.map(({ bytes }) => bytes));
    if (!thread) return this.#own.batch(transfer, wanted);
    const files = wanted.map(({ node, bytes }) => ({ node: { version: node.version }, bytes }));
    return thread.run({ transfer, files }, [...wanted]);
  }

  leave(id: number, quietMs: number): void {
    this.#own.leave(id, quietMs);
    for (const thread of this.#pool.threads) thread.leave({ id, quietMs });
  }

  close(): Promise<void> {
    this.#mayStart = false;
    return this.#pool.close();
  }

  #threadFor(targets: readonly Buffer[]): FetchThread | undefined {
    const byteCount = targets.reduce((sum, { length }) => sum + length, 0);
    if (byteCount < targets.length * HANDED_MIN_BYTES) return undefined;
    if (!targets.every(({ buffer }) => buffer instanceof SharedArrayBuffer)) return undefined;
    if ((this.#wantedBytes += byteCount) < FIRST_BYTES) return undefined;
    const mayPick = this.#pool.threads[0] ?? (this.#mayStart && this.#pool.grow());
    if (mayPick === undefined) this.#wantedBytes = 0;
    const picked = mayPick ? this.#pool.pickLoaded() : undefined;
    return picked?.hasStarted === true ? picked : undefined;
  }

  #open(worker: Worker): FetchThread {
    const running = new Map<number, Running>();
    const thread: FetchThread = {
      hasStarted: false,
      get taskCount() {
        return running.size;
      },
      run: (order, files) =>
        new Promise((resolve, reject) => {
          worker.postMessage(order);
          running.set(order.transfer.id, { resolve, reject, files });
        }),
      leave: (order) => {
        if (running.has(order.id)) worker.postMessage(order);
      },
      ended: () => {
        this.#mayStart &&= thread.hasStarted;
        for (const { reject } of running.values())
          reject(new RingloadError('overloaded', 'a fetching thread has ended'));
      },
    };
    worker.on('message', ({ id, areFilled, error }: FetchReport) => {
      thread.hasStarted = true;
      const order = running.get(id);
      if (!areFilled) running.delete(id);
      if (areFilled) for (const isFilled of areFilled) order?.files.shift()?.done(isFilled);
      else if (error) order?.reject(fromWireError(error));
      else order?.resolve();
    });
    return thread;
  }
}
