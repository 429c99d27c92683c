/** Readers of a small cluster in memory: this peer, others that can be away, and the under store. */
import { asAbortSignal } from '../../../../src/base/stop-signal.ts';
import { RingloadError } from '../../../../src/base/errors.ts';
import { peerId, type PeerId } from '../../../../src/base/ids.ts';
import { ManualClock } from '../../../support/memory/manual-clock.ts';
import { silentLogger } from '../../../../src/base/logger.ts';
import { SeededRandom } from '../../../../src/base/random.ts';
import type { FileRecord } from '../../../../src/cache/file-catalog.ts';
import { MemoryFileCatalog } from '../../../support/memory/memory-file-catalog.ts';
import type { MemorySegmentCache } from '../../../support/memory/memory-segment-cache.ts';
import type { SegmentKey } from '../../../../src/cache/segment-cache.ts';
import { Checksummer } from '../../../../src/cache/io/checksums/checksummer.ts';
import { planeOf, type DataPlane } from '../../../../src/transfer/data-plane.ts';
import { beginPiece, rangesOf } from '../../../../src/transfer/pieces.ts';
import { SegmentLoader } from '../../../../src/transfer/segment-loader.ts';
import { FileReader, type FileReaderOptions } from '../../../../src/read/engine/file-reader.ts';
import type { ReadNetwork } from '../../../../src/read/engine/sources/read-network.ts';
import { openSegment } from '../../../../src/transfer/peers/open-segment.ts';
import { ownCacheOf } from '../../../../src/read/engine/sources/own-cache.ts';
import { SegmentSources } from '../../../../src/read/engine/sources/segment-sources.ts';
import { SourceChoice } from '../../../../src/base/calls/source-choice.ts';
import { MemoryUnderStore } from '../../../support/memory/memory-under-store.ts';
import { newMutes, newStore } from '../../transfer/support.ts';
import { loaderStandIns } from '../../../support/stand-ins/load.ts';
import { UNWATCHED, readerStandIns, NO_HUNG_MEMBERS } from '../../../support/stand-ins/read.ts';

export const PATH = 's3://b/a';
export const SEGMENT = 10;

interface Peer {
  readonly cache: MemorySegmentCache;
  readonly catalog: MemoryFileCatalog;
  readonly loader: SegmentLoader;
  away: boolean;
}

export class ReadWorld {
  readonly under = new MemoryUnderStore();
  readonly clock = new ManualClock();
  /** The peers that answer no probe. */
  unlinked = new Set<PeerId>();
  readonly choice = new SourceChoice({
    clock: this.clock,
    random: new SeededRandom(1),
  });
  readonly peers = new Map<PeerId, Peer>();
  /** Owners of every key, in order. */
  ring: PeerId[] = [];
  readonly served: string[] = [];
  openSources = 0;
  /** What peers were asked: `p2 holds`. */
  readonly asked: string[] = [];
  /** Told of the signal of every read from a peer. */
  onSignal: (signal: AbortSignal) => void = () => undefined;
  /** Runs before a peer answers. */
  onAsked: (question: string) => void | Promise<void> = () => undefined;
  /** Runs for each chunk that comes from a peer. */
  onPeerChunk: (peer: PeerId, chunk: Uint8Array) => Uint8Array | Promise<Uint8Array> = (_, chunk) =>
    chunk;
  /** What the peer whose chunk was just given breaks with. */
  breakAfterChunk: RingloadError | undefined;
  readonly reader: FileReader;
  readonly sources: SegmentSources;
  readonly loader: SegmentLoader;

  constructor(
    names: readonly string[] = ['me', 'p2', 'p3'],
    options: Partial<FileReaderOptions> = {},
  ) {
    for (const name of names) {
      const cache = newStore();
      const loader = new SegmentLoader({
        ...loaderStandIns(),
        ...{
          cache,
          plane: memoryPlane(this.under, cache),
          hungPeers: newMutes(),
          logger: silentLogger,
        },
      });
      const catalog = new MemoryFileCatalog();
      this.peers.set(peerId(name), { cache, catalog, loader, away: false });
      this.ring.push(peerId(name));
    }
    const me = this.peer('me');
    const stores = { storeOf: () => this.under, mounts: ['s3://b'] };
    this.loader = me.loader;
    const placement = () => ({
      self: peerId('me'),
      members: [...this.peers.keys()],
      ownersOf: (_segment: unknown, count: number) => this.ring.slice(0, count),
      isReachable: (id: PeerId) => this.peers.get(id)?.away === false,
    });
    const network = this.#network();
    this.sources = new SegmentSources({
      ...UNWATCHED,
      cache: ownCacheOf(me.cache, this.loader),
      openStoreRange: rangesOf(stores),
      network,
      placement,
      choice: this.choice,
      clock: this.clock,
      logger: silentLogger,
      onServed: (from, bytes) => void this.served.push(`${from} ${bytes}`),
      onUnreadable: () => void this.served.push('error'),
    });
    this.reader = new FileReader({
      ...readerStandIns(stores, this.clock),
      catalog: me.catalog,
      lost: {
        checkHolders: async () => undefined,
        giveUp: async ({ path }) => {
          for (const { catalog } of this.peers.values()) await catalog.delete(path);
        },
      },
      stores,
      sources: this.sources,
      network,
      placement,
      segmentSizeBytes: SEGMENT,
      statTimeoutMs: 1000,
      clock: this.clock,
      ...options,
    });
  }

  peer(name: string): Peer {
    const peer = this.peers.get(peerId(name));
    if (!peer) throw new Error(`no peer ${name}`);
    return peer;
  }

  /** The object in the under store, and a record of it at `homes`. */
  async file(bytes: Uint8Array, homes: readonly string[]): Promise<FileRecord> {
    const object = this.under.put(PATH, bytes);
    const record = { ...object, segmentSizeBytes: SEGMENT, segmented: true, replicaCount: 2 };
    for (const home of homes) await this.peer(home).catalog.putAll([record]);
    return record;
  }

  /** Segment `index` of the record, with its bytes, in the cache of `name`. */
  hold(name: string, record: FileRecord, index: number, bytes: Uint8Array): Promise<void> {
    return holdSegment(this.peer(name).cache, record, index, bytes);
  }

  #network(): ReadNetwork {
    const at = (id: PeerId): Peer => {
      const peer = this.peers.get(id);
      if (!peer || peer.away) throw new RingloadError('peer_unreachable', `${id} is away`);
      return peer;
    };
    return {
      hung: NO_HUNG_MEMBERS,
      recordAt: async (id, path) => {
        await this.#ask(`${id} record`);
        return at(id).catalog.get(path);
      },
      listAt: async (id, request) => at(id).catalog.scan(request),
      holds: async (id, keys) => {
        await this.#ask(`${id} holds`);
        const found = await Promise.all(keys.map((key) => at(id).cache.lookup(key)));
        return found.map((segment) => segment !== undefined);
      },
      isLoading: async (id, key) =>
        this.unlinked.has(id) ? new Promise(() => undefined) : at(id).loader.isLoading(key),
      openSegment: async (id, request, signal, { onAsked } = {}) => {
        const { cache, loader } = at(id);
        onAsked?.();
        this.onSignal(signal);
        await this.#ask(`${id} ${request.fill ? 'fill' : 'segment'}`);
        const reader = await openSegment(cache, loader, request, signal);
        if (!reader) throw new RingloadError('not_found', 'not resident there');
        const { offset, length } = request;
        const chunks = reader.read(offset, length);
        return beginPiece(
          length,
          this.#stream(id, chunks, () => reader.close()),
        );
      },
    };
  }

  async #ask(question: string): Promise<void> {
    this.asked.push(question);
    await this.onAsked(question);
  }

  async *#stream(
    id: PeerId,
    chunks: AsyncIterable<Uint8Array>,
    close: () => void,
  ): AsyncGenerator<Uint8Array> {
    this.openSources += 1;
    try {
      for await (const chunk of chunks) {
        yield await this.onPeerChunk(id, chunk);
        const failure = this.breakAfterChunk;
        this.breakAfterChunk = undefined;
        if (failure) throw failure;
      }
    } finally {
      this.openSources -= 1;
      close();
    }
  }
}

/** Fills from a memory under store into a store of segments. */
export function memoryPlane(
  under: MemoryUnderStore,
  cache: Pick<MemorySegmentCache, 'write'>,
): DataPlane {
  return planeOf({
    fill: async ({ source, extent }, signal) => {
      if (source.kind !== 'ufs') throw new RingloadError('not_found', 'not from peers here');
      const sums = new Checksummer(extent.lengthBytes);
      let receivedBytes = 0;
      for await (const chunk of under.readRange(source.range, asAbortSignal(signal))) {
        await cache.write(extent, receivedBytes, chunk);
        sums.update(chunk);
        receivedBytes += chunk.length;
      }
      return { ...sums.result(), lengthBytes: extent.lengthBytes, receivedBytes };
    },
    close: () => Promise.resolve(),
  });
}

/** Segment `index` of the record, with its bytes, in that cache. */
export async function holdSegment(
  cache: MemorySegmentCache,
  record: FileRecord,
  index: number,
  bytes: Uint8Array,
): Promise<void> {
  const { segmentSizeBytes } = record;
  const part = bytes.subarray(index * segmentSizeBytes, (index + 1) * segmentSizeBytes);
  const reservation = await cache.reserve(segmentKey(record, index), part.length);
  await cache.write(reservation.extent, 0, part);
  const sums = new Checksummer(part.length);
  sums.update(part);
  await reservation.commit(sums.result());
}

export function segmentKey(record: FileRecord, index: number): SegmentKey {
  const { path, version, segmentSizeBytes } = record;
  return { path, version, segmentSizeBytes, index };
}

export function bytesOf(length: number, seed = 0): Uint8Array {
  return Uint8Array.from({ length }, (_, n) => (n * 7 + seed) % 251);
}

export async function collect(body: AsyncIterable<Uint8Array>): Promise<Uint8Array> {
  const chunks: Uint8Array[] = [];
  for await (const chunk of body) chunks.push(chunk);
  return new Uint8Array(Buffer.concat(chunks));
}
