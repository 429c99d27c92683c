/**
 * The links of this peer. For each other peer there is at most one current link, one draining link
 * (it only finishes its open requests), and one unconfirmed link (accepted, but without a frame
 * from the dialler yet).
 *
 * The accepting side uses a link only after the dialler's first frame. So a dial that the network
 * delivers late, after its dialler gave it up, never replaces a working link.
 *
 * A guest dials its links itself. They are in no list and no event, so the work that a member does for each
 * link does not grow with its guests.
 */
import { type PeerId, isGuestId } from '../../../base/ids.ts';
import type { Logger } from '../../../base/logger.ts';
import type { PeerCounters } from '../counters.ts';
import { Heartbeat } from './heartbeat.ts';
import { type LinkChange, type LinkStatus, type LinkTarget } from '../../peer-network.ts';
import { chooseLink, type LinkChoice, type LinkFacts } from './choose-link.ts';
import {
  createSlot,
  flush,
  isReachable,
  statusOf,
  stopDialling,
  type PeerSlot,
} from './peer-slot.ts';
import type { RefusalReason } from '../../refusal.ts';
import { LinkSession } from './session.ts';
import type { SessionContext, SessionRole } from './session-context.ts';
import type { Hello, RemotePeer, Wire, WireEnd } from '../frames/wire.ts';

export interface LinkTableOptions {
  readonly self: PeerId;
  readonly context: SessionContext;
  readonly logger: Logger;
  /** Whether a peer takes TLS, as long as no link has shown it. */
  readonly expectsTls: boolean;
  /** Called once per ping interval while there are links. */
  readonly onBeat: (nowMs: number) => void;
  /** Called when a wanted peer has no link any more. */
  readonly onLinkless: (slot: PeerSlot) => void;
  readonly onCallEnded: (session: LinkSession) => void;
}

const TOO_OLD: LinkChoice = { kind: 'refuse', reason: 'protocol_version' };

export class LinkTable {
  readonly #options: LinkTableOptions;
  readonly #self: PeerId;
  readonly #counters: PeerCounters;
  readonly #heartbeat: Heartbeat;
  readonly #slots = new Map<PeerId, PeerSlot>();
  readonly #guestSlots = new Map<PeerId, PeerSlot>();
  /** By peer, the process that gets no link because its release is too old. */
  readonly #tooOld = new Map<PeerId, string>();
  readonly #listeners = new Set<(status: LinkChange) => void>();

  constructor(options: LinkTableOptions) {
    this.#options = options;
    this.#self = options.self;
    this.#counters = options.context.counters;
    this.#heartbeat = new Heartbeat(
      options.context,
      ({ remote }) => this.graceMs(this.get(remote.id)),
      options.onBeat,
    );
  }

  get(id: PeerId): PeerSlot | undefined {
    return this.#tableOf(id).get(id);
  }

  #tableOf(id: PeerId): Map<PeerId, PeerSlot> {
    return isGuestId(id) ? this.#guestSlots : this.#slots;
  }

  /** Without those of guests. */
  slots(): readonly PeerSlot[] {
    return [...this.#slots.values()];
  }

  statusOf(slot: PeerSlot): LinkStatus {
    const graceMs = this.graceMs(slot);
    return graceMs > 0 ? { ...statusOf(slot), graceMs } : statusOf(slot);
  }

  expectDelay(id: PeerId, delayMs: number): void {
    this.get(id)?.patience.note(delayMs, this.#options.context.clock.nowMs());
  }

  graceMs(slot: PeerSlot | undefined): number {
    const nowMs = this.#options.context.clock.nowMs();
    return Math.max(this.#heartbeat.graceMs(nowMs), slot?.patience.extraMs(nowMs) ?? 0);
  }

  onChange(listener: (status: LinkChange) => void): () => void {
    this.#listeners.add(listener);
    return () => this.#listeners.delete(listener);
  }

  /** Closes the links to that process of the peer, and gives it no other. */
  refuseAsTooOld(id: PeerId, instance: string): void {
    this.#tooOld.set(id, instance);
    for (const session of this.#heartbeat.sessions()) {
      if (session.purpose === 'link' && this.#isTooOld(session.remote)) session.close('closed');
    }
  }

  #isTooOld({ id, instance }: RemotePeer): boolean {
    return this.#tooOld.get(id) === instance;
  }

  /** The reason why a caller gets no link; undefined when it may have one. */
  refusalOf(caller: Hello): RefusalReason | undefined {
    if (this.#isTooOld(caller)) return 'protocol_version';
    const slot = this.get(caller.id);
    const facts = { remote: caller, dialledBySelf: false, dialNumber: caller.dialNumber };
    for (const known of [slot?.unconfirmed, slot?.current]) {
      const choice = known && chooseLink(known, facts, this.#self);
      if (choice?.kind === 'refuse') return choice.reason;
      if (choice?.kind === 'keep') return 'duplicate_link';
    }
    return undefined;
  }

  /** Adds the link of a peer that dialled this one. */
  accept(caller: Hello, wire: Wire): void {
    const slot = this.get(caller.id) ?? this.#add(caller.id);
    const { dialNumber } = caller;
    const earlier = slot.unconfirmed;
    slot.unconfirmed = this.#startLink(caller, wire, { dialledBySelf: false, dialNumber });
    earlier?.close('replaced');
  }

  /**
   * Adds a link that this peer dialled. Returns the reason if the link was refused and its wire
   * closed.
   */
  open(
    slot: PeerSlot,
    remote: RemotePeer,
    wire: Wire,
    dialNumber: number,
  ): RefusalReason | undefined {
    const dialled = { dialledBySelf: true, dialNumber };
    const choice = this.#isTooOld(remote) ? TOO_OLD : this.#choose(slot, { ...dialled, remote });
    const refusal =
      remote.id !== slot.id ? 'wrong_target' : choice.kind === 'refuse' ? choice.reason : undefined;
    if (refusal !== undefined) {
      wire.close('closed');
      return refusal;
    }
    const session = this.#startLink(remote, wire, dialled);
    this.#place(slot, session, choice);
    // Why: the other side uses the link only after it has received a frame.
    session.ping();
    return undefined;
  }

  /** Adds a wanted peer, or takes over what has changed about it. */
  want({ id, address, isOnDemand = false, isSuspected = false, generation }: LinkTarget): PeerSlot {
    const known = this.get(id);
    const slot = known ?? this.#add(id);
    if (isOnDemand && !slot.current && generation !== undefined) this.#noteStart(slot, generation);
    const wasReachable = isReachable(slot);
    const isFresh = slot.address !== address || (isOnDemand && slot.isSuspected && !isSuspected);
    slot.address = address;
    slot.isKept = !isOnDemand;
    slot.isSuspected = isSuspected;
    if (slot.current) return slot;
    if (isFresh) {
      slot.failuresCount = 0;
      slot.lastFailure = undefined;
      stopDialling(slot);
    }
    if (isOnDemand && slot.failuresCount === 0 && (isFresh || slot.lastHeardMs === undefined)) {
      slot.isLost = false;
    }
    if (known && isReachable(slot) !== wasReachable) this.#emit(statusOf(slot));
    return slot;
  }

  /** Listeners learn of a restart as if there had been a link: the peer is lost, and comes back. */
  #noteStart(slot: PeerSlot, generation: number): void {
    const before = slot.generation;
    if (before !== undefined && generation <= before) return;
    slot.generation = generation;
    if (before === undefined) return;
    slot.lastHeardMs = undefined;
    slot.failuresCount = 0;
    slot.lastFailure = undefined;
    slot.usesTls = this.#options.expectsTls;
    if (isReachable(slot)) this.#emit({ ...statusOf(slot), reachable: false });
    slot.isLost = true;
  }

  /** A dial has failed: the peer is unreachable until a link opens. */
  lose(slot: PeerSlot): void {
    const wasReachable = isReachable(slot);
    slot.isLost = true;
    flush(slot);
    if (wasReachable) this.#emit(statusOf(slot));
  }

  /** The peers to which this one has dialled the current link. */
  dialled(): PeerSlot[] {
    return this.#heartbeat.sessions().flatMap((session) => {
      const slot = this.get(session.remote.id);
      return slot?.current === session && session.dialledBySelf ? [slot] : [];
    });
  }

  /** Drains the current link; the peer stays reachable. */
  release(slot: PeerSlot): void {
    const session = slot.current;
    if (!session) return;
    slot.current = undefined;
    slot.lastHeardMs = session.lastHeardMs;
    slot.failuresCount = 0;
    this.#counters.linksClosed++;
    this.#options.logger.debug('idle link closed', { peerId: slot.id });
    this.#drain(slot, session);
    this.#options.onLinkless(slot);
  }

  #add(id: PeerId): PeerSlot {
    const slot = createSlot(id, this.#options.context.limits.deadAfterMs, this.#options.expectsTls);
    this.#tableOf(id).set(id, slot);
    return slot;
  }

  drop(slot: PeerSlot): void {
    slot.address = undefined;
    stopDialling(slot);
    slot.unconfirmed?.close('closed');
    slot.draining?.close('closed');
    slot.current?.close('closed');
    slot.isLost = true;
    flush(slot);
    this.#forget(slot);
  }

  /**
   * Removes the slot, unless a listener of the closing link has already asked for the peer again.
   */
  #forget(slot: PeerSlot): void {
    if (this.get(slot.id) === slot) this.#tableOf(slot.id).delete(slot.id);
  }

  closeAll(): void {
    for (const slot of [...this.slots(), ...this.#guestSlots.values()]) this.drop(slot);
    for (const session of this.#heartbeat.sessions()) session.close('closed');
  }

  #choose(slot: PeerSlot, candidate: LinkFacts): LinkChoice {
    const existing = slot.current;
    return existing ? chooseLink(existing, candidate, this.#self) : { kind: 'switch' };
  }

  #startLink(
    remote: RemotePeer,
    wire: Wire,
    origin: Pick<SessionRole, 'dialledBySelf' | 'dialNumber'>,
  ): LinkSession {
    return this.startSession(remote, wire, {
      ...origin,
      purpose: 'link',
      mayRequest: () => true,
      mayMessage: true,
    });
  }

  startSession(
    { id, generation, instance, version }: RemotePeer,
    wire: Wire,
    role: SessionRole,
  ): LinkSession {
    const session = new LinkSession({
      ...role,
      remote: { id, generation, instance, version },
      wire,
      context: this.#options.context,
      onFirstFrame: (heard) => {
        this.#confirm(heard);
      },
      onDelay: (delayMs, nowMs) => {
        this.get(id)?.patience.note(delayMs, nowMs);
      },
      onEnd: (ended, reason) => {
        this.#sessionEnded(ended, reason);
      },
    });
    this.#heartbeat.watch(session);
    return session;
  }

  /**
   * The dialler of an accepted link has sent its first frame, so the link is real. Chooses between
   * this link and the current one.
   */
  #confirm(session: LinkSession): void {
    const slot = this.get(session.remote.id);
    if (slot?.unconfirmed !== session) return;
    slot.unconfirmed = undefined;
    const choice = this.#choose(slot, session);
    if (choice.kind === 'refuse') session.close('closed');
    else this.#place(slot, session, choice);
  }

  #place(slot: PeerSlot, session: LinkSession, choice: LinkChoice): void {
    const before = slot.current;
    if (choice.kind === 'keep') {
      this.#drain(slot, session);
      return;
    }
    // A peer that needed no link may have restarted unnoticed.
    if (!before && !slot.isLost) this.#noteStart(slot, session.remote.generation);
    slot.redial?.cancel();
    slot.redial = undefined;
    slot.current = session;
    slot.usesTls = session.usesTls;
    if (before && choice.kind === 'switch') {
      slot.generation = session.remote.generation;
      this.#drain(slot, before);
      return;
    }
    if (before) {
      before.close('replaced');
      this.#linkClosed(slot, before, 'replaced');
    }
    this.#linkOpened(slot, session);
  }

  #drain(slot: PeerSlot, session: LinkSession): void {
    slot.draining?.close('drained');
    slot.draining = session;
    session.retire();
  }

  #linkOpened(slot: PeerSlot, session: LinkSession): void {
    const { logger } = this.#options;
    const counters = this.#counters;
    const wasExpected = !slot.isLost && !slot.isSuspected;
    if (slot.isLost && slot.lastHeardMs !== undefined) counters.reconnects++;
    counters.linksOpened++;
    const isSameStart = slot.generation === session.remote.generation;
    if (slot.isLost && isSameStart && slot.lastHeardMs !== undefined) {
      const { openedMs } = session;
      const { pingIntervalMs } = this.#options.context.limits;
      slot.patience.note(openedMs - slot.lastHeardMs - 2 * pingIntervalMs, openedMs);
    }
    slot.isLost = false;
    slot.lastFailure = undefined;
    slot.generation = session.remote.generation;
    slot.lastHeardMs = session.lastHeardMs;
    const { dialledBySelf, usesTls } = session;
    const level = wasExpected && !slot.isKept ? 'debug' : 'info';
    logger[level]('link opened', { peerId: slot.id, dialledBySelf, usesTls });
    flush(slot);
    this.#emit(wasExpected ? { ...statusOf(slot), wasExpected } : statusOf(slot));
  }

  #linkClosed(slot: PeerSlot, session: LinkSession, reason: WireEnd): void {
    this.#counters.linksClosed++;
    slot.isLost = true;
    slot.lastHeardMs = session.lastHeardMs;
    const lastedMs = this.#options.context.clock.nowMs() - session.openedMs;
    const lasted = lastedMs >= this.#options.context.limits.dialBackoffMaxMs;
    slot.failuresCount = lasted ? 0 : slot.failuresCount + 1;
    this.#options.logger.info('link closed', { peerId: slot.id, reason, lastedMs });
    const { generation } = session.remote;
    this.#emit({ ...statusOf(slot), connected: false, reachable: false, generation });
  }

  #sessionEnded(session: LinkSession, reason: WireEnd): void {
    this.#heartbeat.unwatch(session);
    if (session.purpose === 'call') {
      this.#options.onCallEnded(session);
      return;
    }
    const slot = this.get(session.remote.id);
    if (!slot) return;
    if (slot.draining === session) slot.draining = undefined;
    if (slot.unconfirmed === session) slot.unconfirmed = undefined;
    if (slot.current === session) {
      slot.current = undefined;
      this.#linkClosed(slot, session, reason);
    }
    if (slot.current) return;
    if (slot.address !== undefined) this.#options.onLinkless(slot);
    else if (!slot.unconfirmed) this.#forget(slot);
  }

  #emit(status: LinkChange): void {
    if (isGuestId(status.peerId)) return;
    for (const listener of [...this.#listeners]) {
      try {
        listener(status);
      } catch (error) {
        this.#options.context.onHandlerFault(status.peerId, 'link change', error);
      }
    }
  }
}
