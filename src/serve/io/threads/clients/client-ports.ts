/**
 * The connections of one serving thread, and the requests that arrive on them. The thread listens on one
 * port itself. Connections to the ports of the main thread, its guests, are handed to it.
 *
 * Plain requests are read by `plain-connection.ts`, all others by `node:http`.
 */
import { createServer, type IncomingMessage, type Server, type ServerResponse } from 'node:http';
import { Socket } from 'node:net';
import type { Duplex } from 'node:stream';
import { DescriptorGate } from '../../../../base/descriptors.ts';
import {
  sendLastAnswer,
  SilentClients,
  SocketProgress,
  type UnreadClient,
} from '../../../../base/http/closing.ts';
import { ConnectionForms } from '../../../../tls/connection-forms.ts';
import type { GuestClient, PortRules, RequestHead } from '../../../read-plan.ts';
import { countGuest } from '../../../thread-loads.ts';
import { httpReaderOf } from '../../handover.ts';
import {
  tellMainThread as tell,
  type ClientThreadOptions,
  type HandedConnection,
} from '../thread-messages.ts';
import { KEEP_ALIVE_S, type ClientResponse } from '../http/plain-response.ts';
import { PlainConnection } from '../http/plain-connection.ts';
import { SharedPort } from './shared-port.ts';

/** Longest time between two checks for requests that take too long. */
const CHECK_MAX_MS = 1000;

export interface ClientRequest {
  readonly head: RequestHead;
  readonly body?: IncomingMessage | undefined;
  readonly response: ClientResponse & { readonly isOver?: boolean; readonly closed?: boolean };
  /** Whether the client waits for `100 Continue`. */
  readonly isAsked?: boolean;
  readonly guest: GuestClient | undefined;
  readonly rules: PortRules;
}

interface PortUses {
  readonly nowMs: () => number;
  readonly onConnection: () => void;
  readonly onRequest: (request: ClientRequest) => void;
}

interface Port {
  readonly rules: PortRules;
  readonly server: Server;
  readonly forms: ConnectionForms;
}

export class ClientPorts {
  readonly shared: SharedPort;
  readonly #options: ClientThreadOptions;
  readonly #uses: PortUses;
  readonly #gate: DescriptorGate;
  readonly #silent: SilentClients<Socket>;
  /** By name. That of the thread's own port is empty. */
  readonly #ports = new Map<string, Port>();
  /** By the socket that was handed over; TLS has another socket on top of it. */
  readonly #guests = new WeakMap<object, GuestClient>();
  readonly #plain = new Set<PlainConnection>();
  readonly #sockets = new Set<Socket>();
  readonly #progress = new SocketProgress();
  #isClosing = false;

  constructor(options: ClientThreadOptions, uses: PortUses) {
    this.#options = options;
    this.#uses = uses;
    this.shared = new SharedPort(options);
    this.#gate = new DescriptorGate(options.bounds, () => this.shared.openElsewhere);
    this.#silent = new SilentClients(options.bounds.maxCount ?? Infinity, uses.nowMs, (socket) => {
      socket.destroy();
    });
  }

  get isIdle(): boolean {
    return this.#plain.size === 0;
  }

  /** The main thread is told the port. */
  listen(): void {
    const port = this.#portOf('', this.#options.rules);
    const { server } = port;
    server.on('connection', (socket) => {
      this.#silent.enter(socket);
      this.#enter(socket, port);
    });
    server.on('error', ({ code = '', message }: NodeJS.ErrnoException) => {
      if (!server.listening) tell({ kind: 'deaf', systemCode: code, message });
    });
    this.shared.listen(server, (listening) => {
      tell({ kind: 'listening', ...listening });
    });
  }

  /** The gate of the main thread has admitted the connection, and goes on counting it. */
  adopt({ fd, bytes, guest, rules }: HandedConnection): void {
    const socket = new Socket({ fd, readable: true, writable: true, allowHalfOpen: true });
    socket.unshift(bytes);
    this.#guests.set(socket, guest);
    socket.once('close', () => {
      countGuest(this.#options.place, -1);
    });
    this.#uses.onConnection();
    this.#portOf(guest.port, rules).forms.enter(socket);
  }

  /** To be called several times a second. */
  check(): void {
    const nowMs = this.#uses.nowMs();
    for (const connection of this.#plain) connection.check(nowMs);
    if (this.shared.look(this.#plain)) tell({ kind: 'busy' });
  }

  /** Whether a connection has sent or received bytes since the last call. */
  hasProgressed(): boolean {
    return this.#progress.check(this.#sockets);
  }

  /** Accepts no connection, and ends each open one after its response. */
  close(): void {
    this.#isClosing = true;
    this.#ports.get('')?.server.close();
    this.closeIdle();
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
      keepAliveTimeout: 1000 * KEEP_ALIVE_S,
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
    const forms = new ConnectionForms(tls, (socket, isRefused) => {
      if (isRefused) {
        this.#gate.refuse(socket);
        readAsHttp(socket);
      } else this.#readPlain(socket, rules, readAsHttp);
    });
    const port = { rules, server, forms };
    this.#ports.set(name, port);
    return port;
  }

  #enter(socket: Socket, { forms }: Port): void {
    this.#uses.onConnection();
    const verdict = this.#gate.enter(socket);
    if (verdict === 'use') {
      this.shared.enter(socket);
      forms.enter(socket);
      return;
    }
    tell({ kind: 'turned-away' });
    this.closeIdle();
    this.#silent.makeRoom();
    if (verdict === 'drop') socket.destroy();
    else forms.enter(socket, true);
  }

  #guestOf(socket: Socket): GuestClient | undefined {
    return this.#guests.get((socket as { _parent?: object | null })._parent ?? socket);
  }

  #readPlain(socket: Socket, rules: PortRules, readAsHttp: (socket: Socket) => void): void {
    const { nowMs, onRequest } = this.#uses;
    const guest = this.#guestOf(socket);
    this.#sockets.add(socket);
    socket.once('close', () => this.#sockets.delete(socket));
    const connection: PlainConnection = new PlainConnection(socket, {
      headersTimeoutMs: this.#options.headersTimeoutMs,
      timedOut: rules.timedOut,
      nowMs,
      keepsAlive: () => !this.#isClosing,
      onRequest: (head, response) => {
        onRequest({ head, response, guest, rules });
      },
      onOther: () => {
        this.#plain.delete(connection);
        readAsHttp(socket);
      },
      onClose: () => {
        this.#plain.delete(connection);
      },
    });
    this.#plain.add(connection);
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
    if (this.#isClosing) response.shouldKeepAlive = false;
    // An error closes the connection, and whoever writes the response listens for that.
    response.on('error', () => undefined);
    if (!response.socket) closeWithSocket(response, socket);
    const head = { method, target: url, headers: rawHeaders };
    const body = hasBody(request) ? request : undefined;
    this.#uses.onRequest({ head, body, response, isAsked, guest: this.#guestOf(socket), rules });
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
  else if (code === 'ERR_HTTP_REQUEST_TIMEOUT') sendLastAnswer(socket, rules.timedOut);
  else if (code === 'HPE_INVALID_URL') sendLastAnswer(socket, rules.badTarget);
  else sendLastAnswer(socket, code === 'HPE_HEADER_OVERFLOW' ? rules.headTooLarge : rules.notHttp);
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
