/**
 * Which peer is asked for a segment: an owner, first one on this host, then one in the zone of a peer on this
 * host. Any peer serves any range, so after the owners come the peers on this host, the named ones, and all
 * others. A guest on this host comes before all of them, since it keeps what is read. `source-choice.ts` chooses
 * among equal owners, and says which peers are late. Those are asked last.
 */
import { isIP } from 'node:net';
import { hostname as hostName, networkInterfaces } from 'node:os';
import { SourceChoice } from '../base/calls/source-choice.ts';
import type { Timer } from '../base/clock.ts';
import { shortTimers, type ShortTimers } from '../base/short-timers.ts';
import { errorFields, type RingloadError } from '../base/errors.ts';
import type { Epoch } from '../base/ids.ts';
import type { Logger } from '../base/logger.ts';
import { livePathOf } from '../base/model/snapshots/snapshot-path.ts';
import { Exchanger, transportError } from './exchange.ts';
import { addressOf } from './peer-list.ts';
import type { RingPeer } from '../contract/values.ts';
import { placementKey } from '../ring/hash-points.ts';
import { Ring } from '../ring/ring.ts';
import type { Endpoint } from '../base/net/endpoint.ts';
import { withoutBrackets } from '../base/text/host-port.ts';

/** Where the bytes of a file are. A wrong value costs a detour and nothing else. */
export interface Layout {
  /** 0: unknown, or all segments are with the first one. */
  segmentSizeBytes: number;
  /** 0: the file is not loaded. {@link ON_SELECTED}: it has copies beside those of the ring. */
  replicaCount: number;
}

/** More copies than a load can ask for by number. */
export const ON_SELECTED = 255;

/** One version of a file. */
export interface PlacedFile extends Layout {
  readonly path: string;
  readonly version: string;
  readonly sizeBytes: number;
  readonly mtimeMs: number;
  /** The reader wants this version even after it was replaced. */
  readonly isOpen?: true;
}

export interface PeerStatus {
  readonly address: string;
  readonly isLocal: boolean;
  readonly isReachable: boolean;
  readonly fetchedBytes: number;
}

export interface PeerChoiceOptions {
  readonly settings: { readonly peers: readonly string[]; readonly caFile: string | undefined };
  readonly token: () => string | undefined;
  /** As a client takes them. */
  readonly snapshots?: string | undefined;
  /** The id of the cluster that the members belong to. */
  readonly cluster?: () => string | undefined;
  readonly ca: string | undefined;
  readonly counters: { fetchedBytes: number };
  readonly logger: Logger;
  /** Ends all requests and probes. */
  readonly signal?: AbortSignal;
}

export interface Peer {
  readonly origin: string;
  readonly endpoint: Endpoint;
  readonly host: string;
  isLocal: boolean;
  isSuspect: boolean;
  /** Known while owners are spread over zones. */
  zone?: string | undefined;
  fetchedBytes: number;
  /** It has refused `GET /v1/files/ranges` since the ring last changed. */
  refusesRanges: boolean;
}

/** What another thread needs to choose alike. Plain values. */
export interface KnownPeers {
  readonly members: readonly RingPeer[];
  readonly guest: string | undefined;
  readonly timers: ShortTimers;
  /** Origins. */
  readonly local: readonly string[];
}

export class PeerChoice {
  /** By origin. */
  readonly sources: SourceChoice<string>;
  readonly #options: PeerChoiceOptions;
  readonly #exchanger: Exchanger;
  /** By origin: the named peers, then the members. */
  #peers = new Map<string, Peer>();
  #members = new Map<string, Peer>();
  #guest: Peer | undefined;
  #ring: Ring | undefined;
  #told: readonly RingPeer[] = [];
  #zone: string | undefined;

  constructor(options: PeerChoiceOptions) {
    this.#options = options;
    this.#exchanger = new Exchanger(options);
    this.sources = new SourceChoice<string>({
      clock: { setTimer, nowMs: () => performance.now() },
      random: { next: Math.random },
      probe: (origin) => this.#probe(origin),
    });
    options.signal?.addEventListener('abort', () => this.sources.close());
    this.setMembers([]);
  }

  get all(): Peer[] {
    return [...this.#peers.values()];
  }

  get known(): KnownPeers {
    const local = this.all.filter(isLocal).map(({ origin }) => origin);
    return { members: this.#told, guest: this.#guest?.host, timers: this.sources.timers, local };
  }

  adopt({ members, guest, timers, local }: KnownPeers): void {
    for (const origin of local)
      this.#peers.set(
        origin,
        Object.assign(this.#peers.get(origin) ?? this.#newPeer(origin), { isLocal: true }),
      );
    this.sources.timers = timers;
    this.setMembers(members, guest);
  }

  /** The members that are known to be on this host. */
  get local(): Peer[] {
    return [...this.#members.values()].filter(isLocal);
  }

  /** The guest that has told the ring. It may be on this host. */
  get guest(): Peer | undefined {
    return this.#guest;
  }

  /** The named peers on other hosts that are no members. Such a name may lead to several peers. */
  get balancers(): Peer[] {
    const known = new Set([...this.#members.values(), this.#guest]);
    return this.#options.settings.peers
      .flatMap((origin) => this.#peers.get(origin) ?? [])
      .filter((peer) => !peer.isLocal && !known.has(peer));
  }

  /** @param guest `host:port`. Absent: a member has told the ring, and the known guest stays. */
  setMembers(members: readonly RingPeer[], guest?: string): void {
    const { peers: named } = this.#options.settings;
    const scheme = new URL(named[0] ?? '').protocol;
    this.#told = members;
    const known = this.#peers;
    const peers = (this.#peers = new Map<string, Peer>());
    const enter = (origin: string): Peer => {
      const peer = peers.get(origin) ?? known.get(origin) ?? this.#newPeer(origin);
      peer.refusesRanges = false;
      peers.set(origin, peer);
      return peer;
    };
    for (const origin of named) enter(origin).isSuspect = false;
    const guestOrigin = guest === undefined ? this.#guest?.origin : `${scheme}//${guest}`;
    this.#guest = guestOrigin === undefined ? undefined : enter(guestOrigin);
    this.#members = new Map();
    for (const { id, address, isSuspect, zone } of members) {
      this.#members.set(id, Object.assign(enter(`${scheme}//${address}`), { isSuspect, zone }));
    }
    this.#zone = [...peers.values()].find((peer) => peer.isLocal && peer.zone)?.zone;
    const zoned = members.map(({ id, weight, zone = '' }) => ({ id, weight, zone }));
    const spec = { epoch: 0 as Epoch, members: zoned, byZone: true };
    this.#ring = members.length > 0 ? Ring.from(spec, this.#ring) : undefined;
  }

  /** Takes over `liveness.peerPatienceMs` of the cluster. */
  setPatience(peerMs: number | undefined): void {
    if (peerMs !== undefined) this.sources.timers = shortTimers({ peerMs });
  }

  status(): PeerStatus[] {
    return this.all.map((peer) => ({
      address: addressOf(peer.origin),
      isLocal: peer.isLocal,
      isReachable: this.#isReachable(peer),
      fetchedBytes: peer.fetchedBytes,
    }));
  }

  /** All peers, the best first. Mostly only the first one is taken. */
  *inOrder({ path, segmentSizeBytes, replicaCount }: PlacedFile, offset: number): Generator<Peer> {
    const index = segmentSizeBytes > 0 ? Math.floor(offset / segmentSizeBytes) : 0;
    const key = placementKey({ path: livePathOf(path), index, segmented: true });
    const isOnSelected = replicaCount === ON_SELECTED;
    const ids = this.#ring?.ownersOf(key, isOnSelected ? 1 : Math.max(1, replicaCount)) ?? [];
    // A peer on this host is taken to be selected. If it is not, it reads from one that is.
    const local = isOnSelected ? this.local : [];
    const owners = [...local, ...ids.flatMap((id) => this.#members.get(id) ?? [])].filter(
      this.#isUsable,
    );
    const near = owners.filter(({ zone }) => zone === this.#zone);
    const preferred = near.length > 0 ? near : owners;
    const guest = this.#guest?.isLocal && this.#isUsable(this.#guest) ? this.#guest : undefined;
    const best =
      guest ??
      preferred.find(isLocal) ??
      this.#peers.get(this.sources.order(preferred.map(({ origin }) => origin))[0] ?? '');
    if (best) yield best;
    const { all } = this;
    const usable = all.filter(this.#isUsable);
    for (const peer of new Set([
      ...near,
      ...owners,
      ...usable.filter(isLocal),
      ...usable,
      ...all.filter(this.#isReachable),
      ...all,
    ])) {
      if (peer !== best) yield peer;
    }
  }

  count(peer: Peer, bytes: number): void {
    peer.fetchedBytes += bytes;
    this.#options.counters.fetchedBytes += bytes;
  }

  /** The peer has failed. @returns the error for it */
  noted(peer: Peer, thrown: unknown): RingloadError {
    const error = transportError(peer.origin, thrown);
    if (
      !this.sources.isHung(peer.origin) &&
      ('systemCode' in error.details || error.code === 'other_cluster')
    ) {
      this.sources.noteUnreachable(peer.origin);
      this.#options.logger.warn('a peer is unreachable: others are asked', errorFields(error));
    }
    return error;
  }

  async #probe(origin: string): Promise<void> {
    if (!this.#peers.has(origin)) return;
    const { signal } = this.#options;
    const limits = {
      headersTimeoutMs: this.sources.patienceMs,
      bodyTimeoutMs: this.sources.patienceMs,
      signal,
    };
    await this.#exchanger.sendForJson(origin, { method: 'GET', target: '/livez' }, limits);
  }

  readonly #isUsable = (peer: Peer): boolean =>
    !peer.isSuspect && !this.sources.isLate(peer.origin);

  readonly #isReachable = (peer: Peer): boolean =>
    !peer.isSuspect && !this.sources.isHung(peer.origin);

  #newPeer(origin: string): Peer {
    const { settings } = this.#options;
    const { protocol, hostname, port } = new URL(origin);
    const address = withoutBrackets(hostname);
    const isTls = protocol === 'https:';
    const tls = {
      serverName: isIP(address) === 0 ? address : '',
      authorityFiles: settings.caFile === undefined ? [] : [settings.caFile],
    };
    const own = Object.values(networkInterfaces()).flatMap((list = []) => list);
    return {
      origin,
      endpoint: { address, port: Number(port || (isTls ? 443 : 80)), ...(isTls && { tls }) },
      host: addressOf(origin),
      isLocal: ['localhost', hostName(), ...own.map((each) => each.address)].includes(address),
      isSuspect: false,
      fetchedBytes: 0,
      refusesRanges: false,
    };
  }
}

function setTimer(delayMs: number, callback: () => void): Timer {
  const timer = setTimeout(callback, delayMs).unref();
  return { cancel: () => clearTimeout(timer) };
}

function isLocal(peer: Peer): boolean {
  return peer.isLocal;
}
