/** Opens the services that start loads, plan them and repeat them. */
import { linkResolver } from '../../../read/rights/link-rights.ts';
import { jobId } from '../../../base/ids.ts';
import type { CacheService } from '../../../services/cache-service.ts';
import { FirstMembers } from '../../../services/first-members.ts';
import { JobService } from '../../../services/job-service.ts';
import { JobWaits } from '../../../services/job-waits.ts';
import { PlanService } from '../../../services/plan-service.ts';
import { ScheduleService } from '../../../services/schedule-service.ts';
import { NamedJobService } from '../../../services/snapshots/named-job-service.ts';
import { ringRangesOf } from '../../../versions/sums/ring-sums.ts';
import { SnapshotService } from '../../../services/snapshots/snapshot-service.ts';
import { VerifyService } from '../../../services/verify-service.ts';
import { snapshotSetAt } from '../../../cluster/state/snapshots/snapshot-record.ts';
import { repositoryPrefixesOf } from '../../../cluster/state/records/member.ts';
import type { RulesInForce } from '../../../cluster/state/rule-book.ts';
import { HubRepositories } from '../../../http/hub/repositories.ts';
import { PlannedTasks } from '../../../load/job/owner/planned-tasks.ts';
import { refuseOversized } from '../../../load/job/room/early-check.ts';
import type { JobSpec } from '../../../load/job/spec/spec.ts';
import { Revisions } from '../../../read/engine/records/revisions.ts';
import type { ReadLink } from '../../../read/engine/sources/read-link.ts';
import type { RepairParts } from '../caches/repair-parts.ts';
import type { Wiring } from '../cluster/cluster-parts.ts';
import type { JobParts } from '../job-parts.ts';
import type { ReadParts } from '../read-parts.ts';
import type { ChangeParts } from '../write/change-parts.ts';

interface Context {
  readonly wiring: Wiring;
  readonly order: Pick<ChangeParts, 'steps' | 'laterWrites' | 'currency'>;
  readonly readLink: ReadLink;
  readonly repair: Pick<RepairParts, 'risks' | 'ranges' | 'keeper'>;
  readonly rules: RulesInForce;
  readonly reads: Pick<ReadParts, 'files' | 'checks'>;
  readonly jobs: JobParts;
  readonly cacheService: CacheService;
}

export interface LoadServices {
  readonly jobs: JobService;
  readonly waits: JobWaits;
  readonly plans: PlanService;
  readonly schedules: ScheduleService;
  readonly snapshots: SnapshotService;
  readonly namedJobs: NamedJobService;
  readonly repositories: HubRepositories;
  readonly revisions: Revisions;
}

export function openLoadServices(context: Context): LoadServices {
  const { wiring, order, readLink, repair, rules, reads, jobs } = context;
  const { platform, settings, local, cluster, closer, logger } = wiring;
  const { self, state, ring, calls, consensus, leader, proposer } = cluster;
  const { stores, clock } = local;
  const { coordinator } = jobs;
  const { newId, disks } = platform;
  const { load, cache } = settings.config;
  const limits = settings.limits.run;
  const segmentMaxBytes = cache.regionSizeBytes;
  const random = local.random();
  const readState = () => state.current;
  const newJobId = () => jobId(newId());
  const isSkipped = (path: string): boolean => rules.freshnessOf(path) === 'skip';
  const isCached = (path: string) => local.cached.has(path);
  const first = new FirstMembers({
    clock,
    state: readState,
    expect: settings.config.cluster.expect,
  });
  const untilFounded = () => first.untilJoined();
  const waits = closer.own('waits for jobs', new JobWaits({ state, clock }));
  const plans = new PlanService({
    state: readState,
    ring,
    readLink,
    caches: jobs.caches,
    lockFiles: jobs.lockFiles,
    limits,
    limitsOf: cluster.proposer.limitsOf,
    clock,
    random,
    newId,
    logger,
    stores,
    isSkipped,
    rules,
    isCached,
    untilFounded,
    segmentMaxBytes,
    guests: cluster.guests,
    calls,
    self,
    leader,
    tasks: closer.own(
      'plans',
      new PlannedTasks({
        cache: local.cache,
        catalog: local.catalog,
        clock,
        placement: () => cluster.ring.readPlacement(),
        isPinned: (path) => rules.isPinned(path),
        hasSnapshots: (path) => snapshotSetAt(state.current, path) !== undefined,
      }),
    ),
  });
  const { repositories, revisions } = openRepositories(context);
  const onJob = ({ path, paths }: JobSpec): void =>
    void repositories.keepIndexes(reads.files, paths ?? [path]);
  const jobService = new JobService({
    cache: context.cacheService,
    coordinator,
    state: readState,
    lockFiles: jobs.lockFiles,
    risks: repair.risks,
    times: jobs.times,
    expectLoad: local.movers.expectLoad,
    expectFetches: local.movers.expectFetches,
    newJobId,
    activeMaxCount: load.maxActiveJobs,
    stores,
    clock,
    isSkipped,
    rules,
    isCached,
    untilFounded,
    limits,
    segmentMaxBytes,
    defaultSegmentBytes: load.segmentSizeBytes,
    calls,
    self,
    leader,
    consensus,
    proposer,
    onJob,
    verifier: new VerifyService({
      catalog: local.catalog,
      stores,
      jobOrder: cluster.jobOrder,
      clock,
      random,
      limits,
      cache: local.cache,
      copier: local.copier,
      keep: (files) => repair.keeper.keep(files),
      endpointOf: cluster.endpointOf,
      ring,
      calls,
      changes: cluster.changes,
      state,
    }),
    refuseOversized: (spec) =>
      refuseOversized(spec, ring.placement(false), {
        stores,
        clock,
        limits,
        random,
        logger,
        rooms: jobs.rooms,
      }),
    failureListOf: (job) => disks.failureListOf(job),
  });
  const schedules = new ScheduleService({
    principals: () => wiring.access.list?.principals,
    resolveLinks: linkResolver(stores, clock),
    ranges: repair.ranges,
    splits: jobs.splits,
    keeper: context.reads.checks.keeper,
    ring,
    limits,
    stores,
    clock,
    isSkipped,
    rules,
    isCached,
    untilFounded,
    segmentMaxBytes,
    calls,
    leader,
    consensus,
    random,
    state: readState,
    logger,
    owners: jobs.owners,
    caches: jobs.caches,
    newJobId,
    activeMaxCount: load.maxActiveJobs,
    proposer,
    isLeading: () => coordinator.isLeading && first.haveJoined,
    onChange: (listener) => state.onChange(listener),
    onJob,
  });
  closer.own('schedules', schedules);
  const snapshots = new SnapshotService({
    coordinator,
    newId,
    isGuest: wiring.cluster.guests.follower !== undefined,
    steps: order.steps,
    laterWrites: order.laterWrites,
    files: reads.files,
    ring: wiring.cluster.ring,
    ranges: ringRangesOf({ calls, state }),
    clock,
    calls,
    leader,
    consensus,
    proposer,
    state,
    risks: repair.risks,
    rules,
    principals: () => wiring.access.list?.principals ?? [],
  });
  closer.own('holds of snapshots', snapshots);
  const namedJobs = closer.own(
    'holds of named jobs',
    new NamedJobService({ coordinator, clock, calls, leader, consensus, proposer, state }),
  );
  return {
    jobs: jobService,
    waits,
    plans,
    schedules,
    snapshots,
    namedJobs,
    repositories,
    revisions,
  };
}

function openRepositories({
  wiring,
  order: { currency },
  readLink,
  reads: { files },
}: Context): Pick<LoadServices, 'repositories' | 'revisions'> {
  const { settings, local, cluster } = wiring;
  const { state, ring, calls } = cluster;
  const { stores, clock } = local;
  const { load, hf } = settings.config;
  const revisions = new Revisions({
    endpointOf: cluster.endpointOf,
    clock,
    files,
    network: readLink,
    isFreed: (record) => cluster.changes.isFreed(record),
    offer: async (home, record) => (await calls.verifyRecords.ask(home, [record]))[0] === true,
    placement: () => ring.readPlacement(),
    lastFree: () => state.current.lastFree,
    lastChange: () => state.current.changes.last,
    segmentSizeBytes: load.segmentSizeBytes,
  });
  const repositories = new HubRepositories(hf, {
    prefixes: () => repositoryPrefixesOf(state.current.members, hf.repositories),
    directories: hf.directories,
    state: () => state.current,
    files,
    currency,
    stores,
    clock,
    reach: local.reach,
    revisions,
  });
  return { repositories, revisions };
}
