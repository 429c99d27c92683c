/**
 * Indirect probes, as in SWIM, and the relaying that follows from them.
 *
 * Silence on a link may mean a dead peer or a cut path. So when a peer that has helpers falls
 * silent, up to three of them forward a probe to it. A response counts as a sign of life, and both
 * ends remember the helper. While their own link is silent or closed, they send their requests and
 * messages through it; everything that arrives this way keeps the route alive.
 *
 * A helper forwards over a direct link only, so no frame makes more than two hops. Probes cannot
 * become a storm: few run at a time, their interval doubles while a peer stays silent, and a helper
 * that is silent itself is not asked, so a stalled prober asks nobody.
 *
 * File contents are not relayed. A copy across a cut path waits for `liveness.downAfterMs` once, and then
 * comes from another owner or the store. Nobody reports a cut path between two members that do not lead,
 * so their requests wait for some seconds once.
 */
import { backoff } from '../../../base/clock.ts';
import { RingloadError } from '../../../base/errors.ts';
import type { PeerId } from '../../../base/ids.ts';
import type { LinkTarget } from '../../peer-network.ts';
import type { LinkTable } from './link-table.ts';
import { lastHeardMsOf, type PeerSlot } from './peer-slot.ts';
import { noHandler, type SessionContext } from './session-context.ts';

/** The type of a request or message whose payload is an {@link Envelope}. */
export const RELAY = 'link.relay';
const PROBE = 'link.probe';
const HELPER_COUNT = 3;
/** A healthy link is silent for at most two ping intervals, because one ping may be spared. */
const SILENT_AFTER_PINGS = 2.5;
const PROBE_INTERVAL_MAX_MS = 10_000;

interface Envelope {
  /** Set by the helper. */
  readonly from?: PeerId;
  readonly to: PeerId;
  readonly type: string;
  readonly payload: unknown;
  /** Absent in a message. */
  readonly deadlineMs?: number;
}

/** Sends over the link to the peer itself. */
interface Direct {
  request(to: PeerId, type: string, payload: unknown, deadlineMs: number): Promise<unknown>;
  send(to: PeerId, type: string, payload: unknown): boolean;
}

interface Watched {
  readonly helpers: readonly PeerId[];
  readonly sinceMs: number;
  failuresCount: number;
  /** Infinity while a probe runs. */
  nextProbeMs: number;
}

export class Relays {
  readonly #self: PeerId;
  readonly #context: SessionContext;
  readonly #links: LinkTable;
  readonly #direct: Direct;
  #watched = new Map<PeerId, Watched>();
  #probeCount = 0;

  constructor(self: PeerId, context: SessionContext, links: LinkTable, direct: Direct) {
    this.#self = self;
    this.#context = context;
    this.#links = links;
    this.#direct = direct;
  }

  /** Sets the peers that are probed: those with helpers. */
  watch(targets: readonly LinkTarget[]): void {
    const sinceMs = this.#context.clock.nowMs();
    const watched = new Map<PeerId, Watched>();
    for (const { id, helpers } of targets) {
      if (!helpers) continue;
      const known = this.#watched.get(id) ?? { sinceMs, failuresCount: 0, nextProbeMs: 0 };
      watched.set(id, Object.assign(known, { helpers }));
    }
    this.#watched = watched;
  }

  /** The helper through which to send to the peer; undefined: use the direct link. */
  routeTo({ relayed, current }: PeerSlot): PeerId | undefined {
    if (!relayed) return undefined;
    const nowMs = this.#context.clock.nowMs();
    if (current && !this.#isSilent(current.lastHeardMs, nowMs)) return undefined;
    const isAlive = nowMs - relayed.heardMs < this.#context.limits.deadAfterMs;
    return isAlive && this.#links.get(relayed.via)?.current ? relayed.via : undefined;
  }

  async request(via: PeerId, envelope: Envelope & { deadlineMs: number }): Promise<unknown> {
    this.#context.counters.sendsRelayed++;
    const response = await this.#direct.request(via, RELAY, envelope, envelope.deadlineMs);
    this.#noteHeard(envelope.to, via);
    return response;
  }

  send(via: PeerId, envelope: Envelope): boolean {
    this.#context.counters.sendsRelayed++;
    return this.#direct.send(via, RELAY, envelope);
  }

  /** Handles a request of type {@link RELAY}, as its helper or as its receiver. */
  async onRequest(sender: PeerId, sent: unknown): Promise<unknown> {
    const envelope = sent as Envelope;
    const { from, to, type, payload, deadlineMs = 0 } = envelope;
    if (from === undefined) {
      return this.#direct.request(to, RELAY, { ...envelope, from: sender }, deadlineMs);
    }
    if (to !== this.#self || !this.#noteHeard(from, sender)) {
      throw new RingloadError('peer_unreachable', `peer ${this.#self} does not know peer ${from}`);
    }
    if (type === PROBE) return null;
    const handler = this.#context.requestHandlers.get(type);
    if (!handler) throw noHandler(type);
    return handler(from, payload);
  }

  /** As {@link onRequest}, for a message. */
  onMessage(sender: PeerId, sent: unknown): void {
    const envelope = sent as Envelope;
    const { from, to, type, payload } = envelope;
    if (from === undefined) this.#direct.send(to, RELAY, { ...envelope, from: sender });
    else if (to === this.#self && this.#noteHeard(from, sender)) {
      this.#context.messageHandlers.get(type)?.(from, payload);
    }
  }

  /** Probes the peers that are silent. Called once per ping interval. */
  probeSilent(nowMs: number): void {
    for (const [id, watched] of this.#watched) {
      const slot = this.#links.get(id);
      if (!slot || watched.nextProbeMs === Infinity) continue;
      const heardMs = Math.max(lastHeardMsOf(slot), watched.sinceMs);
      if (!this.#isSilent(heardMs + this.#links.graceMs(slot), nowMs)) {
        watched.failuresCount = watched.nextProbeMs = 0;
      } else if (
        nowMs >= watched.nextProbeMs &&
        this.#probeCount < this.#context.limits.probesMax
      ) {
        void this.#probe(id, watched, nowMs);
      }
    }
  }

  async #probe(to: PeerId, watched: Watched, nowMs: number): Promise<void> {
    const { clock, limits } = this.#context;
    const live = watched.helpers.filter((id) => {
      const link = this.#links.get(id)?.current;
      return link !== undefined && !this.#isSilent(link.lastHeardMs, nowMs);
    });
    if (live.length === 0) return;
    // Each retry begins with the next helpers.
    const first = (watched.failuresCount * HELPER_COUNT) % live.length;
    const asked = [...live.slice(first), ...live.slice(0, first)].slice(0, HELPER_COUNT);
    const envelope = { to, type: PROBE, payload: null, deadlineMs: limits.deadAfterMs };
    watched.nextProbeMs = Infinity;
    this.#probeCount++;
    try {
      await Promise.any(asked.map((via) => this.request(via, envelope)));
      watched.failuresCount = watched.nextProbeMs = 0;
    } catch {
      const delayMs = backoff(
        ++watched.failuresCount,
        limits.pingIntervalMs,
        PROBE_INTERVAL_MAX_MS,
      );
      watched.nextProbeMs = Math.max(nowMs + delayMs, clock.nowMs());
    } finally {
      this.#probeCount--;
    }
  }

  #isSilent(heardMs: number, nowMs: number): boolean {
    return nowMs - heardMs > SILENT_AFTER_PINGS * this.#context.limits.pingIntervalMs;
  }

  /** Returns false if the peer is not a wanted one. */
  #noteHeard(peer: PeerId, via: PeerId): boolean {
    const slot = this.#links.get(peer);
    if (slot) slot.relayed = { via, heardMs: this.#context.clock.nowMs() };
    return slot !== undefined;
  }
}
