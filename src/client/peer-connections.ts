/**
 * Gives each request of a thread a connection to its peer, and ends those that the peer is silent about. Each
 * such end costs the next peer a new connection, so two rules keep a busy peer from getting ever busier:
 *
 * - Only a few connections to a peer are being opened at a time. Further requests take the next free one.
 * - While a peer responds to earlier requests, a request is only waiting for its turn.
 */
import type { Endpoint } from '../base/net/endpoint.ts';
import { ConnectionPool } from '../base/net/io/connection-pool.ts';
import { ConnectionError, type HttpConnection } from '../base/net/io/http-connection.ts';
import { CHECK_MS } from './retried.ts';

/** A connection, for one request. */
export interface Turn {
  readonly connection: HttpConnection;
  /** For the handler of the response. */
  readonly onSent: () => void;
  /** To be called when bytes have arrived. */
  readonly heard: () => void;
}

interface Request {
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
  readonly opening: Set<Request>;
  /** Of the oldest request that has got on since the last check. */
  heardNumber: number;
}

/** A file of this size mostly arrives in one read with its head. */
const FIRST_BYTES = 128 * 1024;
const OPENING_MAX_COUNT = 16;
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
    silenceMs: number,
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
            silenceMs,
            silentAtMs: performance.now() + silenceMs,
            connection: undefined,
            begin: (turn) => void exchange(turn).then(resolve, reject),
            reject,
          };
          line.requests.add(request);
          line.waiting.add(request);
          this.#serve(line);
        });
        return;
      } catch (thrown) {
        // The peer may have closed an idle connection just now.
        const isTimeout = (thrown as { code?: string }).code === SILENT[1];
        if (isTimeout || request.connection?.mayBeStale !== true) throw thrown;
      } finally {
        line.requests.delete(request);
        line.opening.delete(request);
        if (request.connection) this.#pool.giveBack(request.connection);
        this.#serve(line);
      }
    }
  }

  #lineOf(name: string, endpoint: Endpoint): Line {
    const line = this.#lines.get(name) ?? {
      name,
      endpoint,
      requests: new Set(),
      waiting: new Set(),
      opening: new Set(),
      heardNumber: Infinity,
    };
    this.#lines.set(name, line);
    return line;
  }

  #serve(line: Line): void {
    const { name, endpoint, waiting, opening } = line;
    for (const request of waiting) {
      const idle = this.#pool.takeIdle(name);
      if (!idle && opening.size >= OPENING_MAX_COUNT) return;
      waiting.delete(request);
      if (!idle) opening.add(request);
      const heard = (): void =>
        void (line.heardNumber = Math.min(line.heardNumber, request.number));
      const onSent = (): void => {
        if (!opening.delete(request)) return;
        // Without TLS, the kernel of a peer that hangs still accepts connections.
        if (endpoint.tls) heard();
        this.#serve(line);
      };
      try {
        request.connection = idle ?? this.#pool.open(name, endpoint);
        request.begin({ connection: request.connection, onSent, heard });
      } catch (thrown) {
        request.reject(thrown as Error);
      }
    }
  }

  #check(nowMs: number): void {
    for (const line of this.#lines.values()) {
      for (const request of line.requests) {
        if (request.number >= line.heardNumber) request.silentAtMs = nowMs + request.silenceMs;
        if (request.silentAtMs > nowMs) continue;
        request.connection?.close(...SILENT);
        if (line.waiting.delete(request)) request.reject(new ConnectionError(...SILENT, 0));
      }
      line.heardNumber = Infinity;
      if (line.requests.size === 0) this.#lines.delete(line.name);
    }
    this.#pool.closeIdle();
  }
}
