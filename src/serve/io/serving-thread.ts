/**
 * A thread that listens on a port of its own, as the main thread sees it. Messages travel in
 * groups. A thread that breaks is started again on the same port.
 */
import { Worker, type MessagePort } from 'node:worker_threads';
import { RingloadError, toRingloadError } from '../../base/errors.ts';
import type { Grace } from '../../base/http/closing.ts';
import type { Logger } from '../../base/logger.ts';

/** Messages that every serving thread sends about its port. */
export type ThreadNews =
  | { readonly kind: 'listening'; readonly port: number; readonly fd?: number }
  | { readonly kind: 'deaf'; readonly systemCode: string; readonly message: string }
  /** A response has sent or received bytes. Sent up to four times a second. */
  | { readonly kind: 'progress' }
  /** After {@link CloseOrder}: the last response has ended. */
  | { readonly kind: 'closed' };

/** The thread is to accept no further requests. */
export interface CloseOrder {
  readonly kind: 'close';
}

export interface ServingThreadOptions<From> {
  /** For logs and errors: `data endpoint`. */
  readonly what: string;
  readonly file: URL;
  /** The data of a thread that is to listen on that port. */
  readonly workerData: (port: number) => unknown;
  readonly hear: (message: From) => void;
  /** The thread has ended, and its requests with it. */
  readonly onLost: () => void;
  /** Absent: `close` cuts open responses at once. */
  readonly grace?: Grace | undefined;
  readonly logger: Logger;
}

/** A thread that broke is started again so much later. */
const RESTART_MS = 1000;
/** Buffers do not count here. Without a limit the heap grows far before garbage is collected. */
const YOUNG_GENERATION_MB = 16;

export class ServingThread<To, From extends { readonly kind: string }> {
  readonly #options: ServingThreadOptions<From>;
  #worker: Worker | undefined;
  #messages: (To | CloseOrder)[] = [];
  #ports: MessagePort[] = [];
  #listenerFd: number | undefined;
  #restart: NodeJS.Timeout | undefined;
  #hasListened = false;
  #isClosed = false;
  #onClosed: () => void = () => undefined;

  constructor(options: ServingThreadOptions<From>) {
    this.#options = options;
  }

  /** Resolves with the port when it listens. @throws address_in_use */
  start(port: number): Promise<number> {
    const { what, file, workerData, hear, grace, logger } = this.#options;
    const resourceLimits = { maxYoungGenerationSizeMb: YOUNG_GENERATION_MB };
    const worker = new Worker(file, { workerData: workerData(port), resourceLimits, name: what });
    this.#worker = worker;
    let boundPort = port;
    return new Promise((resolve, reject) => {
      worker.on('message', (messages: readonly (From | ThreadNews)[]) => {
        for (const message of messages) {
          if (isListening(message)) resolve((boundPort = this.#heard(message)));
          else if (isDeaf(message)) reject(asListenError(what, port, message));
          else if (message.kind === 'progress') grace?.onProgress();
          else if (message.kind === 'closed') this.#onClosed();
          else hear(message as From);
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

  /** @param port moves to the thread with the message */
  post(message: To | CloseOrder, port?: MessagePort): void {
    if (this.#messages.length === 0) {
      queueMicrotask(() => {
        this.#worker?.postMessage(this.#messages, this.#ports);
        this.#ports = [];
        this.#messages = [];
      });
    }
    this.#messages.push(message);
    if (port) this.#ports.push(port);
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
    await this.#worker?.terminate();
    this.#options.onLost();
  }

  #heard({ port, fd }: Extract<ThreadNews, { kind: 'listening' }>): number {
    this.#listenerFd = fd;
    this.#hasListened = true;
    return port;
  }

  /** @param port where it listened; 0: it never did. */
  #lost(worker: Worker, port: number): void {
    if (this.#worker !== worker) return;
    this.#worker = undefined;
    this.#listenerFd = undefined;
    this.#hasListened = false;
    this.#onClosed();
    if (this.#isClosed) return;
    this.#options.onLost();
    if (port === 0) return;
    this.#restart = setTimeout(() => {
      this.start(port).catch((error: unknown) => {
        const { what, logger } = this.#options;
        logger.error(`the ${what} does not listen`, { reason: toRingloadError(error).message });
        void this.#worker?.terminate();
      });
    }, RESTART_MS);
  }
}

function isListening(message: {
  readonly kind: string;
}): message is Extract<ThreadNews, { kind: 'listening' }> {
  return message.kind === 'listening';
}

function isDeaf(message: {
  readonly kind: string;
}): message is Extract<ThreadNews, { kind: 'deaf' }> {
  return message.kind === 'deaf';
}

function asListenError(
  what: string,
  port: number,
  { systemCode, message }: Extract<ThreadNews, { kind: 'deaf' }>,
): RingloadError {
  const code = systemCode === 'EADDRINUSE' ? 'address_in_use' : 'internal';
  return new RingloadError(code, `listen on port ${String(port)} for the ${what}: ${message}`);
}
