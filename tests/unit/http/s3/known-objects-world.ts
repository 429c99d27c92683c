/**
 * The S3 endpoint with the thread that answers by itself: a catalogue and a cache on a real disk,
 * an under store in memory, and nobody else, or whom the test puts beside it.
 */
import { createHash } from 'node:crypto';
import { join } from 'node:path';
import { fixedGrace } from '../../../support/fixed-grace.ts';
import { ManualClock } from '../../../support/memory/manual-clock.ts';
import { RingloadError } from '../../../../src/base/errors.ts';
import { silentLogger } from '../../../../src/base/logger.ts';
import { SeededRandom } from '../../../../src/base/random.ts';
import type { FileRecord } from '../../../../src/cache/file-catalog.ts';
import { SharedRecords } from '../../../../src/cache/index/shared-records.ts';
import type { FileSegmentCache } from '../../../../src/cache/io/file-segment-cache.ts';
import { LevelFileCatalog } from '../../../../src/cache/io/catalogue/level-file-catalog.ts';
import { openFileSegmentCache } from '../../../../src/cache/io/open-file-segment-cache.ts';
import { Checksummer } from '../../../../src/cache/io/checksums/checksummer.ts';
import {
  type ClientServer,
  startClientServer,
} from '../../../../src/read/server/io/client-server.ts';
import { allHotFigures, hotMemory } from '../../../../src/read/server/hot-memory.ts';
import type { CountedReads } from '../../../../src/read/read-plan.ts';
import { SegmentLoader } from '../../../../src/transfer/segment-loader.ts';
import type { OthersNews } from '../../../../src/peer/ports/engine-thread.ts';
import { fileHandlers } from '../../../../src/peer/ports/file-calls.ts';
import { handleSources } from '../../../../src/peer/ports/source-calls.ts';
import type { ThreadCalls } from '../../../../src/transfer/io/store-thread/thread-calls.ts';
import { rangesOf } from '../../../../src/transfer/pieces.ts';
import { acceptPorts } from '../../../../src/transfer/io/store-thread/store-ports.ts';
import { handleRanges } from '../../../../src/transfer/io/store-thread/thread-ranges.ts';
import { ownCacheOf } from '../../../../src/read/engine/sources/own-cache.ts';
import { ringNews, SELF } from '../../../support/ring-news.ts';
import { FileReader } from '../../../../src/read/engine/file-reader.ts';
import { ServedRecords } from '../../../../src/read/engine/records/served-records.ts';
import { NO_FREEZES } from '../../../support/stand-ins/read.ts';
import { ShownRecords } from '../../../../src/read/snapshots/shown-records.ts';
import { EMPTY_STATE } from '../../../../src/cluster/state/cluster-state.ts';
import type { ReadNetwork } from '../../../../src/read/engine/sources/read-network.ts';
import type { ReadPlacement } from '../../../../src/base/model/placement.ts';
import { SegmentSources } from '../../../../src/read/engine/sources/segment-sources.ts';
import { SourceChoice } from '../../../../src/base/calls/source-choice.ts';
import { Authenticator } from '../../../../src/http/s3/authenticator.ts';
import { usualLinesOf } from '../../../../src/http/s3/objects.ts';
import { S3Service } from '../../../../src/http/s3/service.ts';
import { MemoryUnderStore } from '../../../support/memory/memory-under-store.ts';
import { wallClock } from '../../cache/support/wall-clock.ts';
import { newMutes } from '../../transfer/support.ts';
import { memoryPlane } from '../../read/engine/support.ts';
import { tempFolder, type TempFolder } from '../../../support/temp-folder.ts';
import { waitFor } from '../../../support/wait-for.ts';
import { KEY_ID, PATIENT_SERVER, SECRET, unheardWrites } from './support.ts';
import { DEFAULT_TIMERS } from '../../../../src/base/short-timers.ts';
import { loaderStandIns } from '../../../support/stand-ins/load.ts';
import { UNWATCHED, readerStandIns, NO_HUNG_MEMBERS } from '../../../support/stand-ins/read.ts';
import { NO_SCAN, NO_USERS } from '../../../support/stand-ins/cache.ts';
import { NO_LIVE_STORES } from '../../../../src/cluster/state/live-stores.ts';

export const SEGMENT = 256 * 1024;
const REGION = 4 * SEGMENT;
/** What all peers know of the cluster. */
export const VIEW = 'the same everywhere';
/** Presented to other peers. */
export const TOKEN = 'the token of peers';

/** What is not this peer. */
export interface Others {
  readonly under: MemoryUnderStore;
  readonly network: ReadNetwork;
  readonly placement: ReadPlacement;
  /** How long the thread waits for their short ranges. */
  readonly shortMaxMs: number;
}

export class KnownObjectsWorld implements AsyncDisposable {
  readonly under: MemoryUnderStore;
  readonly reads: CountedReads[] = [];
  /** How often the main thread has looked for a file. */
  askedCount = 0;
  /** Requests that the thread has given to the main thread as they came. */
  forwardedCount = 0;
  /** Segments that the thread has read without the main thread, as far as it has told. */
  get ownReadCount(): number {
    return this.reads.reduce(
      (sum, { entries, distant }) =>
        distant.reduce((all, { count }) => all + count, sum + entries.length),
      0,
    );
  }
  readonly catalog: LevelFileCatalog;
  readonly cache: FileSegmentCache;
  readonly reader: FileReader;
  readonly service: S3Service;
  readonly shared: SharedRecords;
  readonly served: ServedRecords;
  /** Of the thread: more than the readers of a test ask for, less than all versions together. */
  readonly memory = hotMemory(4 * REGION);
  readonly #folder: TempFolder;
  readonly #handleSources: (thread: ThreadCalls) => void;
  readonly #threadMaxCount: number;
  readonly #clock = new ManualClock();
  #server: ClientServer | undefined;

  private constructor(opened: {
    folder: TempFolder;
    catalog: LevelFileCatalog;
    cache: FileSegmentCache;
    shared: SharedRecords;
    others: Others;
    threadMaxCount: number;
  }) {
    this.#folder = opened.folder;
    this.#threadMaxCount = opened.threadMaxCount;
    const { catalog, cache, shared, others } = opened;
    this.under = Object.assign(others.under, { hasAttributes: true });
    this.catalog = catalog;
    this.cache = cache;
    this.shared = shared;
    const clock = this.#clock;
    const stores = { storeOf: () => this.under, mounts: ['s3://b'] };
    const { network } = others;
    const loader = new SegmentLoader({
      ...loaderStandIns(),
      ...{
        cache,
        plane: memoryPlane(this.under, cache),
        hungPeers: newMutes(),
        logger: silentLogger,
      },
    });
    const options = { stores, placement: () => others.placement, clock, network };
    const choice = new SourceChoice({ clock, random: new SeededRandom(1) });
    const sources = new SegmentSources({
      ...UNWATCHED,
      ...options,
      ...{ cache: ownCacheOf(cache, loader), choice, logger: silentLogger },
      openStoreRange: rangesOf(stores),
    });
    this.#handleSources = (thread) => {
      handleSources(thread, { cache, loader, network, files: this.reader, watch: {} });
      acceptPorts(thread);
      handleRanges(
        thread,
        () => Promise.resolve(stores),
        () => undefined,
      );
    };
    this.reader = new FileReader({
      ...readerStandIns(stores, clock),
      ...options,
      ...{ catalog, sources, shared, segmentSizeBytes: SEGMENT, statTimeoutMs: 60_000 },
      lost: { checkHolders: async () => undefined, giveUp: ({ path }) => catalog.delete(path) },
      onFound: (found, learned) => {
        this.served.found(found, learned);
      },
    });
    this.served = new ServedRecords({
      snapshots: new ShownRecords({
        rules: { live: NO_LIVE_STORES },
        state: () => EMPTY_STATE,
        catalog,
        ...NO_FREEZES,
        writes: { has: () => false, hasAny: () => false },
      }),
      changes: { afterFrees: (_root, work) => work() },
      ...{ shared, catalog, clock, hasAttributes: () => true, linesOf: usualLinesOf },
      mayLackAttributes: () => true,
      isServed: (record) => this.reader.isServed(record),
    });
    this.service = new S3Service({
      stores,
      writes: unheardWrites(stores),
      files: this.reader,
      authenticator: new Authenticator({ ...WHO, wallMs: () => Date.now() }),
      region: 'us-east-1',
      newRequestId: () => 'REQUEST',
      clock,
      logger: silentLogger,
    });
  }

  /**
   * @param capacityBytes of the cache, in regions of 1 MiB
   * @param threadMaxCount further threads are started for as few as two active clients
   */
  static async open(
    capacityBytes = 16 * REGION,
    others: Others = nobodyElse(),
    threadMaxCount = 1,
  ): Promise<KnownObjectsWorld> {
    const folder = await tempFolder('standing');
    const shared = new SharedRecords();
    shared.enterView(VIEW);
    const path = join(folder.path, 'cache');
    const cache = await openFileSegmentCache({
      scan: NO_SCAN,
      users: NO_USERS,
      directories: [{ path, capacityBytes }],
      ...{ regionSizeBytes: REGION, clock: wallClock, logger: silentLogger },
    });
    const catalog = await LevelFileCatalog.open(join(folder.path, 'files'), silentLogger);
    shared.follow(catalog);
    const world = new KnownObjectsWorld({
      ...{ folder, catalog, cache, shared, others, threadMaxCount },
    });
    catalog.onStored((records) => world.served.stored(records));
    await world.#listen(others.shortMaxMs);
    return world;
  }

  async #listen(shortRangeMs: number): Promise<void> {
    const sourceMinMs = Math.max(DEFAULT_TIMERS.sourceMinMs, shortRangeMs);
    const timers = { ...DEFAULT_TIMERS, shortRangeMs, sourceMinMs };
    const { service, reader, cache, shared } = this;
    const find = reader.find.bind(reader);
    reader.find = (path) => {
      this.askedCount++;
      return find(path);
    };
    this.#server = await startClientServer({
      grace: fixedGrace(1000),
      ...PATIENT_SERVER,
      respond: (request) => {
        this.forwardedCount++;
        return service.respond(request);
      },
      peers: { ...PATIENT_SERVER.peers, socketMaxCount: 16, timers },
      ...{ hot: this.memory, threadMaxCount: this.#threadMaxCount, busyShare: 0 },
      thread: {
        file: new URL('../../../../src/peer/ports/engine-thread.js', import.meta.url),
        share: () => {
          const segments = cache.readers.shareWithThread();
          const who = {
            mounts: ['s3://b'],
            who: WHO,
            doors: { hosts: [], queryMaxBytes: 0, bodyMaxBytes: 0, pageSizeBytes: 0 },
            silentMs: 600_000,
          };
          return { data: { ...who, records: shared.shared, segments } };
        },
      },
      handleCalls: (thread) => {
        fileHandlers(reader, (path) => Promise.resolve(path), { clock: this.#clock, timers })(
          thread,
        );
        this.#handleSources(thread);
      },
      onReport: (reads) => {
        this.reads.push(reads);
        cache.readers.noteReads(reads.entries);
        for (const read of reads.distant) reader.noteRead(read);
      },
    });
    this.#tell(ringNews([SELF]));
  }

  /** Whether each thread has sent something that it had in its memory. */
  get areAllThreadsUsed(): boolean {
    return allHotFigures(this.memory)
      .slice(0, this.#threadMaxCount)
      .every(({ sentBytes }) => sentBytes > 0);
  }

  /** Lets the walk through the catalogue come to its end. */
  async walk(): Promise<void> {
    await waitFor(
      () => {
        this.#clock.advance(1000);
        return this.shared.find('s3://b/c') !== undefined;
      },
      { what: 'the records to be shared' },
    );
  }

  /** All files have their first home at that endpoint. */
  tellHome(endpoint: string): void {
    this.#tell(ringNews(['home'], { home: endpoint }));
  }

  #tell(ring: OthersNews['ring']): void {
    const news: OthersNews = { mounts: ['s3://b'], ring, token: TOKEN, view: this.shared.view };
    this.#server?.notify(news);
  }

  get endpoint(): string {
    return `http://127.0.0.1:${this.#server?.port ?? 0}`;
  }

  /** The object in the under store and in the caches, as a load leaves it. */
  async load(name: string, bytes: Uint8Array, segmentSizeBytes = SEGMENT): Promise<FileRecord> {
    const path = `s3://b/${name}`;
    const object = this.under.put(path, bytes);
    const attributes = object.attributes ?? [];
    const cut = { segmentSizeBytes, segmented: true, replicaCount: 1 };
    const record = { ...object, attributes, ...cut };
    for (let at = 0, index = 0; at < bytes.length; at += segmentSizeBytes, index++) {
      const part = bytes.subarray(at, at + segmentSizeBytes);
      const key = { path, version: record.version, segmentSizeBytes, index };
      const reservation = await this.cache.reserve(key, part.length);
      await this.cache.write(reservation.extent, 0, part);
      const sums = new Checksummer(part.length);
      sums.update(part);
      await reservation.commit(sums.result());
    }
    await this.catalog.putAll([record]);
    return record;
  }

  async [Symbol.asyncDispose](): Promise<void> {
    await this.#server?.close();
    await this.cache.close();
    await this.catalog.close();
    await this.#folder[Symbol.asyncDispose]();
  }
}

function nobodyElse(): Others {
  const nobody = (): never => {
    throw new RingloadError('peer_unreachable', 'there is nobody else');
  };
  return {
    under: new MemoryUnderStore(),
    network: {
      hung: NO_HUNG_MEMBERS,
      ...{ recordAt: nobody, listAt: nobody, holds: nobody, isLoading: nobody },
      ...{ openSegment: nobody },
    },
    placement: {
      ...{ self: SELF, members: [SELF] },
      ownersOf: () => [SELF],
      isReachable: () => true,
    },
    shortMaxMs: 60_000,
  };
}

const WHO = { accessKeys: new Map([[KEY_ID, SECRET]]), unsigned: { others: 'read' } } as const;

/** Bytes that are those of no other version, wherever one looks. */
export function versionBytes(name: string, number: number, lengthBytes: number): Buffer {
  return Buffer.alloc(lengthBytes, createHash('sha256').update(`${name} ${number}`).digest());
}
