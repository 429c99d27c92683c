/**
 * A thread that listens on a port of its own, as the main thread sees it: the requests that it forwards.
 * A thread that breaks is started again on the same port.
 */
import { Worker } from 'node:worker_threads';
import { THREAD_CODE_LIMIT } from '../../../base/limits/process-limits.ts';
import { RingloadError, toRingloadError } from '../../../base/errors.ts';
import { areFailpointsArmed, failpoint } from '../../../base/failpoint.ts';
import { WRITE_STALL_MAX_MS, type Grace } from '../../../base/http/closing.ts';
import { inGroups } from '../../../base/threads/in-groups.ts';
import type { Logger } from '../../../base/logger.ts';
import { hotMemory, type HotMemory } from '../hot-memory.ts';
import type { GuestClient } from '../../read-plan.ts';
import { ThreadExchange, type ExchangeUses } from './thread-exchange.ts';
import {
  END_OF_THREAD,
  portOf,
  type FromThread,
  type ThreadOptions,
  type ToThread,
} from './threads/thread-messages.ts';
import { untilThreadEnds } from '../../../base/io/disk-queues.ts';

/** What the port of the data thread and that of the serving threads have in common. */
export interface PortOptions extends Omit<
  ThreadOptions,
  'hasFailpoints' | 'port' | 'hot' | 'writeStallMs'
> {
  /** Default: nothing is kept. */
  readonly hot?: HotMemory;
  /** Default a minute. */
  readonly writeStallMs?: number;
  /** The program of a thread, and what one thread is given for itself. */
  readonly thread: { readonly file: URL; readonly share: () => ThreadShare };
  /** Called for each connection that the gate refused. */
  readonly onRefused: () => void;
  /** Absent: `close` cuts open responses at once. */
  readonly grace?: Grace;
  readonly logger: Logger;
}

interface ThreadShare {
  /** Plain values. */
  readonly data: object;
  /** The thread has ended. It may be started again with the same data. */
  readonly onLost?: () => void;
}

export function threadOptionsOf(options: PortOptions, port: number | undefined): ThreadOptions {
  const { host, bounds, openFileMaxCount, tls } = options;
  const { hot = hotMemory(0), writeStallMs = WRITE_STALL_MAX_MS } = options;
  const hasFailpoints = areFailpointsArmed();
  return { host, port, bounds, openFileMaxCount, tls, hot, writeStallMs, hasFailpoints };
}

interface ServingThreadOptions extends PortOptions {
  /** For logs and errors: `data endpoint`. */
  readonly what: string;
  /** The data of a thread that is to listen on that port. */
  readonly workerData: (port: number) => unknown;
  /** @param guest absent at the thread's own port */
  readonly onRequest: (exchange: ThreadExchange, guest: GuestClient | undefined) => void;
  /** Gets `listening`, and the messages that only one kind of thread sends. */
  readonly onMessage: (message: FromThread) => void;
  /** The thread has ended, and its requests with it. */
  readonly onLost: () => void;
}

/** A thread that broke is started again so much later. */
const RESTART_MS = 1000;
/** A thread that has not ended itself after so long is terminated. */
const STUCK_MS = 10_000;
/** Buffers do not count here. Without a limit the heap grows far before garbage is collected. */
const YOUNG_GENERATION_MB = 16;

export class ServingThread {
  readonly post = inGroups<ToThread>(queueMicrotask, (messages) => {
    this.#worker?.postMessage(
      messages,
      messages.flatMap((message) => portOf(message) ?? []),
    );
  });

  readonly #options: ServingThreadOptions;
  readonly #uses: ExchangeUses;
  readonly #exchanges = new Map<number, ThreadExchange>();
  #worker: Worker | undefined;
  #listenerFd: number | undefined;
  #restart: NodeJS.Timeout | undefined;
  #hasListened = false;
  #isClosed = false;
  #onClosed: () => void = () => undefined;

  constructor(options: ServingThreadOptions) {
    this.#options = options;
    this.#uses = { post: this.post, logger: options.logger };
  }

  /** Resolves with the port when it listens. @throws address_in_use */
  start(port: number): Promise<number> {
    const { what, thread, workerData, logger } = this.#options;
    const resourceLimits = { ...THREAD_CODE_LIMIT, maxYoungGenerationSizeMb: YOUNG_GENERATION_MB };
    const worker = new Worker(thread.file, {
      workerData: workerData(port),
      resourceLimits,
      name: what,
    });
    this.#worker = worker;
    let boundPort = port;
    return new Promise((resolve, reject) => {
      worker.on('message', (messages: readonly FromThread[]) => {
        for (const message of messages) {
          if (message.kind === 'listening') {
            this.#listenerFd = message.fd;
            this.#hasListened = true;
            resolve((boundPort = message.port));
            this.#options.onMessage(message);
          } else if (message.kind === 'listen-failed') {
            const code = message.systemCode === 'EADDRINUSE' ? 'address_in_use' : 'internal';
            const text = `listen on port ${String(port)} for the ${what}: ${message.message}`;
            reject(new RingloadError(code, text));
          } else this.#receive(message);
        }
      });
      worker.once('error', (error) => {
        logger.error(`the thread of the ${what} broke`, { reason: error.message });
        reject(error);
      });
      worker.once('exit', () => {
        reject(new RingloadError('internal', `the thread of the ${what} ended`));
        this.#lost(worker, boundPort);
      });
    });
  }

  /** Of the socket on which the thread listens, if it has told; undefined while it does not listen. */
  get listenerFd(): number | undefined {
    return this.#listenerFd;
  }

  get isReady(): boolean {
    return this.#hasListened && !this.#isClosed;
  }

  /** Lets the thread accept nothing more, and waits for its responses as long as `grace` allows. */
  async drain(): Promise<void> {
    if (this.#isClosed) return;
    this.#isClosed = true;
    clearTimeout(this.#restart);
    if (!this.#worker) return;
    this.post({ kind: 'close' });
    await this.#options.grace?.wait(new Promise((resolve) => (this.#onClosed = resolve)));
  }

  async close(): Promise<void> {
    await this.drain();
    await this.#end();
    this.#endRequests();
  }

  async #end(): Promise<void> {
    const worker = this.#worker;
    if (!worker) return;
    const stuck = setTimeout(() => void worker.terminate(), STUCK_MS);
    worker.postMessage(END_OF_THREAD);
    await untilThreadEnds(new Promise((resolve) => worker.once('exit', resolve)));
    clearTimeout(stuck);
  }

  #receive(message: FromThread): void {
    switch (message.kind) {
      case 'request':
        this.#take(message);
        break;
      case 'ended':
        this.#exchanges.get(message.id)?.ended(message.end);
        break;
      case 'over':
        this.#over(message.id);
        break;
      case 'turned-away':
        this.#options.onRefused();
        break;
      case 'failpoint':
        failpoint(message.name);
        break;
      case 'progress':
        this.#options.grace?.onProgress();
        break;
      case 'closed':
        this.#onClosed();
        break;
      default:
        this.#options.onMessage(message);
    }
  }

  #take(message: Extract<FromThread, { kind: 'request' }>): void {
    const exchange = new ThreadExchange(message, this.#uses);
    this.#exchanges.set(message.id, exchange);
    this.#options.onRequest(exchange, message.guest);
  }

  #over(id: number): void {
    const exchange = this.#exchanges.get(id);
    this.#exchanges.delete(id);
    exchange?.over();
  }

  #endRequests(): void {
    this.#options.onLost();
    for (const id of [...this.#exchanges.keys()]) this.#over(id);
  }

  /** @param port where it listened; 0: it never did. */
  #lost(worker: Worker, port: number): void {
    if (this.#worker !== worker) return;
    this.#worker = undefined;
    this.#listenerFd = undefined;
    this.#hasListened = false;
    this.#onClosed();
    if (this.#isClosed) return;
    this.#endRequests();
    if (port === 0) return;
    this.#restart = setTimeout(() => {
      this.start(port).catch((error: unknown) => {
        const { what, logger } = this.#options;
        logger.error(`the ${what} does not listen`, { reason: toRingloadError(error).message });
        void this.#end();
      });
    }, RESTART_MS);
  }
}
