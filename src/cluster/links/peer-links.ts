/**
 * The links of one peer to all others: sends requests and messages, and decides which callers may
 * connect. Works without sockets, so the same code runs in memory and in virtual time.
 *
 * Invariant: for each peer that needs a dial (`peer-slot.ts`), one is under way or planned.
 */
import type { Clock } from '../../base/clock.ts';
import { RingloadError, toRingloadError } from '../../base/errors.ts';
import { type ClusterId, type PeerId, isGuestId } from '../../base/ids.ts';
import { invariant } from '../../base/invariant.ts';
import type { Logger } from '../../base/logger.ts';
import type { Random } from '../../base/random.ts';
import { CallLinks, type Reach } from './sessions/call-links.ts';
import { countRefusal, type PeerCounters } from './counters.ts';
import { isFrameType } from './frames/frame.ts';
import type { PeerLimits } from './limits.ts';
import { LinkDialler } from './sessions/link-dialler.ts';
import { IDLE_OFFER, offerIdleLinks, takeOffer } from './sessions/idle-links.ts';
import { LinkTable } from './sessions/link-table.ts';
import {
  diagnosisOf,
  isReachable,
  type LinkDiagnosis,
  type PeerSlot,
} from './sessions/peer-slot.ts';
import { RELAY, Relays } from './sessions/relays.ts';
import type {
  LinkChange,
  LinkStatus,
  LinkTarget,
  PeerIdentity,
  PeerNetwork,
} from '../peer-network.ts';
import type { MessageHandler, RequestHandler } from '../../base/calls/peer-call.ts';
import { refusalOf, unreachable, type RefusalReason } from '../refusal.ts';
import { overloaded, type SessionContext } from './sessions/session-context.ts';
import type { CallerScreen, Dialler, Hello, Wire } from './frames/wire.ts';

export interface PeerLinksOptions {
  readonly identity: PeerIdentity;
  /** Random for each process. */
  readonly instance: string;
  /** Undefined until this peer has joined. */
  readonly clusterId: () => ClusterId | undefined;
  /** Whether the cluster knows a peer; only members get a lasting link. */
  readonly isMember: (id: PeerId) => boolean;
  /** Request types that a caller may use before it is a member. */
  readonly joinRequestTypes: readonly string[];
  readonly clock: Clock;
  readonly random: Random;
  readonly logger: Logger;
  readonly limits: PeerLimits;
  readonly counters: PeerCounters;
  readonly dialler: Dialler;
  /** Whether a peer takes TLS, as long as no link has shown it. Default false. */
  readonly expectsTls?: boolean;
}

export class PeerLinks implements PeerNetwork, CallerScreen {
  readonly #options: PeerLinksOptions;
  readonly #self: PeerId;
  readonly #context: SessionContext;
  readonly #requestHandlers = new Map<string, RequestHandler>();
  readonly #messageHandlers = new Map<string, MessageHandler>();
  readonly instance: string;
  readonly #links: LinkTable;
  readonly #dialling: LinkDialler;
  readonly #calls: CallLinks;
  readonly #relays: Relays;
  /** Peers and types of messages that were too large, as far as they are logged. */
  readonly #tooLarge = new Set<string>();
  #dialCount = 0;
  #closed = false;

  constructor(options: PeerLinksOptions) {
    this.#options = options;
    this.#self = options.identity.id;
    this.instance = options.instance;
    this.#context = {
      clock: options.clock,
      limits: options.limits,
      counters: options.counters,
      requestHandlers: this.#requestHandlers,
      messageHandlers: this.#messageHandlers,
      onHandlerFault: (from, type, error) => {
        options.logger.error('handler failed', {
          from,
          type,
          error: toRingloadError(error).message,
        });
      },
    };
    this.#links = new LinkTable({
      self: this.#self,
      context: this.#context,
      logger: options.logger,
      expectsTls: options.expectsTls ?? false,
      onBeat: (nowMs) => {
        offerIdleLinks(this.#links, this.#context, nowMs);
        this.#relays.probeSilent(nowMs);
      },
      onLinkless: (slot) => {
        this.#dialling.plan(slot);
      },
      onCallEnded: (session) => {
        this.#calls.sessionEnded(session);
      },
    });
    this.#dialling = new LinkDialler({
      ...options,
      self: this.#self,
      hello: (to) => this.#hello('link', to),
      open: (slot, remote, wire, dialNumber) => this.#links.open(slot, remote, wire, dialNumber),
      graceMsOf: (slot) => this.#links.graceMs(slot),
      onLost: (slot) => {
        this.#links.lose(slot);
      },
    });
    this.#relays = new Relays(this.#self, this.#context, this.#links, {
      request: (to, type, payload, ms) => this.#requestDirectly(to, type, payload, ms),
      send: (to, type, payload) => this.#sendDirectly(to, type, payload),
    });
    this.onRequest(IDLE_OFFER, async (from) => takeOffer(this.#links, this.#context, from));
    this.onRequest(RELAY, (from, payload) => this.#relays.onRequest(from, payload));
    this.onMessage(RELAY, (from, payload) => {
      this.#relays.onMessage(from, payload);
    });
    this.#calls = new CallLinks({
      ...options,
      hello: (reach) => {
        const hello = this.#hello('call', undefined);
        return reach === 'outside' ? { ...hello, clusterId: undefined } : hello;
      },
      startSession: (remote, wire, role) => this.#links.startSession(remote, wire, role),
      mayRequest: (caller, type) =>
        (caller.clusterId !== undefined && options.isMember(caller.id)) ||
        options.joinRequestTypes.includes(type),
    });
  }

  setPeers(peers: readonly LinkTarget[]): void {
    if (this.#closed) return;
    const others = peers.filter(({ id }) => id !== this.#self);
    const wanted = new Set(others.map(({ id }) => id));
    for (const slot of this.#links.slots()) {
      if (!wanted.has(slot.id)) this.#links.drop(slot);
    }
    for (const target of others) this.#dialling.plan(this.#links.want(target));
    this.#relays.watch(others);
  }

  async request(to: PeerId, type: string, payload: unknown, deadlineMs: number): Promise<unknown> {
    checkRequest(type, deadlineMs);
    const via = this.#routeTo(to);
    return via === undefined
      ? this.#requestDirectly(to, type, payload, deadlineMs)
      : this.#relays.request(via, { to, type, payload, deadlineMs });
  }

  async #requestDirectly(
    to: PeerId,
    type: string,
    payload: unknown,
    deadlineMs: number,
  ): Promise<unknown> {
    const slot = this.#use(to);
    if (!slot) throw this.#noLink(to);
    if (!slot.current) return this.#requestAfterDial(slot, type, payload, deadlineMs);
    try {
      return await slot.current.request(type, payload, deadlineMs);
    } catch (error) {
      this.#noteSize(to, type, toRingloadError(error));
      throw error;
    }
  }

  #requestAfterDial(
    slot: PeerSlot,
    type: string,
    payload: unknown,
    deadlineMs: number,
  ): Promise<unknown> {
    const { clock } = this.#options;
    const dueMs = clock.nowMs() + deadlineMs;
    return new Promise((resolve, reject) => {
      const resume = (): void => {
        timer.cancel();
        resolve(this.#requestDirectly(slot.id, type, payload, Math.max(0, dueMs - clock.nowMs())));
      };
      if (!this.#enqueue(slot, resume)) throw overloaded(slot.id, 'too much waits for its link');
      const timer = clock.setTimer(deadlineMs, () => {
        slot.queued.delete(resume);
        const message = `wait for ${type} from peer ${slot.id}: no link within ${deadlineMs} ms`;
        reject(new RingloadError('deadline_exceeded', message));
      });
    });
  }

  touch(peer: PeerId): void {
    const slot = this.#use(peer);
    if (slot && !slot.current && slot.queued.size === 0) this.#enqueue(slot, () => undefined);
  }

  /** The slot of a reachable peer, whose link then counts as used. */
  #use(to: PeerId): PeerSlot | undefined {
    const slot = this.#links.get(to);
    if (this.#closed || !slot || !isReachable(slot)) return undefined;
    slot.lastUsedMs = this.#options.clock.nowMs();
    return slot;
  }

  /** Opens the link on demand. Returns false if the queue is full. */
  #enqueue(slot: PeerSlot, resume: () => void): boolean {
    if (slot.queued.size >= this.#options.limits.queuedMax) {
      this.#options.counters.sendsDropped++;
      return false;
    }
    slot.queued.add(resume);
    this.#dialling.hurry(slot);
    return true;
  }

  #routeTo(to: PeerId): PeerId | undefined {
    const slot = this.#links.get(to);
    return slot && this.#relays.routeTo(slot);
  }

  async requestAt(
    address: string,
    type: string,
    payload: unknown,
    deadlineMs: number,
    reach: Reach = 'cluster',
  ): Promise<unknown> {
    checkRequest(type, deadlineMs);
    if (this.#closed) throw unreachable(address, 'this peer is closing');
    return this.#calls.request(address, type, payload, deadlineMs, reach);
  }

  requestOutside(
    address: string,
    type: string,
    payload: unknown,
    deadlineMs: number,
  ): Promise<unknown> {
    return this.requestAt(address, type, payload, deadlineMs, 'outside');
  }

  send(to: PeerId, type: string, payload: unknown): boolean {
    invariant(isFrameType(type), `'${type}' is no message type`);
    const via = this.#routeTo(to);
    return via === undefined
      ? this.#sendDirectly(to, type, payload)
      : this.#relays.send(via, { to, type, payload });
  }

  #sendDirectly(to: PeerId, type: string, payload: unknown): boolean {
    const slot = this.#use(to);
    if (!slot) return false;
    if (!slot.current) return this.#enqueue(slot, () => void this.#sendDirectly(to, type, payload));
    try {
      return slot.current.send(type, payload);
    } catch (error) {
      if (toRingloadError(error).code !== 'payload_too_large') throw error;
      this.#options.counters.sendsDropped++;
      this.#noteSize(to, type, toRingloadError(error));
      return false;
    }
  }

  /** Logs that a message was over the limit of a link, once for each type and peer. */
  #noteSize(to: PeerId, type: string, { code, message, details }: RingloadError): void {
    const { sizeBytes, limitBytes } = details;
    const key = `${to} ${type}`;
    if (code !== 'payload_too_large' || limitBytes === undefined || this.#tooLarge.has(key)) return;
    this.#tooLarge.add(key);
    this.#options.logger.warn('message dropped', {
      to,
      type,
      error: message,
      sizeBytes,
      limitBytes,
    });
  }

  onRequest(type: string, handler: RequestHandler): void {
    invariant(isFrameType(type), `'${type}' is no request type`);
    invariant(!this.#requestHandlers.has(type), `requests of type ${type} have a handler`);
    this.#requestHandlers.set(type, handler);
  }

  onMessage(type: string, handler: MessageHandler): void {
    invariant(isFrameType(type), `'${type}' is no message type`);
    invariant(!this.#messageHandlers.has(type), `messages of type ${type} have a handler`);
    this.#messageHandlers.set(type, handler);
  }

  onLinkChange(listener: (status: LinkChange) => void): () => void {
    return this.#links.onChange(listener);
  }

  links(): readonly LinkStatus[] {
    return this.#links.slots().map((slot) => this.#links.statusOf(slot));
  }

  expectDelay(peer: PeerId, delayMs: number): void {
    this.#links.expectDelay(peer, delayMs);
  }

  linkTo(peer: PeerId): LinkStatus | undefined {
    const slot = this.#links.get(peer);
    return slot && this.#links.statusOf(slot);
  }

  /** Closes the links to that process of the peer, and gives it no other. */
  refuseAsTooOld(peer: PeerId, instance: string): void {
    this.#links.refuseAsTooOld(peer, instance);
  }

  diagnose(): readonly LinkDiagnosis[] {
    return this.#links.slots().map(diagnosisOf);
  }

  close(): Promise<void> {
    this.#closed = true;
    this.#calls.abortAll();
    this.#dialling.close();
    this.#links.closeAll();
    return Promise.resolve();
  }

  screen(hello: Hello): RefusalReason | undefined {
    if (this.#closed) return 'closing';
    if (hello.id === this.#self) return 'own_id';
    const clusterId = this.#options.clusterId();
    // Two peers without a cluster may ask each other: they found one together.
    if (clusterId === undefined) return isStranger(hello) ? undefined : 'no_cluster_yet';
    if (hello.clusterId !== undefined && hello.clusterId !== clusterId) return 'other_cluster';
    if (hello.targetId !== undefined && hello.targetId !== this.#self) return 'wrong_target';
    return undefined;
  }

  admit(hello: Hello): RefusalReason | undefined {
    if (this.#closed) return 'closing';
    if (hello.purpose === 'call') return this.#calls.isFull ? 'overloaded' : undefined;
    const isKnown = isGuestId(hello.id) || this.#options.isMember(hello.id);
    if (hello.clusterId === undefined || !isKnown) return 'not_member';
    return this.#links.refusalOf(hello);
  }

  accept(hello: Hello, wire: Wire): void {
    if (hello.purpose === 'call') this.#calls.accept(hello, wire);
    else this.#links.accept(hello, wire);
  }

  refused(hello: Hello | undefined, reason: RefusalReason): void {
    countRefusal(this.#options.counters.refusedCallers, reason);
    // `peer.join` may name this peer itself.
    const isItself = hello?.instance === this.#options.instance;
    if (reason === 'duplicate_link' || isItself) return;
    this.#options.logger.warn('peer refused', { caller: hello?.id, reason });
  }

  #hello(purpose: Hello['purpose'], targetId: PeerId | undefined): Hello {
    const { identity, instance, clusterId } = this.#options;
    const dialNumber = ++this.#dialCount;
    return { ...identity, instance, purpose, dialNumber, clusterId: clusterId(), targetId };
  }

  #noLink(to: PeerId): RingloadError {
    const failure = this.#links.get(to)?.lastFailure;
    const refusal = failure && refusalOf(failure);
    const why = failure ? `: ${failure.message}` : '';
    return new RingloadError('peer_unreachable', `no link to peer ${to}${why}`, {
      details: refusal === undefined ? { peerId: to } : { peerId: to, reason: refusal },
      ...(failure ? { cause: failure } : {}),
    });
  }
}

function checkRequest(type: string, deadlineMs: number): void {
  invariant(isFrameType(type), `'${type}' is no request type`);
  invariant(
    Number.isFinite(deadlineMs) && deadlineMs >= 0,
    `deadline of ${deadlineMs} ms for a request of type ${type}`,
  );
}

/** Whether the caller wants to ask a question without being a member of a cluster. */
function isStranger({ purpose, clusterId }: Hello): boolean {
  return purpose === 'call' && clusterId === undefined;
}
