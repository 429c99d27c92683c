/** Opens what takes outdated files and versions out of the caches: for a load, and after loads that this peer has missed. */
import { errorFields } from '../../../base/errors.ts';
import { withoutSlow } from '../../../base/model/placement.ts';
import { nativeCrc32c } from '../../../cache/io/checksums/native-crc32c.ts';
import { COPY_CALLS } from '../../../guests/copy-calls.ts';
import {
  dropOutdatedBytes,
  reloadsIn,
  type ReloadedBytesOptions,
} from '../../../versions/loads/reloaded-bytes.ts';
import { MissedReloads } from '../../../versions/loads/missed-reloads.ts';
import { OwedChanges, type Debtor } from '../../../repair/owed-changes.ts';
import {
  behindRecords,
  type BehindRecordsOptions,
} from '../../../versions/checks/behind-records.ts';
import { RemovalLink, type RemovalLinkOptions } from '../../../write/removals/removal-link.ts';
import type { RepairParts } from '../caches/repair-parts.ts';
import type { ChangeParts } from './change-parts.ts';
import { versionsAt } from '../../../stores/store-versions.ts';
import { homesOf } from '../../../base/model/copies.ts';
import { DeadVersions } from '../../../retention/versions/dead-versions.ts';
import { VersionJudge } from '../../../retention/versions/version-judge.ts';
import { PinnedVersions } from '../../../retention/versions/pinned-versions.ts';
import { Restarts } from '../../../retention/versions/restarts.ts';
import { RulesInForce } from '../../../cluster/state/rule-book.ts';
import type { Wiring } from '../cluster/cluster-parts.ts';
import { missedLoads } from '../../../repair/missed-loads.ts';

const CHECK_RETRY_MS = 10_000;

interface Context {
  readonly wiring: Wiring;
  readonly repair: RepairParts;
  readonly order: ChangeParts;
}

export function openRemovals(
  context: Context,
  readers: RemovalLinkOptions['readers'],
): RemovalLink {
  const { repair, order } = context;
  const { local, cluster, closer, logger } = context.wiring;
  const { self, state, ring, changes, proposer } = cluster;
  const { clock, stores, identity } = local;
  const caches = new RemovalLink({
    catalog: local.catalog,
    cache: local.cache,
    calls: cluster.calls,
    state,
    // A slow member gets a mark, as a silent one does.
    ring: { readPlacement: () => withoutSlow(ring.readPlacement()) },
    readers,
    queue: order.queue,
    jobOrder: cluster.jobOrder,
    versionAtStore: versionsAt(stores, clock),
  });
  const checking: BehindRecordsOptions = {
    self,
    changes,
    calls: cluster.calls,
    catalog: order.catalog,
    offered: repair.offered,
    remove: (records) => caches.remove(records, new Set()),
    stores,
  };
  const debtor = { self, generation: identity.generation, state: () => state.current, clock };
  const closing = new AbortController();
  closer.own('reads for missed reloads', { close: () => closing.abort() });
  const reloads = new MissedReloads({
    bytes: openReloadedBytes(context, debtor),
    store: { stores, reach: local.reach, crc32c: nativeCrc32c, signal: closing.signal },
    cache: local.cache,
    changes,
    state,
  });
  const missed = missedLoads({
    self,
    state,
    changes,
    proposer,
    reloads,
    checker: order.checker,
    checking,
  });
  const owed = new OwedChanges(debtor, {
    all: missed.all,
    carryOut: missed.carryOut,
    onFailure: (thrown) => {
      logger.warn('the files of a missed load are not checked yet', errorFields(thrown));
    },
    retryMs: CHECK_RETRY_MS,
  });
  closer.own('checks after missed loads', owed);
  state.onChange(() => owed.check());
  if (!cluster.guests.follower) checkAfterRepair(context, debtor, checking);
  return caches;
}

function checkAfterRepair(
  { wiring: { cluster, closer, logger }, order: { checker, repaired } }: Context,
  debtor: Debtor,
  checking: BehindRecordsOptions,
): void {
  const owed = new OwedChanges(debtor, {
    all: () => (repaired.isDue ? [{ waitsFor: [cluster.self] }] : []),
    carryOut: () => repaired.check((marks) => checker.run(behindRecords(checking, marks))),
    onFailure: (thrown) => {
      logger.warn('the files of the repaired catalogue are not checked yet', errorFields(thrown));
    },
    retryMs: CHECK_RETRY_MS,
  });
  closer.own('check of the repaired catalogue', owed);
  cluster.state.onChange(() => owed.check());
  repaired.onDue(() => owed.check());
}

/** Copies are compared at the end of a reload, and whenever a disk may have brought old ones back. */
function openReloadedBytes(
  { wiring: { local, cluster, closer, logger }, repair }: Context,
  debtor: Debtor,
): ReloadedBytesOptions {
  const { self, state, ring, calls } = cluster;
  const { cache } = local;
  const options: ReloadedBytesOptions = {
    self,
    cache,
    sums: cluster.bindCalls(COPY_CALLS).sums,
    ring,
    onDropped: () => repair.news.tell(),
  };
  calls.reloadEnded.handle((reload) => dropOutdatedBytes(options, [reload], 'now'));
  let unchecked = [{ waitsFor: [self] }];
  const owed = new OwedChanges(debtor, {
    all: () => unchecked,
    carryOut: async (due) => {
      await dropOutdatedBytes(options, reloadsIn(state.current), 'later');
      unchecked = unchecked.filter((each) => !due.includes(each));
    },
    onFailure: (thrown) => {
      logger.info('copies of reloaded files are not compared yet', errorFields(thrown));
    },
    retryMs: CHECK_RETRY_MS,
  });
  closer.own('comparison of reloaded files', owed);
  state.onChange(() => owed.check());
  cache.disks.onChange(() => {
    unchecked = [{ waitsFor: [self] }];
    owed.check();
  });
  return options;
}

/** Connects the dropping of replaced versions with the catalogue, the store and the other peers. */
export function openDeadVersions(context: Context): DeadVersions {
  const { local, cluster, closer, logger } = context.wiring;
  const { self, calls, state, ring, changes } = cluster;
  const { clock, catalog, cache, stores } = local;
  const placement = () => ring.readPlacement();
  const rules = new RulesInForce(
    () => state.current,
    () => local.mounted.inForce,
  );
  const pinned = new PinnedVersions({ state, rules, changes, onLoad: (root) => dead.sweep(root) });
  const judge = new VersionJudge({
    self,
    calls,
    guests: cluster.guests,
    ring,
    state,
    changes,
    cache,
    catalog,
    rules,
    pinned,
    reads: local.shared.reads,
    jobOrder: cluster.jobOrder,
    versionAtStore: versionsAt(stores, clock),
  });
  const dead: DeadVersions = new DeadVersions({
    calls,
    judge,
    cache,
    // Loads wait for the reports. A slow member sweeps when it has recovered.
    placement: () => withoutSlow(placement()),
    isPinned: (path) => rules.isPinned(path),
    clock,
    logger,
  });
  cache.disks.onChange(() => dead.sweep());
  // A free drops its segments itself, and a record that was handed over is still in force.
  // What a snapshot gives up, each peer reports to itself.
  catalog.onReplaced((records) => {
    const isHome = (record: (typeof records)[number]): boolean =>
      homesOf(placement(), record.path, record).includes(self);
    dead.replaced(
      records.filter((record) => !record.space && !changes.isFreed(record) && isHome(record)),
    );
  });
  const start = [self, local.identity.generation] as const;
  const restarts = new Restarts({
    calls,
    state,
    changes,
    dead,
    pinned,
    cache,
    start,
    file: local.stopNote,
  });
  closer.own('dead versions', restarts);
  return dead;
}
