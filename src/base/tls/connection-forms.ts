/**
 * Takes connections with and without TLS on one port. The first byte tells them apart: a connection
 * with TLS begins with a handshake record (RFC 8446, 5.1), and no HTTP request begins with that byte.
 */
import type { Socket } from 'node:net';
import { createServer, type Server } from 'node:tls';
import type { ErrorCode } from '../errors.ts';
import { KEEP_ALIVE_S, sendLastResponse, SILENT_MAX_MS } from '../http/closing.ts';
import { isWithinHost } from '../connection-ends.ts';
import type { TlsPort } from '../tls-files.ts';
import { type Certificates, certificatesOf, PEER_PROTOCOL } from './certificates.ts';
import { SessionTickets } from './session-tickets.ts';

type Callers = 'clients' | 'peers' | 'clients and peers';

interface TlsServer {
  readonly server: Server;
  readonly certificates: Certificates;
  readonly tickets: SessionTickets;
}

const HANDSHAKE_RECORD = 0x16;
const HANDSHAKE_MAX_MS = 10_000;

/** Other peers read the reason from the header, people from the body. */
const TLS_ONLY = refusal(
  { title: 'Bad Request', status: 400, code: 'peer_refused' },
  'this port takes connections with TLS only: use https',
  'x-ringload-refused: tls_required\r\n',
);
/** To a client that never says a word. */
const TIMED_OUT = refusal(
  { title: 'Request Timeout', status: 408, code: 'deadline_exceeded' },
  'request did not arrive in time',
);

function refusal(
  facts: { readonly title: string; readonly status: number; readonly code: ErrorCode },
  detail: string,
  header = '',
): string {
  const problem = JSON.stringify({ type: 'about:blank', ...facts, detail });
  const { status, title } = facts;
  return `HTTP/1.1 ${status} ${title}\r\nContent-Type: application/problem+json\r\nContent-Length: ${problem.length}\r\n${header}Connection: close\r\n\r\n${problem}`;
}

export class ConnectionForms {
  /** May take a connection away before its handshake. @param bytes the beginning of the handshake */
  takeHandshake: (socket: Socket, bytes: Buffer) => boolean = () => false;
  /** Ends a silent connection above the limit. Its client is not late, so it must not get 408. */
  turnAway = (socket: Socket): void => void socket.destroy();
  readonly #port: TlsPort | undefined;
  readonly #callers: Callers;
  readonly #use: (socket: Socket, isRefused: boolean) => void;
  /** One for the connections that are used, one for those above the limit. */
  readonly #servers = new Map<boolean, TlsServer>();

  /**
   * @param port undefined: there is no TLS, and each connection is used at once.
   * @param use called with each connection that can be read; `isRefused` as given to {@link enter}.
   * @param callers what connects here. Peers are asked for their certificate; where only peers
   *   connect and TLS is required, a connection without a good one is refused.
   */
  constructor(
    port: TlsPort | undefined,
    use: (socket: Socket, isRefused: boolean) => void,
    callers: Callers = 'clients',
  ) {
    this.#port = port;
    this.#use = use;
    this.#callers = callers;
  }

  /** @param isRefused the connection is above the limit of the port */
  enter(socket: Socket, isRefused = false): void {
    const port = this.#port;
    if (!port) {
      this.#use(socket, isRefused);
      return;
    }
    const letGo = (): void => {
      for (const [event, listener] of Object.entries(listeners)) socket.off(event, listener);
    };
    const listeners = {
      data: (bytes: Buffer): void => {
        letGo();
        socket.setTimeout(0);
        if (bytes[0] === HANDSHAKE_RECORD && !isRefused && this.takeHandshake(socket, bytes))
          return;
        socket.pause();
        socket.unshift(bytes);
        if (bytes[0] === HANDSHAKE_RECORD) {
          // A caller that goes away in the middle of the handshake is to leave nothing open.
          socket.allowHalfOpen = false;
          this.#serverOf(port, isRefused).emit('connection', socket);
          return;
        }
        const isSpared = port.sparesOwnHost === true && isWithinHost(socket);
        if (port.isRequired && !isSpared) sendLastResponse(socket, TLS_ONLY);
        else this.#use(socket, isRefused);
        socket.resume();
      },
      end: (): void => void socket.destroy(),
      timeout: (): void => {
        letGo();
        if (isRefused) this.turnAway(socket);
        else sendLastResponse(socket, TIMED_OUT);
        socket.resume();
      },
    };
    // For good: without a listener an error would end the process.
    socket.on('error', () => undefined);
    for (const [event, listener] of Object.entries(listeners)) socket.on(event, listener);
    socket.setTimeout(isRefused ? SILENT_MAX_MS : 1000 * KEEP_ALIVE_S);
  }

  #serverOf({ files, isRequired }: TlsPort, isRefused: boolean): Server {
    const certificates = certificatesOf(files);
    const known = this.#servers.get(isRefused);
    if (known?.certificates === certificates && !known.tickets.haveEnded) return known.server;
    const requestCert = this.#callers !== 'clients' && files.caFile !== '';
    const tickets = new SessionTickets(certificates, requestCert);
    const server = createServer({
      ...contextOf(certificates),
      ...tickets.options,
      handshakeTimeout: HANDSHAKE_MAX_MS,
      ALPNProtocols: ['http/1.1'],
      rejectUnauthorized: this.#callers === 'peers' && isRequired,
    });
    server.on('tlsClientError', (_error, socket) => {
      socket.destroy();
    });
    server.on('secureConnection', (socket) => {
      // Why: after an alert, Node leaves the connection open, though nothing can be sent any more.
      socket.on('error', () => socket.destroy());
      socket.allowHalfOpen = true;
      if (tickets.admit(socket)) this.#use(socket, isRefused);
      else socket.destroy();
    });
    this.#servers.set(isRefused, { server, certificates, tickets });
    return server;
  }
}

/** Whether these bytes begin the TLS handshake of a link. Peers mark theirs. */
export function isLinkHandshake(bytes: Buffer): boolean {
  return bytes.includes(PEER_PROTOCOL);
}

function contextOf({ cert, key, ca }: Certificates): Pick<Certificates, 'cert' | 'key' | 'ca'> {
  return { cert, key, ...(ca !== undefined && { ca }) };
}
