/** Opens the services that clients use over HTTP: files, jobs, the cluster, health and metrics. */
import { compileFilters } from '../../load/job/spec/file-filter.ts';
import { openReaders } from './caches/wait-parts.ts';
import { linkResolver } from '../../read/rights/link-rights.ts';
import { jobId as asJobId } from '../../base/ids.ts';
import { presentIds } from '../../cluster/state/records/member.ts';
import { SupportService } from '../../admin/doctor/support-service.ts';
import type { JobSpec } from '../../load/job/spec/spec.ts';
import { ScheduleService } from '../../admin/services/schedule-service.ts';
import { SetupService } from '../../admin/services/setup/setup-service.ts';
import { Revisions } from '../../read/engine/records/revisions.ts';
import { HubRepositories } from '../../http/hub/repositories.ts';
import { PlannedTasks } from '../../load/job/owner/planned-tasks.ts';
import { AuditTrail } from '../../auth/audit-trail.ts';
import { CacheService } from '../../admin/services/cache-service.ts';
import { PlanService } from '../../admin/services/plan-service.ts';
import { ClusterService } from '../../admin/services/cluster-service.ts';
import { troublesOf } from './access-parts.ts';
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
import type { RepairParts } from './caches/repair-parts.ts';
import type { ReadLink } from '../../read/engine/sources/read-link.ts';
import { refuseOversized } from '../../load/job/room/early-check.ts';
import type { RulesInForce } from '../../cluster/state/rule-book.ts';
import { VerifyService } from '../../admin/services/verify-service.ts';
import type { ReadParts } from './read-parts.ts';
import { pathsOf } from '../../contract/buckets.ts';
import type { ChangeParts } from './write/change-parts.ts';
import type { Wiring } from './cluster/cluster-parts.ts';
import { SnapshotService } from '../../admin/services/snapshot-service.ts';
import { snapshotSetAt } from '../../cluster/state/records/snapshot-record.ts';
import { openGuestUse, openUsage } from './caches/usage-parts.ts';
import type { RecordedSpec } from '../../cluster/state/records/job-record.ts';
import { StartSync } from '../../admin/services/start-sync.ts';
import { PathReadiness } from '../../read/readiness/path-readiness.ts';
import { connectMountPoints } from './mount-signs.ts';
import { PinMeter } from '../../retention/usage/pin-meter.ts';
import type { HttpServices } from '../../http/rest/services.ts';
import type { JobParts } from './job-parts.ts';
import type { PortState } from './life-parts.ts';
import type { WritingParts } from './write/write-parts.ts';

interface Context extends Wiring {
  readonly ports: PortState;
  readonly order: ChangeParts;
  readonly readLink: ReadLink;
  readonly repair: RepairParts;
  readonly rules: RulesInForce;
  readonly reads: ReadParts;
  readonly jobs: JobParts;
  readonly writing: WritingParts;
}

export interface ServiceParts {
  readonly services: HttpServices;
  readonly readiness: PathReadiness;
  readonly repositories: HubRepositories;
}

export function openServices(context: Context): ServiceParts {
  const {
    platform,
    local,
    cluster,
    metrics,
    repair,
    rules,
    reads,
    writing,
    ports,
    closer,
    logger,
  } = context;
  const { coordinator } = context.jobs;
  const { state, consensus, network, calls, ring, self } = cluster;
  const { clock, cache: segmentCache } = local;
  const { newId, disks } = platform;
  const { http, load, cache, peer } = context.loaded.config;
  const { dataDir } = peer;
  const readState = () => state.current;
  const share = () => ring.ring().shares().get(self) ?? 0;
  const book = () => rules.book;
  const { follower } = cluster.guests;
  const { currency } = context.order;
  closer.own('pin meter', new PinMeter({ ...cluster, coordinator, clock, logger }));
  const { files } = reads;
  connectMountPoints(context, files);
  // Each service takes what its options name.
  const parts = {
    ...local,
    ...cluster,
    ...context,
    ...context.jobs,
    version: platform.version,
    recentLog: platform.recentLog,
    env: platform.stores.env,
    expectLoad: local.movers.expectLoad,
    names: reads.names,
    newId,
    obstacle: () => ports.obstacle,
    troubles: () => troublesOf(context),
    state: readState,
    jobOrder: repair.jobOrder,
    steps: context.order.steps,
    untilNumbered: (spec: RecordedSpec) => context.order.writes.untilNumbered(spec),
    isSkipped: (path: string) => rules.freshnessOf(path) === 'skip',
    isCached: (path: string) => local.cached.has(path),
    segmentMaxBytes: cache.regionSizeBytes,
    limits: context.loaded.limits.run,
    random: local.random(),
    newJobId: () => asJobId(newId()),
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
  cluster.changes.onChange((news) => {
    const { deadVersions } = context.jobs;
    for (const path of [...news.unsure, ...news.files.map((change) => change.path)]) {
      changes.changed(path);
      deadVersions.written(path);
    }
    for (const { path } of news.marks) {
      changes.changed(path);
      cluster.changes.afterFrees(path, () => deadVersions.sweep(path));
    }
  });
  const history = closer.own('history', new HistoryService({ ...parts, state }));
  openGuestUse(context, reads.readBook, history);
  const members = () => presentIds(state.current.members);
  const audit = closer.own(
    'audit',
    new AuditTrail({ calls, members, file: disks.auditFile, logger }),
  );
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
    names: reads.names,
    guest: reads.guest,
    clock,
  });
  const sync = new StartSync({
    ...parts,
    revision: disks.openRevision(logger),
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
    failureListOf: (jobId) => disks.failureListOf(jobId),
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
      new SnapshotService({ ...parts, state, risks: repair.risks }),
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
    }),
    attempts: writing.attempts,
    clusterId: cluster.membership.clusterId,
    write: writing.write,
    renames: writing.renamer,
    guard: writing.hidden.guard,
    followers: writing.hidden.followers,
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
  return { services, readiness, repositories };
}
