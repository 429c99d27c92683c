/**
 * Serves clients over HTTP in threads of their own, so that neither their bytes nor their slowness
 * touch the main thread.
 */
import { STATUS_CODES } from 'node:http';
import type { Socket } from 'node:net';
import { descriptorOf } from '../../../base/limits/descriptors.ts';
import { takeBuffered } from '../../../base/io/buffered-bytes.ts';
import { RingloadError } from '../../../base/errors.ts';
import { MessageCalls, type ThreadCalls } from '../../../load/fill/io/store-thread/thread-calls.ts';
import type { MainPortClient, PortRules, ThreadReport, ThreadResponse } from '../../read-plan.ts';
import { REPORT } from './report-call.ts';
import { descriptorCopier } from './kernel.ts';
import { relay, RelayedSocket } from './relayed-socket.ts';
import { PortThreads, type PortOptions } from './port-threads.ts';
import type { ServingThread, ThreadListeners } from './serving-thread.ts';
import type { ThreadExchange, ThreadRequest } from './thread-exchange.ts';
import { TIMED_OUT } from './threads/http/plain-connection.ts';
import { takesFiles } from './threads/sending/socket-files.ts';
import type { ClientThreadOptions, FromThread, PeerReadBounds } from './threads/thread-messages.ts';

/** A port of the main thread whose connections are handed to the serving threads. */
export interface MainPort {
  readonly name: string;
  readonly rules: PortRules;
  /** Called for each request that the thread does not serve by itself. */
  readonly respond: (exchange: ThreadExchange, client: MainPortClient) => void;
  /** Takes a connection that a thread has accepted and does not serve. */
  readonly enter: (socket: Socket, isRefused: boolean) => void;
  /** Of the socket on which the main thread listens. */
  readonly listenerFd: () => number;
  /** Called with whether any thread accepts the connections of the port. */
  readonly onThreadAccepts: (accepts: boolean) => void;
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
  /**
   * The ports whose connections the threads accept, because they could not move there. Each thread that
   * was told to do so has an entry: its descriptor, or -1 while it does not accept.
   */
  readonly #accepted = new Map<MainPort, Map<ServingThread, number>>();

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

  /** Lets the threads accept the connections of a port, while they run. */
  accept(port: MainPort): void {
    this.#mainPorts.set(port.name, port);
    this.#accepted.set(port, new Map());
    this.#orderToAccept();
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
    const client = { port: name, remoteAddress, localAddress, ...tls };
    // Node passes no socket to another thread, and two threads cannot share a descriptor.
    const canMove = takesFiles(socket) && socket.writableLength === 0;
    const fd = (canMove ? descriptorCopier()?.(descriptorOf(socket)) : undefined) ?? -1;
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
        else this.#receive(message, thread());
      },
      onLost: () => {
        this.#calls.delete(calls);
        calls.endAll(new RingloadError('cancelled', 'the serving thread has ended'));
        for (const [port, fds] of this.#accepted)
          if (fds.delete(thread())) port.onThreadAccepts(firstOpen(fds) !== undefined);
      },
    };
  }

  #receive(message: FromThread, thread: ServingThread): void {
    if (message.kind === 'report') this.#options.onReport(message.report);
    else if (message.kind === 'accepts') {
      const port = this.#mainPorts.get(message.name);
      const fds = port && this.#accepted.get(port)?.set(thread, message.fd);
      if (fds) port.onThreadAccepts(firstOpen(fds) !== undefined);
      this.#orderToAccept();
    } else if (message.kind === 'relay') {
      const { port: name, ...addresses } = message.client;
      const socket = RelayedSocket.of(message.port, addresses);
      this.#mainPorts.get(name)?.enter(socket, message.isRefused);
    } else if (message.kind === 'listening') this.#orderToAccept();
  }

  /** Only the first thread copies the descriptor of the main thread, which then closes it. */
  #orderToAccept(): void {
    if (this.isClosed) return;
    for (const [{ name, rules, listenerFd }, fds] of this.#accepted) {
      for (const thread of this.ready) {
        const fd = firstOpen(fds) ?? (thread.number === 0 ? listenerFd() : undefined);
        if (fd === undefined || fds.has(thread)) continue;
        fds.set(thread, -1);
        thread.post({ kind: 'accept', name, rules, fd });
      }
    }
  }
}

function firstOpen(fds: ReadonlyMap<ServingThread, number>): number | undefined {
  return [...fds.values()].find((fd) => fd >= 0);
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
