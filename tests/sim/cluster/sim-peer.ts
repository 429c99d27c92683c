/**
 * One peer across the lives of its process, made of the parts and the wiring of production over a
 * simulated network, disks and time.
 */
import { VerifyService } from '../../../src/admin/services/verify-service.ts';
import { Ailments } from '../../../src/base/ailments.ts';
import { SeededRandom } from '../../../src/base/random.ts';
import { toRingloadError } from '../../../src/base/errors.ts';
import { jobId, peerId, type JobId, type PeerId, guestIdOf } from '../../../src/base/ids.ts';
import { silentLogger } from '../../../src/base/logger.ts';
import type { FileSegmentCache } from '../../../src/cache/io/file-segment-cache.ts';
import { openFileSegmentCache } from '../../../src/cache/io/open-file-segment-cache.ts';
import { StreamDataPlane } from '../../../src/load/fill/io/stream-data-plane.ts';
import type { SegmentKey } from '../../../src/cache/segment-cache.ts';
import { DemandCount } from '../../../src/load/fill/limits/demand-count.ts';
import { CLUSTER_FORMAT } from '../../../src/cluster/state/cluster-format.ts';
import { Announcer } from '../../../src/cluster/membership/announcer.ts';
import type { ClusterParts } from '../../../src/peers/cluster-parts.ts';
import type { Identity } from '../../../src/cluster/membership/membership.ts';
import { Closer } from '../../../src/node/closer.ts';
import { ClusterService } from '../../../src/admin/services/cluster-service.ts';
import { formCluster, type LinkRules } from '../../../src/node/parts/cluster/form-cluster.ts';
import { openJobParts, unprotectEndedJobs } from '../../../src/node/parts/job-parts.ts';
import { JobService } from '../../../src/admin/services/job-service.ts';
import { ScheduleService } from '../../../src/admin/services/schedule-service.ts';
import { SnapshotService } from '../../../src/admin/services/snapshot-service.ts';
import type { LocalParts } from '../../../src/node/parts/local-parts.ts';
import { openSegment } from '../../../src/node/parts/open-segment.ts';
import { openReadLink } from '../../../src/node/parts/open-read-link.ts';
import { openRepairParts, type RepairParts } from '../../../src/node/parts/caches/repair-parts.ts';
import type { MemoryPeerHub } from '../../support/memory/memory-peer-network.ts';
import { WalLogStorage } from '../../../src/raft/log/wal-log-storage.ts';
import { Chance } from '../raft/chance.ts';
import { SimDisk } from '../raft/sim-disk.ts';
import { SimCacheDisk } from './cache-disk.ts';
import { SimDataClient, type DataEndpoint } from './data-network.ts';
import { tellingOfFills, whenStored } from './followed-fills.ts';
import { Life } from './life.ts';
import { ObservedNetwork } from './observed-network.ts';
import { ObservedState } from './observed-state.ts';
import { CACHE_DIRECTORY, REGION_BYTES, type SimConfig } from './sim-config.ts';
import { DurableCatalog, SimCatalog } from './sim-catalog.ts';
import { memoryChangeFiles, openSimChanges, type SimChanges } from './sim-changes.ts';
import { openReading, type Reading } from './sim-reader.ts';
import type { World } from './world.ts';
import { rangesOf } from '../../../src/load/fill/pieces.ts';
import { planeOf } from '../../../src/load/fill/data-plane.ts';
import { Copier } from '../../../src/load/fill/copier.ts';
import { SegmentLoader } from '../../../src/load/fill/segment-loader.ts';
import { DEFAULT_TIMERS } from '../../../src/base/short-timers.ts';
import { openSnapshotParts } from '../../../src/node/parts/caches/name-parts.ts';
import type { RecordedSpec } from '../../../src/cluster/state/records/job-record.ts';
import { openRenameParts, type RenameParts } from '../../../src/node/parts/write/rename-parts.ts';
import { visitCluster } from '../../../src/node/parts/cluster/visit-cluster.ts';
import { StoreReach } from '../../../src/stores/reach.ts';
import { openOnceParts } from '../../../src/node/parts/write/once-parts.ts';
import type { Attempts } from '../../../src/write/once/attempt.ts';
import { StallWatch } from '../../../src/base/stall-watch.ts';
import { memoryStateFile } from '../../support/memory/memory-state-file.ts';
import { byteWorkIn } from '../../../src/write/renames/byte-work.ts';
import { SourceChoice } from '../../../src/base/calls/source-choice.ts';
import { withSharing } from '../../../src/cache/sharing/sharing-catalog.ts';

/** A started process, as far as it has got. */
export interface Running {
  ailments?: Ailments;
  readonly life: Life;
  cache: FileSegmentCache | undefined;
  endpoint: DataEndpoint | undefined;
  services: Services | undefined;
}

export interface Services extends Reading {
  readonly cluster: ClusterParts;
  readonly jobs: JobService;
  readonly schedules: ScheduleService;
  readonly snapshots: SnapshotService;
  readonly admin: ClusterService;
  readonly repair: RepairParts;
  readonly catalog: SimCatalog;
  /** A write is `order.writes.begin`, a change of the store, and the `end` of the notice. */
  readonly order: SimChanges;
  readonly renames: RenameParts;
  readonly attempts: Attempts;
}

const NOTHING_KEPT = { stored: () => Promise.resolve() };

export interface SimPeerOptions {
  readonly world: World;
  readonly hub: MemoryPeerHub;
  readonly config: SimConfig;
  readonly index: number;
  readonly zone?: string;
  /** Present: the peer is a guest, which has a new id after each start. */
  readonly guestLabels?: readonly string[];
  readonly regionCount: number;
  readonly join: readonly string[];
  readonly peerAt: (address: string) => SimPeer | undefined;
}

const STALL_TIMEOUT_MS = 3000;
const STOP_MAX_MS = 10_000;
const HANDOVER_MAX_MS = 20_000;

export class SimPeer {
  id: PeerId;
  readonly address: string;
  readonly raftDisk = new SimDisk();
  cacheDisk: SimCacheDisk;
  readonly catalog = new DurableCatalog();
  readonly changeFiles = memoryChangeFiles();
  readonly stateFile = memoryStateFile();
  identity: Identity;
  running: Running | undefined;
  /** Removed, or its disk is lost: it does not come back. */
  isRetired = false;
  wallOffsetMs = 0;
  /** Its cache is gone, and it has not started since. */
  isWiped = false;
  /** What the last wipe took away, and when. */
  wiped: { readonly names: ReadonlySet<string>; readonly atMs: number } | undefined;
  /** Segments that were resident when the process ended: those that have to be there again. */
  residentAtEnd: ReadonlySet<string> = new Set();
  readonly #options: SimPeerOptions;
  readonly #chance: Chance;
  readonly #clockRate: number;

  constructor(options: SimPeerOptions) {
    const { index, world } = options;
    this.id = peerId(`00000000-0000-4000-8000-${index.toString(16).padStart(12, '0')}`);
    this.address = `p${index}`;
    this.identity = { peerId: this.id, generation: 0 };
    this.#options = options;
    this.cacheDisk = this.#newCacheDisk();
    this.#chance = new Chance(world.seed, 100 + index);
    this.#clockRate = this.#chance.between(0.97, 1.03);
  }

  get isUp(): boolean {
    return this.running !== undefined;
  }

  get isPaused(): boolean {
    return this.running?.life.isPaused === true;
  }

  get services(): Services | undefined {
    return this.running?.services;
  }

  start(): void {
    if (this.running || this.isRetired) return;
    const { world } = this.#options;
    const life = new Life({
      time: world.time,
      clockRate: this.#clockRate,
      wallOffsetMs: () => this.wallOffsetMs,
      onFuse: () => {
        this.crash(this.#chance.hit(0.5));
      },
    });
    const running: Running = { life, cache: undefined, endpoint: undefined, services: undefined };
    this.running = running;
    this.isWiped = false;
    this.identity = { ...this.identity, generation: this.identity.generation + 1 };
    if (this.#options.guestLabels) {
      const head = this.identity.generation.toString(16).padStart(8, '0');
      this.id = guestIdOf(head + this.id.slice(head.length));
      this.identity = { ...this.identity, peerId: this.id };
    }
    world.say(`${this.address} starts, generation ${this.identity.generation}`);
    this.#open(running).catch((thrown: unknown) => {
      if (life.isOver) return;
      const { code, message } = toRingloadError(thrown);
      world.violated('start', `${this.address} does not start: ${code}: ${message}`);
    });
  }

  /** @param isPowerCut what was not synced is lost too. */
  crash(isPowerCut: boolean): void {
    const { running } = this;
    if (!running) return;
    const { world, hub } = this.#options;
    world.say(`${this.address} ${isPowerCut ? 'loses power' : 'is killed'}`);
    world.count(isPowerCut ? 'proc.powerCut' : 'proc.kill');
    if (running.cache) this.residentAtEnd = this.#residentIn(running.cache);
    running.life.end();
    this.running = undefined;
    hub.powerCut(this.address);
    if (!isPowerCut) return;
    this.raftDisk.crash(this.#chance);
    this.cacheDisk.powerCut(this.#chance);
  }

  /** As after SIGTERM, with the default times. Resolves with whether it may keep last copies of snapshots. */
  async stop(): Promise<boolean> {
    const { cluster, repair } = this.services!;
    const { follower } = cluster.guests;
    const [left] = await Promise.all([
      follower ? [] : repair.rescue.handOver(HANDOVER_MAX_MS),
      (follower ?? cluster.stopping).stop(),
    ]);
    this.crash(false);
    return left.length > 0;
  }

  /** The process ends, and its cache directory is empty when it starts again. */
  wipeCache(): void {
    if (!this.running) return;
    this.crash(false);
    this.isWiped = true;
    this.wiped = { names: this.residentAtEnd, atMs: this.#options.world.time.nowMs };
    this.residentAtEnd = new Set();
    this.cacheDisk = this.#newCacheDisk();
  }

  #newCacheDisk(): SimCacheDisk {
    return new SimCacheDisk((what, by) => {
      this.#options.world.count(what, by);
    });
  }

  /** Names of the segments that the model knows of and this peer holds, or held when it ended. */
  resident(): ReadonlySet<string> {
    const cache = this.running?.cache;
    return cache ? this.#residentIn(cache) : this.residentAtEnd;
  }

  #residentIn(cache: FileSegmentCache): ReadonlySet<string> {
    return this.#options.world.history.residentIn(cache);
  }

  async #open(running: Running): Promise<void> {
    const { world, config } = this.#options;
    const { life } = running;
    const { clock } = life;
    const logger = silentLogger;
    const closer = new Closer(logger);
    const cache = await openFileSegmentCache({
      directories: [
        { path: CACHE_DIRECTORY, capacityBytes: this.#options.regionCount * REGION_BYTES },
      ],
      regionSizeBytes: REGION_BYTES,
      clock,
      logger,
      disk: this.cacheDisk.access(life, world.disks),
      placeWaitMs: 500,
    });
    world.history.reopened(this, cache);
    running.cache = cache;
    const catalog = new SimCatalog(this.catalog, life, world.disks);
    const stores = world.ufs.storesFor(this.id, life);
    const client = this.#dataClient(life);
    const plane = tellingOfFills(
      client,
      (peers) => new StreamDataPlane({ stores, peers, writer: cache }),
    );
    const hungPeers = new SourceChoice<string>({
      clock,
      pauseMs: 2 * config.config.liveness.downAfterMs,
    });
    const loader = new SegmentLoader({ cache, plane: planeOf(plane), hungPeers, logger });
    running.endpoint = {
      address: this.address,
      life,
      open: async (request, signal) => {
        const following = request.follows ? loader.follow(request.key) : undefined;
        if (following) {
          world.count('fills.followed');
          await whenStored(following, () => loader.isLoading(request.key), { clock, signal });
        }
        return openSegment(cache, loader, request, signal);
      },
    };
    // Work takes no virtual time.
    const stalls = closer.own(
      'stall watch',
      new StallWatch(clock, () => ({ runMs: 0, waitMs: 0 })),
    );
    const opened: LocalParts = {
      stalls,
      ailments: new Ailments(logger),
      hashSegment: () => Promise.reject(new Error('no object here has a hash')),
      clock,
      timers: DEFAULT_TIMERS,
      random: () => this.#chance.random,
      identity: this.identity,
      ...withSharing(catalog, clock),
      cache,
      stores,
      reach: new StoreReach({ stores, clock }),
      openStoreRange: rangesOf(stores),
      client,
      hungPeers,
      loader,
      copier: new Copier({ loader, clock, cpuCount: 2 }),
      demands: new DemandCount(),
      dataServer: { port: 1, close: () => Promise.resolve() },
      cluster: { id: this.identity.membership?.clusterId },
    };
    running.ailments = opened.ailments;
    if (world.hasSickDisks) cache.disks.watch(opened.ailments);
    const cluster = await this.#formCluster(running, opened, closer);
    const order = openSimChanges({
      local: opened,
      cluster,
      config: config.config,
      files: this.changeFiles,
      closer,
    });
    const local = { ...opened, catalog: order.catalog };
    const readLink = openReadLink(local, cluster, closer);
    loader.drainingEndpoints = () =>
      cluster.ring.drainingPeers().flatMap((peer) => cluster.endpointOf(peer) ?? []);
    const { suspectAfterMs } = config.config.liveness;
    const repair = openRepairParts({ local, cluster, readLink, suspectAfterMs, closer, logger });
    const snapshots = openSnapshotParts({ local, cluster, readLink, order, repair });
    const { coordinator, times, caches, owners } = openJobParts({
      ...{ local, cluster, repair, closer, logger },
      order,
      readers: {
        forget: (path, removed) => running.services?.reader.forget(path, removed),
        readThroughBelow: async (request) =>
          (await running.services?.reader.readThroughBelow(request)) ?? [],
      },
      config: config.config,
      limits: { run: config.run, owner: config.owner },
      failuresOf: () => ({ append: () => undefined }),
      metrics: { count: ignore },
    });
    if (!cluster.guests.follower) unprotectEndedJobs(cache, cluster.state.current);
    const { state, consensus } = cluster;
    const announcer = new Announcer({ ...cluster, clock, logger });
    announcer.start();
    const shared = { ...cluster, state: () => state.current, clock };
    const loads = {
      ...shared,
      stores,
      untilNumbered: (spec: RecordedSpec) => order.writes.untilNumbered(spec),
      newJobId: () => world.history.newJobId(),
      activeMaxCount: config.config.load.maxActiveJobs,
      segmentMaxBytes: REGION_BYTES,
    };
    const duties = {
      isLeading: () => coordinator.isLeading,
      onChange: (listener: () => void) => state.onChange(listener),
    };
    const schedules = new ScheduleService({
      ...{ ...loads, coordinator, caches, owners, logger },
      limits: config.run,
      random: local.random(),
      ...duties,
    });
    const { pauses, attempts } = openOnceParts({
      local: { clock, stalls },
      cluster,
      metrics: { count: ignore },
    });
    running.services = {
      attempts,
      snapshots: closer.own(
        'holds',
        new SnapshotService({
          ...shared,
          state,
          coordinator,
          risks: repair.risks,
          steps: order.steps,
          newId: loads.newJobId,
        }),
      ),
      schedules: closer.own('schedules', schedules),
      cluster,
      repair,
      order,
      catalog,
      renames: openRenameParts(
        { local, cluster, pauses, bytes: byteWorkIn(local.stores), closer, logger },
        order.writes,
        NOTHING_KEPT,
      ),
      jobs: new JobService({
        ...loads,
        coordinator,
        times,
        verifier: new VerifyService({
          ...local,
          ...cluster,
          jobOrder: repair.jobOrder,
          limits: config.run,
          random: new SeededRandom(1),
        }),
        failureListOf: (job) => job,
      }),
      admin: new ClusterService({ ...shared, cache, catalog, timers: DEFAULT_TIMERS }),
      ...openReading({
        local,
        cluster,
        readLink,
        repair,
        order,
        snapshots,
        config: config.config,
        closer,
      }),
    };
    void Promise.race([consensus.failed, announcer.overtaken, cluster.duplicateId.found]).then(
      (error) => {
        this.#failed(life, error);
      },
    );
    state.onChange(({ members }) => {
      if (members.get(this.id)?.state === 'left') this.retire(closer);
    });
  }

  /** The cluster has removed this peer: its process ends. */
  retire(closer?: Closer): void {
    if (this.isRetired) return;
    this.isRetired = true;
    const { time } = this.#options.world;
    // As a process does that is told to stop: in order, and at last anyhow.
    void closer?.close().then(() => {
      this.crash(false);
    });
    time.after(STOP_MAX_MS, () => {
      this.crash(false);
    });
  }

  async #formCluster(running: Running, local: LocalParts, closer: Closer): Promise<ClusterParts> {
    const { world, hub, config, join, guestLabels } = this.#options;
    const { life } = running;
    const openLinks = (rules: LinkRules): Promise<Awaited<ReturnType<typeof open>>> => open(rules);
    const open = async (rules: LinkRules) => {
      const links = hub.createNetwork({
        ...rules,
        identity: { id: this.id, generation: this.identity.generation },
        address: this.address,
        clock: life.clock,
        deliver: (arrive) => {
          life.deliver(arrive);
        },
        limits: {
          pingIntervalMs: config.config.liveness.pingIntervalMs,
          deadAfterMs: config.config.liveness.linkTimeoutMs,
        },
      });
      const network = new ObservedNetwork(links, this, world);
      return {
        network,
        announcement: {
          id: this.id,
          address: this.address,
          dataEndpoint: `http://${this.address}`,
          weight: 0.05,
          zone: this.#options.zone ?? '',
          ...(guestLabels?.length && { labels: guestLabels }),
          capacityBytes: local.cache.usage().capacityBytes,
          generation: this.identity.generation,
          reads: { format: CLUSTER_FORMAT, generation: this.identity.generation },
        },
      };
    };
    const cluster = await (guestLabels ? visitCluster : formCluster)({
      version: 'simulated',
      config: config.config,
      joinAddresses: join,
      expect: 0,
      stateFile: this.stateFile,
      local,
      ground: {
        openLinks,
        openLog: () => Promise.resolve(new WalLogStorage(this.#raftFiles(life), silentLogger)),
        remember: (identity) =>
          new Promise((resolve) => {
            life.clock.setTimer(1, () => {
              this.identity = identity;
              resolve();
            });
          }),
      },
      state: new ObservedState(this, world),
      closer,
      logger: silentLogger,
      giveUp: new AbortController().signal,
      // So that a snapshot has many pieces, of which some are lost.
      snapshotPieceMaxChars: 300,
    });
    world.history.formed(this, running, cluster);
    return cluster;
  }

  #raftFiles(life: Life) {
    const { world } = this.#options;
    return this.raftDisk.access({
      complete: (kind, complete) => {
        if (!life.begin()) return;
        const { syncMaxMs } = this.cacheDisk.weather;
        if (kind === 'quick') life.deliver(complete);
        else life.clock.setTimer(world.disks.between(0.1, syncMaxMs), complete);
      },
      isDead: () => life.isOver,
      shouldFailSync: () => false,
      liesAboutSync: false,
    });
  }

  #dataClient(life: Life): SimDataClient {
    const { world, peerAt, config } = this.#options;
    return new SimDataClient({
      world,
      address: this.address,
      life,
      endpointAt: (endpoint) => peerAt(endpoint.slice('http://'.length))?.running?.endpoint,
      headTimeoutMs: config.config.liveness.downAfterMs,
      stallTimeoutMs: STALL_TIMEOUT_MS,
    });
  }

  #failed(life: Life, error: Error): void {
    if (life.isOver) return;
    const { details, code, message } = toRingloadError(error);
    if (details['removed'] === true) {
      this.retire();
      return;
    }
    this.#options.world.violated('health', `${this.address} failed: ${code}: ${message}`);
  }
}

export function segmentName({ path, version, index }: SegmentKey): string {
  return `${path}@${version}#${index}`;
}

export function newIds(): () => JobId {
  let count = 0;
  return () => jobId(`job-${++count}`);
}

function ignore(): void {}
