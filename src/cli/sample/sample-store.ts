/**
 * A read-only S3 server with computed objects. The demo and tests load from it, without an account, a
 * disk or a download.
 *
 * It does not check credentials or signatures, because its objects are not secret, and it listens only on
 * loopback by default. An interceptor can delay and change each response: tests use it to cause faults.
 */
import { once, setMaxListeners } from 'node:events';
import { createServer, type IncomingMessage, type Server, type ServerResponse } from 'node:http';
import type { AddressInfo } from 'node:net';
import { setTimeout as delay } from 'node:timers/promises';

import { RingloadError } from '../../base/errors.ts';
import type { ObjectSource } from './object-set.ts';
import { respond, errorReply, type SampleReply, type Bucket } from './s3-response.ts';
import { readRequest, type SampleRequest } from './s3-request.ts';

export interface SampleStoreOptions {
  readonly bucket: string;
  readonly objects: ObjectSource;
  /** Default 127.0.0.1. */
  readonly host?: string;
  /** Default 0: any free port. */
  readonly port?: number;
  /** Limit for all responses together. Absent: no limit. */
  readonly bytesPerSecond?: number;
  readonly intercept?: Interceptor;
  /** The stored checksums of the objects. Default: none. */
  readonly checksums?: Bucket['checksums'];
  /** The bytes of the objects. Default: random ones. */
  readonly contentOf?: Bucket['contentOf'];
}

/**
 * Decides on the response to a request. `proceed` computes the regular response, also to a changed request.
 * `gone` aborts when the client disconnects or the store closes.
 * @throws ConnectionCut to cut the connection without a response. The returned body can throw it too: then
 * the connection is cut within the body.
 */
export type Interceptor = (
  request: SampleRequest,
  proceed: (request?: SampleRequest) => SampleReply,
  gone: AbortSignal,
) => Promise<SampleReply> | SampleReply;

/** Cuts a connection early: with a reset, or with a FIN, which looks like a normal end. */
export class ConnectionCut extends Error {
  readonly how: 'reset' | 'fin';

  constructor(how: 'reset' | 'fin') {
    super(`connection cut by ${how}`);
    this.name = 'ConnectionCut';
    this.how = how;
  }
}

export interface SampleTotals {
  readonly requestCount: number;
  /** Body bytes that were written to sockets. */
  readonly sentBytes: number;
  readonly openConnectionCount: number;
}

export interface SampleStore extends AsyncDisposable {
  /** `http://host:port`, as an S3 endpoint. */
  readonly endpoint: string;
  readonly bucket: string;
  totals(): SampleTotals;
  close(): Promise<void>;
}

/** @throws address_in_use */
export async function startSampleStore(options: SampleStoreOptions): Promise<SampleStore> {
  const store = new SampleServer(options);
  await store.listen();
  return store;
}

/** Longer than clients keep idle sockets, so that the server never closes a socket that is in use. */
const KEEP_ALIVE_MS = 120_000;
const TARGET_MAX_BYTES = 16 * 1024;

class SampleServer implements SampleStore {
  readonly bucket: string;
  readonly #options: SampleStoreOptions;
  readonly #server: Server;
  readonly #pace: Pace | undefined;
  readonly #closing = new AbortController();
  #requestCount = 0;
  #sentBytes = 0;
  #openConnectionCount = 0;

  constructor(options: SampleStoreOptions) {
    // Each running response adds a listener. Node would warn about a leak.
    setMaxListeners(0, this.#closing.signal);
    this.bucket = options.bucket;
    this.#options = options;
    this.#pace =
      options.bytesPerSecond === undefined ? undefined : new Pace(options.bytesPerSecond);
    this.#server = createServer(
      { keepAliveTimeout: KEEP_ALIVE_MS, maxHeaderSize: TARGET_MAX_BYTES, noDelay: true },
      (incoming, outgoing) => void this.#serve(incoming, outgoing),
    );
    this.#server.on('connection', (socket) => {
      this.#openConnectionCount++;
      socket.once('close', () => this.#openConnectionCount--);
    });
  }

  async listen(): Promise<void> {
    const { host = '127.0.0.1', port = 0 } = this.#options;
    this.#server.listen(port, host);
    try {
      await once(this.#server, 'listening');
    } catch (thrown) {
      throw new RingloadError('address_in_use', `cannot listen on ${host}:${port}`, {
        cause: thrown,
      });
    }
  }

  get endpoint(): string {
    const { address, port, family } = this.#server.address() as AddressInfo;
    return `http://${family === 'IPv6' ? `[${address}]` : address}:${port}`;
  }

  totals(): SampleTotals {
    return {
      requestCount: this.#requestCount,
      sentBytes: this.#sentBytes,
      openConnectionCount: this.#openConnectionCount,
    };
  }

  async close(): Promise<void> {
    if (this.#closing.signal.aborted) return;
    this.#closing.abort();
    const closed = once(this.#server, 'close');
    this.#server.close();
    this.#server.closeAllConnections();
    await closed;
  }

  [Symbol.asyncDispose](): Promise<void> {
    return this.close();
  }

  async #serve(incoming: IncomingMessage, outgoing: ServerResponse): Promise<void> {
    this.#requestCount++;
    const gone = new AbortController();
    const leave = (): void => gone.abort();
    outgoing.once('close', leave);
    this.#closing.signal.addEventListener('abort', leave, { once: true });
    // Read and drop a request body: an unread body would block the connection.
    incoming.resume();
    try {
      await this.#send(outgoing, await this.#replyTo(incoming, gone.signal), gone.signal);
    } catch (thrown) {
      cut(outgoing, thrown instanceof ConnectionCut ? thrown.how : 'reset');
    } finally {
      this.#closing.signal.removeEventListener('abort', leave);
    }
  }

  async #replyTo(incoming: IncomingMessage, gone: AbortSignal): Promise<SampleReply> {
    const request = readRequest(incoming);
    if (!request) {
      const anonymous = { method: incoming.method ?? 'GET', key: '' };
      return errorReply(anonymous, 400, 'InvalidURI', 'Could not parse the specified URI.');
    }
    const { objects, checksums, contentOf } = this.#options;
    const bucket = { name: this.bucket, objects, checksums, contentOf };
    const proceed = (altered = request): SampleReply => respond(altered, bucket);
    return this.#options.intercept
      ? this.#options.intercept(request, proceed, gone)
      : proceed(request);
  }

  async #send(outgoing: ServerResponse, reply: SampleReply, gone: AbortSignal): Promise<void> {
    outgoing.writeHead(reply.status, {
      ...reply.headers,
      'x-amz-request-id': String(this.#requestCount).padStart(16, '0'),
      server: 'ringload-sample',
    });
    for await (const piece of reply.body) {
      if (gone.aborted) return;
      if (this.#pace) await this.#pace.admit(piece.length, gone);
      this.#sentBytes += piece.length;
      if (!outgoing.write(piece)) await drained(outgoing, gone);
    }
    outgoing.end();
  }
}

/** Waits until more can be written. Also returns when the client disconnects. */
async function drained(outgoing: ServerResponse, gone: AbortSignal): Promise<void> {
  try {
    await once(outgoing, 'drain', { signal: gone });
  } catch (thrown) {
    if (!gone.aborted) throw thrown;
  }
}

function cut(outgoing: ServerResponse, how: 'reset' | 'fin'): void {
  const { socket } = outgoing;
  if (!socket) return;
  if (how === 'reset') socket.resetAndDestroy();
  // With a FIN, everything that was written is still sent.
  else socket.end();
}

const PACE_IDLE_MS = 100;

/** Limits the bytes per second of all connections together. */
class Pace {
  readonly #bytesPerMs: number;
  #freeAtMs = 0;

  constructor(bytesPerSecond: number) {
    this.#bytesPerMs = bytesPerSecond / 1000;
  }

  async admit(bytes: number, gone: AbortSignal): Promise<void> {
    const nowMs = performance.now();
    // A late timer is made up for, or a busy host would get a fraction of the rate.
    if (nowMs - this.#freeAtMs > PACE_IDLE_MS) this.#freeAtMs = nowMs;
    this.#freeAtMs += bytes / this.#bytesPerMs;
    const delayMs = this.#freeAtMs - nowMs;
    // The caller notices a client that has gone.
    if (delayMs >= 1) await delay(delayMs, undefined, { signal: gone }).catch(() => undefined);
  }
}
