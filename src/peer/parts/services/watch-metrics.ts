/** Tells the metrics where to read the state of this peer at each scrape. */
import { resolve } from 'node:path';
import { membersSeen } from '../../../services/health-service.ts';
import type { ScheduleService } from '../../../services/schedule-service.ts';
import type { Coordinator } from '../../../load/job/leader/coordinator.ts';
import { type LocalView, votersSeen } from '../../../coordination/quorum.ts';
import type { RepairParts } from '../caches/repair-parts.ts';
import type { Wiring } from '../cluster/cluster-parts.ts';
import type { ChangeParts } from '../write/change-parts.ts';
import { isSpace } from '../../../base/model/snapshots/snapshot-path.ts';

interface Context {
  readonly wiring: Wiring;
  readonly order: Pick<ChangeParts, 'currency'>;
  readonly repair: RepairParts;
  readonly coordinator: Coordinator;
  readonly schedules: ScheduleService;
}

export function watchMetrics({
  wiring,
  order: { currency },
  repair,
  coordinator,
  schedules,
}: Context): void {
  const { settings, local, cluster, metrics } = wiring;
  const { self, state, ring, network, consensus } = cluster;
  const { follower } = cluster.guests;
  const { dataDir } = settings.config.peer;
  const share = (): number => ring.ring().shares().get(self) ?? 0;
  const localView = (): LocalView => ({
    self,
    members: [...state.current.members.values()],
    voters: consensus.status().voters,
    isLinked: (peer) => network.linkTo(peer)?.reachable === true,
  });
  metrics.watch({
    cache: () => local.cache.usage(),
    evictions: () => local.cache.evictions.totals,
    protectedBytes: () => local.cache.figures.room(isSpace).protectedBytes,
    directories: () => [
      resolve(dataDir),
      ...local.cache.usage().directories.map(({ path }) => path),
    ],
    mounts: () => local.health.collect(),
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
      own: follower && wiring.later.guest.usage(),
    }),
    snapshotStates: () => repair.watch.report().keptPaths ?? [],
    snapshotsAtRisk: () => repair.risks.all(),
    isCutOff: () => currency.isCutOff,
    isRestOpen: () => repair.report().isRestOpen === true,
  });
}
