/** Opens load jobs on this peer: its part as an owner, and the coordinator for when it is the leader. */
import { jobCommits } from '../../coordination/job-commits.ts';
import { sharesOfPass } from '../../retention/snapshots/snapshot-parts.ts';
import { Coordinator } from '../../load/job/leader/coordinator.ts';
import { DeletedWaits } from '../../load/job/owner/deleted-waits.ts';
import type { Executor } from '../../load/job/owner/executor.ts';
import { RangeComparer } from '../../load/job/owner/range-comparer.ts';
import { Rooms } from '../../load/job/room/rooms.ts';
import { RunTimes } from '../../load/job/leader/progress/run-times.ts';
import { PinTimes } from '../../cluster/membership/consensus/command-times.ts';
import { LeaderDuties } from '../../cluster/membership/leader/leader-duties.ts';
import { SlowMembers } from '../../cluster/membership/slow-members.ts';
import { Leadership } from '../../coordination/leadership.ts';
import { ownerLink, type OwnerLink } from '../../load/job/owner-link.ts';
import type { RemovalLink } from '../../write/removals/removal-link.ts';
import type { RepairParts } from './caches/repair-parts.ts';
import { openDeadVersions, openRemovals } from './write/removal-parts.ts';
import type { DeadVersions } from '../../retention/versions/dead-versions.ts';
import type { ChangeParts } from './write/change-parts.ts';
import { isSpace } from '../../base/model/snapshots/snapshot-path.ts';
import { gatedStores } from '../../write/renames/rename-gate.ts';
import type { Wiring } from './cluster/cluster-parts.ts';
import type { ReadParts } from './read-parts.ts';
import { openExecutor, openMover } from './owner-parts.ts';
import { unpacked } from '../../base/io/unpacked.ts';
import { ListedSplits } from '../../load/job/listing/listed-splits.ts';
import { LockFiles } from '../../load/job/snapshots/lock-files.ts';
import { SentLocks } from '../../load/job/snapshots/sent-locks.ts';
import { FormatSwitch } from '../../coordination/format-switch.ts';

interface Context {
  readonly wiring: Wiring;
  readonly order: ChangeParts;
  readonly repair: RepairParts;
  readonly reads: Pick<ReadParts, 'files' | 'names' | 'gate' | 'checks'>;
}

export interface JobParts {
  readonly coordinator: Coordinator;
  readonly executor: Executor;
  readonly duties: LeaderDuties;
  readonly slow: SlowMembers;
  readonly times: RunTimes;
  readonly splits: ListedSplits;
  readonly rooms: Rooms;
  readonly lockFiles: LockFiles;
  readonly caches: RemovalLink;
  readonly owners: OwnerLink;
  readonly deadVersions: DeadVersions;
  readonly deletedWaits: DeletedWaits;
}

export function openJobParts({ wiring: ungated, order, repair, reads }: Context): JobParts {
  // The listings of loads wait for renames.
  const local = { ...ungated.local, stores: gatedStores(ungated.local.stores, reads.gate) };
  const context = { wiring: { ...ungated, local }, order, repair, reads };
  const { platform, cluster, settings, closer, metrics, logger } = ungated;
  const { config, limits } = settings;
  const { self, calls, state, proposer } = cluster;
  const { clock } = local;
  const times = new RunTimes(clock);
  times.follow(state.current);
  state.onChange((next) => {
    times.follow(next);
  });
  const commit = jobCommits({
    start: `${self} ${local.identity.generation}`,
    append: (command) => proposer.commitAsLeader(times.timed(command)),
    steps: order.steps,
    queue: order.queue,
    onFinished: (counters) => countFiles(metrics, counters),
  });
  const link = ownerLink(calls, state);
  const deadVersions = openDeadVersions(context);
  const executor = openExecutor(context, link, deadVersions);
  openMover(context, executor);
  calls.attributes.handle((key) => executor.chained.attributesOf(key));
  const caches = openRemovals(context, reads.files);
  const rooms = new Rooms({
    cache: local.cache,
    stores: local.stores,
    clock,
    calls,
    state: () => state.current,
    isOfSnapshot: isSpace,
  });
  const comparer = new RangeComparer({
    cache: local.cache,
    catalog: local.catalog,
    snapshotRecords: local.snapshotRecords,
    self,
    state,
    consensus: cluster.consensus,
    sums: repair.sums,
    executor,
  });
  calls.taskCompare.handle((request) => comparer.compare(request));
  const lockFiles = openLockFiles(context);
  const splits = new ListedSplits();
  const coordinator = new Coordinator({
    ranges: repair.ranges,
    splits,
    keeper: reads.checks.keeper,
    lockFiles,
    stores: local.stores,
    caches,
    isCached: (path) => local.cached.has(path),
    isPublished: (path) => reads.files.isPublished(path),
    lastChange: () => state.current.changes.last,
    owners: link,
    compare: link.compare,
    rooms,
    commit,
    failuresOf: (job) => platform.disks.openFailures(job, logger),
    limits: { ...limits.run, ownDelayMs: () => local.stalls.expectedDelayMs() },
    limitsOf: proposer.limitsOf,
    sharesOf: (jobId, pass, bytes) => sharesOfPass({ state, calls }, jobId, pass, bytes),
    checkedOf: ungated.later.schedules.listingOf,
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
  calls.deletedSearch.handle((id) => coordinator.driverOf(id)?.deletedRoom.next() ?? false);
  calls.jobExpected.handle((job) => coordinator.expect(job));
  state.onCommand((command) => coordinator.noteCommand(command));
  const pinTimes = new PinTimes(clock);
  state.onCommand((command) => {
    // What the log has after the announcement of this start is no replay.
    const isLive = state.current.members.get(self)?.generation === local.identity.generation;
    if (isLive) pinTimes.take(command, state.current);
  });
  const slow = openSlowMembers(context);
  const duties = new LeaderDuties({
    calls,
    self,
    consensus: cluster.consensus,
    network: cluster.network,
    stopping: cluster.stopping,
    pinTimes,
    slow,
    state: () => state.current,
    commit,
    repairReport: repair.report,
    limits: { ...config.liveness, ...config.raft, jobRetentionMs: config.load.jobRetentionMs },
    clock,
    logger,
  });
  cluster.calls.placementInOrder.handle(() => duties.isPlacementInOrder());
  const leadership = new Leadership({
    consensus: cluster.consensus,
    ring: cluster.ring,
    state,
    network: cluster.network,
    stopping: cluster.stopping,
    coordinator,
    duties,
    loops: [new FormatSwitch({ state: () => state.current, proposer: cluster.proposer, clock })],
    commit,
    raiseFormat: () => cluster.proposer.raiseFormat(),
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
    splits,
    times,
    rooms,
    lockFiles,
    caches,
    owners: link,
    deadVersions,
    deletedWaits: new DeletedWaits({ calls, leader: cluster.leader, state }),
    executor,
    duties,
    slow,
  };
}

function openLockFiles({ wiring: { platform, local, cluster, closer } }: Context): LockFiles {
  const { stores, clock } = local;
  const { self, calls, ring, state } = cluster;
  const shelf = platform.disks.openLockShelf();
  const sent = new SentLocks({ self, shelf, calls, ring, state: () => state.current, clock });
  closer.own('sent lock files', sent);
  return new LockFiles({ sent, stores, clock, unpack: unpacked });
}

function openSlowMembers({
  wiring: { local, cluster, settings, logger },
  repair,
}: Context): SlowMembers {
  const state = () => cluster.state.current;
  const isRepaired = (): boolean => {
    const { idle, epoch } = repair.repairer.status;
    return idle && epoch === state().epoch;
  };
  const { peerPatienceMs } = settings.config.liveness;
  return new SlowMembers({
    ailments: local.ailments,
    clock: local.clock,
    self: cluster.self,
    calls: cluster.calls,
    leader: cluster.leader,
    proposer: cluster.proposer,
    state,
    isRepaired,
    peerPatienceMs,
    logger,
  });
}

function countFiles(metrics: Wiring['metrics'], counters: Readonly<Record<string, number>>): void {
  for (const outcome of ['loaded', 'skipped', 'failed', 'filtered'] as const) {
    metrics.count('load_files_total', { state: outcome }, counters[`${outcome}Files`] ?? 0);
  }
}
