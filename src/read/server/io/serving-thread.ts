/**
 * A thread that listens on a port of its own, as the main thread sees it: the requests that it forwards,
 * and the reads from other peers that it does for them. A thread that breaks is started again on the same
 * port.
 */
import { Worker } from 'node:worker_threads';
import { fromWireError, RingloadError, toRingloadError } from '../../../base/errors.ts';
import { areFailpointsArmed, failpoint } from '../../../base/failpoint.ts';
import { WRITE_STALL_MAX_MS, type Grace } from '../../../base/http/closing.ts';
import { inGroups } from '../../../base/threads/in-groups.ts';
import type { Logger } from '../../../base/logger.ts';
import type { BodyWatch } from '../../../load/fill/peers/peer-segments.ts';
import type { HeldReads, Piece, PieceFlow } from '../../../load/fill/pieces.ts';
import type { SegmentRequest } from '../../../load/fill/peers/segment-request.ts';
import { hotMemory, type HotMemory } from '../hot-memory.ts';
import type { GuestClient, RangeOrder } from '../../read-plan.ts';
import { PieceExchange, type ExchangeUses } from './piece-exchange.ts';
import { ThreadExchange } from './thread-exchange.ts';
import {
  portOf,
  type FromThread,
  type ThreadOptions,
  type ToThread,
} from './threads/thread-messages.ts';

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

/** Resolves when the first piece is open. @param via the thread that has ordered the range */
export type OpenOrdered = (order: RangeOrder, via: HeldReads) => Promise<PieceFlow>;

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
  /** Presented to the data endpoints of other peers. */
  readonly token: () => string | undefined;
  /** @param guest absent at the thread's own port */
  readonly onRequest: (exchange: ThreadExchange, guest: GuestClient | undefined) => void;
  /** Absent: the thread orders no ranges. */
  readonly openRange?: OpenOrdered | undefined;
  /** Gets `listening`, and the messages that only one kind of thread sends. */
  readonly onMessage: (message: FromThread) => void;
  /** The thread has ended, and its requests with it. */
  readonly onLost: () => void;
}

/** A thread that broke is started again so much later. */
const RESTART_MS = 1000;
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
  readonly #reads: ThreadReads;
  readonly #uses: ExchangeUses;
  readonly #exchanges = new Map<number, PieceExchange>();
  #worker: Worker | undefined;
  #listenerFd: number | undefined;
  #restart: NodeJS.Timeout | undefined;
  #hasListened = false;
  #isClosed = false;
  #onClosed: () => void = () => undefined;

  constructor(options: ServingThreadOptions) {
    this.#options = options;
    this.#reads = new ThreadReads(options.token, this.post);
    this.#uses = { post: this.post, via: this.#reads, logger: options.logger };
  }

  /** Resolves with the port when it listens. @throws address_in_use */
  start(port: number): Promise<number> {
    const { what, thread, workerData, logger } = this.#options;
    const resourceLimits = { maxYoungGenerationSizeMb: YOUNG_GENERATION_MB };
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
    await this.#worker?.terminate();
    this.#endRequests();
  }

  #receive(message: FromThread): void {
    switch (message.kind) {
      case 'request':
        this.#take(message);
        break;
      case 'range':
        this.#openRange(message);
        break;
      case 'ended':
        this.#exchanges.get(message.id)?.ended(message.end);
        break;
      case 'over':
        this.#over(message.id);
        break;
      case 'asked':
      case 'opened':
      case 'refused':
        this.#reads.hear(message);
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

  #openRange({ id, order, isBegun }: Extract<FromThread, { kind: 'range' }>): void {
    const exchange = new PieceExchange(id, this.#uses);
    this.#exchanges.set(id, exchange);
    const opening = this.#options.openRange?.(order, this.#reads);
    if (opening) void exchange.sendOrdered(opening, order.range.length, isBegun);
    else exchange.cut();
  }

  #over(id: number): void {
    const exchange = this.#exchanges.get(id);
    this.#exchanges.delete(id);
    exchange?.over();
  }

  #endRequests(): void {
    this.#options.onLost();
    for (const id of [...this.#exchanges.keys()]) this.#over(id);
    this.#reads.lost();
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
        void this.#worker?.terminate();
      });
    }, RESTART_MS);
  }
}

interface Pending {
  readonly resolve: (lengthBytes: number) => void;
  readonly reject: (error: unknown) => void;
  readonly onAsked: (() => void) | undefined;
}

/** Reads from other peers whose bytes stay in a serving thread: orders to it, and what it says. */
class ThreadReads implements HeldReads {
  readonly #token: () => string | undefined;
  readonly #post: (message: ToThread) => void;
  readonly #pending = new Map<number, Pending>();
  #lastId = 0;

  constructor(token: () => string | undefined, post: (message: ToThread) => void) {
    this.#token = token;
    this.#post = post;
  }

  async open(
    endpoint: string,
    request: SegmentRequest,
    signal: AbortSignal,
    { onAsked, bodyPatienceMs }: BodyWatch = {},
  ): Promise<Piece> {
    signal.throwIfAborted();
    const heldId = ++this.#lastId;
    const token = this.#token();
    const drop = (): void => {
      this.#post({ kind: 'drop', heldId });
    };
    const onAbort = (): void => {
      drop();
      this.#pending.get(heldId)?.reject(signal.reason);
    };
    signal.addEventListener('abort', onAbort, { once: true });
    try {
      const length = await new Promise<number>((resolve, reject) => {
        this.#pending.set(heldId, { resolve, reject, onAsked });
        this.#post({ kind: 'open', heldId, endpoint, request, token, bodyPatienceMs });
      });
      return { length, held: { id: heldId }, chunks: inThread, close: drop };
    } finally {
      signal.removeEventListener('abort', onAbort);
      this.#pending.delete(heldId);
    }
  }

  hear(message: Extract<FromThread, { kind: 'asked' | 'opened' | 'refused' }>): void {
    const pending = this.#pending.get(message.heldId);
    if (message.kind === 'asked') pending?.onAsked?.();
    else if (message.kind === 'opened') pending?.resolve(message.lengthBytes);
    else pending?.reject(fromWireError(message.error));
  }

  /** The thread is gone, with everything that it read. */
  lost(): void {
    for (const { reject } of this.#pending.values())
      reject(new RingloadError('peer_unreachable', 'the thread that read from it broke'));
  }
}

function inThread(): never {
  throw new RingloadError('internal', 'the bytes are in another thread');
}
