/**
 * A small cluster whose every part is real but time, lines, disks and the under store: the peers'
 * readers, sources and loaders, on virtual time, from one seed. Lines are late, break, stand still;
 * peers are away for a while; segments are evicted and spoilt; the ring turns.
 */
import { sleep } from '../../../../src/base/clock.ts';
import { ManualClock } from '../../../support/memory/manual-clock.ts';
import { RingloadError } from '../../../../src/base/errors.ts';
import { jobId, peerId, type PeerId } from '../../../../src/base/ids.ts';
import { silentLogger } from '../../../../src/base/logger.ts';
import { randomInt, type SeededRandom } from '../../../../src/base/random.ts';
import type { FileRecord } from '../../../../src/cache/file-catalog.ts';
import { MemoryFileCatalog } from '../../../support/memory/memory-file-catalog.ts';
import type { MemorySegmentCache } from '../../../support/memory/memory-segment-cache.ts';
import type { SegmentReader } from '../../../../src/cache/segment-cache.ts';
import { rangesOf, beginPiece } from '../../../../src/transfer/pieces.ts';
import { SegmentLoader } from '../../../../src/transfer/segment-loader.ts';
import { openSegment } from '../../../../src/transfer/peers/open-segment.ts';
import { FileReader } from '../../../../src/read/engine/file-reader.ts';
import type { ReadNetwork } from '../../../../src/read/engine/sources/read-network.ts';
import type { ReadPlacement } from '../../../../src/base/model/placement.ts';
import { ownCacheOf } from '../../../../src/read/engine/sources/own-cache.ts';
import { SegmentSources } from '../../../../src/read/engine/sources/segment-sources.ts';
import { SourceChoice } from '../../../../src/base/calls/source-choice.ts';
import { MemoryUnderStore } from '../../../support/memory/memory-under-store.ts';
import { newMutes, newStore } from '../../transfer/support.ts';
import { holdSegment, memoryPlane } from './support.ts';
import { loaderStandIns } from '../../../support/stand-ins/load.ts';
import { UNWATCHED, readerStandIns, NO_HUNG_MEMBERS } from '../../../support/stand-ins/read.ts';

export const PATH = 's3://b/a';
export const SEGMENT_BYTES = 16;
const PEER_COUNT = 4;
const CACHE_BYTES = 64 * 1024;

export interface TrialPeer {
  readonly id: PeerId;
  readonly cache: MemorySegmentCache;
  readonly catalog: MemoryFileCatalog;
  readonly loader: SegmentLoader;
  readonly reader: FileReader;
  isAway: boolean;
}

export class TrialWorld {
  readonly clock = new ManualClock();
  readonly under = new MemoryUnderStore();
  readonly random: SeededRandom;
  readonly peers: TrialPeer[] = [];
  /** How likely a step of a line goes wrong. */
  trouble = 0;
  #turn = 0;
  #isMade = true;

  constructor(random: SeededRandom, isAlwaysFresh: boolean) {
    this.random = random;
    for (let number = 0; number < PEER_COUNT; number++)
      this.peers.push(this.#peer(number, isAlwaysFresh));
    this.under.onCall = async () => {
      await this.#wait(40);
      if (this.chance(this.trouble)) throw new RingloadError('ufs_unavailable', 'by the script');
    };
    this.#isMade = false;
  }

  chance(likelihood: number): boolean {
    return this.random.next() < likelihood;
  }

  pick<T>(values: readonly T[]): T {
    const value = values[randomInt(this.random, values.length)];
    if (value === undefined) throw new Error('nothing to pick from');
    return value;
  }

  /** Owners change. */
  turnRing(): void {
    this.#turn++;
  }

  /** As after a load: a record at the homes, and some of the segments with their owners. */
  async load(record: FileRecord, bytes: Uint8Array, share: number): Promise<void> {
    const loaded = { ...record, loadedBy: jobId('j') };
    const placement = this.#placement(this.#at(0));
    const homes = placement.ownersOf(
      { path: PATH, index: 0, segmented: true },
      record.replicaCount,
    );
    for (const id of homes) await this.#byId(id).catalog.putAll([loaded]);
    for (let index = 0; index * SEGMENT_BYTES < bytes.length; index++) {
      const owners = placement.ownersOf(
        { path: PATH, index, segmented: true },
        record.replicaCount,
      );
      for (const id of owners) {
        if (this.chance(share)) await holdSegment(this.#byId(id).cache, loaded, index, bytes);
      }
    }
  }

  /** One segment of one peer goes, or is spoilt. */
  async hurt(): Promise<void> {
    const { cache } = this.pick(this.peers);
    for await (const { key, lengthBytes } of cache.segments()) {
      if (!this.chance(0.3)) continue;
      if (this.chance(0.5)) await cache.drop(key);
      else cache.corrupt(key, randomInt(this.random, lengthBytes));
      return;
    }
  }

  #peer(number: number, isAlwaysFresh: boolean): TrialPeer {
    const id = peerId(`p${number}`);
    const cache = newStore(CACHE_BYTES);
    const catalog = new MemoryFileCatalog();
    const { clock, random } = this;
    const loader = new SegmentLoader({
      ...loaderStandIns(),
      ...{ cache, plane: memoryPlane(this.under, cache), hungPeers: newMutes(clock) },
      logger: silentLogger,
    });
    const stores = { storeOf: () => this.under, mounts: ['s3://b'] };
    const network = this.#network(id);
    const choice = new SourceChoice({ clock, random });
    const placement = (): ReadPlacement => this.#placement(this.#byId(id));
    const sources = new SegmentSources({
      ...UNWATCHED,
      ...{ network, choice, placement, clock },
      cache: ownCacheOf(cache, loader),
      openStoreRange: rangesOf(stores),
      logger: silentLogger,
    });
    const reader = new FileReader({
      ...readerStandIns(stores, clock),
      ...{ catalog, stores, sources, network, placement, clock },
      segmentSizeBytes: SEGMENT_BYTES,
      statTimeoutMs: 5000,
      lost: {
        checkHolders: async () => undefined,
        giveUp: async ({ path }) => {
          for (const peer of this.peers) await peer.catalog.delete(path);
        },
      },
      freshnessOf: () => (isAlwaysFresh ? { revalidateAfterMs: 0 } : undefined),
    });
    return { id, cache, catalog, loader, reader, isAway: false };
  }

  #placement(self: TrialPeer): ReadPlacement {
    const ids = this.peers.map(({ id }) => id);
    return {
      self: self.id,
      members: ids,
      ownersOf: ({ index }, count) => {
        const first = (index + this.#turn) % ids.length;
        return [...ids.slice(first), ...ids.slice(0, first)].slice(0, count);
      },
      isReachable: (id) => !this.#byId(id).isAway && !self.isAway,
    };
  }

  #at(number: number): TrialPeer {
    const peer = this.peers[number];
    if (!peer) throw new Error(`no peer ${number}`);
    return peer;
  }

  #byId(id: PeerId): TrialPeer {
    return this.#at(Number(id.slice(1)));
  }

  #network(from: PeerId): ReadNetwork {
    const to = async (id: PeerId): Promise<TrialPeer> => {
      await this.#wait(10);
      const peer = this.#byId(id);
      const isCut = peer.isAway || this.#byId(from).isAway || this.chance(this.trouble);
      if (isCut) throw new RingloadError('peer_unreachable', `${id} cannot be reached`);
      return peer;
    };
    return {
      hung: NO_HUNG_MEMBERS,
      recordAt: async (id, path) => (await to(id)).catalog.get(path),
      listAt: async (id, request) => (await to(id)).catalog.scan(request),
      isLoading: async (id, key) => (await to(id)).loader.isLoading(key),
      holds: async (id, keys) => {
        const { cache } = await to(id);
        return Promise.all(keys.map(async (key) => (await cache.lookup(key)) !== undefined));
      },
      openSegment: async (id, request, signal, watch = {}) => {
        watch.onAsked?.();
        const { cache, loader } = await to(id);
        signal.throwIfAborted();
        await this.#standStill(signal);
        const reader = await openSegment(cache, loader, request, signal);
        if (!reader) throw new RingloadError('not_found', 'not resident there');
        const { offset, length } = request;
        const bytes = this.#line(id, reader.read(offset, length), { signal, reader, ...watch });
        return beginPiece(length, bytes);
      },
    };
  }

  /** A line that says nothing until it is given up. */
  async #standStill(signal: AbortSignal): Promise<void> {
    if (this.chance(this.trouble / 2)) await sleep(this.clock, 30_000, signal);
  }

  async *#line(
    id: PeerId,
    chunks: AsyncIterable<Uint8Array>,
    watch: { signal: AbortSignal; reader: SegmentReader; bodyPatienceMs?: number },
  ): AsyncGenerator<Uint8Array> {
    const { signal, reader, bodyPatienceMs = 10_000 } = watch;
    try {
      for await (const chunk of chunks) {
        for (let at = 0; at < chunk.length;) {
          await this.#wait(5);
          signal.throwIfAborted();
          if (this.chance(this.trouble / 2)) {
            await sleep(this.clock, bodyPatienceMs, signal);
            throw new RingloadError('deadline_exceeded', `${id} stands still`);
          }
          if (this.#byId(id).isAway || this.chance(this.trouble / 2))
            throw new RingloadError('peer_unreachable', `${id} broke off`);
          const piece = chunk.subarray(at, at + 1 + randomInt(this.random, 12));
          at += piece.length;
          yield piece;
        }
      }
    } finally {
      reader.close();
    }
  }

  async #wait(maxMs: number): Promise<void> {
    if (!this.#isMade) await sleep(this.clock, randomInt(this.random, maxMs));
  }
}
