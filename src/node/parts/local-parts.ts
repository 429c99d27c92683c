/**
 * Opens everything that a peer needs without its cluster: clock, identity, disks, under stores, the
 * data endpoint, and the client for those of other peers.
 */
import { join } from 'node:path';
import { mkdir } from 'node:fs/promises';
import { Ailments } from '../../base/ailments.ts';
import type { Clock } from '../../base/clock.ts';
import { RingloadError, toRingloadError } from '../../base/errors.ts';
import type { ClusterId } from '../../base/ids.ts';
import type { Random } from '../../base/random.ts';
import { LevelFileCatalog } from '../../cache/io/catalogue/level-file-catalog.ts';
import { openNoteFile } from '../../base/io/note-file.ts';
import type { StopNote } from '../../retention/versions/restarts.ts';
import type { FileRecord } from '../../cache/file-catalog.ts';
import { SharedRecords } from '../../cache/index/shared-records.ts';
import type { FileSegmentCache } from '../../cache/io/file-segment-cache.ts';
import { openFileSegmentCache } from '../../cache/io/open-file-segment-cache.ts';
import { diskOf, keptFreeBytes } from '../../admin/config/disk-shares.ts';
import type { FreeShare } from '../../cache/io/regions/disk-room.ts';
import { unusableRoomOf } from '../../admin/config/small-caches.ts';
import { openFileLimit } from '../../admin/config/system-limits.ts';
import { Bandwidth } from '../../load/fill/limits/bandwidth.ts';
import { DemandCount } from '../../load/fill/limits/demand-count.ts';
import { peerTimeouts, type PeerAccess, dataTokens } from '../../load/fill/io/data-endpoint.ts';
import { SegmentClient } from '../../load/fill/io/segment-client.ts';
import type { StoreThreads } from '../../load/fill/io/store-thread/store-threads.ts';
import type { ScanSegment } from '../../cache/segment-cache.ts';
import { scansOver } from '../../load/fill/io/store-thread/region-reads.ts';
import { hashInThread } from '../../load/fill/io/store-thread/thread-hashes.ts';
import { openThreadRange } from '../../load/fill/io/store-thread/thread-ranges.ts';
import type { OpenStoreRange } from '../../load/fill/pieces.ts';
import { startSegmentServer, type SegmentServer } from '../../read/server/io/segment-server.ts';
import { limitStores } from '../../load/fill/limits/limited-stores.ts';
import type { HashedBytes, HashOrder, PeerSegments } from '../../load/fill/peers/peer-segments.ts';
import type { RequestControl } from '../../load/fill/control/request-control.ts';
import type { UnderStores } from '../../stores/under-store.ts';
import { catalogFolder } from '../data-dir.ts';
import type { Closer } from '../closer.ts';
import { threadCounts } from '../ports/thread-counts.ts';
import { cacheThread } from '../ports/shared-cache.ts';
import { descriptorShares, type DescriptorShares } from '../ports/descriptor-shares.ts';
import { allowKernel } from '../../read/server/io/kernel.ts';
import { tlsOf } from '../../admin/config/trust.ts';
import { startIdentity, guestIdentity } from '../../cluster/membership/io/identity.ts';
import type { Identity } from '../../cluster/membership/membership.ts';
import { type LocalSocket, localSocketOf } from '../../read/server/io/place-offer.ts';
import {
  memoryFigures,
  hotMemories,
  sharedRecordBytes,
  whyCopying,
  type HotMemories,
} from './hot-memories.ts';
import { ufsLimitBps } from '../limits.ts';
import type { LiveMounts } from '../../admin/mounts/live-mounts.ts';
import { InodeLink } from '../../admin/mounts/io/inode-link.ts';
import { MountHealth } from '../../admin/mounts/mount-health.ts';
import type { NodeOptions } from '../node-options.ts';
import { openControl, openDataPlane, type OpenedDataPlane } from './open-data-plane.ts';
import { openMounts } from './stores/open-mounts.ts';
import { openSegment } from './open-segment.ts';
import { StallWatch } from '../../base/stall-watch.ts';
import { processMs, systemClock, systemRandom } from '../system.ts';
import { Copier } from '../../load/fill/copier.ts';
import { SegmentLoader } from '../../load/fill/segment-loader.ts';
import { shortTimers, type ShortTimers } from '../../base/short-timers.ts';
import { StoreReach } from '../../stores/reach.ts';
import type { LoadedVersions } from '../../stores/dependencies.ts';
import { lockCacheDirectories } from './cache-locks.ts';
import { MountPoints } from '../../admin/mounts/io/mount-points.ts';
import { watchHungStores } from '../../admin/mounts/io/hung-stores.ts';
import { usableCpuCount } from '../../base/limits/process-limits.ts';
import { processorTimes } from '../../base/io/thread-times.ts';
import { SourceChoice } from '../../base/calls/source-choice.ts';
import type { NoteFile } from '../../base/model/note-file.ts';
import type { StopTotals } from '../../peers/own-start.ts';
import { shown, withSharing, type SharingParts } from '../../cache/sharing/sharing-catalog.ts';

export interface LocalParts extends SharingParts {
  readonly clock: Clock;
  readonly random: () => Random;
  readonly timers: ShortTimers;
  /** Absent: this peer takes its host for calm. */
  readonly stalls?: StallWatch;
  readonly ailments: Ailments;
  readonly identity: Identity;
  readonly cache: FileSegmentCache;
  readonly stores: UnderStores;
  readonly reach: StoreReach;
  /** Absent: the main thread reads the ranges that go past the caches. */
  readonly openStoreRange: OpenStoreRange;
  /** A `HashSegment`. @param isOwn whether the order's endpoint is that of this peer */
  readonly hashSegment: (order: HashOrder, isOwn: boolean) => Promise<HashedBytes>;
  readonly hashThreadCount?: number;
  readonly scan?: ScanSegment;
  readonly client: PeerSegments;
  readonly hungPeers: SourceChoice<string>;
  readonly loader: SegmentLoader;
  readonly copier: Copier;
  /** Counts the fills that readers of this peer wait for. */
  readonly demands: DemandCount;
  /** Absent: the limits of an owner are fixed. */
  readonly control?: RequestControl;
  readonly bandwidth?: Bandwidth;
  readonly dataServer: SegmentServer;
  /** The id is set when the peer belongs to a cluster; data endpoints use it in their token. */
  readonly cluster: { id: ClusterId | undefined };
  /** Absent: the data plane has nothing to get ready. */
  readonly expectLoad?: OpenedDataPlane['expectLoad'];
}

/** Adds the parts that exist once per process. */
export interface OpenedLocalParts extends LocalParts {
  readonly stalls: StallWatch;
  readonly descriptors: DescriptorShares;
  readonly plane: OpenedDataPlane['plane'];
  /** The mounts behind `stores`. */
  readonly mounted: LiveMounts;
  readonly storeThreads: StoreThreads;
  readonly health: MountHealth;
  readonly hosts: InodeLink;
  /** What stores ask about the caches: `have` is their `isCached`. It is replaced when the cluster can be asked. */
  readonly caches: LoadedVersions & { have: (path: string) => Promise<boolean> };
  readonly mountPoints: MountPoints;
  /** Options for reading from other peers. */
  readonly peerReads: PeerAccess;
  readonly bandwidth: Bandwidth;
  /** Records for which serving threads respond by themselves. */
  readonly shared: SharedRecords;
  /** `tell` is called for records that were stored. It is replaced when readers can be served. */
  readonly stored: { tell: (records: readonly FileRecord[]) => void };
  readonly stopNote: NoteFile<StopNote>;
  readonly stopTotals: NoteFile<StopTotals>;
  readonly hot: HotMemories;
  readonly localSocket: LocalSocket | undefined;
}

/** @throws data_dir_*, data_corrupt, config_invalid, address_in_use */
export async function openLocalParts(
  options: NodeOptions,
  closer: Closer,
): Promise<OpenedLocalParts> {
  const { loaded, logger, metrics } = options;
  const { config } = loaded;
  const { dataDir } = config.peer;
  const ailments = new Ailments(logger);
  metrics.watch({ ailments: () => ailments.list() });
  const descriptors = descriptorShares(openFileLimit());
  await onDataDir(dataDir, () => mkdir(dataDir, { recursive: true, mode: 0o700 }));
  // Why first: the lock of the catalogue also locks the data directory, and nothing may be changed
  // without it.
  const shared = new SharedRecords(sharedRecordBytes(), processMs);
  const stored: OpenedLocalParts['stored'] = { tell: () => undefined };
  const catalog = await onDataDir(dataDir, () =>
    LevelFileCatalog.open(catalogFolder(dataDir, config.peer.guest), logger, {
      shared,
      onStored: (records) => {
        stored.tell(shown(records));
      },
    }),
  );
  closer.add('catalogue', () => catalog.close());
  const identity = await (config.peer.guest ? guestIdentity : startIdentity)(dataDir);
  const { directories, regionSizeBytes, keepFreePercent } = config.cache;
  const paths = directories.map(({ path }) => path);
  const locked = await lockCacheDirectories({ paths, dataDir }, closer, logger);
  for (const { path, capacityBytes } of directories) {
    const unusable = unusableRoomOf(capacityBytes, { ...config.load, regionSizeBytes });
    if (unusable) logger.info('a cache directory holds less than its size', { path, ...unusable });
  }
  const shareOf = (path: string): FreeShare => ({
    bytes: async () => Math.ceil(((await diskOf(path)).usableBytes * keepFreePercent) / 100),
    isSizeOptional: config.peer.guest,
  });
  const demands = new DemandCount();
  // The store threads need the open cache.
  let scan: ScanSegment = () => Promise.resolve(undefined);
  const cache = await openFileSegmentCache({
    scan: (order) => scan(order),
    directories: await Promise.all(
      directories.map(async (each, at) => ({
        ...each,
        path: locked[at]?.path ?? each.path,
        share: keepFreePercent > 0 ? shareOf(each.path) : undefined,
        keptFreeBytes: await keptFreeBytes(each.path, dataDir).catch(() => 0),
      })),
    ),
    regionSizeBytes,
    idleMs: loaded.config.cache.idleMs,
    openFileMaxCount: descriptors.regionFiles,
    // Why: pinned segments must not be evicted before the rules are known again.
    awaitsRetention: true,
    isReadLate: true,
    demands,
    clock: systemClock,
    logger,
  });
  closer.add('segment cache', () => cache.close());
  cache.disks.watch(ailments, async (path) => locked.find((each) => each.path === path)?.relock());
  const control = closer.own('control of requests', openControl(loaded));
  const health = new MountHealth(systemClock);
  const hosts = new InodeLink();
  const caches: OpenedLocalParts['caches'] = {
    have: () => Promise.resolve(false),
    isInSnapshot: () => Promise.resolve(false),
    staysOn: () => Promise.resolve(false),
    commitsOf: () => [],
  };
  const mountPoints = new MountPoints(systemClock.wallMs());
  await mountPoints.rememberIn(await openNoteFile(join(dataDir, 'mount-points.json')));
  const bandwidth = new Bandwidth(systemClock, ufsLimitBps(config.ufs));
  const tls = tlsOf(config);
  const peerLimits = { tls: tls?.files, ...peerTimeouts(config.liveness.downAfterMs) };
  const { mounted: stores, storeThreads } = await openMounts(options, closer, health, {
    hosts,
    isCached: (path) => caches.have(path),
    unmountedAt: (directory) => mountPoints.unmountedAt(directory),
    loaded: caches,
    descriptors,
    bandwidth,
    demands,
    peers: peerLimits,
    onThrottled: (mount) => {
      control.refused(mount);
    },
  });
  const cluster: LocalParts['cluster'] = { id: identity.membership?.clusterId };
  const token = tokenOf(options, cluster);
  const peers = { token, ...peerLimits };
  const client = new SegmentClient({
    ...peers,
    socketMaxCount: Math.ceil(descriptors.readers / 4),
  });
  const timers = shortTimers({
    peerMs: config.liveness.peerPatienceMs,
    storeMs: config.ufs.patienceMs,
  });
  const reach = closer.own(
    'probes of stores',
    new StoreReach({ stores, clock: systemClock, timers }),
  );
  const hungStores = watchHungStores(stores, ailments, systemClock, () => mountPoints.look());
  closer.add('watch of hung stores', () => hungStores.cancel());
  health.onAnswer = (mount) => reach.noteAnswer(mount);
  const limits = { descriptors, bandwidth, control, timers };
  const { plane, expectLoad, isDirect } = openDataPlane(options, {
    cache,
    stores,
    storeThreads,
    client,
    peers,
    demands,
    closer,
    ...limits,
  });
  scan = scansOver(storeThreads, isDirect);
  closer.add('data plane', () => plane.close());
  closer.own('client of peers', client);
  // With a pause of two timeouts, fills spend at most a third of their time waiting.
  const hungPeers = new SourceChoice<string>({
    clock: systemClock,
    timers,
    pauseMs: 2 * peers.headTimeoutMs,
  });
  const loader = new SegmentLoader({
    cache,
    plane,
    bandwidth,
    hungPeers,
    logger,
    demands,
    observe: ({ from, receivedBytes }) => {
      metrics.count('load_bytes_total', { source: from }, receivedBytes);
      if (from === 'ufs') metrics.count('ufs_bytes_total', {}, receivedBytes);
    },
  });
  control.waitsForCache = () => loader.waitsForCache;
  allowKernel(config.cache.sendfile === 'auto');
  const hot = hotMemories(config.cache, undefined, tls !== undefined);
  metrics.watch({
    hot: () => memoryFigures(hot),
    usesSendfile: () => whyCopying(hot) === undefined,
  });
  const dataServer = await startSegmentServer({
    thread: cacheThread('data', { cache, shared }),
    onReads: (entries) => {
      cache.noteReads(entries);
    },
    host: config.peer.host,
    port: config.peer.dataPort,
    token,
    isTokenOptional: config.cluster.secretOptional,
    tls,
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
  closer.addPort('data endpoint', () => dataServer.close());
  return {
    clock: systemClock,
    random: systemRandom,
    timers,
    stalls: closer.own('stall watch', new StallWatch(systemClock, processorTimes)),
    ailments,
    identity,
    ...withSharing(catalog, systemClock),
    cache,
    stores: limitStores(stores, bandwidth),
    openStoreRange: (range, signal) => openThreadRange(storeThreads, range, signal),
    hashSegment: (order, isOwn) =>
      hashInThread({ thread: storeThreads, cache, token, isDirect }, order, isOwn),
    hashThreadCount: storeThreads.maxCount,
    scan,
    mounted: stores,
    storeThreads,
    health,
    reach,
    hosts,
    caches,
    mountPoints,
    client,
    hungPeers,
    loader,
    copier: new Copier({ loader, clock: systemClock, cpuCount: usableCpuCount() }),
    demands,
    dataServer,
    cluster,
    descriptors,
    peerReads: peers,
    bandwidth,
    control,
    plane,
    expectLoad,
    shared,
    stored,
    stopNote: await openNoteFile(join(dataDir, 'swept.json')),
    stopTotals: await openNoteFile(join(dataDir, 'totals.json')),
    hot,
    localSocket: localSocketOf(config.cache.localSocket),
  };
}

/** A failure of the disk is one of the data directory, whatever part of the peer noticed it. */
async function onDataDir<T>(dataDir: string, work: () => Promise<T>): Promise<T> {
  try {
    return await work();
  } catch (thrown) {
    const error = toRingloadError(thrown);
    if (error.code !== 'cache_io' && error.code !== 'internal') throw error;
    const message = `the data directory ${dataDir} cannot be used: ${error.message}`;
    throw new RingloadError('data_dir_io', message, { cause: thrown });
  }
}

function tokenOf(
  { loaded }: NodeOptions,
  cluster: LocalParts['cluster'],
): () => string | undefined {
  const { clusterSecrets } = loaded.secrets;
  if (clusterSecrets.length === 0) return () => undefined;
  return () => {
    if (cluster.id === undefined) {
      throw new RingloadError('unauthenticated', 'this peer does not belong to a cluster yet');
    }
    return dataTokens(clusterSecrets, cluster.id);
  };
}
