/**
 * The connections of one serving thread, and the requests that arrive on them. The thread listens on one
 * port itself. Connections to the ports of the main thread are handed to it.
 *
 * The thread takes its share of the clients, and passes on what is too much for it: `thread-balance.ts`.
 *
 * Plain requests are read by `plain-connection.ts`, all others by `node:http`.
 */
import { createServer, type IncomingMessage, type Server, type ServerResponse } from 'node:http';
import { Socket } from 'node:net';
import type { Duplex } from 'node:stream';
import { DescriptorGate } from '../../../../../base/limits/descriptors.ts';
import {
  KEEP_ALIVE_OPTIONS,
  sendLastResponse,
  SilentClients,
  SocketProgress,
  type UnreadClient,
} from '../../../../../base/http/closing.ts';
import { kernelNamesCallers, markOwnUser } from '../../../../../base/net/io/socket-owner.ts';
import { isOfOwnUser } from '../../../../../base/net/own-user.ts';
import { ConnectionForms } from '../../../../../base/tls/connection-forms.ts';
import type { MainPortClient, PortRules } from '../../../../read-plan.ts';
import { httpReaderOf } from '../../handover.ts';
import { RelayedSocket } from '../../relayed-socket.ts';
import {
  postToMainThread as tell,
  type ClientThreadOptions,
  type HandedConnection,
} from '../thread-messages.ts';
import type { ClientResponse } from '../http/plain-response.ts';
import { awaitPlainRequest } from '../http/other-requests.ts';
import { PlainConnection, type ConnectionUses } from '../http/plain-connection.ts';
import { listenInThread } from '../http/own-listener.ts';
import { ThreadBalance } from '../http/thread-balance.ts';
import type { ForwardedRequest } from './forwarded-exchange.ts';

/** Longest time between two checks for requests that take too long. */
const CHECK_MAX_MS = 1000;

export interface ClientRequest extends ForwardedRequest {
  readonly response: ClientResponse & { readonly isOver?: boolean; readonly closed?: boolean };
  readonly rules: PortRules;
}

interface PortUses {
  readonly nowMs: () => number;
  readonly onConnection: () => void;
  readonly onRequest: (request: ClientRequest) => void;
}

interface Port {
  readonly server: Server;
  readonly forms: ConnectionForms;
  /** Reads a connection whose bytes are not enciphered. */
  readonly use: (socket: Socket, isRefused: boolean) => void;
}

export class ClientPorts {
  readonly balance: ThreadBalance;
  readonly #options: ClientThreadOptions;
  readonly #uses: PortUses;
  readonly #gate: DescriptorGate;
  readonly #silent: SilentClients<Socket>;
  /** By name. That of the thread's own port is empty. */
  readonly #ports = new Map<string, Port>();
  /** By the socket that was handed over; TLS has another socket on top of it. */
  readonly #clients = new WeakMap<object, MainPortClient>();
  readonly #plain = new Set<PlainConnection>();
  readonly #sockets = new Set<Socket>();
  readonly #progress = new SocketProgress();
  #isClosing = false;

  constructor(options: ClientThreadOptions, uses: PortUses) {
    this.#options = options;
    this.#uses = uses;
    const { number } = options.place;
    const { loads } = (this.balance = new ThreadBalance(options.place));
    this.#gate = new DescriptorGate(options.bounds, () => loads.sumOf('open', number));
    this.#silent = new SilentClients(options.bounds.maxCount ?? Infinity, uses.nowMs, (socket) => {
      socket.destroy();
    });
  }

  get isIdle(): boolean {
    return this.#plain.size === 0;
  }

  /** The main thread is told the port. */
  listen(): void {
    if (this.#options.asksForUser) kernelNamesCallers();
    listenInThread(this.#portOf('', this.#options.rules).server, this.#options);
  }

  /** The gate of the main thread has admitted the connection, and goes on counting it. */
  adopt({ via, client, rules }: HandedConnection): void {
    const socket =
      'fd' in via
        ? new Socket({ fd: via.fd, readable: true, writable: true, allowHalfOpen: true })
        : RelayedSocket.of(via, client);
    if ('fd' in via) socket.unshift(via.bytes);
    this.#clients.set(Object.assign(socket, { isOwnUser: client.isOwnUser }), client);
    this.balance.enter(socket, 'handed');
    this.#uses.onConnection();
    const { forms, use } = this.#portOf(client.port, rules);
    if ('fd' in via) forms.enter(socket);
    else use(socket, false);
  }

  /** To be called several times a second. */
  check(): void {
    const nowMs = this.#uses.nowMs();
    for (const connection of this.#plain) connection.check(nowMs);
  }

  /** Whether a connection has sent or received bytes since the last call. */
  hasProgressed(): boolean {
    return this.#progress.check(this.#sockets);
  }

  /** Accepts no connection, and ends each open one after its response. */
  close(): void {
    this.#isClosing = true;
    this.stopListening();
    this.closeIdle();
  }

  stopListening(): void {
    for (const { server } of this.#ports.values()) if (server.listening) server.close();
  }

  #portOf(name: string, rules: PortRules): Port {
    const known = this.#ports.get(name);
    if (known) return known;
    const { headersTimeoutMs, tls } = this.#options;
    const server = createServer({
      headersTimeout: headersTimeoutMs,
      // How long a body takes is up to its client, as long as it comes: see `bodyStallMs`.
      requestTimeout: 0,
      // Node checks every 30 s, and until then a timeout has no effect.
      connectionsCheckingInterval: Math.min(CHECK_MAX_MS, Math.ceil(headersTimeoutMs / 4)),
      ...KEEP_ALIVE_OPTIONS,
      maxHeaderSize: rules.headMaxBytes,
      noDelay: true,
    });
    const readAsHttp = httpReaderOf(server);
    server.on('request', (request, response) => {
      this.#takeOther(request, response, rules, false);
    });
    server.on('checkContinue', (request, response) => {
      this.#takeOther(request, response, rules, true);
    });
    server.on('clientError', (error, socket) => {
      refuseUnread(error, socket as Duplex & UnreadClient, rules);
    });
    // Node keeps track of connections, for its timeouts, from this event on.
    if (name !== '') server.emit('listening');
    const use = (socket: Socket, isRefused: boolean): void => {
      if (isRefused) {
        this.#gate.refuse(socket);
        readAsHttp(socket);
        return;
      }
      this.#sockets.add(socket);
      socket.once('close', () => this.#sockets.delete(socket));
      const lend = (): void => {
        readAsHttp(socket);
        awaitPlainRequest(server, socket, () => this.#readPlain(socket, rules, lend, true));
      };
      this.#readPlain(socket, rules, lend, false);
    };
    const forms = new ConnectionForms(tls, use);
    const port = { server, forms, use };
    server.on('connection', (socket) => {
      this.#enter(socket, forms);
    });
    this.#ports.set(name, port);
    return port;
  }

  /** Takes a connection at the thread's own port. */
  #enter(socket: Socket, forms: ConnectionForms): void {
    if (this.#options.asksForUser) markOwnUser(socket);
    this.#uses.onConnection();
    this.#silent.enter(socket);
    const verdict = this.#gate.enter(socket);
    if (verdict === 'use') {
      this.balance.enter(socket, 'open');
      forms.enter(socket);
      return;
    }
    tell({ kind: 'turned-away' });
    this.closeIdle();
    this.#silent.makeRoom();
    if (verdict === 'drop') socket.destroy();
    else forms.enter(socket, true);
  }

  #clientOf(socket: Socket): MainPortClient | undefined {
    const client = this.#clients.get((socket as { _parent?: object | null })._parent ?? socket);
    return client && 'encrypted' in socket ? { ...client, encrypted: true } : client;
  }

  /** @param lend gives the connection to `node:http` */
  #readPlain(socket: Socket, rules: PortRules, lend: () => void, isUsed: boolean): void {
    const { nowMs, onRequest } = this.#uses;
    const client = this.#clientOf(socket);
    const isOwnUser = isOfOwnUser(socket);
    const uses: ConnectionUses = {
      headersTimeoutMs: this.#options.headersTimeoutMs,
      timedOut: rules.timedOut,
      nowMs,
      keepsAlive: () => !this.#isClosing,
      onRequest: ({ method, target, headers }, response) => {
        if (this.#dismisses(socket)) connection.dismiss();
        onRequest({ head: { method, target, headers, isOwnUser }, response, client, rules });
      },
      onOther: () => {
        this.#plain.delete(connection);
        lend();
      },
      onClose: () => {
        this.#plain.delete(connection);
      },
    };
    const connection = new PlainConnection(socket, uses, isUsed);
    this.#plain.add(connection);
    if (!isUsed) return;
    // The checks have stopped if this was the only connection.
    this.#uses.onConnection();
    if (this.#isClosing) connection.closeIfIdle();
  }

  /** Takes a request that `node:http` has read. */
  #takeOther(
    request: IncomingMessage,
    response: ServerResponse,
    rules: PortRules,
    isAsked: boolean,
  ): void {
    const { method = '', url = '', rawHeaders, socket } = request;
    if (!this.#gate.admits(socket)) {
      const { tooMany } = this.#options;
      request.resume();
      socket.end(method === 'HEAD' ? tooMany.slice(0, tooMany.indexOf('\r\n\r\n') + 4) : tooMany);
      socket.destroySoon();
      return;
    }
    if (this.#isClosing || this.#dismisses(socket)) response.shouldKeepAlive = false;
    // An error closes the connection, and whoever writes the response listens for that.
    response.on('error', () => undefined);
    if (!response.socket) closeWithSocket(response, socket);
    const head = { method, target: url, headers: rawHeaders, isOwnUser: isOfOwnUser(socket) };
    const body = hasBody(request) ? request : undefined;
    this.#uses.onRequest({ head, body, response, isAsked, client: this.#clientOf(socket), rules });
  }

  /** The bytes of a relayed connection pass the main thread, and those of its client's next one need not. */
  #dismisses(socket: Socket): boolean {
    return socket instanceof RelayedSocket || this.balance.dismisses(socket);
  }

  closeIdle(): void {
    for (const { server } of this.#ports.values()) server.closeIdleConnections();
    for (const connection of this.#plain) connection.closeIfIdle();
  }
}

/** Responds to a request that cannot be read. */
function refuseUnread(
  { code }: NodeJS.ErrnoException,
  socket: UnreadClient,
  rules: PortRules,
): void {
  if (code === 'ECONNRESET') socket.destroy();
  else if (code === 'ERR_HTTP_REQUEST_TIMEOUT') sendLastResponse(socket, rules.timedOut);
  else if (code === 'HPE_INVALID_URL') sendLastResponse(socket, rules.badTarget);
  else
    sendLastResponse(socket, code === 'HPE_HEADER_OVERFLOW' ? rules.headTooLarge : rules.notHttp);
}

const queuedResponses = new WeakMap<Socket, Set<ServerResponse>>();

/** Node does not close a response that still waits behind another one when its connection ends. */
function closeWithSocket(response: ServerResponse, socket: Socket): void {
  const queued = queuedResponses.get(socket) ?? new Set();
  if (!queuedResponses.has(socket)) {
    queuedResponses.set(socket, queued);
    socket.once('close', () => {
      for (const each of queued) each.emit('close');
    });
  }
  queued.add(response);
  response.once('socket', () => queued.delete(response));
}

function hasBody({ headers }: IncomingMessage): boolean {
  const length = headers['content-length'];
  return headers['transfer-encoding'] !== undefined || (length !== undefined && length !== '0');
}
