/**
 * Limits of the parts of the cluster state that only users or operators can make smaller. The leader
 * checks them before it appends a command.
 *
 * Why `apply` does not check them: versions without these limits apply the same log, and all peers have
 * to come to the same state. A few commands that are appended together may exceed a limit together.
 * A limit for all refuses only a principal that has its share (`shares.ts`).
 */
import { RingloadError } from '../../base/errors.ts';
import { shareOf } from '../../base/model/principal-limits.ts';
import { formatSize, MIB } from '../../base/units.ts';
import { apply } from './apply/apply.ts';
import type { ClusterState } from './cluster-state.ts';
import type { Command, CommandOf } from './commands.ts';
import { isActiveState } from './records/job-record.ts';
import { isPresent } from './records/member.ts';
import { accountOf } from './apply/owner-limits.ts';
import { jobsSize, sizeOf } from './record-size.ts';
import { isPrincipal } from './shares.ts';

export interface StateLimits {
  /**
   * Jobs that wait or run. Why so much: it has room for the largest list of paths in each of 1,000 jobs,
   * the default of `load.maxActiveJobs`.
   */
  readonly activeJobsMaxBytes: number;
  readonly memberMaxCount: number;
  /** One free: it names each path below its own that a job is loading. */
  readonly freeMaxBytes: number;
  /** All frees that wait for members. */
  readonly openFreesMaxBytes: number;
  /** The holds of one principal on all roots. */
  readonly ownHoldMaxCount: number;
}

export const STATE_LIMITS: StateLimits = {
  activeJobsMaxBytes: 96 * MIB,
  memberMaxCount: 1000,
  freeMaxBytes: 4 * MIB,
  openFreesMaxBytes: 32 * MIB,
  ownHoldMaxCount: 20_000,
};

/** @throws overloaded, conflict when the command would make a part of the state too large */
export function checkRoom(
  state: ClusterState,
  command: Command,
  limits: StateLimits = STATE_LIMITS,
): void {
  switch (command.kind) {
    case 'job.submit':
    case 'job.retry':
      checkJobs(state, command, limits);
      return;
    case 'member.admit':
      checkMembers(state, command, limits);
      return;
    case 'cache.free':
      checkFrees(state, command, limits);
      return;
    case 'snapshot.hold':
      checkHolds(state, command, limits);
      return;
    default:
  }
}

function checkJobs(
  state: ClusterState,
  command: CommandOf<'job.submit' | 'job.retry'>,
  { activeJobsMaxBytes }: StateLimits,
): void {
  const before = activeJobsSize(state);
  if (before < activeJobsMaxBytes) return;
  const owner = accountOf(state, command);
  if (isPrincipal(owner) && activeJobsSize(state, owner) < shareOf(activeJobsMaxBytes)) return;
  // A submit of what is being loaded already makes no new job.
  if (activeJobsSize(apply(state, command).state) <= before) return;
  const message = `Too many jobs running, please submit later. The jobs that run or wait take ${formatSize(before)}, the limit is ${formatSize(activeJobsMaxBytes)}. A list of paths takes no room when it is an index file.`;
  throw new RingloadError('overloaded', message);
}

/** @param owner default: all */
function activeJobsSize({ jobs }: ClusterState, owner?: string): number {
  const active = [...jobs.values()].filter((job) => isActiveState(job.state));
  return jobsSize(active.filter(({ spec }) => owner === undefined || spec.owner === owner));
}

function checkHolds(
  state: ClusterState,
  command: CommandOf<'snapshot.hold'>,
  { ownHoldMaxCount }: StateLimits,
): void {
  const { by, name } = command.holder;
  const set = state.snapshots.get(command.root);
  const holders = set?.snapshots.find(({ id }) => id === command.id)?.holders;
  if (holders?.some((it) => it.by === by && it.name === name)) return;
  const countIn = ({ snapshots }: ClusterState): number =>
    snapshots
      .held()
      .flatMap((it) => it.snapshots)
      .reduce((sum, it) => sum + it.holders.filter((each) => each.by === by).length, 0);
  const count = isPrincipal(by) ? countIn(state) : 0;
  // A hold that `apply` refuses adds none.
  if (count < ownHoldMaxCount || countIn(apply(state, command).state) <= count) return;
  const message = `hold snapshot ${command.id}: ${by} has ${count} holds, the limit is ${ownHoldMaxCount}`;
  throw new RingloadError('limit_exceeded', message);
}

function checkMembers(
  { members }: ClusterState,
  { member }: CommandOf<'member.admit'>,
  { memberMaxCount }: StateLimits,
): void {
  const count = [...members.values()].filter(
    (each) => isPresent(each) && each.state !== 'down',
  ).length;
  if (count < memberMaxCount || members.has(member.id)) return;
  const message = `admit peer ${member.id}: the cluster has ${count} members that are not down, the limit is ${memberMaxCount}`;
  throw new RingloadError('conflict', message);
}

function checkFrees(
  state: ClusterState,
  command: CommandOf<'cache.free'>,
  { freeMaxBytes, openFreesMaxBytes }: StateLimits,
): void {
  const { path } = command;
  const free = apply(state, command).state.frees.at(-1);
  if (!free || free.number === state.lastFree) return;
  const sizeBytes = sizeOf(free);
  if (sizeBytes > freeMaxBytes) {
    const message = `free ${path}: jobs load ${free.inUse.length} paths below it, and the list of what to keep has ${formatSize(sizeBytes)}, the limit is ${formatSize(freeMaxBytes)}; wait until the jobs have ended, or free the directories below it one by one`;
    throw new RingloadError('conflict', message);
  }
  const open = state.frees.filter(({ waitsFor }) => waitsFor.length > 0);
  const openBytes = open.reduce((sum, each) => sum + sizeOf(each), sizeBytes);
  if (openBytes <= openFreesMaxBytes) return;
  const own = open.filter(({ owner }) => owner === free.owner);
  const ownBytes = own.reduce((sum, each) => sum + sizeOf(each), sizeBytes);
  if (isPrincipal(free.owner) && ownBytes <= shareOf(openFreesMaxBytes)) return;
  const message = `free ${path}: ${open.length} frees wait for members that are unreachable, with this one they take ${formatSize(openBytes)}, the limit is ${formatSize(openFreesMaxBytes)}`;
  throw new RingloadError('conflict', message);
}
