/** Reads from other peers: metadata over peer links, segment bytes from data endpoints. */
import type { HungMembers, SourceChoice } from '../../../base/calls/source-choice.ts';
import { RingloadError, toRingloadError } from '../../../base/errors.ts';
import type { PeerId } from '../../../base/ids.ts';
import type { FileCatalog, FileRecord } from '../../../cache/file-catalog.ts';
import type { AskedKey, SegmentKey, SegmentCache } from '../../../cache/segment-cache.ts';
import type { ClusterState } from '../../../cluster/state/cluster-state.ts';
import { isDeadSpace } from '../../../cluster/state/snapshots/snapshot-record.ts';
import type { BodyWatch, PeerSegments } from '../../../transfer/peers/peer-segments.ts';
import { beginPiece, type Piece } from '../../../transfer/pieces.ts';
import type { SegmentLoader } from '../../../transfer/segment-loader.ts';
import type { SegmentRequest } from '../../../transfer/peers/segment-request.ts';
import { scanLevel, type LevelScan } from '../records/level-scan.ts';
import type { ReadNetwork, SegmentNetwork } from './read-network.ts';
import type { Call, LinkEvents } from '../../../base/calls/peer-call.ts';

const SCAN_MAX_COUNT = 1000;
const HOLDS_MAX_COUNT = 1000;

export interface ReadLinkOptions {
  /** Each record of another peer waits for it. Undefined on a member. */
  readonly onRecord: ((record: FileRecord) => Promise<void>) | undefined;
  readonly network: LinkEvents & { touch(peer: PeerId): void };
  readonly calls: {
    readonly record: Call<{ path: string }, FileRecord | undefined>;
    readonly scan: Call<LevelScan, readonly FileRecord[]>;
    readonly holds: Call<readonly AskedKey[], readonly boolean[]>;
    readonly isLoading: Call<SegmentKey, boolean>;
  };
  readonly state: { readonly current: ClusterState };
  readonly catalog: FileCatalog;
  readonly cache: SegmentCache;
  readonly loader: Pick<SegmentLoader, 'isLoading'>;
  readonly client: PeerSegments;
  /** By data endpoint. Lookups and copies share it. */
  readonly hungPeers: SourceChoice<string>;
  readonly endpointOf: (peer: PeerId) => string | undefined;
}

/** What is told of each request to a data endpoint. */
export interface EndpointWatch {
  readonly onAsking: (peer: PeerId) => void;
  readonly onResponse: (endpoint: string) => void;
}

/** Opens segments at the data endpoints of peers. */
export function segmentOpener(
  endpointOf: ReadLinkOptions['endpointOf'],
  watcher: EndpointWatch,
  open: (
    endpoint: string,
    request: SegmentRequest,
    signal: AbortSignal,
    watch: BodyWatch,
  ) => Promise<Piece>,
): SegmentNetwork['openSegment'] {
  return async (peer, request, signal, watch = {}) => {
    const endpoint = endpointOf(peer);
    if (endpoint === undefined)
      throw new RingloadError('peer_unreachable', `peer ${peer} has no data endpoint`);
    watcher.onAsking(peer);
    // Why an endpoint is used even if it did not respond lately: a segment that only this peer holds
    // would otherwise be read from the under store.
    const piece = await open(endpoint, request, signal, watch);
    watcher.onResponse(endpoint);
    return piece;
  };
}

export class ReadLink implements ReadNetwork, EndpointWatch {
  readonly openSegment: SegmentNetwork['openSegment'];
  readonly hung: HungMembers;
  readonly #options: ReadLinkOptions;

  constructor(options: ReadLinkOptions) {
    const { network, calls, catalog, cache, loader, hungPeers, endpointOf } = options;
    this.#options = options;
    this.hung = {
      isHung: (peer) => hungPeers.isHung(endpointOf(peer) ?? peer),
      unlessLate: (peer, ...rest) => hungPeers.unlessLate(endpointOf(peer) ?? peer, ...rest),
    };
    this.openSegment = segmentOpener(endpointOf, this, async (...asked) => {
      const { lengthBytes, body } = await options.client.open(...asked);
      return beginPiece(lengthBytes, body);
    });
    // The peer works again.
    network.onLinkChange(({ peerId, reachable, wasExpected }) => {
      const endpoint = endpointOf(peerId);
      if (reachable && wasExpected !== true && endpoint !== undefined)
        hungPeers.noteAlive(endpoint);
    });
    calls.record.handle(({ path }) => catalog.get(path));
    calls.scan.handle((request) => scanHere(options, request));
    calls.isLoading.handle((key) => loader.isLoading(key));
    calls.holds.handle(async (keys) => {
      const found = await Promise.all(keys.map((key) => cache.lookup(key)));
      for (const key of keys) if (key.isCounted) cache.revive(key);
      return found.map((segment) => segment !== undefined);
    });
  }

  /** Resolves when the member with this data endpoint responds. A guest has no link to probe. */
  async probe(endpoint: string): Promise<void> {
    const { state, endpointOf, calls } = this.#options;
    const member = [...state.current.members.values()].find(
      (it) => it.state !== 'down' && it.state !== 'left' && endpointOf(it.id) === endpoint,
    );
    if (member) await calls.holds.ask(member.id, []);
  }

  recordAt(peer: PeerId, path: string): Promise<FileRecord | undefined> {
    const { onRecord, calls } = this.#options;
    const ask = () => calls.record.ask(peer, { path });
    // The question may have gone to a process that had died unnoticed. Its successor is reachable, and has the record.
    const asked = ask().catch((thrown: unknown) => {
      if (toRingloadError(thrown).details['reason'] !== 'replaced') throw thrown;
      return ask();
    });
    return onRecord ? asked.then((record) => record && onRecord(record).then(() => record)) : asked;
  }

  listAt(peer: PeerId, request: LevelScan): Promise<readonly FileRecord[]> {
    return this.#options.calls.scan.askTogether(peer, request);
  }

  async holds(peer: PeerId, keys: readonly AskedKey[]): Promise<readonly boolean[]> {
    const held: boolean[] = [];
    for (let at = 0; at < keys.length; at += HOLDS_MAX_COUNT) {
      held.push(
        ...(await this.#options.calls.holds.askTogether(
          peer,
          keys.slice(at, at + HOLDS_MAX_COUNT),
        )),
      );
    }
    return held;
  }

  isLoading(peer: PeerId, key: SegmentKey): Promise<boolean> {
    return this.#options.calls.isLoading.ask(peer, key);
  }

  /** The link tells a busy peer from a dead or cut-off one, if the data port is slow to respond. */
  onAsking(peer: PeerId): void {
    this.#options.network.touch(peer);
  }

  onResponse(endpoint: string): void {
    this.#options.hungPeers.noteAlive(endpoint);
  }
}

/** @throws snapshot_lost */
async function scanHere(
  { catalog, state }: ReadLinkOptions,
  { wholeSpace, ...request }: LevelScan,
): Promise<readonly FileRecord[]> {
  const limit = Math.min(SCAN_MAX_COUNT, request.limit);
  const records = await scanLevel(catalog, { ...request, limit });
  if (wholeSpace === undefined || !isDeadSpace(state.current, wholeSpace)) return records;
  throw new RingloadError('snapshot_lost', 'the snapshot was removed');
}
