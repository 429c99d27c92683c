/** One thread that serves clients, as the main thread sees it: its start, its messages, its end. */
import { STATUS_CODES } from 'node:http';
import { fromWireError, RingloadError } from '../../base/errors.ts';
import { WRITE_STALL_MAX_MS } from '../../base/http/closing.ts';
import type { BodyWatch } from '../../data/peer-segments.ts';
import type { HeldReads, Piece } from '../../data/pieces.ts';
import type { SegmentRequest } from '../../data/segment-request.ts';
import { hotMemory } from '../hot-memory.ts';
import type { PortRules } from '../read-plan.ts';
import { countGuest, type ThreadPlace } from '../thread-loads.ts';
import {
  HEAD_MAX_BYTES,
  type ClientServerOptions,
  type GuestPort,
  type ShortResponse,
  type ThreadShare,
} from './client-options.ts';
import { ServingThread } from './serving-thread.ts';
import { ThreadExchange, type ExchangeUses } from './thread-exchange.ts';
import {
  portOf,
  type ClientThreadOptions,
  type FromClientThread,
  type HandedConnection,
  type ToClientThread,
} from './threads/thread-messages.ts';
import { TIMED_OUT } from './threads/http/plain-connection.ts';

/** What a thread shares with the others that listen on its port. */
export interface ThreadTies {
  readonly place: ThreadPlace;
  /** The last news, for a thread that starts later. */
  readonly news: unknown;
  /** Of another thread that listens on the port; undefined: there is none. */
  readonly listenerFd: () => number | undefined;
  readonly guestPorts: ReadonlyMap<string, GuestPort>;
  readonly onBusy: () => void;
  readonly onLost: () => void;
}

export class ClientThread {
  readonly #options: ClientServerOptions;
  readonly #ties: ThreadTies;
  readonly #share: ThreadShare | undefined;
  readonly #thread: ServingThread<ToClientThread, FromClientThread>;
  readonly #reads: ThreadReads;
  readonly #uses: ExchangeUses;
  readonly #exchanges = new Map<number, ThreadExchange>();
  #news: unknown;

  constructor(options: ClientServerOptions, ties: ThreadTies) {
    this.#options = options;
    this.#ties = ties;
    this.#news = ties.news;
    const { host, bounds, openFileMaxCount, headersTimeoutMs, requestTimeoutMs } = options;
    const { writeStallMs = WRITE_STALL_MAX_MS, hot = hotMemory(0), logger, what } = options;
    const { token, ...peers } = options.peers;
    const share = (this.#share = options.thread?.share());
    const extension = import.meta.url.endsWith('.ts') ? 'ts' : 'js';
    this.#thread = new ServingThread({
      what,
      file:
        options.thread?.file ??
        new URL(`./threads/clients/client-worker.${extension}`, import.meta.url),
      workerData: (port): ClientThreadOptions => ({
        ...share?.data,
        place: ties.place,
        listenerFd: ties.listenerFd(),
        host,
        port: options.port === undefined ? undefined : port,
        bounds,
        tooMany: rawText(options.tooMany),
        openFileMaxCount,
        headersTimeoutMs,
        requestTimeoutMs,
        writeStallMs,
        hot,
        rules: rulesOf(options),
        peers,
        tls: options.tls,
        news: this.#news,
      }),
      hear: (message) => {
        this.#receive(message);
      },
      onLost: () => {
        this.#lost();
      },
      grace: options.grace,
      logger,
    });
    const post = (message: ToClientThread): void => {
      this.#thread.post(message, portOf(message));
    };
    this.#reads = new ThreadReads(token, post);
    this.#uses = { post, via: this.#reads, recycle: options.recycle, logger };
  }

  /** Whether it takes connections. */
  get isReady(): boolean {
    return this.#thread.isReady;
  }

  /** Its descriptor of the socket on which it listens; undefined: it does not listen. */
  get listenerFd(): number | undefined {
    return this.#thread.listenerFd;
  }

  /** @throws address_in_use */
  start(port: number): Promise<number> {
    return this.#thread.start(port);
  }

  tell(news: unknown): void {
    this.#news = news;
    this.#thread.post({ kind: 'news', news });
  }

  adopt(connection: HandedConnection): void {
    countGuest(this.#ties.place, 1);
    this.#thread.post({ kind: 'connection', connection });
  }

  closeIdle(): void {
    this.#thread.post({ kind: 'close-idle' });
  }

  drain(): Promise<void> {
    return this.#thread.drain();
  }

  close(): Promise<void> {
    return this.#thread.close();
  }

  #receive(message: FromClientThread): void {
    switch (message.kind) {
      case 'busy':
        this.#ties.onBusy();
        break;
      case 'turned-away':
        this.#options.onRefused();
        break;
      case 'request':
        this.#take(message);
        break;
      case 'ended':
        this.#exchanges.get(message.id)?.ended(message.end);
        break;
      case 'over':
        this.#over(message.id);
        break;
      case 'report':
        this.#options.onReport?.(message.report);
        break;
      default:
        this.#reads.hear(message);
    }
  }

  #take(message: Extract<FromClientThread, { kind: 'request' }>): void {
    const { id, guest, outerId } = message;
    const exchange = new ThreadExchange(message, this.#uses);
    this.#exchanges.set(id, exchange);
    if (guest) {
      this.#ties.guestPorts.get(guest.port)?.respond(exchange, guest);
      return;
    }
    const responder = outerId === undefined ? this.#options : this.#exchanges.get(outerId)?.inner;
    if (responder) void exchange.respondWith(responder);
    else exchange.cut();
  }

  #over(id: number): void {
    const exchange = this.#exchanges.get(id);
    this.#exchanges.delete(id);
    exchange?.over();
  }

  #lost(): void {
    this.#ties.onLost();
    this.#share?.onLost?.();
    for (const id of [...this.#exchanges.keys()]) this.#over(id);
    this.#reads.lost();
  }
}

function rulesOf(options: ClientServerOptions): PortRules {
  const notHttp = rawText(options.notHttp);
  return {
    headMaxBytes: HEAD_MAX_BYTES,
    headTooLarge: rawText(options.headTooLarge),
    timedOut: TIMED_OUT,
    badTarget: notHttp,
    notHttp,
  };
}

/** The response as HTTP/1.1 text. */
function rawText({ status, headers, body }: ShortResponse): string {
  const lines = headers.map(([name, value]) => `${name}: ${value}\r\n`).join('');
  const text = body ? Buffer.from(body).toString() : '';
  return `HTTP/1.1 ${status} ${STATUS_CODES[status] ?? ''}\r\n${lines}connection: close\r\n\r\n${text}`;
}

interface Pending {
  readonly resolve: (lengthBytes: number) => void;
  readonly reject: (error: unknown) => void;
  readonly onAsked: (() => void) | undefined;
}

/** Reads from other peers whose bytes stay in a serving thread: orders to it, and what it says. */
class ThreadReads implements HeldReads {
  readonly #token: () => string | undefined;
  readonly #post: (message: ToClientThread) => void;
  readonly #pending = new Map<number, Pending>();
  #lastId = 0;

  constructor(token: () => string | undefined, post: (message: ToClientThread) => void) {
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
        this.#post({
          kind: 'open',
          heldId,
          endpoint,
          request,
          ...(token !== undefined && { token }),
          ...(bodyPatienceMs !== undefined && { bodyPatienceMs }),
        });
      });
      return { length, held: { id: heldId }, chunks: inThread, close: drop };
    } finally {
      signal.removeEventListener('abort', onAbort);
      this.#pending.delete(heldId);
    }
  }

  hear(message: Extract<FromClientThread, { kind: 'asked' | 'opened' | 'refused' }>): void {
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
