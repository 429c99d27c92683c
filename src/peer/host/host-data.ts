/** The ways of file data at a real peer: lanes, store threads, and the data port. */
import { tlsOf, advertisedHost, linksOnlyOwnUser } from '../../admin/config/trust.ts';
import { hostAndPort } from '../../base/text/host-port.ts';
import type { SharedRecords } from '../../cache/index/shared-records.ts';
import type { ScanSegment } from '../../cache/segment-cache.ts';
import { unframeChunks } from '../../http/s3/writes/request-body.ts';
import { DirectChoice, probeDirectory } from '../../transfer/io/lanes/direct-choice.ts';
import { SegmentClient } from '../../transfer/io/segment-client.ts';
import { scansOver } from '../../transfer/io/store-thread/region-reads.ts';
import type { StoreThreads } from '../../transfer/io/store-thread/store-threads.ts';
import { hashInThread } from '../../transfer/io/store-thread/thread-hashes.ts';
import { openThreadRange } from '../../transfer/io/store-thread/thread-ranges.ts';
import { startSegmentServer } from '../../read/server/io/segment-server.ts';
import { newRunningSum } from '../../write/objects/io/running-sums.ts';
import { handleKeeping } from '../../write/objects/io/thread-keeper.ts';
import { handleSnapshotReads } from '../../write/objects/io/thread-snapshots.ts';
import { writesOver } from '../../write/objects/io/thread-writes.ts';
import { byteWorkOver } from '../../write/renames/io/thread-work.ts';
import type { HostOptions } from '../node-options.ts';
import type { DataPaths, DataPlaneParts, DataMovers, DataServerParts } from '../platform.ts';
import { cacheThread } from '../ports/shared-cache.ts';
import { threadCounts } from '../ports/thread-counts.ts';
import { systemClock } from '../system.ts';
import type { HotMemories } from './hot-memories.ts';
import { openDataPlane } from './open-data-plane.ts';
import { ThreadLookups } from './thread-lookups.ts';
import { openSegment } from '../../transfer/peers/open-segment.ts';

interface HostDataOptions extends HostOptions {
  readonly storeThreads: StoreThreads;
  readonly records: SharedRecords;
  readonly hot: HotMemories;
}

export class HostData implements DataPaths {
  readonly scan: ScanSegment;
  readonly #options: HostDataOptions;
  /** Until a directory is measured, direct I/O is used. */
  readonly #direct: DirectChoice;
  /** Whether a region file is written with direct I/O. */
  readonly #isDirect = (path: string): boolean =>
    this.#options.settings.config.lanes.directIo === 'auto' && this.#direct.allows(path);

  constructor(options: HostDataOptions) {
    this.#options = options;
    const { storeThreads, logger } = options;
    this.#direct = new DirectChoice({
      logger,
      probe: (directory) => probeDirectory(directory, systemClock),
    });
    this.scan = scansOver(storeThreads, this.#isDirect);
  }

  open(parts: DataPlaneParts): DataMovers {
    const { settings, storeThreads, peerLimits, descriptors, closer } = this.#options;
    const { cache, token } = parts;
    const [direct, isDirect] = [this.#direct, this.#isDirect];
    if (settings.config.lanes.directIo === 'auto') {
      const working = cache.usage().directories.filter(({ state }) => state === 'ok');
      const measured = direct.measure(working.map(({ path }) => path));
      closer.add('probe of direct I/O', () => measured);
    }
    const peers = { token, ...peerLimits };
    const client = new SegmentClient({
      ...peers,
      socketMaxCount: Math.ceil(descriptors.readers / 4),
    });
    const { plane, expectLoad, expectFetches } = openDataPlane(this.#options, {
      ...parts,
      storeThreads,
      peers,
      client,
      direct,
    });
    closer.own('data plane', plane);
    closer.own('client of peers', client);
    const lookups = new ThreadLookups(
      storeThreads,
      parts.stores,
      settings.config.ufs.listTimeoutMs,
    );
    return {
      plane,
      client,
      expectLoad,
      expectFetches,
      openStoreRange: (range, signal) => openThreadRange(storeThreads, range, signal),
      hashSegment: (order, isOwn) =>
        hashInThread({ thread: storeThreads, cache, token, isDirect }, order, isOwn),
      hashThreadCount: storeThreads.maxCount,
      scan: this.scan,
      browse: (mount, request) => lookups.browse(mount, request),
      stat: (path, statHere) => lookups.stat(path, statHere),
      byteWork: byteWorkOver(storeThreads),
      openWrites: ({ stores, notices, kept, files, endpointsOf }) => {
        handleKeeping(storeThreads, kept);
        handleSnapshotReads(storeThreads, files, { token, endpointsOf });
        const tools = { newSum: newRunningSum, unframe: unframeChunks };
        return writesOver(storeThreads, { stores, notices, clock: systemClock, ...tools });
      },
    };
  }

  async serve({ cache, loader, token }: DataServerParts): Promise<string> {
    const {
      settings: { config },
      records,
      hot,
      descriptors,
      closer,
      logger,
      metrics,
    } = this.#options;
    const server = await startSegmentServer({
      thread: cacheThread('data', { cache, shared: records }),
      onReads: (entries) => {
        cache.readers.noteReads(entries);
      },
      host: config.peer.host,
      port: config.peer.dataPort,
      token,
      isTokenOptional: config.cluster.secretOptional,
      asksForUser: linksOnlyOwnUser(this.#options.settings),
      tls: tlsOf(config),
      open: (request, signal) => openSegment(cache, loader, request, signal),
      follow: (key) => loader.follow(key),
      onFollowed: ({ ringBytes, diskBytes }) => {
        metrics.count('fills_followed_bytes_total', { from: 'memory' }, ringBytes);
        metrics.count('fills_followed_bytes_total', { from: 'disk' }, diskBytes);
      },
      bounds: descriptors.peerGate,
      ...threadCounts(descriptors),
      hot: hot.data,
      grace: closer.newGrace(),
      onRefused: () => {
        metrics.count('connections_refused_total', { port: 'data' });
      },
      logger,
    });
    closer.addPort('data endpoint', () => server.close());
    return `http://${hostAndPort(advertisedHost(config.peer), server.port)}`;
  }
}
