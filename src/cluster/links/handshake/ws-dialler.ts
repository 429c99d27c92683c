/**
 * Dials peers: sends one or two upgrade requests, checks the responses, and reports every failure as
 * one of two errors. `peer_refused` means that a peer refused this one, or that the response did not
 * come from the expected kind of peer; every other failure is `peer_unreachable`.
 */
import { randomBytes, type KeyObject } from 'node:crypto';
import type { IncomingMessage } from 'node:http';
import type { Socket } from 'node:net';
import { connect, type TLSSocket } from 'node:tls';
import { WebSocket } from 'ws';
import type { Clock } from '../../../base/clock.ts';
import type { RingloadError } from '../../../base/errors.ts';
import type { Logger } from '../../../base/logger.ts';
import { isWithinHost } from '../../../base/connection-ends.ts';
import { isOfOwnUser } from '../../../base/net/own-user.ts';
import type { TlsPort } from '../../../base/tls-files.ts';
import { peerOptions } from '../../../base/tls/certificates.ts';
import type { PeerCounters } from '../counters.ts';
import { FrameSeal } from '../frames/seal.ts';
import type { Dial, Dialler, DialListener, DialRequest } from '../frames/wire.ts';
import { WsWire } from '../frames/ws-wire.ts';
import type { PeerLimits } from '../limits.ts';
import {
  PEER_PATH,
  readChallenge,
  readWelcome,
  REFUSED_HEADER,
  SUBPROTOCOL,
  upgradeRequestHeaders,
  type Challenge,
  type UpgradeRequest,
  type Welcome,
} from './headers.ts';
import { acceptorProof, diallerProof, findSecret, sessionKeys, type Transcript } from './proof.ts';
import { isRefusalReason, refusedError, unreachable, type RefusalReason } from '../../refusal.ts';
import { withoutBrackets } from '../../../base/text/host-port.ts';

export interface WsDiallerOptions {
  readonly secrets: readonly KeyObject[];
  /** Peers that know no secret are accepted, too. */
  readonly isSecretOptional: boolean;
  /**
   * Present: only peers of this user or of root may call, and no peer of another user of this host is called.
   * The port marks the connections that it accepts.
   */
  readonly markOwnUser?: ((socket: Socket) => void) | undefined;
  readonly clock: Clock;
  readonly limits: PeerLimits;
  readonly counters: PeerCounters;
  readonly sockets: SocketSet;
  readonly logger: Logger;
  /** Undefined: links run without TLS. */
  readonly tls: TlsPort | undefined;
}

/** A connection that broke says nothing about TLS. */
const BROKEN: ReadonlySet<string> = new Set(['ECONNRESET', 'EPIPE', 'ETIMEDOUT', 'ECONNABORTED']);

export class WsDialler implements Dialler {
  readonly #options: WsDiallerOptions;
  /** Links that run without TLS, as far as they are logged. */
  readonly #reported = new Set<string>();

  constructor(options: WsDiallerOptions) {
    this.#options = options;
  }

  dial(request: DialRequest, listener: DialListener): Dial {
    const attempt = new DialAttempt(this.#options, request, listener, (reason) => {
      this.#tellPlain(request.address, reason);
    });
    attempt.start();
    return attempt;
  }

  #tellPlain(address: string, reason: string): void {
    const name = `${address} ${reason}`;
    if (this.#reported.has(name)) return;
    this.#reported.add(name);
    this.#options.logger.warn('connecting to a peer without TLS', { address, reason });
  }
}

class DialAttempt implements Dial {
  readonly #options: WsDiallerOptions;
  readonly #request: DialRequest;
  readonly #listener: DialListener;
  readonly #nonce = randomBytes(24).toString('base64url');
  readonly #timer;
  readonly #onPlain: (reason: string) => void;
  #usesTls: boolean;
  /** Connected, and not yet secure. */
  #isShakingHands = false;
  #socket: WebSocket | undefined;
  #settled = false;

  /** @param onPlain called when the other peer does not take TLS as this one offers it. */
  constructor(
    options: WsDiallerOptions,
    request: DialRequest,
    listener: DialListener,
    onPlain: (reason: string) => void,
  ) {
    this.#options = options;
    this.#onPlain = onPlain;
    this.#usesTls = options.tls !== undefined;
    this.#request = request;
    this.#listener = listener;
    const dialTimeoutMs = options.limits.dialTimeoutMs + Math.round(request.graceMs ?? 0);
    this.#timer = options.clock.setTimer(dialTimeoutMs, () => {
      this.#unreachable(`no answer within ${dialTimeoutMs} ms`);
    });
  }

  /** Sends the first upgrade request, which is enough when the cluster has no secret. */
  start(): void {
    const { hello } = this.#request;
    const knowsSecret = this.#options.secrets.length > 0;
    this.#upgrade(
      { hello, nonce: this.#nonce, knowsSecret, challengeResponse: undefined },
      undefined,
    );
  }

  abort(): void {
    if (this.#settle()) this.#socket?.terminate();
  }

  #upgrade(asked: UpgradeRequest, transcript: Transcript | undefined): void {
    const socket = this.#openSocket(asked);
    if (!socket) return;
    this.#socket = socket;
    this.#options.sockets.add(socket);
    let welcomed: Welcome | undefined;
    socket.on('upgrade', (response) => {
      welcomed = readWelcome(response.headers);
      if (!welcomed) this.#refuse('not_a_peer');
      else this.#checkUser(response.socket);
    });
    socket.on('unexpected-response', (_request, response) => {
      this.#onResponse(response, transcript);
      socket.terminate();
    });
    socket.on('error', (error) => {
      // A socket that this side has ended reports an error too.
      if (this.#socket === socket && !this.#settled) this.#failed(error);
    });
    socket.once('open', () => {
      if (welcomed) this.#opened(socket, welcomed, transcript);
    });
  }

  #openSocket(asked: UpgradeRequest): WebSocket | undefined {
    const { limits } = this.#options;
    try {
      const url = new URL(`${this.#usesTls ? 'wss' : 'ws'}://${this.#request.address}${PEER_PATH}`);
      return new WebSocket(url, [SUBPROTOCOL], {
        headers: upgradeRequestHeaders(asked),
        perMessageDeflate: false,
        maxPayload: limits.frameMaxBytes,
        followRedirects: false,
        autoPong: false,
        ...(this.#usesTls && { createConnection: () => this.#connect(url) }),
      });
    } catch (error) {
      queueMicrotask(() => {
        this.#unreachable(error instanceof Error ? error.message : 'the address is malformed');
      });
      return undefined;
    }
  }

  /** Any user can listen at a free port, and the cluster that a peer joins tells it which stores to open. */
  #checkUser(socket: Socket): void {
    const { markOwnUser } = this.#options;
    // A socket without an address has been reset, and may still hold what was sent before.
    if (!markOwnUser || (socket.remoteAddress !== undefined && !isWithinHost(socket))) return;
    markOwnUser(socket);
    const isOwnUser = isOfOwnUser(socket);
    if (isOwnUser === undefined) this.#unreachable('it has closed the connection');
    else if (!isOwnUser) this.#refuse('other_user');
  }

  #connect({ hostname, port }: URL): TLSSocket {
    const host = withoutBrackets(hostname);
    const files = this.#options.tls?.files;
    const socket = connect({
      host,
      port: Number(port || 443),
      ...(files && peerOptions(files, host)),
    });
    socket.once('connect', () => (this.#isShakingHands = true));
    socket.once('secureConnect', () => (this.#isShakingHands = false));
    return socket;
  }

  /**
   * Handles any response but 101: a challenge, a refusal, or a response from another kind of server.
   */
  #onResponse(response: IncomingMessage, transcript: Transcript | undefined): void {
    const challenged = readChallenge(response.headers);
    const reason = response.headers[REFUSED_HEADER];
    if (response.statusCode === 401 && challenged && !transcript) this.#prove(challenged);
    else if (typeof reason === 'string' && isRefusalReason(reason)) this.#refuse(reason);
    else if ((response.statusCode ?? 0) >= 500) {
      this.#unreachable(`answered ${String(response.statusCode)}`);
    } else this.#refuse('not_a_peer');
  }

  #prove({ challenge, acceptorId, clusterId }: Challenge): void {
    const { hello } = this.#request;
    const { secrets } = this.#options;
    if (hello.targetId !== undefined && hello.targetId !== acceptorId) this.#refuse('wrong_target');
    else if (hello.clusterId !== undefined && hello.clusterId !== clusterId) {
      this.#refuse('other_cluster');
    } else if (secrets.length === 0) this.#refuse('secret_required');
    else {
      const transcript = { hello, nonce: this.#nonce, challenge, acceptorId, clusterId };
      const proofs = secrets.map((secret) => diallerProof(secret, transcript));
      const challengeResponse = { challenge, proofs };
      this.#upgrade(
        { hello, nonce: this.#nonce, knowsSecret: true, challengeResponse },
        transcript,
      );
    }
  }

  #opened(socket: WebSocket, welcomed: Welcome, transcript: Transcript | undefined): void {
    const { hello } = this.#request;
    const { secrets, isSecretOptional, limits, counters, clock } = this.#options;
    const secret = transcript && secretOf(secrets, welcomed, transcript);
    let refusal: RefusalReason | undefined;
    if (hello.targetId !== undefined && hello.targetId !== welcomed.remote.id) {
      refusal = 'wrong_target';
    } else if (hello.clusterId !== undefined && hello.clusterId !== welcomed.clusterId) {
      refusal = 'other_cluster';
    } else if (secrets.length > 0 && !secret && (transcript || !isSecretOptional)) {
      refusal = 'wrong_secret';
    }
    if (refusal !== undefined) {
      this.#refuse(refusal);
      return;
    }
    if (!this.#settle()) return;
    const keys = transcript && secret && sessionKeys(secret, transcript, welcomed.remote);
    const seal = keys && new FrameSeal({ send: keys.fromDialler, receive: keys.fromAcceptor });
    const usesTls = this.#usesTls;
    const wire = new WsWire({ socket, seal, limits, counters, clock, usesTls });
    this.#listener.onOpen(welcomed.remote, wire);
  }

  #failed(error: NodeJS.ErrnoException): void {
    const isRefusedTls = this.#isShakingHands && !BROKEN.has(error.code ?? '');
    if (isRefusedTls && this.#options.tls?.isRequired === false) {
      this.#onPlain(error.code ?? error.message);
      this.#isShakingHands = false;
      this.#usesTls = false;
      this.start();
    } else if (error.code?.startsWith('HPE_') === true) this.#refuse('not_a_peer');
    else if (error.message.includes('subprotocol')) this.#refuse('protocol_version');
    else this.#unreachable(error.code ?? error.message);
  }

  #refuse(reason: RefusalReason): void {
    this.#fail(refusedError(reason, this.#request.address));
  }

  #unreachable(why: string): void {
    this.#fail(unreachable(this.#request.address, why));
  }

  #fail(error: RingloadError): void {
    if (!this.#settle()) return;
    this.#socket?.terminate();
    this.#listener.onFailure(error);
  }

  #settle(): boolean {
    if (this.#settled) return false;
    this.#settled = true;
    this.#timer.cancel();
    return true;
  }
}

/**
 * Returns the secret that the other side has proved; undefined when it proved none that this peer
 * knows.
 */
function secretOf(
  secrets: readonly KeyObject[],
  { remote, clusterId, proof }: Welcome,
  transcript: Transcript,
): KeyObject | undefined {
  if (proof === undefined || remote.id !== transcript.acceptorId) return undefined;
  if (clusterId !== transcript.clusterId) return undefined;
  return findSecret(secrets, [proof], (secret) => acceptorProof(secret, transcript, remote));
}

/** The open WebSockets of a peer. On close, the peer waits until the last one is gone. */
export class SocketSet {
  readonly #sockets = new Set<WebSocket>();
  #onEmpty: (() => void) | undefined;

  add(socket: WebSocket): void {
    this.#sockets.add(socket);
    socket.once('close', () => {
      this.#sockets.delete(socket);
      if (this.#sockets.size === 0) this.#onEmpty?.();
    });
  }

  /**
   * Resolves when no socket is open. Close all sockets first; each then ends within a bounded time.
   */
  async drained(): Promise<void> {
    if (this.#sockets.size === 0) return;
    await new Promise<void>((resolve) => {
      this.#onEmpty = resolve;
    });
  }
}
