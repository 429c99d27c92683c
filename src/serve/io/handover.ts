/**
 * Joins a `node:http` server of the main thread to the serving threads.
 *
 * The main thread accepts the connections of its port, because the links between peers arrive there too
 * and must not wait behind files. A connection moves to a serving thread with its first request for the
 * bytes of a file, and stays there. What that thread cannot serve by itself comes back as a message, and
 * the server's listeners get it as an ordinary request whose response has a {@link ThreadSender}.
 */
import {
  ServerResponse,
  type IncomingMessage,
  type OutgoingHttpHeaders,
  type Server,
} from 'node:http';
import type { Socket } from 'node:net';
import { Readable } from 'node:stream';
import { BoundedMap } from '../../base/bounded-map.ts';
import type { Field } from '../../base/http/header-map.ts';
import { PEER_PROTOCOL } from '../../tls/certificates.ts';
import type { GuestClient, ThreadSender } from '../read-plan.ts';
import type { GuestPort } from './client-options.ts';
import type { ClientServer } from './client-server.ts';
import type { ThreadExchange } from './thread-exchange.ts';

/** Node keeps the first of repeated fields with these names, and joins all others. */
const SINGLE = /^(?:authorization|host|content-(?:type|length)|if-(?:un)?modified-since)$/;
const REQUEST_START = /^(?:GET|HEAD|POST|PUT) (\S+)/;
const ADDRESS_MAX_COUNT = 10_000;

/**
 * Takes the reading of requests out of the server, so that a connection can be looked at before.
 * @returns reads the requests of a connection
 */
export function httpReaderOf(server: Server): (socket: Socket) => void {
  // Otherwise Node drops the responses to a client that closes its side after its last request.
  Object.assign(server, { httpAllowHalfOpen: true });
  const readers = server.listeners('connection') as ((socket: Socket) => void)[];
  server.removeAllListeners('connection');
  return (socket) => {
    for (const reader of readers) reader.call(server, socket);
  };
}

export class Handover {
  /** Undefined while there are none: connections stay in the main thread. */
  threads: Pick<ClientServer, 'adopt'> | undefined;
  readonly #port: GuestPort;
  /** Requests of each watched connection that have not had their response. */
  readonly #openCounts = new WeakMap<Socket, number>();

  /**
   * Addresses from which a link has reached a thread: peers of version 0.1 begin TLS as clients do. Such a
   * connection is cut, the peer dials again, and the main thread keeps what comes from its address.
   */
  readonly #linkAddresses = new BoundedMap<string, true>(ADDRESS_MAX_COUNT);

  constructor(server: Server, port: Omit<GuestPort, 'respond'>) {
    this.#port = {
      ...port,
      respond: (exchange, client) => {
        const request = requestOf(exchange, client);
        if (request.headers.upgrade?.toLowerCase() === 'websocket') {
          this.#linkAddresses.set(client.remoteAddress, true);
          exchange.cut();
        } else server.emit('request', request, new HandedResponse(request, exchange));
      },
    };
    server.prependListener('request', (request, response) => {
      this.#count(request, response);
    });
  }

  /** For a connection that `node:http` reads. Its requests are to be ignored once it is destroyed. */
  watch(socket: Socket): void {
    // The state of TLS cannot move.
    if ('encrypted' in socket) return;
    this.#openCounts.set(socket, 0);
    const onData = (bytes: Buffer): void => {
      socket.off('data', onData);
      const [, target = ''] = REQUEST_START.exec(bytes.toString('latin1', 0, 64)) ?? [];
      if (this.#port.rules.fileTargets?.some((start) => target.startsWith(start))) {
        this.threads?.adopt(socket, bytes, this.#port);
      }
    };
    socket.prependListener('data', onData);
  }

  /** Moves a connection of a client before its TLS handshake. False: it stays. */
  takeHandshake(socket: Socket, bytes: Buffer): boolean {
    const isLink =
      bytes.includes(PEER_PROTOCOL) || this.#linkAddresses.has(socket.remoteAddress ?? '');
    return !isLink && this.threads?.adopt(socket, bytes, this.#port) === true;
  }

  /** The next bytes of a connection begin a request when all earlier ones have had their responses. */
  #count(request: IncomingMessage, response: ServerResponse): void {
    const { socket } = request;
    const count = this.#openCounts.get(socket);
    if (count === undefined) return;
    this.#openCounts.set(socket, count + 1);
    response.once('close', () => {
      const leftCount = (this.#openCounts.get(socket) ?? Infinity) - 1;
      if (request.complete) this.#openCounts.set(socket, leftCount);
      if (request.complete && leftCount === 0) this.watch(socket);
    });
  }
}

/** The members of a request that Koa and the routes use. */
function requestOf({ request }: ThreadExchange, client: GuestClient): IncomingMessage {
  const headers = Object.create(null) as Record<string, string>;
  for (const [given, value] of request.headers) {
    const name = given.toLowerCase();
    const earlier = headers[name];
    if (earlier === undefined) headers[name] = value;
    else if (!SINGLE.test(name)) headers[name] = `${earlier}, ${value}`;
  }
  // A stream would claim the body at once, and that of a PUT is for the store thread.
  const body = request.method === 'PUT' ? undefined : request.body;
  const stream = Readable.from(body ?? [], { objectMode: false });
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
      send: (body) => exchange.sendRange(this.#head, body),
      produce: (order, answer, failed) => {
        exchange.inner = { answer, failed };
        return exchange.produce(this.#head, order);
      },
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

  override write(chunk: Chunk): boolean {
    if (!this.#isBegun) this.#exchange.begin(this.#head, Infinity);
    this.#isBegun = true;
    this.#unsentCount++;
    this.#written = (this.#written ?? Promise.resolve()).then(async () => {
      await this.#exchange.write(bytesOf(chunk));
      if (--this.#unsentCount === 0) this.emit('drain');
    });
    return false;
  }

  override end(chunk?: unknown): this {
    const body = bytesOf((chunk ?? '') as Chunk);
    this.#isBegun = true;
    // eslint-disable-next-line @typescript-eslint/no-deprecated -- `writableEnded` reads it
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
