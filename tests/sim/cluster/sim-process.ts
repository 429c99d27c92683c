/**
 * One life of a simulated peer: `openPeer` on a platform of virtual time, network and stores. The cluster and
 * the fleet simulators both start their peers here, each with disks of its own.
 *
 * A simulator constructs no service itself, and `npm run check layers` refuses the imports for that. A story
 * finds the parts and the services of a started peer in its field `services`.
 */
import type { RequestListener } from 'node:http';
import { silentLogger } from '../../../src/base/logger.ts';
import { GIB } from '../../../src/base/units.ts';
import type { ReplicatedState } from '../../../src/cluster/membership/consensus/replicated-state.ts';
import type { Identity } from '../../../src/cluster/membership/membership.ts';
import { peerTimeouts } from '../../../src/transfer/io/data-endpoint.ts';
import type { Closer } from '../../../src/peer/closer.ts';
import { openPeer, type Peer } from '../../../src/peer/open-peer.ts';
import type { PeerConfig } from '../../../src/peer/peer-config.ts';
import type { Disks, OpenLinks, Machine, Platform, Links } from '../../../src/peer/platform.ts';
import type { MemoryPeerHub } from '../../support/memory/memory-peer-network.ts';
import type { Chance } from '../raft/chance.ts';
import { type SimDataOptions, simData } from './sim-data.ts';
import { SimMetrics } from './sim-metrics.ts';
import type { SmallFiles } from './small-files.ts';
import { SimRecords } from './thread-reads.ts';

export interface ProcessOptions extends Pick<
  SimDataOptions,
  'world' | 'life' | 'address' | 'endpointAt' | 'onListening'
> {
  readonly hub: MemoryPeerHub;
  readonly config: PeerConfig;
  readonly chance: Chance;
  readonly closer: Closer;
  readonly state: ReplicatedState;
  readonly identity: Identity;
  readonly files: SmallFiles;
  readonly disks: Pick<Disks, 'openCatalog' | 'openCache' | 'openLog' | 'remember'>;
  /** Absent: nobody looks at what passes the links. */
  readonly observed?: (links: OpenLinks['network']) => OpenLinks['network'];
}

/** The parts of a started peer, by the names that stories use. */
export type Services = ReturnType<typeof servicesOf>;

/** Starts as a real peer does, but opens no ports for clients. */
export async function startProcess(options: ProcessOptions): Promise<Services> {
  const metrics = new SimMetrics();
  const peer = await openPeer(platformOf(options, metrics), options.config);
  peer.life.announce(undefined);
  noteSubmits(peer.services.jobs, options.world);
  return servicesOf(peer, metrics);
}

function noteSubmits(jobs: Peer['services']['jobs'], { submits, time }: ProcessOptions['world']) {
  const submit = jobs.submit.bind(jobs);
  jobs.submit = async (spec, ...rest) => {
    const noted = { path: spec.path, atMs: time.nowMs };
    submits.add(noted);
    const submitted = await submit(spec, ...rest);
    submits.delete(noted);
    return submitted;
  };
}

function servicesOf(peer: Peer, { counts }: SimMetrics) {
  const { order, repair, rules, reads, writing, readiness, life, services } = peer;
  const { local, cluster } = peer.wiring;
  const { jobs, schedules, snapshots, cache } = services;
  let routes: RequestListener | undefined;
  const respond: RequestListener = (...exchange) =>
    (routes ??= peer.restRoutes(undefined))(...exchange);
  return {
    ...{
      cluster,
      order,
      repair,
      rules,
      readiness,
      life,
      jobs,
      schedules,
      snapshots,
      cache,
      counts,
    },
    /** What the routes call. */
    http: services,
    /** The routes of the REST port. */
    respond,
    admin: services.cluster,
    /** The main thread's. Clients read with `readAsThread`. */
    reader: reads.files,
    guest: reads.guest,
    checks: reads.checks,
    stores: local.stores,
    records: local.shared,
    ailments: local.ailments,
    /** A write is `renames.notices.begin`, a change of the store, and the `end` of the notice. */
    renames: writing,
    attempts: writing.attempts,
    isPlacementInOrder: () => peer.jobs.duties.isPlacementInOrder(),
  };
}

const VERSION = '99.0.0';

/** Work takes no virtual time. */
const IDLE_MACHINE: Machine = {
  name: '',
  cpuCount: 2,
  processorTimes: () => ({ runMs: 0, waitMs: 0 }),
  busyShareMeter: () => () => 0,
  busiestThreadMeter: () => () => 0,
  facts: () => ({ software: 'a simulator', cpuCount: 2, memoryBytes: GIB }),
  watchProcess: () => Promise.reject(new Error('a simulated process cannot be measured')),
  troubles: () => [],
  checkLimits: () => [],
  checkSending: () => [],
};

function platformOf(options: ProcessOptions, metrics: SimMetrics): Platform {
  const { world, life, chance, closer, state, identity, files } = options;
  const { config, secrets } = options.config;
  const { clock } = life;
  const list = secrets.access;
  return {
    version: VERSION,
    clock,
    newRandom: () => chance.random,
    newId: () => world.newId(),
    logger: silentLogger,
    recentLog: () => '',
    metrics,
    closer,
    giveUp: new AbortController().signal,
    reloads: { add: () => undefined },
    records: new SimRecords(clock),
    state,
    machine: IDLE_MACHINE,
    disks: {
      ...files.accessOf(life),
      ...options.disks,
      startIdentity: async () => identity,
      watchAccess: () => ({
        list,
        trouble: undefined,
        summary: list?.digest ?? 'none',
        onChange: () => undefined,
      }),
      probe: async () => undefined,
      queues: () => [],
      check: async () => [],
      measure: async () => [],
    },
    links: linksOf(options),
    stores: {
      env: () => ({}),
      socketMaxCount: 1024,
      mountPoints: { typeAt: () => null },
      connect: async () => undefined,
      open: async ({ writes }, needs) =>
        world.ufs.storeFor(identity.peerId, life, needs, writes === 'live'),
    },
    data: simData({
      ...options,
      headTimeoutMs: peerTimeouts(config.liveness.downAfterMs).headTimeoutMs,
      segmentSizeBytes: config.load.segmentSizeBytes,
    }),
  };
}

function linksOf({ hub, life, address, config, observed, endpointAt }: ProcessOptions): Links {
  const { pingIntervalMs, linkTimeoutMs, linkIdleMs } = config.config.liveness;
  return {
    open: async ({ peerId, generation }, rules) => {
      const links = hub.createNetwork({
        ...rules,
        identity: { id: peerId, generation, version: VERSION },
        address,
        clock: life.clock,
        deliver: (arrive) => life.deliver(arrive),
        limits: { pingIntervalMs, deadAfterMs: linkTimeoutMs, idleAfterMs: linkIdleMs },
      });
      return { network: observed?.(links) ?? links, address };
    },
    addressesBehind: async () => [],
    probePort: async (other) => (endpointAt(other) ? undefined : 'ECONNREFUSED'),
    explainWait: () => undefined,
  };
}
