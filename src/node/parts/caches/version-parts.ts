/** Connects the dropping of replaced versions with the catalogue, the store and the other peers. */
import { homesOf } from '../../../base/model/copies.ts';
import { withoutSlow } from '../../../base/model/placement.ts';
import type { Logger } from '../../../base/logger.ts';
import { OpenReads } from '../../../cache/index/open-reads.ts';
import { DeadVersions } from '../../../retention/versions/dead-versions.ts';
import { VersionJudge } from '../../../retention/versions/version-judge.ts';
import { isActiveState } from '../../../cluster/state/records/job-record.ts';
import { Restarts } from '../../../retention/versions/restarts.ts';
import { RulesInForce } from '../../../cluster/state/rule-book.ts';
import type { ClusterParts } from '../../../peers/cluster-parts.ts';
import type { Closer } from '../../closer.ts';
import type { LocalParts, OpenedLocalParts } from '../local-parts.ts';
import type { RepairParts } from './repair-parts.ts';
import { segmentKeyOf } from '../../../cache/segment-cache.ts';
import { isSpace } from '../../../base/model/snapshot-path.ts';
import { versionsAt } from '../../../stores/store-versions.ts';

const NO_MOUNTS: readonly never[] = [];

interface Context {
  readonly local: Pick<LocalParts, 'clock' | 'identity' | 'cache' | 'catalog' | 'stores'> &
    Partial<Pick<OpenedLocalParts, 'shared' | 'stopNote'>>;
  readonly cluster: ClusterParts;
  readonly repair: Pick<RepairParts, 'jobOrder'>;
  readonly closer: Closer;
  readonly logger: Logger;
}

export function openDeadVersions({
  local,
  cluster,
  repair,
  closer,
  logger,
}: Context): DeadVersions {
  const { self, calls, state, ring, changes } = cluster;
  const { clock, catalog, cache, stores } = local;
  const placement = () => ring.readPlacement();
  const rules = new RulesInForce(
    () => state.current,
    () => NO_MOUNTS,
  );
  const isPinned = (path: string): boolean => rules.book.effective(path).pinned === true;
  const judge = new VersionJudge({
    self,
    calls,
    catalog,
    placement,
    reads: local.shared?.reads ?? new OpenReads(),
    guests: () => cluster.guests.host?.list().map(({ id }) => id) ?? [],
    jobOrder: repair.jobOrder,
    isHeld: (version) =>
      version.indexes.some((index) => cache.leasesOf(segmentKeyOf(version, index)).some(isSpace)),
    isFreed: async (version) => {
      if (!changes.mayStore({ path: version.path })) return true;
      const found = version.indexes.map((index) => cache.lookup(segmentKeyOf(version, index)));
      return !(await Promise.all(found)).some(Boolean);
    },
    isPinned,
    isJobActive: (id) => isActiveState(state.current.jobs.get(id)?.state ?? 'STOPPED'),
    versionAtStore: versionsAt(stores, clock),
  });
  const dead = new DeadVersions({
    calls,
    judge,
    cache,
    // Loads wait for the reports. A slow member sweeps when it has recovered.
    placement: () => withoutSlow(placement()),
    isPinned,
    clock,
    logger,
  });
  cache.disks.onChange(() => dead.sweep());
  cache.beforeEviction = () => dead.beforeEviction();
  // A free drops its segments itself, and a record that was handed over is still in force.
  // What a snapshot gives up, each peer reports to itself.
  catalog.onReplaced((records) => {
    const isHome = (record: (typeof records)[number]): boolean =>
      homesOf(placement(), record.path, record).includes(self);
    dead.replaced(
      records.filter((record) => !record.space && !changes.isFreed(record) && isHome(record)),
    );
  });
  const restarts = new Restarts({
    calls,
    dead,
    state,
    changes,
    start: [self, local.identity.generation],
    directories: () =>
      cache.usage().directories.flatMap((it) => (it.state === 'ok' ? it.path : [])),
    file: local.stopNote,
  });
  state.onChange(() => restarts.follow());
  restarts.follow();
  closer.own('dead versions', restarts);
  return dead;
}
