/**
 * The links of this peer. For each other peer there is at most one current link, one draining link
 * (it only finishes its open requests), and one unconfirmed link (accepted, but without a frame
 * from the dialler yet).
 *
 * The accepting side uses a link only after the dialler's first frame. So a dial that the network
 * delivers late, after its dialler gave it up, never replaces a working link.
 */
import type { PeerId } from '../../base/ids.ts';
import type { Logger } from '../../base/logger.ts';
import type { PeerCounters } from '../counters.ts';
import { Heartbeat } from './heartbeat.ts';
import type { LinkStatus } from '../peer-network.ts';
import { createSlot, statusOf, stopDialling, type PeerSlot } from './link-dialler.ts';
import type { RefusalReason } from '../handshake/refusal.ts';
import { LinkSession, type SessionContext, type SessionRole } from './session.ts';
import type { Hello, RemotePeer, Wire, WireEnd } from '../frames/wire.ts';

export interface LinkTableOptions {
  readonly self: PeerId;
  readonly context: SessionContext;
  readonly logger: Logger;
  /** Called when a wanted peer has lost its link. */
  readonly onLinkless: (slot: PeerSlot) => void;
  readonly onCallEnded: (session: LinkSession) => void;
}

export class LinkTable {
  readonly #options: LinkTableOptions;
  readonly #self: PeerId;
  readonly #counters: PeerCounters;
  readonly #heartbeat: Heartbeat;
  readonly #slots = new Map<PeerId, PeerSlot>();
  readonly #listeners = new Set<(status: LinkStatus) => void>();

  constructor(options: LinkTableOptions) {
    this.#options = options;
    this.#self = options.self;
    this.#counters = options.context.counters;
    this.#heartbeat = new Heartbeat(options.context, ({ remote }) =>
      this.#graceMs(this.#slots.get(remote.id)),
    );
  }

  get(id: PeerId): PeerSlot | undefined {
    return this.#slots.get(id);
  }

  slots(): readonly PeerSlot[] {
    return [...this.#slots.values()];
  }

  statusOf(slot: PeerSlot): LinkStatus {
    const graceMs = this.#graceMs(slot);
    return graceMs > 0 ? { ...statusOf(slot), graceMs } : statusOf(slot);
  }

  expectDelay(id: PeerId, delayMs: number): void {
    this.#slots.get(id)?.patience.note(delayMs, this.#options.context.clock.nowMs());
  }

  #graceMs(slot: PeerSlot | undefined): number {
    const nowMs = this.#options.context.clock.nowMs();
    return Math.max(this.#heartbeat.graceMs(nowMs), slot?.patience.extraMs(nowMs) ?? 0);
  }

  onChange(listener: (status: LinkStatus) => void): () => void {
    this.#listeners.add(listener);
    return () => this.#listeners.delete(listener);
  }

  /** The reason why a caller gets no link; undefined when it may have one. */
  refusalOf(caller: Hello): RefusalReason | undefined {
    const slot = this.#slots.get(caller.id);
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
    const slot = this.#slots.get(caller.id) ?? this.add(caller.id, undefined);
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
    const choice = this.#choose(slot, { ...dialled, remote });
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

  add(id: PeerId, address: string | undefined): PeerSlot {
    const slot = createSlot(id, address, this.#options.context.limits.deadAfterMs);
    this.#slots.set(id, slot);
    return slot;
  }

  drop(slot: PeerSlot): void {
    slot.address = undefined;
    stopDialling(slot);
    slot.unconfirmed?.close('closed');
    slot.draining?.close('closed');
    slot.current?.close('closed');
    this.#forget(slot);
  }

  /**
   * Removes the slot, unless a listener of the closing link has already asked for the peer again.
   */
  #forget(slot: PeerSlot): void {
    if (this.#slots.get(slot.id) === slot) this.#slots.delete(slot.id);
  }

  closeAll(): void {
    for (const slot of this.slots()) this.drop(slot);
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
    { id, generation, instance }: RemotePeer,
    wire: Wire,
    role: SessionRole,
  ): LinkSession {
    const session = new LinkSession({
      ...role,
      remote: { id, generation, instance },
      wire,
      context: this.#options.context,
      onFirstFrame: (heard) => {
        this.#confirm(heard);
      },
      onDelay: (delayMs, nowMs) => {
        this.#slots.get(id)?.patience.note(delayMs, nowMs);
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
    const slot = this.#slots.get(session.remote.id);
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
    if (slot.generation !== undefined) counters.reconnects++;
    counters.linksOpened++;
    if (slot.generation === session.remote.generation && slot.lastHeardMs !== undefined) {
      const { openedMs } = session;
      const { pingIntervalMs } = this.#options.context.limits;
      slot.patience.note(openedMs - slot.lastHeardMs - 2 * pingIntervalMs, openedMs);
    }
    slot.lastFailure = undefined;
    slot.generation = session.remote.generation;
    slot.lastHeardMs = session.lastHeardMs;
    const { dialledBySelf, usesTls } = session;
    logger.info('link opened', { peerId: slot.id, dialledBySelf, usesTls });
    this.#emit(statusOf(slot));
  }

  #linkClosed(slot: PeerSlot, session: LinkSession, reason: WireEnd): void {
    this.#counters.linksClosed++;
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
    const slot = this.#slots.get(session.remote.id);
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

  #emit(status: LinkStatus): void {
    for (const listener of [...this.#listeners]) {
      try {
        listener(status);
      } catch (error) {
        this.#options.context.onHandlerFault(status.peerId, 'link change', error);
      }
    }
  }
}

export interface LinkFacts {
  readonly remote: RemotePeer;
  readonly dialledBySelf: boolean;
  readonly dialNumber: number;
}

export type LinkChoice =
  /** The remote process restarted or lost the existing link: close the existing link. */
  | { readonly kind: 'replace'; readonly restarted: boolean }
  /** The candidate wins: the existing link only finishes its open requests. */
  | { readonly kind: 'switch' }
  /** The existing link wins. */
  | { readonly kind: 'keep' }
  | { readonly kind: 'refuse'; readonly reason: RefusalReason };

/**
 * Decides which link survives when two peers have two links to each other. Pure.
 *
 * Both peers see the same two links, perhaps in a different order, and must reach the same decision
 * without a message. These rules decide: a later start of a process wins over an earlier one; a
 * later dial by the same process wins over its earlier dials; otherwise the link dialled by the
 * peer with the smaller id wins.
 */
export function chooseLink(existing: LinkFacts, candidate: LinkFacts, self: PeerId): LinkChoice {
  const from = existing.remote;
  const to = candidate.remote;
  if (to.generation < from.generation) return { kind: 'refuse', reason: 'stale_generation' };
  if (to.generation > from.generation) return { kind: 'replace', restarted: true };
  if (to.instance !== from.instance) return { kind: 'refuse', reason: 'duplicate_id' };
  // Why: a peer does not dial while it has a link, so a later dial from the same side means that
  // the earlier link is lost. If an earlier dial arrives after a later one, the network delayed it
  // and its dialler has given it up.
  if (existing.dialledBySelf === candidate.dialledBySelf) {
    return candidate.dialNumber > existing.dialNumber
      ? { kind: 'replace', restarted: false }
      : { kind: 'refuse', reason: 'stale_dial' };
  }
  return isPreferred(candidate, self) ? { kind: 'switch' } : { kind: 'keep' };
}

function isPreferred(link: LinkFacts, self: PeerId): boolean {
  return link.dialledBySelf === self < link.remote.id;
}
