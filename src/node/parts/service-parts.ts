/** Opens the services that clients use over HTTP: files, jobs, the cluster, health and metrics. */
import { compileFilters } from '../../load/job/spec/file-filter.ts';
import { offerOf } from '../../read/server/io/place-offer.ts';
import { openReaders } from './caches/wait-parts.ts';
import { randomUUID } from 'node:crypto';
import type { RequestListener } from 'node:http';
import { linkResolver } from '../../read/rights/link-rights.ts';
import { jobId as asJobId } from '../../base/ids.ts';
import type { KnownNames } from '../../read/engine/listing/known-names.ts';
import { presentIds } from '../../cluster/state/records/member.ts';
import { SupportService } from '../../admin/doctor/support-service.ts';
import { createHttpApp } from '../../http/app.ts';
import type { Coordinator } from '../../load/job/leader/coordinator.ts';
import type { Caches } from '../../load/job/leader/deleted-files.ts';
import type { OwnerTransport } from '../../load/job/protocol.ts';
import type { JobSpec } from '../../load/job/spec/spec.ts';
import { ScheduleService } from '../../admin/services/schedule-service.ts';
import { SetupService } from '../../admin/services/setup/setup-service.ts';
import type { RunTimes } from '../../load/job/leader/progress/run-times.ts';
import { failureListPath } from '../../load/job/leader/io/failure-file.ts';
import { Revisions } from '../../read/engine/records/revisions.ts';
import { HubRepositories } from '../../http/hub/repositories.ts';
import { PlannedTasks } from '../../load/job/owner/planned-tasks.ts';
import { AuditTrail } from '../../auth/io/audit-trail.ts';
import { CacheService } from '../../admin/services/cache-service.ts';
import { PlanService } from '../../admin/services/plan-service.ts';
import { ClusterService } from '../../admin/services/cluster-service.ts';
import { runLimits } from '../limits.ts';
import { restCallers } from './access-parts.ts';
import { openBench } from './bench-parts.ts';
import { openDoctor } from './doctor-parts.ts';
import {
  HealthService,
  membersSeen,
  type LocalView,
  votersSeen,
} from '../../admin/services/health-service.ts';
import { JobService, JobWaits } from '../../admin/services/job-service.ts';
import { resolve } from 'node:path';
import { AppendRelay } from '../../admin/services/append-relay.ts';
import { ChangeFeed } from '../../admin/services/change-feed.ts';
import { EventBook } from '../../admin/services/event-book.ts';
import { HistoryService } from '../../admin/services/history-service.ts';
import { MountService } from '../../admin/mounts/mount-service.ts';
import { RetentionKeeper } from '../../retention/retention-keeper.ts';
import type { Attempts } from '../../write/once/attempt.ts';
import type { RenameParts } from './write/rename-parts.ts';
import type { RepairParts } from './caches/repair-parts.ts';
import { ownNames } from '../ports/listen.ts';
import type { ReadLink } from '../../read/engine/sources/read-link.ts';
import { refuseOversized } from '../../load/job/room/early-check.ts';
import type { Rooms } from '../../load/job/room/rooms.ts';
import { RulesInForce } from '../../cluster/state/rule-book.ts';
import { VerifyService } from '../../admin/services/verify-service.ts';
import { openReadParts, type ReadParts } from './read-parts.ts';
import { pathsOf } from '../../contract/buckets.ts';
import type { ChangeParts } from './write/change-parts.ts';
import type { Wiring } from './cluster/cluster-parts.ts';
import { SnapshotService } from '../../admin/services/snapshot-service.ts';
import type { SnapshotParts } from '../../read/snapshots/snapshot-reader.ts';
import { snapshotSetAt } from '../../cluster/state/records/snapshot-record.ts';
import { openGuestUse, openUsage } from './caches/usage-parts.ts';
import type { RecordedSpec } from '../../cluster/state/records/job-record.ts';
import { StartSync } from '../../admin/services/start-sync.ts';
import { PathReadiness } from '../../read/readiness/path-readiness.ts';
import { provenRevision } from '../proven-revision.ts';
import { connectMountPoints } from './mount-signs.ts';
import { RingloadError } from '../../base/errors.ts';
import { PinMeter, bytesByRuleOf } from '../../retention/usage/pin-meter.ts';
import type { HttpServices } from '../../http/rest/services.ts';

interface Context extends Wiring {
  readonly rooms: Rooms;
  readonly coordinator: Coordinator;
  readonly times: RunTimes;
  readonly caches: Caches | undefined;
  readonly owners: OwnerTransport;
  readonly repair: RepairParts;
  readonly readLink: ReadLink;
  readonly names: KnownNames;
  /** As in `HealthOptions`. */
  readonly obstacle: () => string | undefined;
  /** As in `HealthOptions`. */
  readonly troubles: () => readonly string[];
  readonly order: ChangeParts;
  readonly renames: RenameParts;
  readonly attempts: Attempts;
  readonly snapshots: SnapshotParts;
  readonly write: HttpServices['write'];
}

export interface Services extends ReadParts {
  readonly services: HttpServices;
  readonly changes: ChangeFeed;
  /** For the REST port. */
  readonly respond: RequestListener;
}

export function openServices(context: Context): Services {
  const { local, cluster, metrics, repair, coordinator, closer, logger } = context;
  const { state, consensus, network, calls, ring, self } = cluster;
  const { clock, cache: segmentCache } = local;
  const { http, load, cache, peer } = context.loaded.config;
  const { dataDir } = peer;
  const readState = () => state.current;
  const share = () => ring.ring().shares().get(self) ?? 0;
  const rules = new RulesInForce(readState, () => local.mounted.inForce);
  const book = () => rules.book;
  const { follower } = cluster.guests;
  const { currency } = context.order;
  closer.own(
    'retention',
    new RetentionKeeper({
      cache: segmentCache,
      state,
      book,
      clock,
      logger,
      // Each guest may use a whole quota.
      share: follower ? () => 1 : share,
      ignoresPins: follower !== undefined,
    }),
  );
  calls.bytesByRule.handle(() => bytesByRuleOf(state.current, local.cache));
  closer.own('pin meter', new PinMeter({ ...cluster, coordinator, clock, logger }));
  const reads = openReadParts(context, rules);
  const { files } = reads;
  local.caches.have = async (root) => (await files.list({ root, limit: 1 })).files.length > 0;
  connectMountPoints(context, files);
  // Each service takes what its options name.
  const parts = {
    ...local,
    ...cluster,
    ...context,
    state: readState,
    jobOrder: repair.jobOrder,
    steps: context.order.steps,
    untilNumbered: (spec: RecordedSpec) => context.order.writes.untilNumbered(spec),
    isSkipped: (path: string) => rules.freshnessOf(path) === 'skip',
    isCached: local.caches.have,
    segmentMaxBytes: cache.regionSizeBytes,
    limits: runLimits(load),
    random: local.random(),
    newJobId: () => asJobId(randomUUID()),
    activeMaxCount: load.maxActiveJobs,
  };
  const waits = closer.own('waits for jobs', new JobWaits({ state, clock }));
  const events = closer.own('events', new EventBook(state));
  const changes = closer.own(
    'changes',
    new ChangeFeed({
      patienceMs: local.timers.sourceMinMs,
      state,
      book,
      currency,
      clock,
      guest: follower && cluster.announcement.address,
    }),
  );
  const history = closer.own('history', new HistoryService({ ...parts, state }));
  openGuestUse(context, reads.readBook, history);
  const members = () => presentIds(state.current.members);
  const audit = closer.own('audit', new AuditTrail({ calls, members, dataDir, logger }));
  const clusterService = new ClusterService(parts);
  const readiness = new PathReadiness({
    files,
    stores: local.stores,
    cache: segmentCache,
    state: readState,
    changes: cluster.changes,
    laterWrites: context.order.laterWrites,
    currency: context.order.currency,
    missedWrites: context.order.missedWrites,
    compileFilters,
    ownCopy: context.order.ownCopy,
    names: context.names,
    guest: reads.guest,
    clock,
  });
  const sync = new StartSync({
    ...parts,
    revision: provenRevision(peer, logger),
    patienceMs: context.loaded.config.liveness.downAfterMs,
  });
  const health = new HealthService({
    ...parts,
    currency,
    // No member waits for a guest.
    lag: () => (follower ? undefined : sync.lag()),
    lackOf: (path) => readiness.lackOf(path),
    clusterObstacle: () => cluster.second.obstacle() ?? cluster.oldPeers.obstacle(),
  });
  const plans = new PlanService({
    ...parts,
    tasks: closer.own(
      'plans',
      new PlannedTasks({
        ...local,
        placement: () => cluster.ring.readPlacement(),
        isPinned: (path) => rules.isPinned(path),
        hasSnapshots: (path) => snapshotSetAt(state.current, path) !== undefined,
      }),
    ),
  });
  const cacheService = new CacheService({
    ...parts,
    state,
    rules,
    files,
    generation: local.identity.generation,
    segmentSizeBytes: load.segmentSizeBytes,
  });
  const revisions = new Revisions({
    ...parts,
    files,
    network: context.readLink,
    isFreed: (record) => cluster.changes.isFreed(record),
    offer: async (home, record) => (await calls.verifyRecords.ask(home, [record]))[0] === true,
    placement: () => ring.readPlacement(),
    lastFree: () => state.current.lastFree,
    lastChange: () => state.current.changes.last,
    segmentSizeBytes: load.segmentSizeBytes,
  });
  local.loader.twins.push(revisions);
  const repositories = new HubRepositories(context.loaded.config.hf, {
    ...local,
    revisions,
  });
  const onJob = ({ path, paths }: JobSpec): void =>
    void repositories.keepIndexes(services.files, paths ?? [path]);
  const jobs = new JobService({
    ...parts,
    onJob,
    verifier: new VerifyService({ ...parts, state }),
    refuseOversized: (spec) => refuseOversized(spec, ring.placement(false), parts),
    failureListOf: (jobId) => failureListPath(dataDir, jobId),
  });
  const schedules = new ScheduleService({
    ...parts,
    isLeading: () => coordinator.isLeading,
    onChange: (listener) => state.onChange(listener),
    onJob,
  });
  const mounts = new MountService(parts);
  const services: HttpServices = {
    jobs,
    schedules: closer.own('schedules', schedules),
    snapshots: closer.own(
      'holds of snapshots',
      new SnapshotService({ ...parts, state, risks: repair.risks, newId: randomUUID }),
    ),
    plans,
    waits,
    cluster: clusterService,
    files,
    cache: closer.own('frees', cacheService),
    audit,
    events,
    changes,
    appends: new AppendRelay(cluster, changes),
    history,
    usage: openUsage(context, reads.readBook, rules),
    readers: openReaders(context, reads.waitBook, rules, plans),
    doctor: openDoctor({
      ...context,
      listings: files.mixedListings,
      services: { cluster: clusterService, health, schedules },
    }),
    bench: openBench(context, files, parts.isSkipped),
    support: new SupportService({ ...parts, state, usage: () => segmentCache.usage() }),
    mounts,
    setup: new SetupService({
      ...parts,
      mounts,
      configured: () => local.mounted.inForce.filter(({ source }) => source === 'configuration'),
      defaultSegmentSizeBytes: load.segmentSizeBytes,
      newId: randomUUID,
    }),
    attempts: context.attempts,
    clusterId: cluster.membership.clusterId,
    write: context.write,
    offerPlaces: () =>
      local.localSocket && {
        ...offerOf(local.localSocket),
        ...(follower && { guest: cluster.announcement.address }),
      },
    renames: context.renames.renamer,
    pathOfBucket: pathsOf(local.stores).pathOf,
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
    clock,
    version: context.version,
    hosts: ownNames(context.loaded.config),
    repositories,
    callers: restCallers(context.loaded, context.access),
    onExchange: (exchange) => {
      metrics.httpRequest(exchange);
      if (exchange.status === 401 && exchange.route.startsWith('/v1/files'))
        reads.waitBook.meter.fail(
          '',
          new RingloadError('unauthenticated', 'the token is missing or wrong'),
        );
    },
  });
  const callback = app.callback();
  const respond: RequestListener = (request, response) => void callback(request, response);
  const localView = (): LocalView => ({
    self,
    members: [...state.current.members.values()],
    voters: consensus.status().voters,
    isLinked: (peer) => network.linkTo(peer)?.reachable === true,
  });
  metrics.watch({
    cache: () => local.cache.usage(),
    directories: () => [
      resolve(dataDir),
      ...local.cache.usage().directories.map(({ path }) => path),
    ],
    mounts: () => local.health.states(),
    raft: () => consensus.status(),
    voters: () => votersSeen(localView()),
    members: () => membersSeen(localView()),
    links: () => network.links(),
    jobs: () => {
      const { places } = coordinator.queueOf(state.current);
      const jobs = [...state.current.jobs.values()];
      return jobs.map((job) => (places.has(job.id) ? { state: 'WAITING' } : job));
    },
    schedules: () => schedules.known(),
    ring: () => ({ epoch: state.current.epoch, share: share() }),
    repair: () => ({ copiedSegmentCount: repair.copiedSegmentCount() }),
    guests: () => ({
      hostedCount: cluster.guests.host?.list().length ?? 0,
      own: follower?.usage(),
    }),
    keptPaths: () => repair.paths.report().keptPaths ?? [],
    snapshotsAtRisk: () => repair.risks.all(),
    isCutOff: () => currency.isCutOff,
    isRestOpen: () => repair.report().isRestOpen === true,
  });
  return { ...reads, services, changes, respond };
}
