/** Opens this peer's part in loads as an owner: the executor of its tasks, and the moves of what it holds. */
import { mountOf } from '../../stores/path.ts';
import { sumOf } from '../../base/io/running-sum.ts';
import { withoutSlow } from '../../base/model/placement.ts';
import { nativeCrc32c } from '../../cache/io/checksums/native-crc32c.ts';
import { segmentLengthOf } from '../../cache/segment-cache.ts';
import { activeJobsIn, isActiveState } from '../../cluster/state/records/job-record.ts';
import { COPY_CALLS, sumsIn } from '../../guests/copy-calls.ts';
import type { OwnerLink } from '../../load/job/owner-link.ts';
import { Executor } from '../../load/job/owner/executor.ts';
import { watchMembers } from '../../load/job/owner/job-watches.ts';
import { countBeyondRing } from '../../load/job/owner/moves/held-items.ts';
import { Mover } from '../../load/job/owner/moves/mover.ts';
import {
  checkCached,
  checkRewritten,
  type RewrittenFilesOptions,
} from '../../load/job/owner/rewritten-files.ts';
import { SurplusLeases } from '../../load/job/owner/surplus-leases.ts';
import type { DeadVersions } from '../../retention/versions/dead-versions.ts';
import { versionsAt, attributesAt } from '../../stores/store-versions.ts';
import { FormerHomes } from '../../versions/loads/former-homes.ts';
import { RunNews } from '../../versions/loads/run-news.ts';
import { UnfinishedRuns } from '../../versions/loads/unfinished-runs.ts';
import type { RepairParts } from './caches/repair-parts.ts';
import type { Wiring } from './cluster/cluster-parts.ts';
import type { ReadParts } from './read-parts.ts';
import { copiesOfChanged } from '../../versions/loads/loaded-copies.ts';

interface Context {
  readonly wiring: Wiring;
  readonly repair: RepairParts;
  readonly reads: Pick<ReadParts, 'checks' | 'files'>;
}

export function openExecutor(
  { wiring: { local, cluster, settings, metrics, closer, logger }, repair, reads }: Context,
  link: OwnerLink,
  deadVersions: DeadVersions,
): Executor {
  const { state, consensus, endpointOf, changes } = cluster;
  const formerHomes = new FormerHomes({
    self: cluster.self,
    ring: cluster.ring,
    call: cluster.calls.narrowed,
    catalog: local.catalog,
    offered: repair.offered,
  });
  const news = openRunNews({ local, cluster });
  const rewritten = rewrittenFilesOf({ local, cluster, logger }, reads);
  const executor = new Executor({
    cache: local.cache,
    catalog: local.catalog,
    clock: local.clock,
    loader: local.loader,
    snapshotRecords: local.snapshotRecords,
    control: local.control,
    bandwidth: local.bandwidth,
    demands: local.demands,
    leader: link,
    deadVersions,
    copiesOfChanged: (path) => copiesOfChanged(state.current, changes, path),
    surplus: new SurplusLeases({
      cache: local.cache,
      state: () => state.current,
      limitsOf: cluster.proposer.limitsOf,
      share: () => cluster.ring.ring().shares().get(cluster.self) ?? 0,
      clock: local.clock,
      logger,
    }),
    mayTrustCaches: (path) => reads.files.mayTrustCaches(path),
    versionAtStore: versionsAt(local.stores, local.clock),
    // After any such request, repair compares all files of the job when that ends.
    onThin: ({ path }) => repair.repairer.request([path]),
    onNarrowed: (records) => formerHomes.tell(records),
    onNew: (records) => news.note(records),
    recordAt: rewritten.recordAt,
    checkCached: (work) => checkCached(rewritten, work),
    checkRewritten: (work, known) => checkRewritten(rewritten, work, known),
    logger,
    limits: settings.limits.owner,
    isStopping: () => cluster.stopping.isStopping(cluster.self),
    generation: local.identity.generation,
    address: () => state.current.members.get(cluster.self)?.address ?? '',
    whenFreed: (path, afterFree, signal) =>
      changes.mayStore({ path, afterFree })
        ? undefined
        : changes.whenMayStore({ path, afterFree }, signal),
    hasLetGo: (afterFree) => changes.hasLetGo(afterFree),
    countBeyondRing: (request) =>
      countBeyondRing(
        {
          cache: local.cache,
          catalog: local.catalog,
          clock: local.clock,
          self: cluster.self,
          ring: cluster.ring,
        },
        request,
      ),
    currentTerm: () => consensus.status().term,
    endpointOf,
    attributesAt: async (peer, key) => {
      if (local.stores.storeOf(key.path).hasAttributes !== true) return undefined;
      return cluster.calls.attributes.ask(peer, key);
    },
    attributesAtStore: attributesAt(local.stores, local.clock),
    sumOf,
    scan: local.movers.scan,
    hashThreadCount: local.movers.hashThreadCount,
    hashSegment: async (order) => {
      const { endpoint, key, fileSizeBytes: sizeBytes } = order;
      const hashed = await local.movers.hashSegment(order, endpoint === endpointOf(cluster.self));
      if (cluster.ring.isFarEndpoint(endpoint)) {
        const bytes = segmentLengthOf(
          { segmentSizeBytes: key.segmentSizeBytes, sizeBytes },
          key.index,
        );
        metrics.count('cross_zone_bytes_total', { kind: 'hash' }, bytes);
      }
      return hashed;
    },
    runOf: (jobId) => {
      const job = state.current.jobs.get(jobId);
      return job && { run: job.run, active: isActiveState(job.state), hasYielded: !!job.waitsFor };
    },
    onRefused: () => {
      metrics.count('load_batches_refused_total', {});
    },
  });
  watchMembers(state, () => local.control.membersChanged());
  let hasSeenJob = false;
  state.onChange(() => {
    executor.sweep();
    if (hasSeenJob) return;
    hasSeenJob = activeJobsIn(state.current.jobs).length > 0;
    if (hasSeenJob) local.movers.expectLoad();
  });
  closer.add('executor', () => executor.close());
  return executor;
}

/** Opens the owner's and the leader's part in runs that stop or fail. */
function openRunNews({ local, cluster }: Pick<Wiring, 'local' | 'cluster'>): RunNews {
  const { calls, ring, proposer } = cluster;
  const { stores, clock } = local;
  const versionAtStore = versionsAt(stores, clock);
  const news = new RunNews({
    placement: () => withoutSlow(ring.readPlacement()),
    state: () => cluster.state.current,
    calls,
    jobOrder: cluster.jobOrder,
    versionAtStore,
  });
  calls.runUnfinished.handle((job) => news.flush(job));
  cluster.state.onChange(() => news.sweep());
  proposer.preparers.push(
    new UnfinishedRuns({ state: cluster.state, proposer, ring, call: calls.runUnfinished, clock }),
  );
  return news;
}

function rewrittenFilesOf(
  { local, cluster, logger }: Pick<Wiring, 'local' | 'cluster' | 'logger'>,
  reads: Context['reads'],
): RewrittenFilesOptions {
  const { sums } = cluster.bindCalls(COPY_CALLS);
  return {
    stores: local.stores,
    cache: local.cache,
    catalog: local.catalog,
    placement: () => cluster.ring.readPlacement(),
    recordAt: (peer, path) => cluster.calls.record.ask(peer, { path }),
    sumsAt: (peer, keys) =>
      peer === cluster.self ? sumsIn(local.cache, keys) : sums.ask(peer, keys),
    crc32c: nativeCrc32c,
    timeVersions: (file, fromMs) => {
      const path = mountOf(file, local.stores.mounts);
      const { files } = reads;
      if (path === undefined || !files.mayKeepVersion(file) || files.isLive(file)) return undefined;
      logger.warn('a store has kept an ETag for other bytes', { path: file });
      return cluster.proposer.commit({ kind: 'mount.time', path, fromMs });
    },
  };
}

export function openMover(
  { wiring: { local, cluster, closer, logger }, repair }: Context,
  executor: Executor,
): void {
  const { state, ring } = cluster;
  const mover = new Mover({
    cache: local.cache,
    catalog: local.catalog,
    clock: local.clock,
    copier: local.copier,
    calls: cluster.calls,
    state,
    self: cluster.self,
    ring,
    endpointOf: cluster.endpointOf,
    changes: cluster.changes,
    stopping: cluster.stopping,
    executor,
    tallies: executor.tallies,
    offered: repair.offered,
    keep: (files) => repair.keeper.keep(files),
    notes: local.snapshotRecords.notes,
    logger,
  });
  ring.follow();
  state.onChange(() => {
    ring.follow();
    mover.sweep();
  });
  closer.add('moves of loads', () => mover.close());
}
