/** Opens the services that the routes of REST call. */
import { UserService } from '../../../services/user-service.ts';
import { MountService } from '../../../admin/mounts/mount-service.ts';
import { AppendRelay } from '../../../services/append-relay.ts';
import { CacheService } from '../../../services/cache-service.ts';
import { ChangeFeed } from '../../../services/change-feed.ts';
import type { ScheduleService } from '../../../services/schedule-service.ts';
import { SetupService } from '../../../services/setup/setup-service.ts';
import type { RulesInForce } from '../../../cluster/state/rule-book.ts';
import { pathsOf } from '../../../contract/buckets.ts';
import type { HubRepositories } from '../../../http/hub/repositories.ts';
import type { HttpServices } from '../../../http/rest/services.ts';
import type { Revisions } from '../../../read/engine/records/revisions.ts';
import type { ReadLink } from '../../../read/engine/sources/read-link.ts';
import type { PathReadiness } from '../../../read/readiness/path-readiness.ts';
import { linkResolver } from '../../../read/rights/link-rights.ts';
import { ShareMeter } from '../../../retention/snapshots/share-meter.ts';
import { PinMeter } from '../../../retention/usage/pin-meter.ts';
import type { RepairParts } from '../caches/repair-parts.ts';
import { openUsage } from '../caches/usage-parts.ts';
import { openReaders } from '../caches/wait-parts.ts';
import type { Wiring } from '../cluster/cluster-parts.ts';
import type { JobParts } from '../job-parts.ts';
import type { PortState } from '../life-parts.ts';
import type { ReadParts } from '../read-parts.ts';
import type { ChangeParts } from '../write/change-parts.ts';
import type { WritingParts } from '../write/write-parts.ts';
import { openBench } from './bench-parts.ts';
import { openDoctor } from './doctor-parts.ts';
import { openLoadServices } from './load-services.ts';
import { openStatusServices } from './status-services.ts';
import { watchMetrics } from './watch-metrics.ts';
import { untilCaughtUp } from '../../../services/catch-up.ts';

interface Context {
  readonly wiring: Wiring;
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
  readonly schedules: ScheduleService;
  readonly revisions: Revisions;
}

export function openServices(context: Context): ServiceParts {
  const { wiring, ports, order, readLink, repair, rules, reads, jobs, writing } = context;
  const { platform, settings, local, cluster, metrics, closer, logger } = wiring;
  const { self, state, ring, calls, consensus, leader, proposer } = cluster;
  const { stores, clock } = local;
  const { http, load, cache } = settings.config;
  const { newId } = platform;
  const { coordinator } = jobs;
  const { files } = reads;
  const readState = () => state.current;
  const segmentMaxBytes = cache.regionSizeBytes;
  closer.own('pin meter', new PinMeter({ state, proposer, calls, coordinator, clock, logger }));
  closer.own('share meter', new ShareMeter({ state, proposer, calls, coordinator, clock, logger }));
  const { mountPoints } = platform.stores;
  calls.mountType.handle((location) => mountPoints.typeAt(location));
  const changes = openChangeFeed(context);
  const status = openStatusServices({ wiring, ports, order, reads, repair });
  const cacheService = new CacheService({
    readLink,
    catalog: local.catalog,
    cache: local.cache,
    stores,
    jobOrder: cluster.jobOrder,
    clock,
    logger,
    guests: cluster.guests,
    ring,
    calls,
    self,
    leader,
    consensus,
    proposer,
    state,
    rules,
    files,
    generation: local.identity.generation,
    segmentSizeBytes: load.segmentSizeBytes,
  });
  closer.own('frees', cacheService);
  const loads = openLoadServices({
    wiring,
    order,
    readLink,
    repair,
    rules,
    reads,
    jobs,
    cacheService,
  });
  const { schedules, plans } = loads;
  const mounts = new MountService({
    state: readState,
    mounted: local.mounted,
    catchUp: () => untilCaughtUp({ calls, leader, consensus, clock }),
    queue: order.queue,
    clock,
    calls,
    proposer,
  });
  const usage = openUsage(wiring, reads.readBook, rules);
  const services: HttpServices = {
    jobs: loads.jobs,
    schedules,
    snapshots: loads.snapshots,
    namedJobs: loads.namedJobs,
    plans,
    waits: loads.waits,
    cluster: status.cluster,
    health: status.health,
    audit: status.audit,
    events: status.events,
    history: status.history,
    support: status.support,
    files,
    cache: cacheService,
    changes,
    appends: new AppendRelay(cluster, changes),
    usage,
    readers: openReaders(wiring, reads, rules, plans),
    doctor: openDoctor({
      wiring,
      order,
      rules,
      services: { cluster: status.cluster, health: status.health, schedules, usage },
    }),
    bench: openBench(wiring, files, (path) => rules.freshnessOf(path) === 'skip'),
    mounts,
    users: openUsers(context),
    setup: new SetupService({
      state: readState,
      clock,
      calls,
      leader,
      consensus,
      proposer,
      newId,
      segmentMaxBytes,
      mounts,
      configured: () => local.mounted.inForce.filter(({ source }) => source === 'configuration'),
      defaultSegmentSizeBytes: load.segmentSizeBytes,
    }),
    attempts: writing.attempts,
    clusterId: cluster.membership.clusterId,
    write: writing.write,
    renames: writing.renamer,
    pathOfBucket: pathsOf(local.stores).pathOf,
    repositoryAt: (path) => loads.repositories.nameOf(path),
    resolveLinks: linkResolver(stores, local.clock),
    metrics,
    limits: {
      bodyMaxBytes: http.bodyMaxBytes,
      queryMaxBytes: http.queryMaxBytes,
      defaultSegmentSizeBytes: load.segmentSizeBytes,
    },
  };
  watchMetrics({
    wiring,
    order,
    repair,
    coordinator,
    schedules,
  });
  return {
    services,
    readiness: status.readiness,
    repositories: loads.repositories,
    revisions: loads.revisions,
    schedules,
  };
}

function openUsers({ wiring: { cluster, settings, local, access } }: Context): UserService {
  const { state, calls, consensus, leader, proposer } = cluster;
  const users = new UserService({
    calls,
    consensus,
    leader,
    proposer,
    clock: local.clock,
    state: () => state.current,
    file: access.file,
    secrets: settings.secrets.clusterSecrets,
  });
  state.onChange(() => users.keepSealed());
  users.keepSealed();
  return users;
}

/** Each change reaches the clients that follow changes, and the search for replaced versions. */
function openChangeFeed({ wiring, order, rules, jobs: { deadVersions } }: Context): ChangeFeed {
  const { local, cluster, closer } = wiring;
  const changes = new ChangeFeed({
    patienceMs: local.timers.sourceMinMs,
    bounds: local.shared.states.bounds,
    state: cluster.state,
    book: () => rules.book,
    currency: order.currency,
    clock: local.clock,
    guest: cluster.guests.follower && cluster.announcement.address,
  });
  local.mounted.onChange(() => changes.storesChanged());
  cluster.changes.onChange((news) => {
    for (const { path, kind, result } of news.files) {
      changes.changed(path);
      deadVersions.written(path, kind === 'delete' || result?.file === null);
    }
    for (const { path } of news.marks) {
      changes.changed(path);
      cluster.changes.afterFrees(path, () => deadVersions.sweep(path));
    }
  });
  return closer.own('changes', changes);
}
