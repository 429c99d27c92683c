/** Reads from other peers: metadata over peer links, segment bytes from data endpoints. */
import { RingloadError } from '../../base/errors.ts';
import type { PeerId } from '../../base/ids.ts';
import type { FileCatalog, FileRecord } from '../../cache/file-catalog.ts';
import type { SegmentKey, SegmentStore } from '../../cache/segment-store.ts';
import type { SilentPeers } from '../../data/silent-peers.ts';
import type { BodyWatch, PeerSegments } from '../../data/peer-segments.ts';
import { beginPiece, type Piece, type PieceWatch } from '../../data/pieces.ts';
import type { SegmentLoader } from '../../data/segment-loader.ts';
import type { SegmentRequest } from '../../data/segment-request.ts';
import type { PeerNetwork } from '../../peer/peer-network.ts';
import type { ReadNetwork } from '../../files/read-network.ts';
import type { WrittenPaths } from '../../files/written-paths.ts';

const RECORD = 'catalog.get';
const SCAN = 'catalog.scan';
const HOLDS = 'segments.held';
const LOADING = 'segments.loading';
/** A peer that is loading the segment answers immediately. */
const LOADING_DEADLINE_MS = 2000;
const DEADLINE_MS = 5000;
const SCAN_MAX_COUNT = 1000;
const HOLDS_MAX_COUNT = 1000;

interface PeerRead {
  readonly endpoint: string;
  readonly request: SegmentRequest;
  readonly signal: AbortSignal;
  readonly watch: BodyWatch;
}

export interface ReadLinkOptions {
  readonly self: PeerId;
  readonly network: PeerNetwork;
  readonly catalog: FileCatalog;
  readonly store: SegmentStore;
  readonly loader: Pick<SegmentLoader, 'isLoading'>;
  readonly client: PeerSegments;
  /** Default: no client writes through peers. */
  readonly written?: Pick<WrittenPaths, 'trusts'>;
  /**
   * Endpoints that did not answer lately, which loads skip. They are told when an endpoint answers
   * again.
   */
  readonly mutes: Pick<SilentPeers, 'responded'>;
  readonly endpointOf: (peer: PeerId) => string | undefined;
}

export class ReadLink implements ReadNetwork {
  readonly #options: ReadLinkOptions;

  constructor(options: ReadLinkOptions) {
    const { network, catalog, mutes, endpointOf } = options;
    this.#options = options;
    // A new link shows that the peer works again.
    network.onLinkChange(({ peerId, connected }) => {
      const endpoint = endpointOf(peerId);
      if (connected && endpoint !== undefined) mutes.responded(endpoint);
    });
    network.onRequest(RECORD, async (_from, payload) => {
      const { path } = payload as { path: string };
      const record = await catalog.get(path);
      // Why: the requesting peer may have dropped its own note of the write already, and would
      // trust an outdated record.
      return record && options.written?.trusts(record) !== false ? record : null;
    });
    network.onRequest(SCAN, (_from, payload) => {
      const request = payload as { root: string; after?: string; limit: number };
      return catalog.scan({ ...request, limit: Math.min(SCAN_MAX_COUNT, request.limit) });
    });
    network.onRequest(LOADING, (_from, payload) =>
      Promise.resolve(this.#options.loader.isLoading(payload as SegmentKey)),
    );
    network.onRequest(HOLDS, (_from, payload) => this.#heldHere(payload as readonly SegmentKey[]));
  }

  async recordAt(peer: PeerId, path: string): Promise<FileRecord | undefined> {
    const found = (await this.#options.network.request(
      peer,
      RECORD,
      { path },
      DEADLINE_MS,
    )) as FileRecord | null;
    return found ?? undefined;
  }

  listAt(
    peer: PeerId,
    request: { root: string; after?: string; limit: number },
  ): Promise<readonly FileRecord[]> {
    return this.#options.network.request(peer, SCAN, request, DEADLINE_MS) as Promise<
      readonly FileRecord[]
    >;
  }

  async holds(peer: PeerId, keys: readonly SegmentKey[]): Promise<readonly boolean[]> {
    if (peer === this.#options.self) return this.#heldHere(keys);
    const held: boolean[] = [];
    for (let at = 0; at < keys.length; at += HOLDS_MAX_COUNT) {
      const part = keys.slice(at, at + HOLDS_MAX_COUNT);
      held.push(
        ...((await this.#options.network.request(peer, HOLDS, part, DEADLINE_MS)) as boolean[]),
      );
    }
    return held;
  }

  async isLoading(peer: PeerId, key: SegmentKey): Promise<boolean> {
    const answer = await this.#options.network.request(peer, LOADING, key, LOADING_DEADLINE_MS);
    return answer === true;
  }

  async openSegment(
    peer: PeerId,
    request: Parameters<ReadNetwork['openSegment']>[1],
    signal: AbortSignal,
    { via, ...watch }: PieceWatch = {},
  ): Promise<Piece> {
    const endpoint = this.#options.endpointOf(peer);
    if (endpoint === undefined)
      throw new RingloadError('peer_unreachable', `peer ${peer} has no data endpoint`);
    // Why an endpoint is used even if it did not answer lately: a segment that only this peer holds
    // would otherwise be read from the under store.
    const piece = await (via
      ? via.open(endpoint, request, signal, watch)
      : this.#openHere({ endpoint, request, signal, watch }));
    this.#options.mutes.responded(endpoint);
    return piece;
  }

  async #openHere({ endpoint, request, signal, watch }: PeerRead): Promise<Piece> {
    const { client } = this.#options;
    const { lengthBytes, body } = await client.open(endpoint, request, signal, watch);
    return beginPiece(lengthBytes, body);
  }

  async #heldHere(keys: readonly SegmentKey[]): Promise<boolean[]> {
    const found = await Promise.all(keys.map((key) => this.#options.store.lookup(key)));
    return found.map((segment) => segment !== undefined);
  }
}
