/**
 * The pool of threads behind one port. All of them accept its connections, and `thread-balance.ts` evens out
 * their load. The first thread always runs, because a connection cannot start one.
 */
import type { Worker } from 'node:worker_threads';
import { RingloadError } from '../../../base/errors.ts';
import { areFailpointsArmed } from '../../../base/failpoint.ts';
import { WRITE_STALL_MAX_MS, type Grace } from '../../../base/http/closing.ts';
import { WorkerPool } from '../../../base/io/worker-pool.ts';
import type { Logger } from '../../../base/logger.ts';
import { HotFigures, hotMemory, type HotMemory } from '../hot-memory.ts';
import { BUSY_SHARE, ThreadLoads } from '../thread-loads.ts';
import { ServingThread, type ThreadListeners } from './serving-thread.ts';
import type { FromThread, ThreadOptions, ToThread } from './threads/thread-messages.ts';

/** What the port of the data threads and that of the serving threads have in common. */
export interface PortOptions extends Pick<
  ThreadOptions,
  'host' | 'bounds' | 'openFileMaxCount' | 'tls' | 'asksForUser'
> {
  /** 0: any free port. Undefined: the threads only serve connections that are handed to them. */
  readonly port: number | undefined;
  /** Default: nothing is kept. */
  readonly hot?: HotMemory;
  /** Default a minute. */
  readonly writeStallMs?: number;
  /** The program of a thread, and what one thread is given for itself. */
  readonly thread: { readonly file: URL; readonly share: () => ThreadShare };
  /** Default 1. */
  readonly threadMaxCount?: number;
  /** Both as in {@link WorkerPool}. */
  readonly busyShare?: number;
  readonly idleMs?: number;
  /** Called for each connection that the gate refused. */
  readonly onRefused: () => void;
  readonly grace: Grace;
  readonly logger: Logger;
}

interface ThreadShare extends Pick<ThreadListeners, 'onLost'> {
  /** Plain values. */
  readonly data: object;
}

interface PortThreadsOptions<Data> extends PortOptions {
  /** Of the port and of a thread, for logs and errors: `data endpoint`, `data thread`. */
  readonly what: string;
  readonly name: string;
  readonly data: Omit<Data, keyof ThreadOptions>;
  /** Called for each thread before it starts. */
  readonly listenersOf: (thread: () => ServingThread) => ThreadListeners;
}

/** The first thread is started again so long after it has failed. */
const RESTART_MS = 1000;

export class PortThreads<Data extends ThreadOptions> {
  readonly loads: ThreadLoads;
  readonly #options: PortThreadsOptions<Data>;
  readonly #pool: WorkerPool<ServingThread>;
  /** By number, with those that are retiring. */
  readonly #running = new Map<number, ServingThread>();
  #port: number | undefined;
  #news: () => unknown = () => undefined;
  /** Set until the port has listened once. */
  #onStarted: ((error?: Error) => void) | undefined;
  #restart: NodeJS.Timeout | undefined;
  #turn = 0;
  #isClosed = false;

  constructor(options: PortThreadsOptions<Data>) {
    const {
      name,
      thread,
      threadMaxCount: maxCount = 1,
      busyShare = BUSY_SHARE,
      idleMs,
      logger,
    } = options;
    this.#options = options;
    this.#port = options.port;
    this.loads = new ThreadLoads(maxCount);
    this.#pool = new WorkerPool({
      name,
      program: thread.file,
      maxCount,
      busyShare,
      idleMs,
      logger,
      open: (start, number) => this.#open(start, { number, loads: this.loads.memory, busyShare }),
    });
  }

  get port(): number {
    return this.#port ?? 0;
  }

  get isClosed(): boolean {
    return this.#isClosed;
  }

  /** The oldest first. */
  get ready(): ServingThread[] {
    return this.#pool.threads.filter(({ listenerFd }) => listenerFd !== undefined);
  }

  /** @throws address_in_use */
  async start(): Promise<void> {
    this.#pool.pick();
    const error = await new Promise<Error | undefined>((resolve) => (this.#onStarted = resolve));
    this.#onStarted = undefined;
    if (!error) return;
    await this.close();
    throw error;
  }

  /** The thread for one more connection, which may still be starting. Undefined: none can start. */
  next(): ServingThread | undefined {
    const { ready } = this;
    return ready[this.#turn++ % ready.length] ?? this.#pool.threads[0] ?? this.#pool.grow();
  }

  postToAll(message: ToThread): void {
    for (const thread of this.#running.values()) thread.post(message);
  }

  /**
   * Gives news to each thread. Plain values.
   * @param whole for a thread that starts later, and knows no earlier news. Default: the same.
   */
  notify(news: unknown, whole = (): unknown => news): void {
    this.#news = whole;
    this.postToAll({ kind: 'news', news });
  }

  /** Accepts no new requests, and waits for running ones for files as long as `grace` allows. */
  async drain(): Promise<void> {
    if (this.#isClosed) return;
    this.#isClosed = true;
    clearTimeout(this.#restart);
    await Promise.all([...this.#running.values()].map((thread) => thread.drain()));
  }

  /** Drains, and ends the threads. */
  async close(): Promise<void> {
    await this.drain();
    for (const thread of this.#running.values()) thread.stop();
    await this.#pool.close();
    // These wait for a disk that hangs.
    for (const thread of this.#running.values()) thread.ended();
  }

  #open(start: (data: ThreadOptions) => Worker, place: ThreadOptions['place']): ServingThread {
    const options = this.#options;
    const { host, bounds, openFileMaxCount, tls, what } = options;
    const { hot = hotMemory(0), writeStallMs = WRITE_STALL_MAX_MS } = options;
    const { number } = place;
    const share = options.thread.share();
    const worker = start({
      ...share.data,
      ...options.data,
      host,
      port: this.#port,
      bounds,
      openFileMaxCount,
      tls,
      asksForUser: options.asksForUser,
      hot,
      writeStallMs,
      place,
      hasFailpoints: areFailpointsArmed(),
      // While another thread listens, the port is taken.
      listenerFd: this.ready[0]?.listenerFd,
      news: this.#news(),
    });
    worker.once('error', (error: Error) => this.#onStarted?.(error));
    const { onRequest, onMessage, onLost } = options.listenersOf(() => thread);
    const thread: ServingThread = new ServingThread(worker, {
      ...options,
      number,
      loads: this.loads,
      onRequest,
      onMessage: (message) => {
        this.#receive(message, thread);
        onMessage(message);
      },
      onLost: (wasIdle) => {
        this.#running.delete(number);
        this.loads.forget(number);
        new HotFigures(hot, number).usedBytes = 0;
        share.onLost?.(wasIdle);
        onLost?.(wasIdle);
        this.#onStarted?.(new RingloadError('internal', `the thread of the ${what} ended`));
        this.#keepFirst();
      },
    });
    this.#running.set(number, thread);
    return thread;
  }

  #receive(message: FromThread, thread: ServingThread): void {
    if (this.#isClosed) return;
    if (message.kind === 'busy') this.#pool.growIfBusy();
    else if (message.kind === 'listening') {
      thread.listenerFd = message.fd;
      if (this.#port === 0) this.#port = message.port;
      this.#onStarted?.();
    } else if (message.kind === 'listen-failed') {
      const { what, name, logger } = this.#options;
      const code = message.systemCode === 'EADDRINUSE' ? 'address_in_use' : 'internal';
      const reason = `listen on port ${this.port} for the ${what}: ${message.message}`;
      if (this.#onStarted) this.#onStarted(new RingloadError(code, reason));
      else logger.error(`a ${name} does not listen`, { reason });
      // A further thread stays until it is retired, so the pool does not try again at once.
      if (thread.number === 0) thread.stop();
    }
  }

  #keepFirst(): void {
    clearTimeout(this.#restart);
    if (this.#isClosed || this.#running.has(0)) return;
    this.#restart = setTimeout(() => {
      if (!this.#running.has(0)) this.#pool.grow();
      this.#keepFirst();
    }, RESTART_MS);
  }
}
