/**
 * Connections to the data endpoints of other peers, for one thread: kept open between requests, and
 * shared out among readers.
 */
import { RingloadError } from '../../base/errors.ts';
import { cancellation } from '../../base/stop-signal.ts';
import { peerEndpoint } from '../../base/net/endpoint.ts';
import { ConnectionPool } from '../../base/net/io/connection-pool.ts';
import { noChunks, type Piece } from '../pieces.ts';
import { formatSegmentRequest, type SegmentRequest } from '../peers/segment-request.ts';
import { ConnectionShare, type ConnectionLease } from './connection-share.ts';
import {
  asUnreachable,
  connectTimeoutMs,
  formatDataRequest,
  judgeDataResponse,
  type PeerTimeouts,
} from './data-endpoint.ts';
import type { HttpConnection, HttpResponse } from '../../base/net/io/http-connection.ts';
import { PeerRead, type OpenedResponse, type PeerReadParts } from './peer-read.ts';

export interface PeerConnectionsOptions extends PeerTimeouts {
  /** Connections to all peers together; further reads wait for one. */
  readonly socketMaxCount: number;
}

export interface PeerOrder {
  readonly endpoint: string;
  readonly request: SegmentRequest;
  readonly token?: string | undefined;
  readonly isAhead?: boolean;
  /** How long the body may stand still while its reader waits. Default: `stallTimeoutMs`. */
  readonly bodyPatienceMs?: number | undefined;
}

export interface TakenConnection {
  readonly connection: HttpConnection;
  readonly lease: ConnectionLease;
}

/** A short body comes with its head in one read. */
const SCRATCH = { firstBytes: 80 * 1024, collectedMaxBytes: 256 * 1024 };
/** Data endpoints keep an idle connection for 30 s. */
const IDLE_MAX_MS = 20_000;
const IDLE_MAX_COUNT = 16;
/** How often stalled bodies and idle connections are looked for. */
const CHECK_MS = 250;

export class PeerConnections {
  readonly #options: PeerConnectionsOptions;
  readonly #parts: PeerReadParts;
  readonly #share: ConnectionShare;
  readonly #pool: ConnectionPool;
  readonly #reads = new Set<PeerRead>();
  #checking: NodeJS.Timeout | undefined;

  constructor(options: PeerConnectionsOptions, parts: PeerReadParts) {
    this.#options = options;
    this.#parts = parts;
    const { socketMaxCount: maxCount, headTimeoutMs: waitMaxMs } = options;
    this.#share = new ConnectionShare({ maxCount, waitMaxMs });
    this.#pool = new ConnectionPool({
      ...SCRATCH,
      maxCount,
      idleMaxCount: Math.min(IDLE_MAX_COUNT, Math.ceil(maxCount / 8)),
      idleMaxMs: IDLE_MAX_MS,
      nowMs: parts.nowMs,
    });
  }

  /**
   * Resolves when the peer has begun to respond.
   * @param onAsked called when the request is sent: until then it waits for a connection
   * @throws peer_unreachable, deadline_exceeded, overloaded, or the error of the peer
   */
  async open(order: PeerOrder, signal: AbortSignal, onAsked?: () => void): Promise<PeerRead> {
    const opened = await this.#ask(order, signal, onAsked);
    const { request } = order;
    const read = new PeerRead(opened, this.#parts, {
      patienceMs: order.bodyPatienceMs ?? this.#options.stallTimeoutMs,
      askAgain: async (fromBytes) => {
        const length = opened.lengthBytes - fromBytes;
        const rest = { ...request, offset: request.offset + fromBytes, length };
        const again = await this.#ask({ ...order, request: rest }, signal);
        if (again.lengthBytes === length && again.crc32c === opened.crc32c) return again;
        again.connection.close('the peer has another copy');
        again.lease.end();
        const message = `${order.endpoint} has another copy than before`;
        throw new RingloadError('peer_unreachable', message);
      },
      onRead: (taken) => {
        this.giveBack(taken);
      },
      onEnd: () => {
        this.#reads.delete(read);
        signal.removeEventListener('abort', cancel);
      },
    });
    const cancel = (): void => {
      read.fail(cancellation(signal, 'the read was cancelled'));
    };
    signal.addEventListener('abort', cancel, { once: true });
    this.#reads.add(read);
    this.#watch();
    return read;
  }

  /** The response as a piece that sends itself. @throws as {@link open} */
  async openPiece(order: PeerOrder, signal: AbortSignal, onAsked?: () => void): Promise<Piece> {
    const read = await this.open(order, signal, onAsked);
    const length = read.lengthBytes;
    if (length !== order.request.length) {
      read.drop();
      const message = `${order.endpoint} sends ${length} bytes, not those that were asked for`;
      throw new RingloadError('peer_unreachable', message);
    }
    const sendTo: Piece['sendTo'] = (outlet) =>
      new Promise((resolve) => {
        read.sendTo(outlet, (failure) => {
          resolve({ sentBytes: read.sentBytes, ...(failure && { failure }) });
        });
      });
    return { length, chunks: noChunks, sendTo, close: () => read.drop() };
  }

  /**
   * A connection for one short response; undefined when none is free now. The caller sends one request
   * and then gives the connection back, or closes it and ends the lease.
   */
  take(endpoint: string): TakenConnection | undefined {
    const lease = this.#share.leaseNow(endpoint);
    return lease && { lease, connection: this.#pool.takeIdle(endpoint) ?? this.#connect(endpoint) };
  }

  /** Its response was read to the end. */
  giveBack({ connection, lease }: TakenConnection): void {
    lease.end();
    this.#keep(connection);
  }

  /** Closes idle connections and ends all reads. */
  close(): void {
    const reason = new RingloadError('peer_unreachable', 'the connections to peers were closed');
    for (const read of this.#reads) read.fail(reason);
    this.#pool.closeIdle(0);
  }

  /** Runs while there is anything to look at, so that an idle thread sleeps. */
  #watch(): void {
    this.#checking ??= setInterval(() => {
      afterArrivals(() => {
        this.#check();
      });
      if (this.#reads.size + this.#pool.idleCount() > 0) return;
      clearInterval(this.#checking);
      this.#checking = undefined;
    }, CHECK_MS).unref();
  }

  #check(): void {
    const nowMs = this.#parts.nowMs();
    for (const read of this.#reads) read.check(nowMs);
    this.#pool.closeIdle();
  }

  async #ask(order: PeerOrder, signal: AbortSignal, onAsked?: () => void): Promise<OpenedResponse> {
    const { endpoint } = order;
    const lease = await this.#share.lease(endpoint, signal);
    onAsked?.();
    try {
      const { connection, response } = await this.#exchange(order, signal);
      const { head, bodyBytes: lengthBytes, rest } = response;
      const isError = head.status !== 200;
      const errorBody = isError ? rest.toString() : '';
      if (isError) this.#keep(connection);
      const crc32c = judgeDataResponse(head, errorBody, endpoint);
      return { connection, lease, lengthBytes, crc32c, first: rest.subarray(0, lengthBytes) };
    } catch (thrown) {
      lease.end();
      throw signal.aborted
        ? cancellation(signal, 'the read was cancelled')
        : asUnreachable(thrown, endpoint);
    }
  }

  async #exchange(
    order: PeerOrder,
    signal: AbortSignal,
  ): Promise<{ connection: HttpConnection; response: HttpResponse }> {
    const kept = this.#pool.takeIdle(order.endpoint);
    if (kept) {
      try {
        return { connection: kept, response: await this.#askOver(kept, order, signal) };
      } catch (thrown) {
        if (signal.aborted || thrown instanceof RingloadError) throw thrown;
        // The peer may have closed the idle connection as the request was sent: a new one decides.
      }
    }
    const connection = this.#connect(order.endpoint);
    return { connection, response: await this.#askOver(connection, order, signal) };
  }

  /** Closes the connection when it throws. @throws deadline_exceeded, or why the connection ended */
  async #askOver(
    connection: HttpConnection,
    { endpoint, request, token, isAhead }: PeerOrder,
    signal: AbortSignal,
  ): Promise<HttpResponse> {
    let lateness: RingloadError | undefined;
    let isOver = false;
    const limit = (what: 'connection' | 'answer', ms: number): NodeJS.Timeout =>
      setTimeout(afterArrivals, ms, () => {
        if (isOver || (what === 'connection' && connection.isConnected)) return;
        const message = `no ${what} from ${endpoint} in ${String(ms)} ms`;
        lateness = new RingloadError('deadline_exceeded', message);
        connection.close(message);
      });
    const connecting = limit('connection', connectTimeoutMs(this.#options));
    // A fill takes as long as its source does. The caller checks that the peer works on it.
    const responseLimit = request.fill ? undefined : limit('answer', this.#options.headTimeoutMs);
    const cancel = (): void => {
      connection.close('the read was cancelled');
    };
    signal.addEventListener('abort', cancel, { once: true });
    try {
      const target = formatSegmentRequest(request);
      return await connection.request(
        formatDataRequest({ endpoint, target, token, isAhead: isAhead === true }),
      );
    } catch (thrown) {
      throw lateness ?? thrown;
    } finally {
      isOver = true;
      clearTimeout(connecting);
      clearTimeout(responseLimit);
      signal.removeEventListener('abort', cancel);
    }
  }

  #connect(endpoint: string): HttpConnection {
    return this.#pool.open(endpoint, peerEndpoint(endpoint, this.#options.tls));
  }

  #keep(connection: HttpConnection): void {
    this.#pool.giveBack(connection);
    this.#watch();
  }
}

/**
 * Runs `judge` when all that has arrived was read. After a standstill of this process its timers run
 * first: a peer that responded in time would count as silent.
 */
function afterArrivals(judge: () => void): void {
  setImmediate(judge);
}
