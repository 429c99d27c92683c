/**
 * Serves clients over HTTP in threads of their own, so that neither their bytes nor their slowness
 * touch the main thread.
 */
import { STATUS_CODES } from 'node:http';
import type { Socket } from 'node:net';
import { descriptorOf } from '../../../base/limits/descriptors.ts';
import { takeBuffered } from '../../../base/io/buffered-bytes.ts';
import { RingloadError } from '../../../base/errors.ts';
import { isOfOwnUser } from '../../../base/net/own-user.ts';
import { MessageCalls, type ThreadCalls } from '../../../transfer/io/store-thread/thread-calls.ts';
import type { MainPortClient, PortRules, ThreadReport, ThreadResponse } from '../../read-plan.ts';
import { REPORT } from './report-call.ts';
import { descriptorCopier } from './kernel.ts';
import { relay } from './relayed-socket.ts';
import { PortThreads, type PortOptions } from './port-threads.ts';
import type { ServingThread, ThreadListeners } from './serving-thread.ts';
import type { ThreadExchange, ThreadRequest } from './thread-exchange.ts';
import { TIMED_OUT } from './threads/http/plain-connection.ts';
import { takesFiles } from './threads/sending/socket-files.ts';
import type { ClientThreadOptions, PeerReadBounds } from './threads/thread-messages.ts';

/** A port of the main thread whose connections are handed to the serving threads. */
export interface MainPort {
  readonly name: string;
  readonly rules: PortRules;
  /** Called for each request that the thread does not serve by itself. */
  readonly respond: (exchange: ThreadExchange, client: MainPortClient) => void;
}

export interface ClientServerOptions extends PortOptions {
  /** For the requests at the threads' own port that they do not serve. Never rejects. */
  readonly respond: (request: ThreadRequest) => Promise<ThreadResponse>;
  /** For logs and errors: `S3 endpoint`. */
  readonly what: string;
  /** The response to connections beyond the bounds. */
  readonly tooMany: ThreadResponse;
  /** The response to a request whose head is larger than {@link HEAD_MAX_BYTES}. */
  readonly headTooLarge: ThreadResponse;
  /** The response to bytes that are not HTTP. */
  readonly notHttp: ThreadResponse;
  readonly peers: PeerReadBounds;
  readonly headersTimeoutMs: number;
  /** A client is cut off when the body of its request stands still for this time while it is read. */
  readonly requestTimeoutMs: number;
  /** Gives handlers to the calls of each thread's engine. */
  readonly handleCalls: (thread: ThreadCalls) => void;
  /** Called with what a thread has served by itself. */
  readonly onReport: (report: ThreadReport) => void;
}

/** Largest head of a request. Presigned URLs with long keys need more than most requests. */
export const HEAD_MAX_BYTES = 32 * 1024;

/** @throws address_in_use */
export async function startClientServer(options: ClientServerOptions): Promise<ClientServer> {
  const server = new ClientServer(options);
  await server.start();
  return server;
}

export class ClientServer extends PortThreads<ClientThreadOptions> {
  readonly #options: ClientServerOptions;
  /** Of each thread. */
  readonly #calls = new Set<ThreadCalls>();
  readonly #mainPorts = new Map<string, MainPort>();

  constructor(options: ClientServerOptions) {
    const { headersTimeoutMs, requestTimeoutMs, peers } = options;
    const tooMany = rawText(options.tooMany);
    super({
      ...options,
      name: 'serving thread',
      data: { tooMany, rules: rulesOf(options), headersTimeoutMs, requestTimeoutMs, peers },
      listenersOf: (thread) => this.#listenersOf(thread),
    });
    this.#options = options;
  }

  /** Open connections that were adopted. */
  get handedCount(): number {
    return this.loads.sumOf('handed');
  }

  /**
   * Moves a connection of the main thread to a serving thread, or relays it if it cannot move.
   * @param socket paused, with all unread bytes in its buffer
   */
  adopt(socket: Socket, port: MainPort): void {
    const thread = this.next();
    if (!thread) {
      socket.destroy();
      return;
    }
    const { name, rules } = port;
    const { remoteAddress = '', localAddress = '' } = socket;
    const tls = 'encrypted' in socket && ({ encrypted: true } as const);
    const client = {
      port: name,
      remoteAddress,
      localAddress,
      isOwnUser: isOfOwnUser(socket),
      ...tls,
    };
    // Node passes no socket to another thread, and two threads cannot share a descriptor.
    const canMove = takesFiles(socket) && socket.writableLength === 0;
    const fd = canMove ? descriptorCopier()(descriptorOf(socket)) : -1;
    // A copy, because a message would take all the memory along that the bytes are a part of.
    const via = fd < 0 ? relay(socket) : { fd, bytes: new Uint8Array(takeBuffered(socket)) };
    if (fd >= 0) socket.destroy();
    this.#mainPorts.set(name, port);
    this.loads.add(thread.number, 'handed', 1);
    thread.post({ kind: 'connection', connection: { via, client, rules } });
  }

  /** Resolves when `onReport` has got all that the threads have served. One that ends has sent its last report. */
  async collectReports(): Promise<void> {
    await Promise.allSettled([...this.#calls].map((calls) => calls.call(REPORT, undefined).result));
  }

  /** Closes the connections that wait for a further request. */
  closeIdle(): void {
    this.postToAll({ kind: 'close-idle' });
  }

  #listenersOf(thread: () => ServingThread): ThreadListeners {
    const { handleCalls, respond } = this.#options;
    const calls = new MessageCalls((call) => {
      thread().post({ kind: 'call', call });
    });
    handleCalls(calls);
    this.#calls.add(calls);
    return {
      onRequest: (exchange, client) => {
        if (client) this.#mainPorts.get(client.port)?.respond(exchange, client);
        else void exchange.respondWith(respond(exchange.request));
      },
      onMessage: (message) => {
        if (message.kind === 'call') calls.receive(message.call);
        else if (message.kind === 'report') this.#options.onReport(message.report);
      },
      onLost: () => {
        this.#calls.delete(calls);
        calls.endAll(new RingloadError('cancelled', 'the serving thread has ended'));
      },
    };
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
function rawText({ status, headers, body }: ThreadResponse): string {
  const lines = headers.map(([name, value]) => `${name}: ${value}\r\n`).join('');
  const text = body ? Buffer.from(body).toString() : '';
  return `HTTP/1.1 ${status} ${STATUS_CODES[status] ?? ''}\r\n${lines}connection: close\r\n\r\n${text}`;
}
