/**
 * Opens everything that a peer needs without its cluster: identity, catalogue, cache, under stores, and the
 * ways in which segments come and go.
 */
import { InodeLink } from '../../admin/mounts/inode-link.ts';
import { LiveMounts, refusingStore } from '../../admin/mounts/live-mounts.ts';
import { meterStore } from '../../admin/mounts/metered-stores.ts';
import { MountHealth } from '../../admin/mounts/mount-health.ts';
import { ownEndpointError } from '../../admin/mounts/own-endpoint.ts';
import { Ailments } from '../../base/ailments.ts';
import { SourceChoice } from '../../base/calls/source-choice.ts';
import type { Clock } from '../../base/clock.ts';
import type { ClusterId } from '../../base/ids.ts';
import type { NoteFile } from '../../base/model/note-file.ts';
import type { Random } from '../../base/random.ts';
import { type ShortTimers, shortTimers } from '../../base/short-timers.ts';
import { StallWatch } from '../../base/stall-watch.ts';
import type { StoredCatalog } from '../../cache/file-catalog.ts';
import type { SharedRecords } from '../../cache/index/shared-records.ts';
import type { FileSegmentCache } from '../../cache/io/file-segment-cache.ts';
import { type SharingParts, withSharing } from '../../cache/snapshots/sharing-catalog.ts';
import { RequestControl } from '../../transfer/control/request-control.ts';
import { SegmentCopier } from '../../transfer/copier.ts';
import { dataTokenOf, peerTimeouts } from '../../transfer/io/data-endpoint.ts';
import { Bandwidth } from '../../transfer/limits/bandwidth.ts';
import { DemandCount } from '../../transfer/limits/demand-count.ts';
import { limitStores } from '../../transfer/limits/limited-stores.ts';
import { expectedByHolder } from '../../load/job/owner/job-watches.ts';
import { isDeadSpace } from '../../cluster/state/snapshots/snapshot-record.ts';
import type { LaterParts } from './later-parts.ts';
import { SegmentLoader } from '../../transfer/segment-loader.ts';
import type { StopTotals } from '../../coordination/own-start.ts';
import { CachedVersions } from '../../read/snapshots/cached-versions.ts';
import type { StopNote } from '../../retention/versions/restarts.ts';
import type { MountConfig } from '../../stores/mounts.ts';
import { StoreReach } from '../../stores/reach.ts';
import type { UnderStores, UnderStore } from '../../stores/under-store.ts';
import { boundsOf, ufsLimitBps } from '../limits.ts';
import type { PeerConfig } from '../peer-config.ts';
import type { DataMovers, Platform, CachePolicy, StoreNeeds } from '../platform.ts';
import type { Identity } from '../../cluster/membership/membership.ts';
import type { StoredReadDates } from '../../retention/usage/read-dates.ts';

const REQUEST_START_COUNT = 16;
/** To one endpoint, unless the settings say less. */
const REQUEST_MAX_COUNT = 1024;

export interface LocalParts extends Required<SharingParts> {
  readonly clock: Clock;
  readonly random: () => Random;
  readonly timers: ShortTimers;
  readonly stalls: StallWatch;
  readonly ailments: Ailments;
  readonly identity: Identity;
  /** The id is set when the peer belongs to a cluster. */
  readonly cluster: { id: ClusterId | undefined };
  /** For the data endpoints of the cluster. */
  readonly token: () => string | undefined;
  /** Only to listen to. All changes go through `catalog`. */
  readonly storedCatalog: Pick<StoredCatalog, 'onStored'>;
  /** Records for which serving threads respond by themselves. */
  readonly shared: SharedRecords;
  readonly cache: FileSegmentCache;
  readonly stores: UnderStores;
  /** The mounts behind `stores`. */
  readonly mounted: LiveMounts;
  readonly health: MountHealth;
  readonly reach: StoreReach;
  readonly hosts: InodeLink;
  readonly cached: CachedVersions;
  readonly bandwidth: Bandwidth;
  readonly control: RequestControl;
  /** Counts the fills that readers of this peer wait for. */
  readonly demands: DemandCount;
  readonly movers: DataMovers;
  readonly hungPeers: SourceChoice<string>;
  readonly loader: SegmentLoader;
  readonly copier: SegmentCopier;
  readonly dataEndpoint: string;
  readonly stopNote: NoteFile<StopNote>;
  readonly readDates: NoteFile<StoredReadDates>;
  readonly stopTotals: NoteFile<StopTotals>;
}

/** @throws data_dir_*, data_corrupt, config_invalid, address_in_use */
export async function openLocalParts(
  platform: Platform,
  settings: PeerConfig,
  later: LaterParts,
): Promise<LocalParts> {
  const { clock, disks, machine, records: shared, state, closer, logger, metrics } = platform;
  const { config } = settings;
  const ailments = new Ailments(logger);
  metrics.watch({ ailments: () => ailments.list() });
  const storedCatalog = closer.own('catalogue', await disks.openCatalog());
  shared.follow(storedCatalog);
  const identity = await disks.startIdentity();
  const demands = new DemandCount();
  const policy: CachePolicy = {
    regionSizeBytes: config.cache.regionSizeBytes,
    idleMs: config.cache.idleMs,
    // Why: pinned segments must not be evicted before the rules are known again.
    awaitsRetention: true,
    isReadLate: true,
    demands,
    users: {
      expectedBy: (holder) => expectedByHolder(state.current, holder),
      beforeEviction: later.jobs.beforeEviction,
      awaitDeleted: later.jobs.awaitDeleted,
      onDamaged: later.repair.onDamaged,
    },
    clock,
    logger,
  };
  const cache = closer.own('segment cache', await disks.openCache(policy, ailments));
  const control = new RequestControl({
    clock,
    busyShare: machine.busyShareMeter(),
    waitsForCache: later.loader.waitsForCache,
    onMore: later.jobs.onMoreRequests,
    startCount: REQUEST_START_COUNT,
    maxCount: boundsOf(settings).connectionMaxCount ?? REQUEST_MAX_COUNT,
  });
  closer.own('control of requests', control);
  const bandwidth = new Bandwidth(clock, ufsLimitBps(config.ufs));
  const timers = shortTimers({
    peerMs: config.liveness.peerPatienceMs,
    storeMs: config.ufs.patienceMs,
  });
  const { mounted, health, reach, hosts, cached } = await openStores(platform, settings, {
    bandwidth,
    demands,
    control,
    ailments,
    timers,
    reads: later.reads,
  });
  const cluster: LocalParts['cluster'] = { id: identity.membership?.clusterId };
  const token = dataTokenOf(settings.secrets.clusterSecrets, cluster);
  const movers = platform.data.open({
    cache,
    stores: mounted,
    bandwidth,
    demands,
    control,
    timers,
    token,
  });
  // With a pause of two timeouts, fills spend at most a third of their time waiting.
  const pauseMs = 2 * peerTimeouts(config.liveness.downAfterMs).headTimeoutMs;
  const hungPeers = new SourceChoice<string>({
    clock,
    timers,
    pauseMs,
    probe: later.readLink.probe,
  });
  const loader = new SegmentLoader({
    cache,
    plane: movers.plane,
    bandwidth,
    hungPeers,
    logger,
    demands,
    twins: later.twins,
    observe: ({ from, receivedBytes }) => {
      metrics.count('load_bytes_total', { source: from }, receivedBytes);
      if (from === 'ufs') metrics.count('ufs_bytes_total', {}, receivedBytes);
    },
  });
  const dataEndpoint = await platform.data.serve({ cache, loader, token });
  const { catalog, snapshotRecords } = withSharing(storedCatalog, {
    clock,
    isDead: (space) => isDeadSpace(state.current, space),
  });
  return {
    clock,
    random: platform.newRandom,
    timers,
    stalls: closer.own(
      'stall watch',
      new StallWatch(clock, machine.processorTimes, later.jobs.onCpuSample),
    ),
    ailments,
    identity,
    cluster,
    token,
    storedCatalog,
    catalog,
    snapshotRecords,
    shared,
    cache,
    stores: limitStores(mounted, bandwidth),
    mounted,
    health,
    reach,
    hosts,
    cached,
    bandwidth,
    control,
    demands,
    movers,
    hungPeers,
    loader,
    copier: new SegmentCopier({ loader, clock, cpuCount: machine.cpuCount }),
    dataEndpoint,
    stopNote: await disks.openNote('swept.json'),
    stopTotals: await disks.openNote('totals.json'),
    readDates: await disks.openNote('last-reads.json'),
  };
}

/** Opens the stores of the mounts that this peer had when it ended, and those of its configuration. */
async function openStores(
  { stores, disks, clock, newRandom, closer, logger, metrics }: Platform,
  settings: PeerConfig,
  {
    bandwidth,
    demands,
    control,
    ailments,
    timers,
    reads,
  }: Pick<LocalParts, 'bandwidth' | 'demands' | 'control' | 'ailments' | 'timers'> &
    Pick<LaterParts, 'reads'>,
): Promise<Pick<LocalParts, 'mounted' | 'health' | 'reach' | 'hosts' | 'cached'>> {
  const health = new MountHealth(clock, (mount) => reach.noteAnswer(mount));
  const hosts = new InodeLink();
  const cached = new CachedVersions(reads.cached);
  const open = async (mount: MountConfig): Promise<UnderStore> => {
    const note = health.restart(mount.path);
    const needs: StoreNeeds = {
      clock,
      random: newRandom(),
      logger,
      env: stores.env([mount]),
      hosts,
      isCached: (path) => cached.has(path),
      loaded: cached,
      onSetback: (error) => health.noteSetback(mount.path, error),
    };
    const loop = ownEndpointError(settings, mount, needs.env);
    if (loop) logger.error('a store cannot be used', { reason: loop.message });
    if (loop) note(loop);
    const store = loop ? refusingStore(() => loop) : await stores.open(mount, needs);
    return meterStore(store, { metrics, clock, note });
  };
  const { socketMaxCount } = stores;
  const { ufs } = settings.config;
  const mounted = new LiveMounts({ ufs, socketMaxCount, env: stores.env([]), open, clock, logger });
  closer.own('under stores', mounted);
  const reach = new StoreReach({ stores: mounted, clock, timers });
  const { mountSigns } = reads;
  await stores.connect({
    mounted,
    health,
    cached,
    mountSigns,
    bandwidth,
    demands,
    control,
    ailments,
  });
  await mounted.use(await disks.mountsFile.read());
  health.watch(mounted);
  closer.own('watch of under stores', health);
  closer.own('probes of stores', reach);
  return { mounted, health, reach, hosts, cached };
}
