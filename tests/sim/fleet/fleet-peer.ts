/**
 * One process of a fleet: the parts and the wiring of production with the default configuration, over
 * a simulated network and time. Cache, catalogue and log are in memory, and nothing is observed but
 * the packets, so that a thousand of them fit into one process.
 */
import { peerId, type PeerId, guestIdOf } from '../../../src/base/ids.ts';
import { Ailments } from '../../../src/base/ailments.ts';
import { nativeCrc32c } from '../../../src/cache/io/checksums/native-crc32c.ts';
import { silentLogger as logger } from '../../../src/base/logger.ts';
import type { FileSegmentCache } from '../../../src/cache/io/file-segment-cache.ts';
import { CLUSTER_FORMAT } from '../../../src/cluster/state/cluster-format.ts';
import type { Announcement } from '../../../src/cluster/state/records/member.ts';
import { loadConfig } from '../../../src/admin/config/load.ts';
import { DemandCount } from '../../../src/load/fill/limits/demand-count.ts';
import { StreamDataPlane } from '../../../src/load/fill/io/stream-data-plane.ts';
import { rangesOf } from '../../../src/load/fill/pieces.ts';
import { planeOf } from '../../../src/load/fill/data-plane.ts';
import { Copier } from '../../../src/load/fill/copier.ts';
import { SegmentLoader } from '../../../src/load/fill/segment-loader.ts';
import { openReadLink } from '../../../src/node/parts/open-read-link.ts';
import { Announcer } from '../../../src/cluster/membership/announcer.ts';
import type { ClusterParts } from '../../../src/peers/cluster-parts.ts';
import type { Identity } from '../../../src/cluster/membership/membership.ts';
import { ReplicatedState } from '../../../src/cluster/membership/consensus/replicated-state.ts';
import { Closer } from '../../../src/node/closer.ts';
import { ownerLimits, runLimits } from '../../../src/node/limits.ts';
import { formCluster, type LinkRules } from '../../../src/node/parts/cluster/form-cluster.ts';
import { openJobParts } from '../../../src/node/parts/job-parts.ts';
import type { LocalParts, OpenedLocalParts } from '../../../src/node/parts/local-parts.ts';
import { openSegment } from '../../../src/node/parts/open-segment.ts';
import { openRepairParts, type RepairParts } from '../../../src/node/parts/caches/repair-parts.ts';
import { ClusterService } from '../../../src/admin/services/cluster-service.ts';
import { JobService } from '../../../src/admin/services/job-service.ts';
import { MemoryFileCatalog } from '../../support/memory/memory-file-catalog.ts';
import { MemoryLogStorage } from '../../support/memory/memory-log-storage.ts';
import type { MemoryPeerHub } from '../../support/memory/memory-peer-network.ts';
import { MemorySegmentCache } from '../../support/memory/memory-segment-cache.ts';
import { SimDataClient, type DataEndpoint } from '../cluster/data-network.ts';
import { Life } from '../cluster/life.ts';
import { memoryChangeFiles, openSimChanges, type SimChanges } from '../cluster/sim-changes.ts';
import { newIds } from '../cluster/sim-peer.ts';
import { openReading, type Reading } from '../cluster/sim-reader.ts';
import type { World } from '../cluster/world.ts';
import { Chance } from '../raft/chance.ts';
import { DEFAULT_TIMERS } from '../../../src/base/short-timers.ts';
import { openSnapshotParts } from '../../../src/node/parts/caches/name-parts.ts';
import { visitCluster } from '../../../src/node/parts/cluster/visit-cluster.ts';
import { StoreReach } from '../../../src/stores/reach.ts';
import { memoryStateFile } from '../../support/memory/memory-state-file.ts';
import { SourceChoice } from '../../../src/base/calls/source-choice.ts';
import type { NoteFile } from '../../../src/base/model/note-file.ts';
import type { StopTotals } from '../../../src/peers/own-start.ts';
import { withSharing } from '../../../src/cache/sharing/sharing-catalog.ts';
import { ScheduleService } from '../../../src/admin/services/schedule-service.ts';
import type { StopNote } from '../../../src/retention/versions/restarts.ts';

export const { config: CONFIG } = await loadConfig({ searchPaths: [] });

const CAPACITY_BYTES = 2 ** 30;
/** 50 points on the ring instead of 1,000. */
const WEIGHT = 0.05;
const SYNC_MS = 2;

export interface Surroundings {
  readonly world: World;
  readonly hub: MemoryPeerHub;
  readonly config: typeof CONFIG;
  readonly peerAt: (address: string) => FleetPeer | undefined;
}

interface Services extends Reading {
  readonly cluster: ClusterParts;
  readonly jobs: JobService;
  readonly openSchedules: () => ScheduleService;
  readonly admin: ClusterService;
  readonly order: SimChanges;
  readonly repair: RepairParts;
  readonly isPlacementInOrder: () => boolean;
}

/** A log whose syncs take time, so that entries are appended together as on a disk. */
class SlowLog extends MemoryLogStorage {
  life: Life | undefined;

  override async persist(batch: Parameters<MemoryLogStorage['persist']>[0]): Promise<void> {
    await super.persist(batch);
    if (batch.mustSync) await new Promise<void>((done) => this.life?.clock.setTimer(SYNC_MS, done));
  }
}

export class FleetPeer {
  id: PeerId;
  readonly address: string;
  /** Present: the peer starts as a guest, each time under a new id. */
  guestLabels: readonly string[] | undefined;
  readonly log = new SlowLog();
  readonly catalog = new MemoryFileCatalog();
  cache = new MemorySegmentCache({ capacityBytes: CAPACITY_BYTES, crc32c: nativeCrc32c });
  readonly changeFiles = memoryChangeFiles();
  readonly stateFile = memoryStateFile();
  identity: Identity;
  life: Life | undefined;
  endpoint: DataEndpoint | undefined;
  services: Services | undefined;
  readonly #around: Surroundings;
  readonly #chance: Chance;
  #closer: Closer | undefined;
  #stopNote: StopNote | undefined;
  #totals: StopTotals | undefined;

  constructor(index: number, around: Surroundings) {
    this.#around = around;
    this.#chance = new Chance(around.world.seed, 100 + index);
    // As real ids, these have another order than the joins.
    const head = this.#chance.whole(2 ** 28, 2 ** 31).toString(16);
    this.id = peerId(`${head}-0000-4000-8000-${index.toString(16).padStart(12, '0')}`);
    this.address = `p${index}`;
    this.identity = { peerId: this.id, generation: 0 };
  }

  announcement(generation: number): Announcement {
    const { id, address } = this;
    const reads = { format: CLUSTER_FORMAT, generation };
    const place = {
      id,
      address,
      dataEndpoint: `http://${address}`,
      zone: '',
      ...(this.guestLabels && { labels: this.guestLabels }),
    };
    return { ...place, weight: WEIGHT, capacityBytes: CAPACITY_BYTES, generation, reads };
  }

  start(join: readonly string[]): void {
    const { world } = this.#around;
    const life = new Life({
      time: world.time,
      clockRate: this.#chance.between(0.999, 1.001),
      wallOffsetMs: () => 0,
      onFuse: () => undefined,
    });
    this.life = this.log.life = life;
    this.identity = { ...this.identity, generation: this.identity.generation + 1 };
    if (this.guestLabels) {
      const head = this.#chance.whole(2 ** 28, 2 ** 31).toString(16);
      this.id = guestIdOf(head + this.id.slice(head.length));
      this.identity = { peerId: this.id, generation: 1 };
    }
    this.#open(life, join).catch((thrown: unknown) => this.#failed(life, thrown));
  }

  /** As after SIGTERM. */
  async stop(): Promise<void> {
    const cluster = this.services?.cluster;
    await (cluster?.guests.follower ?? cluster?.stopping)?.stop();
    await this.#closer?.close();
    this.powerOff();
  }

  /** Others notice only its silence. */
  powerOff(): void {
    this.life?.end();
    this.life = this.services = this.endpoint = undefined;
    this.#around.hub.powerCut(this.address);
  }

  #failed(life: Life, thrown: unknown): void {
    if (!life.isOver) this.#around.world.violated('health', `${this.address}: ${String(thrown)}`);
  }

  async #open(life: Life, join: readonly string[]): Promise<void> {
    const { clock } = life;
    const closer = (this.#closer = new Closer(logger));
    const opened = this.#openLocal(life);
    const cluster = await this.#formCluster(life, opened, join, closer);
    const order = openSimChanges({
      local: opened,
      cluster,
      config: this.#around.config,
      files: this.changeFiles,
      closer,
    });
    const local = { ...opened, catalog: order.catalog };
    const { state, calls } = cluster;
    const readLink = openReadLink(local, cluster, closer);
    const { suspectAfterMs } = this.#around.config.liveness;
    const repair = openRepairParts({
      stopTotals: this.#stopTotals(),
      local,
      cluster,
      readLink,
      suspectAfterMs,
      closer,
      logger,
    });
    const reading = openReading({
      snapshots: openSnapshotParts({ local, cluster, readLink, order, repair }),
      local,
      cluster,
      readLink,
      repair,
      order,
      config: this.#around.config,
      closer,
    });
    const parts = { local, cluster, repair, closer, logger };
    const { coordinator, times, owners, caches, isPlacementInOrder } = openJobParts({
      ...parts,
      readers: reading.reader,
      order,
      config: this.#around.config,
      limits: {
        run: runLimits(this.#around.config.load),
        owner: ownerLimits(this.#around.config.load),
      },
      failuresOf: () => ({ append: () => undefined }),
      metrics: { count: () => undefined },
    });
    const announcer = new Announcer({ ...cluster, clock, logger });
    announcer.start();
    calls.facts.handle(() => {
      return { version: 'simulated', startedAtMs: 0, settings: {}, mounts: [], troubles: [] };
    });
    const shared = { ...local, ...cluster, state: () => state.current, logger };
    const { load } = this.#around.config;
    const loads = {
      ...shared,
      coordinator,
      newJobId: newIds(),
      activeMaxCount: load.maxActiveJobs,
      segmentMaxBytes: CAPACITY_BYTES,
    };
    this.services = {
      ...reading,
      cluster,
      order,
      repair,
      isPlacementInOrder,
      admin: new ClusterService(shared),
      openSchedules: () =>
        new ScheduleService({
          ...{ ...loads, owners, caches, limits: runLimits(load), random: local.random() },
          isLeading: () => coordinator.isLeading,
          onChange: (listener) => state.onChange(listener),
        }),
      jobs: new JobService({
        ...loads,
        times,
        untilNumbered: (spec) => order.writes.untilNumbered(spec),
        verifier: { verify: () => Promise.reject(new Error('no certificate is asked for')) },
        failureListOf: (job) => job,
      }),
    };
    const ends = [cluster.consensus.failed, announcer.overtaken, cluster.duplicateId.found];
    this.#failed(life, await Promise.race(ends));
  }

  #stopTotals(): NoteFile<StopTotals> {
    return { found: this.#totals, write: async (note) => void (this.#totals = note) };
  }

  #openLocal(life: Life): LocalParts & Pick<OpenedLocalParts, 'stopNote'> {
    const { world, peerAt } = this.#around;
    const { address, cache, catalog, identity } = this;
    const { clock } = life;
    const { downAfterMs } = this.#around.config.liveness;
    const stores = world.ufs.storesFor(this.id, life);
    const client = new SimDataClient({
      world,
      address,
      life,
      endpointAt: (endpoint) => peerAt(endpoint.slice('http://'.length))?.endpoint,
      headTimeoutMs: 3000,
      stallTimeoutMs: 3000,
    });
    const plane = new StreamDataPlane({ stores, peers: client, writer: cache });
    const hungPeers = new SourceChoice<string>({ clock, pauseMs: 2 * downAfterMs });
    const loader = new SegmentLoader({ cache, plane: planeOf(plane), hungPeers, logger });
    this.endpoint = {
      address,
      life,
      open: (request, signal) => openSegment(cache, loader, request, signal),
    };
    return {
      ailments: new Ailments(logger),
      hashSegment: () => Promise.reject(new Error('no object here has a hash')),
      clock,
      timers: DEFAULT_TIMERS,
      random: () => this.#chance.random,
      identity,
      ...withSharing(catalog, clock),
      cache: cache as unknown as FileSegmentCache,
      stores,
      reach: new StoreReach({ stores, clock }),
      openStoreRange: rangesOf(stores),
      client,
      hungPeers,
      loader,
      copier: new Copier({ loader, clock, cpuCount: 2 }),
      stopNote: { found: this.#stopNote, write: async (note) => void (this.#stopNote = note) },
      demands: new DemandCount(),
      dataServer: { port: 1, close: () => Promise.resolve() },
      cluster: { id: identity.membership?.clusterId },
    };
  }

  #formCluster(
    life: Life,
    local: LocalParts,
    joinAddresses: readonly string[],
    closer: Closer,
  ): Promise<ClusterParts> {
    const { generation } = this.identity;
    const { pingIntervalMs, linkTimeoutMs, linkIdleMs } = this.#around.config.liveness;
    const openLinks = (rules: LinkRules) => {
      const network = this.#around.hub.createNetwork({
        ...rules,
        identity: { id: this.id, generation },
        address: this.address,
        clock: life.clock,
        deliver: (arrive) => life.deliver(arrive),
        limits: { pingIntervalMs, deadAfterMs: linkTimeoutMs, idleAfterMs: linkIdleMs },
      });
      return Promise.resolve({ network, announcement: this.announcement(generation) });
    };
    return (this.guestLabels ? visitCluster : formCluster)({
      version: 'simulated',
      config: this.#around.config,
      joinAddresses,
      expect: 0,
      stateFile: this.stateFile,
      local,
      ground: {
        openLinks,
        openLog: () => Promise.resolve(this.log),
        remember: (identity) => Promise.resolve(void (this.identity = identity)),
      },
      state: new ReplicatedState(),
      closer,
      logger,
      giveUp: new AbortController().signal,
    });
  }
}
