/**
 * The REST port. Answers requests while the peer is still starting, and refuses connections when
 * there are too many.
 */
import { createServer, IncomingMessage, type Server, type ServerResponse } from 'node:http';
import type { Socket } from 'node:net';
import { DescriptorGate } from '../../base/descriptors.ts';
import { SILENT_MAX_MS, SilentClients } from '../../base/http/closing.ts';
import type { TlsPort } from '../../base/tls-files.ts';
import type { HttpConfig } from '../../config/schema/schema.ts';
import { ConsoleFiles, isForConsole } from '../../http/console.ts';
import {
  answerClientError,
  answerTooMany,
  answerWhileStarting,
  portRules,
  tooManyText,
  SERVER_OPTIONS,
} from '../../http/server.ts';
import type { ClientServer } from '../../serve/io/client-server.ts';
import { Handover, httpReaderOf } from '../../serve/io/handover.ts';
import { ConnectionForms } from '../../tls/connection-forms.ts';
import type { DescriptorShares } from './descriptor-shares.ts';

type Answer = (request: IncomingMessage, response: ServerResponse) => void;

/** Longest time between two checks for requests that exceed their time limit. */
const LOOK_MAX_MS = 1000;

export interface RestPortOptions {
  readonly http: HttpConfig;
  readonly descriptors: DescriptorShares;
  /** Absent: connections without TLS only. */
  readonly tls?: TlsPort | undefined;
  /** Called for each refused connection. */
  readonly onRefused: () => void;
}

/**
 * Node gives every request with an `Upgrade` field to the listener for links. Only those for a WebSocket
 * belong there: Java's client and `curl --http2` offer HTTP/2 with ordinary requests.
 */
class RestRequest extends IncomingMessage {
  declare private offersUpgrade: boolean | null;

  get upgrade(): boolean {
    // CONNECT has no such field.
    return this.offersUpgrade === true && /^websocket$/i.test(this.headers.upgrade ?? 'websocket');
  }

  set upgrade(offersUpgrade: boolean | null) {
    this.offersUpgrade = offersUpgrade;
  }
}

export class RestPort {
  readonly server: Server;
  readonly #handover: Handover;
  #threads: ClientServer | undefined;
  /** The build puts them there. */
  readonly #console = new ConsoleFiles(new URL('../web/', import.meta.url));
  #answer: Answer = (request, response) => {
    answerWhileStarting(request, response);
  };

  constructor({ http, descriptors, tls, onRefused }: RestPortOptions) {
    this.server = createServer({
      ...SERVER_OPTIONS,
      IncomingMessage: RestRequest,
      headersTimeout: http.headersTimeoutMs,
      requestTimeout: http.requestTimeoutMs,
      // Why: by default Node checks only every 30 s, so shorter time limits would have no effect.
      connectionsCheckingInterval: Math.min(LOOK_MAX_MS, Math.ceil(http.headersTimeoutMs / 4)),
    });
    this.server.on('clientError', answerClientError);
    const { clientGate } = descriptors;
    const gate = new DescriptorGate(clientGate, () => this.#threads?.guestCount ?? 0);
    const rules = portRules([
      '/v1/files?',
      '/v1/files/content',
      '/v1/files/batch',
      '/v1/writes',
      '/hf/',
    ]);
    const handover = (this.#handover = new Handover(this.server, {
      name: 'rest',
      rules,
    }));
    const turnAway = (socket: Socket): void => {
      // Why the socket is destroyed immediately: its descriptor is needed, and the client still
      // receives the answer written first.
      socket.write(tooManyText(gate.reason));
      socket.destroy();
    };
    // Why silent clients get an answer too: a connection that seems silent may have sent a request
    // that was not read yet.
    const silent = new SilentClients(
      clientGate.maxCount ?? Infinity,
      () => performance.now(),
      turnAway,
    );
    const readAsHttp = httpReaderOf(this.server);
    const use = (socket: Socket, isRefused: boolean): void => {
      if (isRefused) gate.refuse(socket);
      readAsHttp(socket);
      // Links between peers also connect here; their timer is cleared at the upgrade.
      if (isRefused) socket.setTimeout(SILENT_MAX_MS);
      else handover.watch(socket);
    };
    const forms = new ConnectionForms(tls, use, 'clients and peers');
    forms.takeHandshake = (socket, bytes) => handover.takeHandshake(socket, bytes);
    this.server.on('connection', (socket) => {
      silent.enter(socket);
      const verdict = gate.enter(socket);
      if (verdict === 'use') {
        forms.enter(socket);
        return;
      }
      onRefused();
      this.server.closeIdleConnections();
      this.#threads?.closeIdle();
      silent.makeRoom();
      if (verdict === 'refuse') {
        forms.enter(socket, true);
        return;
      }
      readAsHttp(socket);
      turnAway(socket);
    });
    this.server.on('timeout', (socket: Socket) => {
      if (gate.admits(socket) || socket.bytesRead > 0) socket.destroy();
      else turnAway(socket);
    });
    this.server.on('request', (request, response) => {
      if (request.socket.destroyed) return;
      if (!gate.admits(request.socket)) answerTooMany(request, response, gate.reason);
      else if (isForConsole(request)) void this.#answerConsole(request, response);
      else this.#answer(request, response);
    });
  }

  /** Says in every answer why this peer is not a member of a cluster yet. */
  explainWait(reason: string): void {
    const detail = `this peer is not a member of a cluster yet: ${reason}`;
    this.#answer = (request, response) => {
      answerWhileStarting(request, response, detail);
    };
  }

  answerWith(answer: Answer): void {
    this.#answer = answer;
  }

  /** From now on these threads get the connections that ask for files. */
  handTo(threads: ClientServer): void {
    this.#threads = this.#handover.threads = threads;
  }

  /** To be called when the server has closed: the threads carry some of its responses until then. */
  async closeThreads(): Promise<void> {
    await this.#threads?.close();
  }

  async #answerConsole(request: IncomingMessage, response: ServerResponse): Promise<void> {
    if (!(await this.#console.answer(request, response))) this.#answer(request, response);
  }
}
