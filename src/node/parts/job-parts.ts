/**
 * Runs load jobs on this peer: the executor for its tasks as an owner, and the coordinator for when
 * it is the leader.
 */
import { segmentLengthOf } from '../../cache/segment-cache.ts';
import type { JobId, PeerId } from '../../base/ids.ts';
import type { Logger } from '../../base/logger.ts';
import { withoutSlow } from '../../base/model/placement.ts';
import type { ClusterState } from '../../cluster/state/cluster-state.ts';
import type { Command } from '../../cluster/state/commands.ts';
import { isActiveState, isJobActive } from '../../cluster/state/records/job-record.ts';
import { isPresent, isSuspected } from '../../cluster/state/records/member.ts';
import type { RingloadConfig } from '../../admin/config/schema/schema.ts';
import { sumOf } from '../../base/io/running-sum.ts';
import { Coordinator } from '../../load/job/leader/coordinator.ts';
import { Executor, type ExecutorLimits } from '../../load/job/owner/executor.ts';
import type { FailureSink } from '../../load/job/leader/effects/effect-context.ts';
import type { CachedObjects } from '../../load/job/leader/job-lister.ts';
import type { RunLimits } from '../../load/job/leader/run/run-contract.ts';
import { RangeComparer } from '../../load/job/owner/range-comparer.ts';
import { countBeyondRing } from '../../load/job/owner/moves/held-items.ts';
import { Mover } from '../../load/job/owner/moves/mover.ts';
import { SurplusLeases } from '../../load/job/owner/surplus-leases.ts';
import type { Rooms } from '../../load/job/room/rooms.ts';
import { RunTimes } from '../../load/job/leader/progress/run-times.ts';
import type { ClusterParts } from '../../peers/cluster-parts.ts';
import type { Metrics } from '../../admin/obs/metrics.ts';
import type { Closer } from '../closer.ts';
import { PinTimes } from '../../cluster/membership/consensus/command-times.ts';
import { LeaderDuties } from '../../cluster/membership/leader/leader-duties.ts';
import { SlowMembers } from '../../cluster/membership/slow-members.ts';
import { Leadership } from '../../peers/leadership.ts';
import type { LocalParts } from './local-parts.ts';
import { ownerLink, type OwnerLink } from '../../load/job/owner-link.ts';
import type { RemovalLink, RemovalLinkOptions } from '../../write/removals/removal-link.ts';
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

interface Context {
  readonly local: Pick<
    LocalParts,
    | 'clock'
    | 'random'
    | 'identity'
    | 'cache'
    | 'catalog'
    | 'snapshotRecords'
    | 'loader'
    | 'copier'
    | 'hashSegment'
    | 'hashThreadCount'
    | 'scan'
    | 'demands'
    | 'control'
    | 'bandwidth'
    | 'expectLoad'
    | 'stores'
    | 'stalls'
    | 'ailments'
  >;
  readonly cluster: ClusterParts;
  readonly repair: RepairParts;
  /** What loads go on with while a store is away. */
  readonly names?: CachedObjects;
  /** What loads need to remove deleted files. Absent: these stay. */
  readonly readers?: RemovalLinkOptions['readers'];
  /** As `FileFinder` has it. Default false. */
  readonly mayTrustCaches?: (path: string) => boolean;
  /** As `SnapshotReader` has it. Default false. */
  readonly isPublished?: (path: string) => Promise<boolean>;
  readonly order: Pick<ChangeParts, 'writes' | 'steps' | 'catalog' | 'checker' | 'repaired'>;
  /** Absent: the peers are not asked for their room. */
  readonly rooms?: Rooms;
  readonly config: Pick<RingloadConfig, 'liveness' | 'raft' | 'load'>;
  readonly limits: { readonly run: RunLimits; readonly owner: ExecutorLimits };
  readonly failuresOf: (jobId: JobId) => FailureSink;
  readonly metrics: Pick<Metrics, 'count'>;
  readonly closer: Closer;
  readonly logger: Logger;
}

export function openJobParts(context: Context): {
  readonly coordinator: Coordinator;
  readonly times: RunTimes;
  readonly caches: RemovalLink | undefined;
  readonly owners: OwnerLink;
  readonly deadVersions: DeadVersions;
  /** Whether every segment lies on its owners. Only the leader knows it. */
  readonly isPlacementInOrder: () => boolean;
} {
  const { local, cluster, config, closer, metrics, logger } = context;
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
  watchSuspects(cluster, local.loader);
  calls.attributes.handle((key) => executor.chained.attributesOf(key));
  const caches = context.readers && openRemovals(context, context.readers);
  const comparer = new RangeComparer({ ...local, ...cluster, sums: context.repair.sums, executor });
  calls.taskCompare.handle((request) => comparer.compare(request));
  const coordinator = new Coordinator({
    stores: local.stores,
    ...(context.names && { cached: context.names }),
    ...(caches && { caches }),
    isPublished: context.isPublished,
    owners: link,
    compare: link.compare,
    rooms: context.rooms,
    commit,
    failuresOf: context.failuresOf,
    limits: { ...context.limits.run, ownDelayMs: () => local.stalls?.expectedDelayMs() ?? 0 },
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
    caches,
    owners: link,
    deadVersions,
    isPlacementInOrder: () => duties.isPlacementInOrder(),
  };
}

function openSlowMembers({ local, cluster, repair, config, logger }: Context): SlowMembers {
  const state = () => cluster.state.current;
  const isRepaired = (): boolean => {
    const { idle, epoch } = repair.repairer.status;
    return idle && epoch === state().epoch;
  };
  const { peerPatienceMs } = config.liveness;
  const slow = new SlowMembers({ ...local, ...cluster, state, isRepaired, peerPatienceMs, logger });
  if (local.stalls) local.stalls.onSample = (sample) => slow.take(sample);
  return slow;
}

function countFiles(metrics: Context['metrics'], counters: Readonly<Record<string, number>>): void {
  for (const outcome of ['loaded', 'skipped', 'failed', 'filtered'] as const) {
    metrics.count('load_files_total', { state: outcome }, counters[`${outcome}Files`] ?? 0);
  }
}

function openExecutor(
  { local, cluster, repair, limits, metrics, closer, logger, mayTrustCaches }: Context,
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
    ...(mayTrustCaches && { mayTrustCaches }),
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
    limits: limits.owner,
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
    ...(local.scan && { scan: local.scan }),
    hashThreadCount: local.hashThreadCount ?? 1,
    hashSegment: async (order) => {
      const { endpoint, key, fileSizeBytes: sizeBytes } = order;
      const hashed = await local.hashSegment(order, endpoint === endpointOf(cluster.self));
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
  if (local.control) local.control.onMore = () => executor.widen();
  watchMembers(cluster, () => local.control?.membersChanged());
  let hasSeenJob = false;
  state.onChange(() => {
    executor.sweep();
    if (hasSeenJob) return;
    hasSeenJob = [...state.current.jobs.values()].some((job) => isActiveState(job.state));
    if (hasSeenJob) local.expectLoad?.();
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

/** Keeps the copies of loads away from the members that the leader suspects. */
function watchSuspects({ state, ring }: ClusterParts, loader: Context['local']['loader']): void {
  /** By data endpoint, as the members announce it. */
  let suspects = new Map<string, PeerId>();
  let known: ClusterState['members'] | undefined;
  const announced = (endpoint: string): string => endpoint.replace(/^https:/, 'http:');
  loader.isSuspect = (endpoint) => {
    const peer = suspects.size > 0 ? suspects.get(announced(endpoint)) : undefined;
    return peer !== undefined && !ring.wasHeardLately(peer);
  };
  state.onChange(({ members }) => {
    if (members === known) return;
    known = members;
    const before = suspects;
    const present = [...members.values()].filter(isPresent);
    suspects = new Map(present.filter(isSuspected).map((each) => [each.dataEndpoint, each.id]));
    // A new host may have got the address of a dead one.
    for (const each of present) if (!isSuspected(each)) suspects.delete(each.dataEndpoint);
    const added = new Set([...suspects.keys()].filter((endpoint) => !before.has(endpoint)));
    if (added.size > 0) loader.leaveSuspects((endpoint) => added.has(announced(endpoint)));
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
    notes: local.snapshotRecords?.notes,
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
