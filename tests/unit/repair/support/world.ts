/**
 * Repairing peers in memory, on hand-driven time: real repairers over a model of the network, of
 * the ring and of what each peer holds. Stories and the property test change both meanwhile.
 */
import { ManualClock } from '../../../support/memory/manual-clock.ts';
import { RingloadError } from '../../../../src/base/errors.ts';
import { epoch, jobId, peerId, type PeerId } from '../../../../src/base/ids.ts';
import { silentLogger } from '../../../../src/base/logger.ts';
import type { FileRecord } from '../../../../src/cache/file-catalog.ts';
import { MemoryFileCatalog } from '../../../support/memory/memory-file-catalog.ts';
import type { SegmentKey } from '../../../../src/cache/segment-cache.ts';
import type { CopyOrder, CopyResult } from '../../../../src/repair/repair-network.ts';
import type { RepairPlacement } from '../../../../src/base/model/repair-placement.ts';
import { Repairer } from '../../../../src/repair/repairer.ts';
import { storeOffered } from '../../../../src/versions/record-order.ts';
import { placementKey } from '../../../../src/ring/hash-points.ts';
import { Ring } from '../../../../src/ring/ring.ts';
import { homesOf } from '../../../../src/base/model/copies.ts';
import type { Difference, DifferenceQuery } from '../../../../src/repair/differences.ts';
import { RepairLoop } from '../../../../src/repair/repair-loop.ts';
import { spansOf } from '../../../../src/cache/sums/spans.ts';

export const SEGMENT_BYTES = 100;

export function recordOf(path: string, given: Partial<FileRecord> = {}): FileRecord {
  return {
    path,
    sizeBytes: 3 * SEGMENT_BYTES,
    version: 'v1',
    mtimeMs: 1,
    segmentSizeBytes: SEGMENT_BYTES,
    segmented: true,
    replicaCount: 2,
    ...given,
  };
}

export const nameOf = ({ path, version, segmentSizeBytes, index }: SegmentKey): string =>
  `${path} ${version} ${segmentSizeBytes} ${index}`;

export interface ModelPeer {
  readonly id: PeerId;
  readonly catalog: MemoryFileCatalog;
  readonly segments: Set<string>;
  readonly loop: RepairLoop;
  readonly repairer: Repairer;
  state: 'up' | 'down' | 'draining';
  reachable: boolean;
}

export class RepairWorld {
  readonly clock = new ManualClock();
  readonly peers = new Map<PeerId, ModelPeer>();
  readonly activeJobs = new Set<string>();
  /** Jobs that the cluster remembers, in order. */
  readonly jobs: string[] = [];
  readonly copies: { readonly to: PeerId; readonly order: CopyOrder }[] = [];
  readonly handOvers: { readonly from: PeerId; readonly to: PeerId; readonly count: number }[] = [];
  readonly pinned: string[] = [];
  /** Orders of a batch that a peer gets to. */
  takenCount = Infinity;
  batchCount = 0;
  openCopyCount = 0;
  openCopyMax = 0;
  /** Runs before a copy; may throw or give its result instead. */
  onCopy: (
    to: PeerId,
    order: CopyOrder,
  ) => CopyResult | undefined | Promise<CopyResult | undefined> = () => undefined;
  onHandOver: (to: PeerId) => Promise<void> | void = () => undefined;
  onCompare: (peers: readonly PeerId[]) => void = () => undefined;
  onHolds: (to: PeerId) => Promise<void> | void = () => undefined;
  readonly #rings = new Map<number, RepairPlacement>();
  #epoch = 0;
  #ring!: Ring;
  #formerRing: Ring | undefined;

  constructor(names: readonly string[]) {
    for (const name of names) this.add(name);
    this.changeRing();
  }

  add(name: string): ModelPeer {
    const id = peerId(name);
    const catalog = new MemoryFileCatalog();
    const loop = new RepairLoop(this.clock, silentLogger);
    const offer = async (peer: PeerId, records: readonly FileRecord[]) => {
      await this.#visit(id, peer);
      await this.onHandOver(peer);
      this.handOvers.push({ from: id, to: peer, count: records.length });
      return storeOffered(this.peer(peer).catalog, records, this.#jobOrder);
    };
    const repairer = new Repairer({
      hasSnapshots: () => false,
      onCompared: () => undefined,
      letGo: async () => undefined,
      onLoaded: () => undefined,
      onMissing: () => undefined,
      onPause: () => undefined,
      loop,
      differences: (query) => this.#differences(id, query),
      movingAmong: async (peers) =>
        peers.filter(
          (it) => this.peers.get(it)?.reachable && this.peer(it).repairer.status.isMoving,
        ),
      ownersAt: (at) => this.#rings.get(at),
      pages: {
        self: id,
        catalog,
        isBehind: () => false,
        logger: silentLogger,
        network: {
          keep: async (_peer, files) => files.map(({ indexes }) => indexes),
          holds: async (peer, keys) => {
            await this.#visit(id, peer);
            await this.onHolds(peer);
            return keys.map((key) => this.peer(peer).segments.has(nameOf(key)));
          },
          copy: async (peer, orders) => {
            await this.#visit(id, peer);
            this.batchCount += 1;
            return Promise.all(
              orders.slice(0, this.takenCount).map((order) => this.#copy(peer, order)),
            );
          },
          move: async (peer, records) => {
            const { kept } = await offer(peer, records);
            this.peer(peer).repairer.requestMoves(id);
            return kept;
          },
          handOver: async (peer, records) => {
            const { taken, kept } = await offer(peer, records);
            if (taken.length > 0) this.peer(peer).repairer.request(taken.map(({ path }) => path));
            return kept;
          },
        },
        placement: () => this.placementOf(id),
        isJobActive: (job) => this.activeJobs.has(job),
        jobOrder: this.#jobOrder,
        isFreed: () => false,
        pins: () => ({
          otherJobOf: () => undefined,
          roots: this.pinned,
          has: (path) => this.pinned.some((root) => path.startsWith(root)),
        }),
      },
      clock: this.clock,
      settleDelayMs: 10,
    });
    const peer: ModelPeer = {
      id,
      catalog,
      segments: new Set(),
      loop,
      repairer,
      state: 'up',
      reachable: true,
    };
    this.peers.set(id, peer);
    return peer;
  }

  peer(name: string): ModelPeer {
    const peer = this.peers.get(peerId(name));
    if (!peer) throw new Error(`no peer ${name}`);
    return peer;
  }

  /** The next epoch, of all peers that are `up`; every repairer hears of it. */
  changeRing(): void {
    this.#epoch += 1;
    const up = [...this.peers.values()].filter(({ state }) => state === 'up');
    this.#formerRing = this.#epoch === 1 ? undefined : this.#ring;
    this.#ring = Ring.from({
      epoch: epoch(this.#epoch),
      members: up.map(({ id }) => ({ id, weight: 1, zone: '' })),
    });
    this.#rings.set(this.#epoch, this.placementOf(peerId('any')));
    for (const { repairer } of this.peers.values()) repairer.requestMoves();
  }

  get epoch(): number {
    return this.#epoch;
  }

  ownersOf(path: string, index: number, count: number): readonly PeerId[] {
    return this.#ring.ownersOf(placementKey({ path, index, segmented: true }), count);
  }

  placementOf(self: PeerId): RepairPlacement {
    const ring = this.#ring;
    const former = this.#formerRing;
    const isReachable = (peer: PeerId): boolean =>
      peer === self || (this.peers.get(peer)?.reachable ?? false);
    const draining = [...this.peers.values()].filter(({ state }) => state === 'draining');
    return {
      epoch: epoch(this.#epoch),
      members: [...this.peers.keys()],
      ownersOf: (segment, count) => ring.ownersOf(placementKey(segment), count),
      selected: () => ring.members.map(({ id }) => ({ id, address: id, capacityBytes: Infinity })),
      ownersBefore: (segment, { replicaCount }) =>
        former?.ownersOf(placementKey(segment), replicaCount),
      formerOwnersOf: (segment, count) => [
        ...(former?.ownersOf(placementKey(segment), count) ?? []).filter(
          (peer) => isReachable(peer) || ring.has(peer),
        ),
        ...draining.map(({ id }) => id),
      ],
      isReachable,
    };
  }

  /** As a load would leave it: the record at all homes, each segment at its owners. */
  async load(record: FileRecord): Promise<void> {
    const { path, replicaCount } = record;
    for (const home of this.ownersOf(path, 0, replicaCount)) {
      await this.peer(home).catalog.putAll([record]);
    }
    for (let index = 0; index * record.segmentSizeBytes < record.sizeBytes; index += 1) {
      for (const owner of this.ownersOf(path, index, replicaCount)) {
        this.peer(owner).segments.add(nameOf({ ...record, index }));
      }
    }
  }

  holdersOf(record: FileRecord, index: number): PeerId[] {
    const name = nameOf({ ...record, index });
    return [...this.peers.values()]
      .filter(({ segments }) => segments.has(name))
      .map(({ id }) => id);
  }

  async homesOf(path: string): Promise<PeerId[]> {
    const homes: PeerId[] = [];
    for (const { id, catalog } of this.peers.values()) {
      if (await catalog.get(path)) homes.push(id);
    }
    return homes;
  }

  /** Lets time pass until everybody who can be reached is idle. */
  async settle(limitMs = 300_000): Promise<void> {
    await this.until('all repairers to be idle', () => this.isQuiet(), limitMs);
  }

  isQuiet(): boolean {
    return [...this.peers.values()]
      .filter(({ reachable }) => reachable)
      .every(({ repairer }) => repairer.status.idle);
  }

  async until(what: string, condition: () => boolean, limitMs = 300_000): Promise<void> {
    for (let passedMs = 0; passedMs < limitMs; passedMs += 10) {
      await turn();
      if (condition()) return;
      this.clock.advance(10);
    }
    throw new Error(`not within ${limitMs} ms of virtual time: ${what}`);
  }

  async pass(ms: number): Promise<void> {
    for (let passedMs = 0; passedMs < ms; passedMs += 10) {
      await turn();
      this.clock.advance(10);
    }
    await turn();
  }

  close(): void {
    for (const { loop } of this.peers.values()) loop.close();
  }

  readonly #jobOrder = (job: string): number | undefined => {
    const position = this.jobs.indexOf(job);
    return position < 0 ? undefined : position;
  };

  /** All files below the root are one range, whose records are equal if just their homes have them. */
  async #differences(self: PeerId, { root, peers }: DifferenceQuery): Promise<Difference[]> {
    this.onCompare(peers);
    const ring = this.placementOf(self);
    const pages = await Promise.all(
      peers.map((peer) => this.peer(peer).catalog.scan({ root, limit: Infinity })),
    );
    const texts = pages.map((page) => new Set(page.map((record) => JSON.stringify(record))));
    const isEqual = pages.flat().every((record) => {
      const [homes, text] = [homesOf(ring, record.path, record), JSON.stringify(record)];
      return peers.every((peer, at) => texts[at]!.has(text) === homes.includes(peer));
    });
    return spansOf(root || '/').map((span) => ({
      ...span,
      doubt: isEqual && peers.every(ring.isReachable) ? 'segments' : 'records',
    }));
  }

  async #visit(from: PeerId, to: PeerId): Promise<void> {
    await Promise.resolve();
    if (from !== to && !this.peer(to).reachable) {
      throw new RingloadError('peer_unreachable', `${to} is away`);
    }
  }

  async #copy(to: PeerId, order: CopyOrder): Promise<CopyResult> {
    this.copies.push({ to, order });
    this.openCopyCount += 1;
    this.openCopyMax = Math.max(this.openCopyMax, this.openCopyCount);
    try {
      const instead = await this.onCopy(to, order);
      if (instead !== undefined) return instead;
      const name = nameOf({ ...order.record, index: order.index });
      if (!order.sources.some((source) => this.peer(source).segments.has(name))) return 'failed';
      this.peer(to).segments.add(name);
      return 'held';
    } finally {
      this.openCopyCount -= 1;
    }
  }
}

export const loadedBy = (name: string) => ({ loadedBy: jobId(name) });

export function turn(): Promise<void> {
  return new Promise((resolve) => setImmediate(resolve));
}
