/** One thread of a port, as the main thread sees it: the requests that it forwards, and its end. */
import type { Worker } from 'node:worker_threads';
import { failpoint } from '../../../base/failpoint.ts';
import type { Grace } from '../../../base/http/closing.ts';
import type { PoolThread } from '../../../base/io/worker-pool.ts';
import { inGroups } from '../../../base/threads/in-groups.ts';
import type { Logger } from '../../../base/logger.ts';
import type { MainPortClient } from '../../read-plan.ts';
import type { ThreadLoads } from '../thread-loads.ts';
import { ThreadExchange } from './thread-exchange.ts';
import {
  END_OF_THREAD,
  portOf,
  type FromThread,
  type ToThread,
} from './threads/thread-messages.ts';

export interface ThreadListeners {
  /** @param client absent at the thread's own port */
  readonly onRequest: (exchange: ThreadExchange, client: MainPortClient | undefined) => void;
  /** Gets the messages that are not about a request. */
  readonly onMessage: (message: FromThread) => void;
  /** The thread has ended. @param wasIdle all its responses had ended before */
  readonly onLost?: (wasIdle: boolean) => void;
}

interface ServingThreadOptions extends ThreadListeners {
  readonly number: number;
  readonly loads: ThreadLoads;
  readonly onRefused: () => void;
  readonly grace: Grace;
  readonly logger: Logger;
}

/** A thread that has not ended itself after so long is terminated. */
const STUCK_MS = 10_000;

export class ServingThread implements PoolThread {
  readonly post = inGroups<ToThread>(queueMicrotask, (messages) => {
    this.#worker.postMessage(
      messages,
      messages.flatMap((message) => portOf(message) ?? []),
    );
  });

  readonly number: number;
  /** Of the socket on which the thread listens. Undefined: it is not ready. */
  listenerFd: number | undefined;
  readonly #options: ServingThreadOptions;
  readonly #exchanges = new Map<number, ThreadExchange>();
  readonly #worker: Worker;
  #onClosed: () => void = () => undefined;
  readonly #closed = new Promise<void>((resolve) => (this.#onClosed = resolve));
  #stuck: NodeJS.Timeout | undefined;
  #isIdle = false;
  #hasEnded = false;

  constructor(worker: Worker, options: ServingThreadOptions) {
    this.#worker = worker;
    this.#options = options;
    this.number = options.number;
    worker.on('message', (messages: readonly FromThread[]) => {
      for (const message of messages) this.#receive(message);
    });
  }

  /** The first thread also has the task of keeping the port open. */
  get taskCount(): number {
    return this.#options.loads.connectionsOf(this.number) + Number(this.number === 0);
  }

  /** Lets the thread accept nothing more, and waits for its responses as long as `grace` allows. */
  async drain(): Promise<void> {
    this.post({ kind: 'close' });
    await this.#options.grace.wait(this.#closed);
  }

  /** A connection that the thread has accepted in the last moment is still served. */
  async end(): Promise<void> {
    this.post({ kind: 'retire' });
    await this.#closed;
    this.stop();
  }

  /** Ends the thread, and cuts its responses. */
  stop(): void {
    if (this.#hasEnded) return;
    this.#stuck ??= setTimeout(() => void this.#worker.terminate(), STUCK_MS).unref();
    this.#worker.postMessage(END_OF_THREAD);
  }

  ended(): void {
    if (this.#hasEnded) return;
    this.#hasEnded = true;
    clearTimeout(this.#stuck);
    this.#onClosed();
    this.#options.onLost?.(this.#isIdle);
    for (const id of [...this.#exchanges.keys()]) this.#over(id);
  }

  #receive(message: FromThread): void {
    switch (message.kind) {
      case 'request':
        this.#take(message);
        break;
      case 'ended':
        this.#exchanges.get(message.id)?.ended(message.end);
        break;
      case 'left':
        this.#exchanges.get(message.id)?.left();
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
        this.#options.grace.onProgress();
        break;
      case 'closed':
        this.#isIdle = true;
        this.#onClosed();
        break;
      default:
        this.#options.onMessage(message);
    }
  }

  #take(message: Extract<FromThread, { kind: 'request' }>): void {
    const exchange = new ThreadExchange(message, { post: this.post, logger: this.#options.logger });
    this.#exchanges.set(message.id, exchange);
    this.#options.onRequest(exchange, message.client);
  }

  #over(id: number): void {
    const exchange = this.#exchanges.get(id);
    this.#exchanges.delete(id);
    exchange?.over();
  }
}
