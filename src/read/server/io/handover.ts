/**
 * Joins a `node:http` server of the main thread to the serving threads.
 *
 * The main thread accepts the connections of its port, because the links between peers arrive there too
 * and must not wait behind files. A connection moves to a serving thread with its first request that may
 * be for the bytes of a file, and stays there. What that thread cannot serve by itself comes back as a
 * message, and the server's listeners get it as an ordinary request whose response has a
 * {@link ThreadSender}.
 *
 * A move needs a copy of the descriptor. A connection that cannot move is relayed (`relayed-socket.ts`).
 * With TLS, one for which no descriptor is left fails in its handshake.
 * Requests for files wait while a serving thread restarts. They get 503 before the first one runs, and
 * `overloaded` once the peer stops.
 */
import {
  ServerResponse,
  type IncomingMessage,
  type OutgoingHttpHeaders,
  type Server,
} from 'node:http';
import type { Socket } from 'node:net';
import { Readable } from 'node:stream';
import type { Field } from '../../../base/http/header-map.ts';
import { isLinkHandshake } from '../../../base/tls/connection-forms.ts';
import type { MainPortClient, PortRules, ThreadSender } from '../../read-plan.ts';
import type { ClientServer, MainPort } from './client-server.ts';
import type { ThreadExchange } from './thread-exchange.ts';

/** Node keeps the first of repeated fields with these names, and joins all others. */
const SINGLE = /^(?:authorization|host|content-(?:type|length)|if-(?:un)?modified-since)$/;
/** A request line with a target in origin form. */
const REQUEST_LINE = /^[A-Z]+ (\/\S*) /;
const HEAD_END = '\r\n\r\n';
/** `node:http` takes its listeners off a socket that sends this, and gives the socket to `connect`. */
const DETACH = Buffer.from(`CONNECT thread:0 HTTP/1.1${HEAD_END}`);

/**
 * Takes the reading of requests out of the server, so that a connection can be looked at before.
 * @returns reads the requests of a connection
 */
export function httpReaderOf(server: Server): (socket: Socket) => void {
  // Otherwise Node drops the responses to a client that closes its side after its last request.
  Object.assign(server, { httpAllowHalfOpen: true });
  const readers = server.listeners('connection') as ((socket: Socket) => void)[];
  server.removeAllListeners('connection');
  const spareIfUnused = sparingUnused(server);
  return (socket) => {
    spareIfUnused(socket);
    for (const reader of readers) reader.call(server, socket);
  };
}

/**
 * Node closes a new connection as idle, although its first request may wait unread. It spares one whose
 * response is unfinished, so new connections get such a response while Node looks for idle ones.
 */
function sparingUnused(server: Server): (socket: Socket) => void {
  const unused = new Set<Socket>();
  const closeIdle = server.closeIdleConnections.bind(server);
  const setResponse = (response: object | null): void => {
    for (const socket of unused) Object.assign(socket, { _httpMessage: response });
  };
  server.closeIdleConnections = () => {
    for (const socket of unused) if (socket.bytesRead > 0) unused.delete(socket);
    setResponse({ finished: false });
    closeIdle();
    setResponse(null);
  };
  return (socket) => {
    // What another thread has read is in the buffer, and never counts as read here.
    if (socket.bytesRead + socket.readableLength === 0)
      unused.add(socket.once('close', () => unused.delete(socket)));
  };
}

const keep = (): void => undefined;

/** Takes a connection from the server between two requests. @param parse the server's listener for its bytes */
export function detach(server: Server, parse: (bytes: Buffer) => void): void {
  server.on('connect', keep);
  parse(DETACH);
  server.off('connect', keep);
}

export class Handover {
  /** Undefined while there are none: connections stay in the main thread. */
  threads: Pick<ClientServer, 'adopt' | 'isClosed'> | undefined;
  readonly port: MainPort;
  readonly #server: Server;
  /** Of the request that the server has read last. */
  #response: ServerResponse | undefined;

  constructor(server: Server, port: Omit<MainPort, 'respond'>) {
    this.#server = server;
    this.port = {
      ...port,
      respond: (exchange, client) => {
        const request = requestOf(exchange, client);
        // Links stay in the main thread from their first byte on.
        if (request.headers.upgrade?.toLowerCase() === 'websocket') exchange.cut();
        else server.emit('request', request, new HandedResponse(request, exchange));
      },
    };
    server.on('request', (_request, response) => (this.#response = response));
  }

  /**
   * For a connection that `node:http` has begun to read. It gets one request at a time, so that the
   * connection can move before each of them. The bytes behind a request wait for its response.
   */
  watch(socket: Socket): void {
    const [parse] = socket.listeners('data') as [(bytes: Buffer) => void];
    /** Of the request that is being read. */
    let unreadBytes = 0;
    let isResponding = false;
    const onResponded = (): void => {
      isResponding = false;
      socket.resume();
    };
    const onData = (bytes: Buffer): void => {
      const isNew = unreadBytes === 0;
      if (isNew && isResponding) {
        socket.pause().unshift(bytes);
        return;
      }
      if (isNew) unreadBytes = stayingBytes(bytes, this.port.rules);
      if (unreadBytes === 0) {
        socket.off('data', onData);
        if (!isLink(bytes, this.port.rules) && this.#move(socket, bytes, parse)) return;
        socket.on('data', parse);
        parse(bytes);
        return;
      }
      const request = bytes.subarray(0, unreadBytes);
      unreadBytes -= request.length;
      const earlier = this.#response;
      parse(request);
      if (isNew && this.#response !== earlier) {
        isResponding = true;
        this.#response?.once('close', onResponded);
      } else if (isNew) {
        // Node has refused the request by itself, or has given the socket away.
        socket.off('data', onData);
        if ((socket as { parser?: unknown }).parser) socket.on('data', parse);
      }
      if (request.length < bytes.length) socket.unshift(bytes.subarray(request.length));
    };
    socket.on('data', onData).off('data', parse);
  }

  /** Moves a connection of a client before its TLS handshake. False: it stays. */
  takeHandshake(socket: Socket, bytes: Buffer): boolean {
    return !isLinkHandshake(bytes) && this.#move(socket, bytes);
  }

  /** @param parse present if `node:http` reads the socket. @returns false if no thread takes it */
  #move(socket: Socket, bytes: Buffer, parse?: (bytes: Buffer) => void): boolean {
    if (!this.threads || this.threads.isClosed) return false;
    if (parse) detach(this.#server, parse);
    socket.on('error', keep).pause().unshift(bytes);
    this.threads.adopt(socket, this.port);
    return true;
  }
}

/** Whether these bytes begin the request with which a peer opens a link. */
function isLink(bytes: Buffer, { linkStart }: PortRules): boolean {
  return linkStart !== undefined && bytes.toString('latin1', 0, linkStart.length) === linkStart;
}

/**
 * The length of the request that begins with these bytes, with its body. 0: it is a link, it may ask for
 * a file, or its end is not known yet.
 */
function stayingBytes(bytes: Buffer, rules: PortRules): number {
  const end = bytes.indexOf(HEAD_END);
  const head = bytes.toString('latin1', 0, Math.max(0, end));
  const target = REQUEST_LINE.exec(head)?.[1];
  if (target === undefined || /^transfer-encoding:/im.test(head) || isLink(bytes, rules)) return 0;
  if (rules.fileTargets?.some((start) => target.startsWith(start))) return 0;
  return end + HEAD_END.length + Number(/^content-length:\s*(\d+)/im.exec(head)?.[1] ?? 0);
}

/** The members of a request that Koa and the routes use. */
function requestOf({ request }: ThreadExchange, client: MainPortClient): IncomingMessage {
  const headers = Object.create(null) as Record<string, string>;
  for (const [given, value] of request.headers) {
    const name = given.toLowerCase();
    const earlier = headers[name];
    if (earlier === undefined) headers[name] = value;
    else if (!SINGLE.test(name)) headers[name] = `${earlier}, ${value}`;
  }
  // A stream would claim the body at once, and that of a PUT is for the store thread.
  const body = request.method === 'PUT' ? undefined : request.body;
  const stream = Readable.from(body instanceof Uint8Array ? [body] : (body ?? []), {
    objectMode: false,
  });
  const message = Object.assign(stream, {
    method: request.method,
    url: request.target,
    httpVersionMajor: 1,
    httpVersionMinor: 1,
    headers,
    socket: client,
    complete: !request.body,
  });
  // Like those of Node, a body that nobody reads has no error that could end the process.
  message.on('error', () => undefined).once('end', () => (message.complete = true));
  return message as unknown as IncomingMessage;
}

type Chunk = string | Uint8Array;

/** Sends what is written to it to the serving thread that has the connection. */
class HandedResponse extends ServerResponse {
  readonly thread: ThreadSender;
  readonly #exchange: ThreadExchange;
  /** Resolves when the system has taken all that was written. Undefined: nothing was. */
  #written: Promise<unknown> | undefined;
  #unsentCount = 0;
  #isBegun = false;
  #isClosed = false;

  constructor(request: IncomingMessage, exchange: ThreadExchange) {
    super(request);
    this.#exchange = exchange;
    // Getters of the prototype, which its types declare as fields.
    Object.defineProperties(this, {
      headersSent: { get: () => this.#isBegun },
      closed: { get: () => this.#isClosed },
      writableNeedDrain: { get: () => this.#unsentCount > 0 },
    });
    this.thread = {
      ...exchange.request,
      read: (named) => {
        exchange.read(named);
      },
      produce: (order) => exchange.produce(this.#head, order),
      advise: (advice) => {
        exchange.advise(advice);
      },
    };
    exchange.onOver = () => {
      this.#isClosed = true;
      this.emit('close');
    };
  }

  override writeHead(status: number, headers?: unknown): this {
    this.statusCode = status;
    for (const [name, value] of Object.entries((headers ?? {}) as OutgoingHttpHeaders)) {
      if (value !== undefined) this.setHeader(name, value);
    }
    return this;
  }

  override flushHeaders(): void {
    this.write('');
  }

  override write(chunk: Chunk, onWritten?: unknown): boolean {
    if (!this.#isBegun) this.#exchange.begin(this.#head, Infinity);
    this.#isBegun = true;
    this.#unsentCount++;
    this.#written = (this.#written ?? Promise.resolve()).then(async () => {
      await this.#exchange.write(bytesOf(chunk));
      if (typeof onWritten === 'function') (onWritten as () => void)();
      if (--this.#unsentCount === 0) this.emit('drain');
    });
    return false;
  }

  override end(chunk?: unknown): this {
    const body = bytesOf((chunk ?? '') as Chunk);
    this.#isBegun = true;
    // oxlint-disable-next-line typescript/no-deprecated -- `writableEnded` reads it
    this.finished = true;
    if (!this.#written) this.#exchange.sendWhole({ ...this.#head, body });
    void this.#written?.then(() => {
      this.#exchange.finish(body);
    });
    return this;
  }

  override destroy(): this {
    this.#exchange.cut();
    return this;
  }

  /** The thread cuts off a client that takes nothing. */
  override setTimeout(): this {
    return this;
  }

  get #head(): { readonly status: number; readonly headers: readonly Field[] } {
    const names = (this as unknown as { getRawHeaderNames(): string[] }).getRawHeaderNames();
    const headers = names.map((name): Field => [name, String(this.getHeader(name))]);
    return { status: this.statusCode, headers };
  }
}

/** In memory of its own: a message takes all the memory along that the bytes are a part of. */
function bytesOf(chunk: Chunk): Uint8Array {
  return typeof chunk === 'string' ? new TextEncoder().encode(chunk) : chunk;
}
