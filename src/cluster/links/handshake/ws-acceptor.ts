/**
 * Accepts WebSocket upgrades from other peers. A refused caller gets a plain HTTP response with the
 * reason, and its socket is closed. Nothing is stored about a caller that has not proved itself.
 */
import { type KeyObject, randomBytes } from 'node:crypto';
import { type IncomingMessage, type Server, STATUS_CODES } from 'node:http';
import type { Duplex } from 'node:stream';
import { TLSSocket } from 'node:tls';
import { WebSocketServer } from 'ws';
import type { ClusterId } from '../../../base/ids.ts';
import { isOfOwnUser } from '../../../base/net/own-user.ts';
import {
  ChallengeBook,
  acceptorProof,
  diallerProof,
  findSecret,
  sessionKeys,
  type Transcript,
} from './proof.ts';
import {
  challengeHeaders,
  type HeaderValues,
  NO_CLUSTER,
  PEER_PATH,
  readUpgradeRequest,
  REFUSED_HEADER,
  SUBPROTOCOL,
  type UpgradeRequest,
  welcomeHeaders,
} from './headers.ts';
import { type RefusalReason, REFUSALS } from '../../refusal.ts';
import { FrameSeal } from '../frames/seal.ts';
import type { CallerScreen, Hello, RemotePeer } from '../frames/wire.ts';
import { WsWire } from '../frames/ws-wire.ts';
import type { WsDiallerOptions } from './ws-dialler.ts';

export interface WsAcceptorOptions extends WsDiallerOptions {
  readonly self: RemotePeer;
  readonly clusterId: () => ClusterId | undefined;
  readonly admission: CallerScreen;
}

/** The secret that the caller has proved; undefined when no secret is configured. */
type Proved =
  | { readonly secret: undefined }
  | { readonly secret: KeyObject; readonly transcript: Transcript };

type Judgement =
  | { readonly kind: 'welcome'; readonly asked: UpgradeRequest; readonly proved: Proved }
  | { readonly kind: 'challenge' }
  | { readonly kind: 'refuse'; readonly reason: RefusalReason; readonly hello?: Hello };

export class WsAcceptor {
  readonly #options: WsAcceptorOptions;
  readonly #challenges: ChallengeBook;
  readonly #webSockets: WebSocketServer;
  /** Extra headers of the 101 response that is being written. */
  readonly #welcomes = new WeakMap<IncomingMessage, HeaderValues>();
  readonly #detach = new Set<() => void>();

  constructor(options: WsAcceptorOptions) {
    this.#options = options;
    this.#challenges = new ChallengeBook({
      key: randomBytes(32),
      clock: options.clock,
      lifeMs: options.limits.challengeMaxMs,
      createNonce: () => randomBytes(24).toString('base64url'),
    });
    this.#webSockets = new WebSocketServer({
      noServer: true,
      clientTracking: false,
      perMessageDeflate: false,
      maxPayload: options.limits.frameMaxBytes,
      autoPong: false,
      handleProtocols: () => SUBPROTOCOL,
    });
    this.#webSockets.on('headers', (lines, request) => {
      const headers = this.#welcomes.get(request) ?? {};
      for (const [name, value] of Object.entries(headers)) lines.push(`${name}: ${value}`);
    });
  }

  /**
   * Handles the upgrade requests of a server; requests for other paths are left to its other
   * listeners.
   */
  attach(server: Server): void {
    const onUpgrade = (request: IncomingMessage, socket: Duplex, head: Buffer): void => {
      if (this.handleUpgrade(request, socket, head)) return;
      // Why: without another listener nothing would ever close this socket.
      if (server.listenerCount('upgrade') === 1) sendProblem(socket, 404, {}, 'no such path');
    };
    server.on('upgrade', onUpgrade);
    this.#detach.add(() => server.off('upgrade', onUpgrade));
  }

  detach(): void {
    for (const detach of this.#detach) detach();
    this.#detach.clear();
  }

  /** Returns false when the path is not the peer path; the socket is then untouched. */
  handleUpgrade(request: IncomingMessage, socket: Duplex, head: Buffer): boolean {
    if (request.url?.split('?', 1)[0] !== PEER_PATH) return false;
    socket.on('error', ignore);
    if (this.#options.markOwnUser && isOfOwnUser(request.socket) === undefined) {
      // The caller had given up before its connection was accepted.
      socket.destroy();
      return true;
    }
    const judgement = this.#judge(request);
    switch (judgement.kind) {
      case 'welcome':
        this.#welcome(request, socket, head, judgement);
        break;
      case 'challenge':
        this.#challenge(socket);
        break;
      case 'refuse':
        this.#options.admission.refused(judgement.hello, judgement.reason);
        refuse(socket, judgement.reason);
        break;
    }
    return true;
  }

  #judge(request: IncomingMessage): Judgement {
    const { admission } = this.#options;
    if (request.headers.origin !== undefined) return { kind: 'refuse', reason: 'browser_origin' };
    if (this.#options.markOwnUser && !isOfOwnUser(request.socket)) {
      return { kind: 'refuse', reason: 'other_user' };
    }
    if (!offeredProtocols(request).includes(SUBPROTOCOL)) {
      return { kind: 'refuse', reason: 'protocol_version' };
    }
    if (this.#options.tls?.isRequired === true && !this.#hasTls(request)) {
      return { kind: 'refuse', reason: 'certificate_required' };
    }
    const asked = readUpgradeRequest(request.headers);
    if (!asked) return { kind: 'refuse', reason: 'malformed_handshake' };
    const { hello } = asked;
    const misplaced = admission.screen(hello);
    if (misplaced !== undefined) return { kind: 'refuse', reason: misplaced, hello };
    const proved = this.#authenticate(asked);
    if (proved === undefined) return { kind: 'challenge' };
    if (typeof proved === 'string') return { kind: 'refuse', reason: proved, hello };
    const unwanted = admission.admit(hello);
    if (unwanted !== undefined) return { kind: 'refuse', reason: unwanted, hello };
    return { kind: 'welcome', asked, proved };
  }

  /** Whether the caller uses TLS and has shown a certificate, if this peer verifies others. */
  #hasTls({ socket }: IncomingMessage): boolean {
    const { tls } = this.#options;
    if (!(socket instanceof TLSSocket)) return false;
    // Node calls every resumed session of TLS 1.3 authorized, also one that began without a certificate.
    return tls?.files.caFile === '' || (socket.authorized && !!socket.getPeerX509Certificate());
  }

  /** Returns undefined when the caller must first respond to a challenge. */
  #authenticate({
    hello,
    nonce,
    knowsSecret,
    challengeResponse,
  }: UpgradeRequest): Proved | RefusalReason | undefined {
    const { secrets, isSecretOptional, self, clusterId } = this.#options;
    const hasNoSecret = knowsSecret !== true && !challengeResponse;
    if (secrets.length === 0 || (isSecretOptional && hasNoSecret)) return { secret: undefined };
    if (!challengeResponse) return undefined;
    const { challenge, proofs } = challengeResponse;
    const state = this.#challenges.check(challenge);
    if (state !== 'valid') return state === 'used' ? 'replayed' : 'challenge_expired';
    const said = { hello, nonce, challenge, acceptorId: self.id };
    const transcript = { ...said, clusterId: clusterId() ?? NO_CLUSTER };
    const secret = findSecret(secrets, proofs, (key) => diallerProof(key, transcript));
    if (!secret) {
      // This peer may have entered a cluster since it sent the challenge.
      const earlier = { ...said, clusterId: NO_CLUSTER };
      const isRight = findSecret(secrets, proofs, (key) => diallerProof(key, earlier));
      return isRight ? 'challenge_expired' : 'wrong_secret';
    }
    return this.#challenges.use(challenge) ? { secret, transcript } : 'overloaded';
  }

  #challenge(socket: Duplex): void {
    const { self, clusterId } = this.#options;
    const cluster = clusterId() ?? NO_CLUSTER;
    const challenged = { challenge: this.#challenges.issue(), acceptorId: self.id };
    const headers = {
      'www-authenticate': 'Ringload-HMAC-SHA256',
      ...challengeHeaders({ ...challenged, clusterId: cluster }),
    };
    sendProblem(socket, 401, headers, 'prove that you know the secret of the cluster');
  }

  #welcome(
    request: IncomingMessage,
    socket: Duplex,
    head: Buffer,
    { asked, proved }: Judgement & { readonly kind: 'welcome' },
  ): void {
    const { self, clusterId, limits, counters, clock, sockets, admission } = this.#options;
    const cluster = clusterId() ?? NO_CLUSTER;
    const keys = proved.secret && sessionKeys(proved.secret, proved.transcript, self);
    const proof = proved.secret && acceptorProof(proved.secret, proved.transcript, self);
    this.#welcomes.set(request, welcomeHeaders({ remote: self, clusterId: cluster, proof }));
    this.#webSockets.handleUpgrade(request, socket, head, (webSocket) => {
      socket.off('error', ignore);
      sockets.add(webSocket);
      const seal = keys && new FrameSeal({ send: keys.fromAcceptor, receive: keys.fromDialler });
      const usesTls = this.#hasTls(request);
      const wire = new WsWire({ socket: webSocket, seal, limits, counters, clock, usesTls });
      admission.accept(asked.hello, wire);
    });
  }
}

function offeredProtocols(request: IncomingMessage): readonly string[] {
  const header = request.headers['sec-websocket-protocol'] ?? '';
  return header.split(',').map((name) => name.trim());
}

function refuse(socket: Duplex, reason: RefusalReason): void {
  const { httpStatus, meaning } = REFUSALS[reason];
  sendProblem(socket, httpStatus, { [REFUSED_HEADER]: reason }, meaning);
}

/** Sends a complete HTTP response with problem details, then closes the socket. */
function sendProblem(socket: Duplex, status: number, headers: HeaderValues, detail: string): void {
  const title = STATUS_CODES[status] ?? 'Error';
  const body = JSON.stringify({ type: 'about:blank', title, status, detail });
  const lines = [
    `HTTP/1.1 ${status} ${title}`,
    'Connection: close',
    'Content-Type: application/problem+json',
    `Content-Length: ${Buffer.byteLength(body)}`,
    ...Object.entries(headers).map(([name, value]) => `${name}: ${value}`),
  ];
  socket.once('finish', () => {
    socket.destroy();
  });
  socket.end(`${lines.join('\r\n')}\r\n\r\n${body}`);
}

function ignore(): void {
  // Why: the socket closes by itself, but an `error` event without a listener would end the
  // process.
}
