/** Opens the services that clients use over HTTP: files, jobs, the cluster, health and metrics. */
import { randomUUID } from 'node:crypto';
import { linkResolver } from '../../access/link-rights.ts';
import { jobId as asJobId } from '../../base/ids.ts';
import type { Logger } from '../../base/logger.ts';
import type { KnownNames } from '../../cached/known-names.ts';
import { presentIds } from '../../cluster/member.ts';
import { createHttpApp } from '../../http/app.ts';
import type { HttpServices } from '../../http/services.ts';
import type { Coordinator } from '../../job/leader/coordinator.ts';
import type { Caches } from '../../job/leader/deleted-files.ts';
import type { RunTimes } from '../../job/leader/run-times.ts';
import { failureListPath } from '../../job/leader/io/failure-file.ts';
import type { WrittenPaths } from '../../files/written-paths.ts';
import type { ClusterParts } from '../../member/cluster-parts.ts';
import type { AccessWatch } from '../../access/io/access-watch.ts';
import { AuditTrail } from '../../access/io/audit-trail.ts';
import { NodeCacheService } from '../../services/cached-path-service.ts';
import type { Closer } from '../closer.ts';
import { NodeClusterService } from '../../services/cluster-service.ts';
import { restCallers } from './access-parts.ts';
import { openDoctor } from './doctor-parts.ts';
import type { SecondCluster } from '../../member/entering/second-cluster.ts';
import {
  NodeHealthService,
  membersSeen,
  type Sight,
  votersSeen,
} from '../../services/health-service.ts';
import type { PreflightOptions } from '../../job/listing/job-preflight.ts';
import { NodeJobService } from '../../services/job-service.ts';
import { NodeDirectoryService } from '../../services/directory-service.ts';
import { directoryHealth } from '../../doctor/directory-health.ts';
import { EventBook } from '../../services/event-book.ts';
import { NodeHistoryService } from '../../services/history-service.ts';
import { JobWaits } from '../../services/job-waits.ts';
import { NodeMountService } from '../../mounts/mount-service.ts';
import { openPlans } from './plan-parts.ts';
import { RetentionKeeper } from '../../cached/retention-keeper.ts';
import type { OpenedLocalParts } from './local-parts.ts';
import type { NodeOptions } from '../node-options.ts';
import { openSupport } from './support-parts.ts';
import type { RepairParts } from './repair-parts.ts';
import { ownNames } from '../ports/own-names.ts';
import type { RestPort } from '../ports/rest-port.ts';
import type { ReadLink } from '../../files/read-link.ts';
import { RulesInForce } from '../../cluster/rules-in-force.ts';
import { LocalVerifier } from '../../verify/local-verifier.ts';
import { VerifyService } from '../../services/verify-service.ts';
import { openReadParts, type ReadParts } from './read-parts.ts';

type Context = NodeOptions & {
  readonly local: OpenedLocalParts;
  readonly cluster: ClusterParts & { readonly rest: RestPort; readonly second: SecondCluster };
  readonly coordinator: Coordinator;
  readonly times: RunTimes;
  readonly caches: Caches | undefined;
  readonly isPlacementInOrder: () => boolean;
  readonly repair: RepairParts;
  readonly readLink: ReadLink;
  readonly names: KnownNames;
  /** As in `HealthOptions`. */
  readonly obstacle: () => string | undefined;
  /** As in `HealthOptions`. */
  readonly troubles: () => readonly string[];
  readonly written: WrittenPaths;
  readonly access: AccessWatch;
  readonly closer: Closer;
  readonly logger: Logger;
};

export interface Services extends ReadParts {
  readonly services: HttpServices;
}

export function openServices(context: Context): Services {
  const { local, cluster, metrics, logger, repair, names } = context;
  const { state, consensus, network, ring, self } = cluster;
  const { http, load } = context.loaded.config;
  const readState = () => state.current;
  const rules = new RulesInForce(readState, () => local.mounted.inForce);
  keepRetention(context, rules);
  const reads = openReadParts(context, rules);
  const { files } = reads;
  const waits = new JobWaits({ state, clock: local.clock });
  context.closer.add('waits for jobs', () => waits.close());
  const events = new EventBook(state);
  context.closer.add('events', () => events.close());
  const history = new NodeHistoryService({ ...cluster, metrics, clock: local.clock });
  context.closer.add('history', () => history.close());
  const audit = new AuditTrail({
    calls: cluster.calls,
    members: () => presentIds(state.current.members),
    dataDir: context.loaded.config.peer.dataDir,
    logger,
  });
  context.closer.add('audit', () => audit.close());
  const clusterService = new NodeClusterService({
    ...cluster,
    state: readState,
    store: local.store,
    catalog: local.catalog,
    clock: local.clock,
  });
  const health = new NodeHealthService({
    self,
    state: readState,
    leader: cluster.leader,
    store: local.store,
    obstacle: context.obstacle,
    troubles: context.troubles,
    secondCluster: () => cluster.second.obstacle(),
  });
  const isCached = async (root: string): Promise<boolean> =>
    (await files.list({ root, limit: 1 })).files.length > 0;
  local.caches.have = isCached;
  const services: HttpServices = {
    jobs: openJobService({ ...context, isCached }, rules),
    plans: openPlans({ ...context, rules, isCached, config: context.loaded.config }),
    waits,
    cluster: clusterService,
    files: {
      stat: (path) => names.orMissing(path, () => files.stat(path)),
      ...reads.source,
      list: (request) => files.list(request),
      placement: (path, from) => files.placement(path, from),
      recycle: (chunk) => {
        files.recycle(chunk);
      },
    },
    directories: new NodeDirectoryService(local.stores, names),
    cache: openCacheService(context, rules),
    audit,
    events,
    history,
    doctor: openDoctor({ ...context, services: { cluster: clusterService, health } }),
    support: openSupport(context),
    mounts: new NodeMountService({
      ...cluster,
      state: readState,
      mounted: local.mounted,
      clock: local.clock,
    }),
    resolveLinks: linkResolver(local.stores, local.clock),
    health,
    metrics,
    limits: {
      bodyMaxBytes: http.bodyMaxBytes,
      queryMaxBytes: http.queryMaxBytes,
      defaultSegmentSizeBytes: load.segmentSizeBytes,
    },
  };
  const app = createHttpApp(services, {
    logger,
    clock: local.clock,
    version: context.version,
    hosts: ownNames(context.loaded.config),
    hubPrefix: context.loaded.config.hf.repositories,
    callers: restCallers(context.loaded.config, context.access),
    onExchange: (exchange) => {
      metrics.httpRequest(exchange);
    },
  });
  const answer = app.callback();
  cluster.rest.answerWith((request, response) => void answer(request, response));
  const { dataDir } = context.loaded.config.peer;
  const sight = (): Sight => ({
    self,
    members: [...state.current.members.values()],
    voters: consensus.status().voters,
    isLinked: (peer) => network.linkTo(peer)?.connected === true,
  });
  metrics.watch({
    cache: () => local.store.usage(),
    directories: () => directoryHealth(dataDir, () => local.store.usage()),
    mounts: () => local.health.states(),
    raft: () => consensus.status(),
    voters: () => votersSeen(sight()),
    members: () => membersSeen(sight()),
    links: () => network.links(),
    jobs: () => [...state.current.jobs.values()],
    ring: () => ({ epoch: state.current.epoch, share: ring.ring().shares().get(self) ?? 0 }),
    repair: () => ({ copiedSegmentCount: repair.copiedSegmentCount() }),
    isRestOpen: () => repair.report().isRestOpen === true,
  });
  return { ...reads, services };
}

function openJobService(
  context: Context & Required<Pick<PreflightOptions, 'isCached'>>,
  rules: RulesInForce,
): NodeJobService {
  const { local, cluster, coordinator, times, repair } = context;
  const { config } = context.loaded;
  const verifier = new VerifyService({
    ...local,
    ...cluster,
    here: new LocalVerifier({ ...local, ...cluster }),
    jobOrder: repair.jobOrder,
    isFreed: (record) => cluster.frees.isFreed(record),
  });
  return new NodeJobService({
    ...cluster,
    isSkipped: (path) => rules.freshnessOf(path) === 'skip',
    isCached: context.isCached,
    verifier,
    coordinator,
    times,
    stores: local.stores,
    state: () => cluster.state.current,
    clock: local.clock,
    expectLoad: local.expectLoad,
    newJobId: () => asJobId(randomUUID()),
    activeMaxCount: config.load.maxActiveJobs,
    segmentMaxBytes: config.cache.regionSizeBytes,
    failureListOf: (jobId) => failureListPath(config.peer.dataDir, jobId),
  });
}

function keepRetention({ local, cluster, closer, logger }: Context, rules: RulesInForce): void {
  const { state, ring, self } = cluster;
  const keeper = new RetentionKeeper({
    store: local.store,
    state,
    book: () => rules.book,
    share: () => ring.ring().shares().get(self) ?? 0,
    clock: local.clock,
    logger,
  });
  closer.add('retention', () => keeper.close());
}

function openCacheService(context: Context, rules: RulesInForce): NodeCacheService {
  const { local, cluster, readLink, repair, loaded, closer, logger } = context;
  const service = new NodeCacheService({
    ...local,
    ...cluster,
    rules,
    readLink,
    logger,
    generation: local.identity.generation,
    jobOrder: repair.jobOrder,
    segmentSizeBytes: loaded.config.load.segmentSizeBytes,
  });
  closer.add('frees', () => service.close());
  return service;
}
