/**
 * Gives each request of a thread a connection to its peer, and ends those that the peer is silent about. Each
 * such end costs the next peer a new connection, so three rules keep a busy peer from getting ever busier:
 *
 * - Only a few connections to a peer are being opened at a time. Further requests take the next free one.
 * - A handshake goes on when its request has ended, because the peer does that work anyway.
 * - While a peer responds to earlier requests, a request is only waiting for its turn.
 */
import type { Endpoint } from '../base/net/endpoint.ts';
import { ConnectionPool } from '../base/net/io/connection-pool.ts';
import { ConnectionError, type HttpConnection } from '../base/net/io/http-connection.ts';
import { CHECK_MS } from './retried.ts';

/** A connection, for one request. */
export interface Turn {
  readonly connection: HttpConnection;
  /** To be called when bytes have arrived. */
  readonly heard: () => void;
}

export interface Limits {
  /** Names the request for {@link PeerConnections.leave}. */
  readonly id: number;
  /** How long the peer may send nothing. */
  readonly silenceMs: number;
}

interface Request {
  readonly line: Line;
  readonly silenceMs: number;
  readonly begin: (turn: Turn) => void;
  readonly reject: (error: Error) => void;
  connection: HttpConnection | undefined;
  silentAtMs: number;
  readonly number: number;
}

/** The requests that share connections. The sets have the oldest first. */
interface Line {
  readonly name: string;
  readonly endpoint: Endpoint;
  readonly requests: Set<Request>;
  readonly waiting: Set<Request>;
  /** With the time at which each is given up. */
  readonly opening: Map<HttpConnection, number>;
  /** Of the waiting requests, how many have not had a connection opened yet. */
  lackingCount: number;
  /** Of the oldest request that has got on since the last check. */
  heardNumber: number;
  heardAtMs: number;
}

/** A file of this size mostly arrives in one read with its head. */
const FIRST_BYTES = 128 * 1024;
/** A TLS handshake costs a peer as much as dozens of small reads. */
const OPENING_MAX_COUNT = { plain: 32, tls: 4 };
const OPENING_MAX_MS = 10_000;
const SILENT = ['it does not respond', 'HEADERS_TIMEOUT'] as const;

export class PeerConnections {
  readonly #signal: AbortSignal | undefined;
  readonly #pool = new ConnectionPool({
    firstBytes: FIRST_BYTES,
    collectedMaxBytes: FIRST_BYTES,
    maxCount: 512,
    idleMaxCount: 64,
    idleMaxMs: 4000,
    nowMs: () => performance.now(),
  });
  readonly #lines = new Map<string, Line>();
  readonly #byId = new Map<number, Request>();
  #lastNumber = 0;

  constructor(signal?: AbortSignal) {
    this.#signal = signal;
    const check = (nowMs: number): void => this.#check(nowMs);
    // The sockets are read first: a stall of this process is not the silence of a peer.
    const timer = setInterval(() => setImmediate(check, performance.now()), CHECK_MS).unref();
    signal?.addEventListener('abort', () => {
      clearInterval(timer);
      check(Infinity);
      this.#pool.closeIdle(0);
    });
  }

  /** Runs an exchange on one of the connections with that name. */
  async run(
    name: string,
    endpoint: Endpoint,
    { id, silenceMs }: Limits,
    exchange: (turn: Turn) => Promise<void>,
  ): Promise<void> {
    const line = this.#lineOf(name, endpoint);
    for (;;) {
      this.#signal?.throwIfAborted();
      let request!: Request;
      try {
        await new Promise<void>((resolve, reject) => {
          request = {
            number: ++this.#lastNumber,
            line,
            silenceMs,
            silentAtMs: performance.now() + silenceMs,
            connection: undefined,
            begin: (turn) => void exchange(turn).then(resolve, reject),
            reject,
          };
          this.#byId.set(id, request);
          line.requests.add(request);
          line.waiting.add(request);
          line.lackingCount++;
          this.#serve(line);
        });
        return;
      } catch (thrown) {
        // The peer may have closed an idle connection just now.
        const isTimeout = (thrown as { code?: string }).code === SILENT[1];
        if (isTimeout || request.connection?.mayBeStale !== true) throw thrown;
      } finally {
        this.#byId.delete(id);
        line.requests.delete(request);
        line.waiting.delete(request);
        if (request.connection) this.#pool.giveBack(request.connection);
        this.#serve(line);
      }
    }
  }

  /** Ends the request as a silent one, unless its peer has sent bytes within that time. */
  leave(id: number, quietMs: number): void {
    const sinceMs = performance.now() - quietMs;
    // The sockets are read first.
    setImmediate(() => {
      const request = this.#byId.get(id);
      if (request && request.line.heardAtMs < sinceMs) endAsSilent(request);
    });
  }

  #lineOf(name: string, endpoint: Endpoint): Line {
    const line = this.#lines.get(name) ?? {
      name,
      endpoint,
      requests: new Set(),
      waiting: new Set(),
      opening: new Map(),
      lackingCount: 0,
      heardNumber: Infinity,
      heardAtMs: -Infinity,
    };
    this.#lines.set(name, line);
    return line;
  }

  #serve(line: Line): void {
    const { name, endpoint, waiting, opening } = line;
    for (const request of waiting) {
      const connection = this.#pool.takeIdle(name);
      if (!connection) break;
      waiting.delete(request);
      request.connection = connection;
      request.begin({ connection, heard: () => hear(line, request) });
    }
    const maxCount = OPENING_MAX_COUNT[endpoint.tls ? 'tls' : 'plain'];
    line.lackingCount = Math.min(line.lackingCount, waiting.size);
    for (; line.lackingCount > 0 && opening.size < maxCount; line.lackingCount--) this.#open(line);
  }

  /** The oldest waiting request gets the connection, or its error. */
  #open(line: Line): void {
    const { name, endpoint, waiting, opening } = line;
    const connection = this.#pool.open(name, endpoint);
    opening.set(connection, performance.now() + OPENING_MAX_MS);
    connection.whenOpened((failure) => {
      const [request] = waiting;
      opening.delete(connection);
      if (failure?.code === SILENT[1]) line.lackingCount++;
      else if (failure && request) fail(line, request, failure);
      // Without TLS, the kernel of a peer that hangs still accepts connections.
      else if (endpoint.tls && request) hear(line, request);
      this.#pool.giveBack(connection);
      this.#serve(line);
    });
  }

  #check(nowMs: number): void {
    for (const line of this.#lines.values()) {
      for (const request of line.requests) {
        if (request.number >= line.heardNumber) request.silentAtMs = nowMs + request.silenceMs;
        if (request.silentAtMs <= nowMs) endAsSilent(request);
      }
      for (const [connection, atMs] of line.opening) if (atMs <= nowMs) connection.close(...SILENT);
      line.heardNumber = Infinity;
      if (line.requests.size + line.opening.size === 0) this.#lines.delete(line.name);
    }
    this.#pool.closeIdle();
  }
}

function hear(line: Line, { number }: Request): void {
  line.heardNumber = Math.min(line.heardNumber, number);
  line.heardAtMs = performance.now();
}

function endAsSilent(request: Request): void {
  if (request.connection) request.connection.close(...SILENT);
  else fail(request.line, request, new ConnectionError(...SILENT, 0));
}

function fail(line: Line, request: Request, error: Error): void {
  line.waiting.delete(request);
  request.reject(error);
}
