/** Opens the services that tell how this peer and its cluster are. */
import { SupportService } from '../../../admin/doctor/support-service.ts';
import { ClusterService } from '../../../services/cluster-service.ts';
import { EventBook } from '../../../services/event-book.ts';
import { HealthService } from '../../../services/health-service.ts';
import { HistoryService } from '../../../services/history-service.ts';
import { StartSync } from '../../../services/start-sync.ts';
import { AuditTrail } from '../../../auth/audit-trail.ts';
import { presentIds } from '../../../cluster/state/records/member.ts';
import { compileFilters } from '../../../load/job/spec/file-filter.ts';
import { PathReadiness } from '../../../read/readiness/path-readiness.ts';
import { troublesOf } from '../access-parts.ts';
import { openGuestUse } from '../caches/usage-parts.ts';
import type { Wiring } from '../cluster/cluster-parts.ts';
import type { RepairParts } from '../caches/repair-parts.ts';
import type { PortState } from '../life-parts.ts';
import type { ReadParts } from '../read-parts.ts';
import type { ChangeParts } from '../write/change-parts.ts';

interface Context {
  readonly wiring: Wiring;
  readonly ports: Pick<PortState, 'obstacle'>;
  readonly order: ChangeParts;
  readonly reads: ReadParts;
  readonly repair: Pick<RepairParts, 'counting'>;
}

export interface StatusServices {
  readonly cluster: ClusterService;
  readonly readiness: PathReadiness;
  readonly health: HealthService;
  readonly events: EventBook;
  readonly history: HistoryService;
  readonly audit: AuditTrail;
  readonly support: SupportService;
}

export function openStatusServices({
  wiring,
  ports,
  order,
  reads,
  repair,
}: Context): StatusServices {
  const { platform, settings, local, cluster, access, metrics, closer, logger } = wiring;
  const { self, state, ring, calls, network, consensus, leader, proposer } = cluster;
  const { stores, clock } = local;
  const { disks } = platform;
  const { follower } = cluster.guests;
  const { currency } = order;
  const { files } = reads;
  const readState = () => state.current;
  const events = closer.own('events', new EventBook(state));
  const history = closer.own('history', new HistoryService({ metrics, clock, calls, self, state }));
  openGuestUse(wiring, reads.readBook, history);
  const members = () => presentIds(state.current.members);
  const audit = closer.own(
    'audit',
    new AuditTrail({ calls, members, file: disks.auditFile, logger }),
  );
  const clusterService = new ClusterService({
    counting: repair.counting,
    guests: cluster.guests,
    announcement: cluster.announcement,
    state: readState,
    cache: local.cache,
    catalog: local.catalog,
    clock,
    timers: local.timers,
    ring,
    calls,
    network,
    self,
    leader,
    consensus,
    proposer,
    recovery: cluster.recovery,
  });
  const readiness = new PathReadiness({
    // Guests copy the current snapshot of a live store too.
    files: { list: (request) => files.listPublished(request) },
    stores,
    cache: local.cache,
    state: readState,
    changes: cluster.changes,
    laterWrites: order.laterWrites,
    compileFilters,
    ownCopy: order.ownCopy,
    names: reads.names,
    guest: reads.guest?.readiness,
    clock,
  });
  const sync = new StartSync({
    announcement: cluster.announcement,
    state: readState,
    leader,
    network,
    clock,
    revision: disks.openRevision(logger),
    patienceMs: settings.config.liveness.downAfterMs,
  });
  const health = new HealthService({
    self,
    state: readState,
    leader,
    cache: local.cache,
    ailments: local.ailments,
    obstacle: () => ports.obstacle,
    troubles: () => troublesOf(wiring),
    currency,
    // No member waits for a guest.
    lag: () => (follower ? undefined : sync.lag()),
    lackOf: (path, snapshot) => readiness.lackOf(path, snapshot),
    clusterObstacle: () => cluster.second.obstacle() ?? cluster.oldPeers.obstacle(),
  });
  const support = new SupportService({
    settings,
    metrics,
    version: platform.version,
    recentLog: platform.recentLog,
    mounted: local.mounted,
    access,
    env: platform.stores.env,
    calls,
    network,
    self,
    consensus,
    state,
    usage: () => local.cache.usage(),
  });
  return { cluster: clusterService, readiness, health, events, history, audit, support };
}
