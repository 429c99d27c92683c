/**
 * What a thread that answers clients over HTTP does: it parses, asks the main thread what to answer,
 * reads, checks and sends; see `answer-messages.ts`. What it can it answers without asking, see
 * `own-answers.ts`.
 */
import { createServer, type IncomingMessage, type ServerResponse } from 'node:http';
import type { Socket } from 'node:net';
import type { Duplex } from 'node:stream';
import { parentPort } from 'node:worker_threads';
import { DescriptorGate } from '../../../../base/descriptors.ts';
import { toRingloadError, toWireError } from '../../../../base/errors.ts';
import { sendLastAnswer, type UnreadClient } from '../../../../base/http/last-answer.ts';
import { SocketProgress } from '../../../../base/http/progress.ts';
import { SilentClients } from '../../../../base/http/silent-clients.ts';
import { ReadBudget } from '../../../../cache/read-budget.ts';
import type { CloseOrder, ThreadNews } from '../../serving-thread.ts';
import { SHORT_RANGE_TIMEOUT_MS } from '../../../../data/io/data-endpoint.ts';
import { PeerConnections } from '../../../../data/io/peer-connections.ts';
import type { PeerRead } from '../../../../data/io/peer-read.ts';
import { NICENESS, lowerPriority } from '../../../../data/io/thread-priority.ts';
import { ConnectionForms } from '../../../../tls/connection-forms.ts';
import type { OwnAnswers, Resumed } from '../../../own-answers.ts';
import type { AnswerOptions, FromAnswering, ToAnswering } from './answer-messages.ts';
import type { ClientResponse, RequestHead } from './client-response.ts';
import { HotBlocks, HOT_AGE_MS } from '../sending/hot-blocks.ts';
import { HttpExchange, type ExchangeParts } from './http-exchange.ts';
import { OwnExchanges } from './own-exchanges.ts';
import { PlainConnection, TIMED_OUT } from './plain-connection.ts';
import { KEEP_ALIVE_S, type PlainResponse } from './plain-response.ts';
import { SendBuffers } from '../sending/send-buffers.ts';
import { SharedPort } from './shared-port.ts';
import { SourceFiles } from '../sending/source-files.ts';

const LOOK_MS = 250;
/** Longest time between two looks for requests that take too long. */
const LOOK_MAX_MS = 1000;
/** The main thread is told what was read without it after so many looks. */
const LOOKS_PER_READS = 4;

const nowMs = (): number => performance.now();

export class Answering {
  readonly #options: AnswerOptions;
  readonly #own: OwnAnswers | undefined;
  readonly #onNews: ((news: unknown) => void) | undefined;
  readonly #port: SharedPort;
  readonly #gate: DescriptorGate;
  readonly #silent: SilentClients<Socket>;
  readonly #forms: ConnectionForms;
  readonly #exchanges = new Map<number, HttpExchange>();
  readonly #ownExchanges: OwnExchanges;
  /** Answers of peers, opened or being opened. */
  readonly #held = new Map<number, PeerRead>();
  readonly #opening = new Map<number, AbortController>();
  readonly #peers: PeerConnections;
  readonly #parts: ExchangeParts;
  readonly #server;
  /** Gives a connection to `node:http`. */
  readonly #readAsHttp: (socket: Socket) => void;
  readonly #connections = new Set<PlainConnection>();
  readonly #sockets = new Set<Socket>();
  readonly #progress = new SocketProgress();
  #messages: (FromAnswering | ThreadNews)[] = [];
  /** Requests that arrived in this turn of the event loop. */
  #taken: { readonly head: RequestHead; readonly response: PlainResponse }[] = [];
  #lastId = 0;
  #looking: NodeJS.Timeout | undefined;
  #isClosing = false;

  /** @param given.own absent: the main thread answers everything */
  constructor(
    options: AnswerOptions,
    given: {
      readonly own?: OwnAnswers;
      readonly files?: SourceFiles;
      readonly onNews?: (news: unknown) => void;
    } = {},
  ) {
    this.#options = options;
    this.#own = given.own;
    this.#onNews = given.onNews;
    if (options.news !== undefined) given.onNews?.(options.news);
    const port = (this.#port = new SharedPort(options));
    this.#gate = new DescriptorGate(options.bounds, () => port.openElsewhere);
    this.#silent = new SilentClients(options.bounds.maxCount ?? Infinity, nowMs, (socket) => {
      socket.destroy();
    });
    this.#forms = new ConnectionForms(options.tls, (socket, isRefused) => {
      if (!isRefused) {
        this.#readPlain(socket);
        return;
      }
      this.#gate.refuse(socket);
      this.#readAsHttp(socket);
    });
    const { number } = options.place;
    const hot = new HotBlocks(options.hot, { number, threadCount: () => port.threadCount });
    const common = { buffers: new SendBuffers(), room: new ReadBudget(), hot, nowMs };
    this.#peers = new PeerConnections(options.peers, common);
    this.#parts = {
      ...common,
      files: given.files ?? new SourceFiles(options.openFileMaxCount, nowMs),
      writeStallMs: options.writeStallMs,
      bodyStallMs: options.requestTimeoutMs,
      tell: (message) => {
        this.#tell(message);
      },
      heldOf: (heldId: number) => this.#held.get(heldId),
      onOver: ({ id }: HttpExchange) => {
        this.#exchanges.delete(id);
        this.#endIfDone();
      },
    };
    const { shortMaxMs = SHORT_RANGE_TIMEOUT_MS } = options.peers;
    const parts = { ...this.#parts, nowMs, peers: this.#peers, shortMaxMs };
    this.#ownExchanges = new OwnExchanges(parts, () => {
      this.#endIfDone();
    });
    this.#server = createServer({
      headersTimeout: options.headersTimeoutMs,
      // How long a body takes is up to its client, as long as it comes: see `bodyStallMs`.
      requestTimeout: 0,
      // Why: Node looks every 30 s, and until then a time that is over has no effect.
      connectionsCheckingInterval: Math.min(LOOK_MAX_MS, Math.ceil(options.headersTimeoutMs / 4)),
      keepAliveTimeout: 1000 * KEEP_ALIVE_S,
      maxHeaderSize: options.headMaxBytes,
      noDelay: true,
    });
    const [listener] = this.#server.listeners('connection') as ((socket: Socket) => void)[];
    this.#server.removeAllListeners('connection');
    this.#readAsHttp = (socket) => listener?.call(this.#server, socket);
  }

  /** Begins to answer; the main thread is told the port. */
  listen(): void {
    lowerPriority(NICENESS.readers);
    const server = this.#server;
    server.on('request', (request, response) => {
      this.#takeOther(request, response, false);
    });
    server.on('checkContinue', (request, response) => {
      this.#takeOther(request, response, true);
    });
    server.on('connection', (socket) => {
      this.#enter(socket);
    });
    server.on('clientError', (error, socket) => {
      this.#refuse(error, socket as Duplex & UnreadClient);
    });
    server.on('error', (error: NodeJS.ErrnoException) => {
      const { code = '', message } = error;
      if (!server.listening) this.#tell({ kind: 'deaf', systemCode: code, message });
    });
    this.#port.listen(server, (port, fd) => {
      this.#tell({ kind: 'listening', port, fd });
    });
    setInterval(() => {
      this.#parts.hot.age();
    }, HOT_AGE_MS).unref();
    parentPort?.on('message', (heard: readonly (ToAnswering | CloseOrder)[]) => {
      for (const message of heard) this.#hear(message);
    });
  }

  /** Runs only while there are connections or requests, so that an idle thread sleeps. */
  #watch(): void {
    if (this.#looking) return;
    let lookCount = 0;
    const look = (): void => {
      const now = nowMs();
      for (const connection of this.#connections) connection.check(now);
      if (this.#port.look(this.#connections)) this.#tell({ kind: 'busy' });
      const isIdle = this.#connections.size + this.#underWay === 0;
      const isDue = isIdle || ++lookCount % LOOKS_PER_READS === 0;
      if (isDue) this.#tellReads();
      if ((isDue || this.#isClosing) && this.#progress.check(this.#sockets)) {
        this.#tell({ kind: 'progress' });
      }
      if (!isIdle) return;
      clearInterval(this.#looking);
      this.#looking = undefined;
    };
    this.#looking = setInterval(look, LOOK_MS).unref();
  }

  /** Requests that are being answered. */
  get #underWay(): number {
    return this.#taken.length + this.#exchanges.size + this.#ownExchanges.count;
  }

  #enter(socket: Socket): void {
    this.#watch();
    this.#silent.enter(socket);
    const verdict = this.#gate.enter(socket);
    if (verdict === 'use') {
      this.#port.enter(socket);
      this.#forms.enter(socket);
      return;
    }
    this.#tell({ kind: 'turned-away' });
    this.#closeIdle();
    this.#silent.makeRoom();
    if (verdict === 'drop') socket.destroy();
    else this.#forms.enter(socket, true);
  }

  #readPlain(socket: Socket): void {
    this.#sockets.add(socket);
    socket.once('close', () => this.#sockets.delete(socket));
    const connection: PlainConnection = new PlainConnection(socket, {
      headersTimeoutMs: this.#options.headersTimeoutMs,
      nowMs,
      keepsAlive: () => !this.#isClosing,
      onRequest: (head, response) => {
        this.#taken.push({ head, response });
        if (this.#taken.length === 1) setImmediate(this.#takeAll);
      },
      onOther: () => {
        this.#connections.delete(connection);
        this.#readAsHttp(socket);
      },
      onClose: () => {
        this.#connections.delete(connection);
      },
    });
    this.#connections.add(connection);
  }

  /** Together, so that a client that sleeps between answers is woken once for several. */
  readonly #takeAll = (): void => {
    const taken = this.#taken;
    this.#taken = [];
    for (const { head, response } of taken) if (!response.isOver) this.#take(head, response);
    this.#endIfDone();
  };

  #closeIdle(): void {
    this.#server.closeIdleConnections();
    for (const connection of this.#connections) connection.closeIfIdle();
  }

  /** Takes a request that `node:http` has read. */
  #takeOther(request: IncomingMessage, response: ServerResponse, isAsked: boolean): void {
    this.#watch();
    if (!this.#gate.admits(request.socket)) {
      const { status, headers, body } = this.#options.tooMany;
      response.writeHead(status, [...headers, 'connection', 'close']).end(body);
      return;
    }
    if (this.#isClosing) response.shouldKeepAlive = false;
    const { method = '', url = '', rawHeaders } = request;
    const head = { method, target: url, headers: rawHeaders };
    if (hasBody(request)) this.#forward({ head, body: request, response, isAsked });
    else this.#take(head, response);
  }

  /** Answers a request that cannot be read. */
  #refuse({ code }: NodeJS.ErrnoException, socket: UnreadClient): void {
    const { headTooLarge, notHttp } = this.#options.unreadable;
    if (code === 'ECONNRESET') socket.destroy();
    else if (code === 'ERR_HTTP_REQUEST_TIMEOUT') sendLastAnswer(socket, TIMED_OUT);
    else sendLastAnswer(socket, code === 'HPE_HEADER_OVERFLOW' ? headTooLarge : notHttp);
  }

  #forward(exchange: ConstructorParameters<typeof HttpExchange>[1]): void {
    const id = ++this.#lastId;
    this.#exchanges.set(id, new HttpExchange(id, exchange, this.#parts));
  }

  #take(head: RequestHead, response: ClientResponse): void {
    const forward = (resumed?: Resumed): void => {
      this.#forward({ head, response, isAsked: false, ...(resumed && { resumed }) });
    };
    const own = this.#own?.answer(head);
    if (!own) {
      forward();
      return;
    }
    this.#ownExchanges.run(response, own, forward);
  }

  #hear(message: ToAnswering | CloseOrder): void {
    switch (message.kind) {
      case 'open':
        void this.#open(message);
        break;
      case 'drop':
        this.#opening.get(message.heldId)?.abort();
        this.#held.get(message.heldId)?.drop();
        this.#held.delete(message.heldId);
        break;
      case 'news':
        this.#onNews?.(message.news);
        break;
      case 'close':
        this.#close();
        break;
      default:
        this.#exchanges.get(message.id)?.hear(message);
    }
  }

  async #open(order: Extract<ToAnswering, { kind: 'open' }>): Promise<void> {
    const { heldId } = order;
    this.#watch();
    const gone = new AbortController();
    this.#opening.set(heldId, gone);
    try {
      const read = await this.#peers.open(order, gone.signal, () => {
        this.#tell({ kind: 'asked', heldId });
      });
      if (gone.signal.aborted) {
        read.drop();
        return;
      }
      this.#held.set(heldId, read);
      this.#tell({ kind: 'opened', heldId, lengthBytes: read.lengthBytes });
    } catch (thrown) {
      if (gone.signal.aborted) return;
      this.#tell({ kind: 'refused', heldId, error: toWireError(toRingloadError(thrown)) });
    } finally {
      this.#opening.delete(heldId);
    }
  }

  #close(): void {
    this.#isClosing = true;
    this.#server.close();
    this.#closeIdle();
    this.#endIfDone();
  }

  #endIfDone(): void {
    if (!this.#isClosing || this.#underWay > 0) return;
    this.#tellReads();
    this.#tell({ kind: 'closed' });
  }

  #tellReads(): void {
    const reads = this.#own?.takeReads();
    if (!reads || reads.entries.length + reads.distant.length === 0) return;
    this.#tell({ kind: 'read', reads });
  }

  /** In groups: each message between threads has a price. */
  #tell(message: FromAnswering | ThreadNews): void {
    if (this.#messages.length === 0) {
      setImmediate(() => {
        parentPort?.postMessage(this.#messages);
        this.#messages = [];
      });
    }
    this.#messages.push(message);
  }
}

function hasBody({ headers }: IncomingMessage): boolean {
  const length = headers['content-length'];
  return headers['transfer-encoding'] !== undefined || (length !== undefined && length !== '0');
}
