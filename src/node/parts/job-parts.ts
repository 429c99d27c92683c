/**
 * Runs load jobs on this peer: the executor for its tasks as an owner, and the coordinator for when
 * it is the leader.
 */
import { segmentLengthOf } from '../../cache/segment-cache.ts';
import type { JobId } from '../../base/ids.ts';
import { withoutSlow } from '../../base/model/placement.ts';
import type { ClusterState } from '../../cluster/state/cluster-state.ts';
import type { Command } from '../../cluster/state/commands.ts';
import { isActiveState, isJobActive } from '../../cluster/state/records/job-record.ts';
import { sumOf } from '../../base/io/running-sum.ts';
import { Coordinator } from '../../load/job/leader/coordinator.ts';
import { Executor } from '../../load/job/owner/executor.ts';
import { RangeComparer } from '../../load/job/owner/range-comparer.ts';
import { countBeyondRing } from '../../load/job/owner/moves/held-items.ts';
import { Mover } from '../../load/job/owner/moves/mover.ts';
import { SurplusLeases } from '../../load/job/owner/surplus-leases.ts';
import { Rooms } from '../../load/job/room/rooms.ts';
import { RunTimes } from '../../load/job/leader/progress/run-times.ts';
import type { ClusterParts } from '../../peers/cluster-parts.ts';
import { PinTimes } from '../../cluster/membership/consensus/command-times.ts';
import { LeaderDuties } from '../../cluster/membership/leader/leader-duties.ts';
import { SlowMembers } from '../../cluster/membership/slow-members.ts';
import { Leadership } from '../../peers/leadership.ts';
import type { LocalParts } from './local-parts.ts';
import { ownerLink, type OwnerLink } from '../../load/job/owner-link.ts';
import type { RemovalLink } from '../../write/removals/removal-link.ts';
import type { RepairParts } from './caches/repair-parts.ts';
import { openDeadVersions, openRemovals } from './write/removal-parts.ts';
import type { DeadVersions } from '../../retention/versions/dead-versions.ts';
import type { ChangeParts } from './write/change-parts.ts';
import { FormerHomes } from '../../versions/loads/former-homes.ts';
import { RunNews } from '../../versions/loads/run-news.ts';
import { UnfinishedRuns } from '../../versions/loads/unfinished-runs.ts';
import { isSpace } from '../../base/model/snapshot-path.ts';
import { isSameCopies } from '../../base/model/copies.ts';
import { attributesAt, versionsAt } from '../../stores/store-versions.ts';
import { gatedStores } from '../../write/renames/rename-gate.ts';
import type { Wiring } from './cluster/cluster-parts.ts';
import type { ReadParts } from './read-parts.ts';

interface Context extends Wiring {
  readonly order: ChangeParts;
  readonly repair: RepairParts;
  readonly reads: Pick<ReadParts, 'files' | 'names' | 'gate'>;
}

export interface JobParts {
  readonly coordinator: Coordinator;
  readonly times: RunTimes;
  readonly rooms: Rooms;
  readonly caches: RemovalLink;
  readonly owners: OwnerLink;
  readonly deadVersions: DeadVersions;
  /** Whether every segment lies on its owners. Only the leader knows it. */
  readonly isPlacementInOrder: () => boolean;
}

export function openJobParts(wiring: Context): JobParts {
  const { platform, cluster, reads, loaded, closer, metrics, logger } = wiring;
  const { config, limits } = loaded;
  // The listings of loads wait for renames.
  const local = { ...wiring.local, stores: gatedStores(wiring.local.stores, reads.gate) };
  const context = { ...wiring, local };
  const { self, calls, state, proposer } = cluster;
  const { clock } = local;
  const times = new RunTimes(clock);
  times.follow(state.current);
  state.onChange((next) => {
    times.follow(next);
  });
  const append = (command: Command) => proposer.commitAsLeader(times.timed(command));
  let stepCount = 0;
  const commit = async (command: Command): Promise<void> => {
    if (command.kind === 'job.finish' && command.listed) {
      const step = [self, local.identity.generation, ++stepCount].join(' ');
      await context.order.steps.take(append, step, command);
    } else {
      await append(command);
    }
    if (command.kind === 'job.missed') await context.order.writes.untilApplied();
    if (command.kind === 'job.finish') countFiles(metrics, command.checkpoint.counters);
  };
  const link = ownerLink(calls, state);
  const deadVersions = openDeadVersions(context);
  const executor = openExecutor(context, link, deadVersions);
  openMover(context, executor);
  calls.attributes.handle((key) => executor.chained.attributesOf(key));
  const caches = openRemovals(context, reads.files);
  const rooms = new Rooms({ ...local, calls, state: () => state.current, isOfSnapshot: isSpace });
  const comparer = new RangeComparer({ ...local, ...cluster, sums: context.repair.sums, executor });
  calls.taskCompare.handle((request) => comparer.compare(request));
  const coordinator = new Coordinator({
    stores: local.stores,
    cached: reads.names,
    caches,
    isPublished: (path) => reads.files.isPublished(path),
    owners: link,
    compare: link.compare,
    rooms,
    commit,
    failuresOf: (job) => platform.disks.openFailures(job, logger),
    limits: { ...limits.run, ownDelayMs: () => local.stalls.expectedDelayMs() },
    limitsOf: proposer.limitsOf,
    guests: (spec) => cluster.guests.roll.waitFor(spec),
    runningMaxCount: config.load.maxRunningJobs,
    onDisplaced: () => {
      duties.disturbPlacement();
    },
    clock,
    random: local.random(),
    logger,
  });
  link.attach(executor, coordinator);
  const pinTimes = new PinTimes(clock);
  state.onCommand((command) => {
    // What the log has after the announcement of this start is no replay.
    const isLive = state.current.members.get(self)?.generation === local.identity.generation;
    if (isLive) pinTimes.take(command, state.current);
  });
  const duties = new LeaderDuties({
    ...cluster,
    pinTimes,
    slow: openSlowMembers(context),
    state: () => state.current,
    commit,
    repairReport: context.repair.report,
    limits: { ...config.liveness, ...config.raft, jobRetentionMs: config.load.jobRetentionMs },
    clock,
    logger,
  });
  cluster.calls.placementInOrder.handle(() => duties.isPlacementInOrder());
  const leadership = new Leadership({
    ...cluster,
    coordinator,
    duties,
    commit,
    clusterId: cluster.membership.clusterId,
    founder: cluster.announcement,
    clock,
    logger,
    onElected: () => {
      metrics.count('raft_elections_total', {});
    },
  });
  closer.add('leadership', () => leadership.close());
  return {
    coordinator,
    times,
    rooms,
    caches,
    owners: link,
    deadVersions,
    isPlacementInOrder: () => duties.isPlacementInOrder(),
  };
}

function openSlowMembers({ local, cluster, repair, loaded, logger }: Context): SlowMembers {
  const state = () => cluster.state.current;
  const isRepaired = (): boolean => {
    const { idle, epoch } = repair.repairer.status;
    return idle && epoch === state().epoch;
  };
  const { peerPatienceMs } = loaded.config.liveness;
  const slow = new SlowMembers({ ...local, ...cluster, state, isRepaired, peerPatienceMs, logger });
  local.stalls.onSample = (sample) => slow.take(sample);
  return slow;
}

function countFiles(metrics: Context['metrics'], counters: Readonly<Record<string, number>>): void {
  for (const outcome of ['loaded', 'skipped', 'failed', 'filtered'] as const) {
    metrics.count('load_files_total', { state: outcome }, counters[`${outcome}Files`] ?? 0);
  }
}

function openExecutor(
  { local, cluster, repair, reads, loaded, metrics, closer, logger }: Context,
  link: OwnerLink,
  deadVersions: DeadVersions,
): Executor {
  const { state, consensus, endpointOf, changes } = cluster;
  const formerHomes = new FormerHomes({
    ...cluster,
    call: cluster.calls.narrowed,
    catalog: local.catalog,
    offered: repair.offered,
  });
  const news = openRunNews({ local, cluster, repair });
  const executor = new Executor({
    ...local,
    leader: link,
    deadVersions,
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
    onChanged: (records) => repair.witnesses.tell(records),
    onNarrowed: (records) => {
      // After any such request, repair compares all files of the job when that ends.
      const lacking = records.find(({ record, written }) => !isSameCopies(record, written));
      if (lacking) repair.repairer.request([lacking.record.path]);
      return formerHomes.tell(records);
    },
    onNew: (records) => news.note(records),
    recordAt: (peer, path) => cluster.calls.record.ask(peer, { path }),
    logger,
    limits: loaded.limits.owner,
    isStopping: () => cluster.stopping.isStopping(cluster.self),
    generation: local.identity.generation,
    address: () => state.current.members.get(cluster.self)?.address ?? '',
    whenFreed: (path, afterFree, signal) =>
      changes.mayStore({ path, afterFree })
        ? undefined
        : changes.whenMayStore({ path, afterFree }, signal),
    hasLetGo: (afterFree) => changes.hasLetGo(afterFree),
    countBeyondRing: (request) => countBeyondRing({ ...local, ...cluster }, request),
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
        const bytes = segmentLengthOf({ ...key, sizeBytes }, key.index);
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
  local.control.onMore = () => executor.widen();
  watchMembers(cluster, () => local.control.membersChanged());
  let hasSeenJob = false;
  state.onChange(() => {
    executor.sweep();
    if (hasSeenJob) return;
    hasSeenJob = [...state.current.jobs.values()].some((job) => isActiveState(job.state));
    if (hasSeenJob) local.movers.expectLoad();
  });
  closer.add('executor', () => executor.close());
  return executor;
}

/** Opens the owner's and the leader's part in runs that stop or fail. */
function openRunNews({
  local,
  cluster,
  repair,
}: Pick<Context, 'local' | 'cluster' | 'repair'>): RunNews {
  const { calls, ring, proposer } = cluster;
  const { stores, clock } = local;
  const view = {
    state: () => cluster.state.current,
    placement: () => withoutSlow(ring.readPlacement()),
  };
  const versionAtStore = versionsAt(stores, clock);
  const news = new RunNews({ ...view, calls, jobOrder: repair.jobOrder, versionAtStore });
  calls.runUnfinished.handle((job) => news.flush(job));
  cluster.state.onChange(() => news.sweep());
  proposer.preparers.push(new UnfinishedRuns({ ...cluster, call: calls.runUnfinished, clock }));
  return news;
}

/** Calls `onChange` when a member comes or goes while a job is active. */
function watchMembers({ state }: ClusterParts, onChange: () => void): void {
  const upCountOf = ({ members }: ClusterState): number =>
    [...members.values()].filter((member) => member.state === 'up').length;
  let before = state.current;
  state.onChange((next) => {
    const hasChanged = next.members !== before.members && upCountOf(next) !== upCountOf(before);
    before = next;
    if (hasChanged && [...next.jobs.values()].some((job) => isActiveState(job.state))) onChange();
  });
}

function openMover({ local, cluster, repair, closer, logger }: Context, executor: Executor): void {
  const { state, ring } = cluster;
  const mover = new Mover({
    ...local,
    ...cluster,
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

/** A restart also restores the protection of segments for jobs that have ended meanwhile. */
export function unprotectEndedJobs(cache: LocalParts['cache'], state: ClusterState): void {
  for (const holder of cache.leaseHolders()) {
    if (isSpace(holder)) continue;
    if (!isJobActive(state, holder.split('/')[0] as JobId)) cache.releaseLease(holder);
  }
}
