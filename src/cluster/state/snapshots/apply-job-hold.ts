/**
 * The hold of a training job on several hosts, which gives all of them one snapshot. From cluster format 11 on.
 *
 * A job may come again under its name, so each host also names its *start*. The first row that fits decides:
 *
 * | a host starts, and | it gets |
 * |---|---|
 * | the job has no hold | the snapshot that it asks for |
 * | no rollback has come, and the host is late or another one runs | the job's snapshot |
 * | a rollback has come, the host is late, and another one runs | the job's snapshot, once that host has renewed the hold |
 * | otherwise: the job is started again | the snapshot that it asks for, with a new hold |
 *
 * The third row waits because a host that has crashed still counts as running. The hold ends when all hosts have
 * come and ended, and otherwise with its lease.
 *
 * A host that comes after another has failed may belong to the next attempt. So the failed host then counts as late
 * again, unless the last host to end fails too.
 */
import { done, type Applied, type ClusterState } from '../cluster-state.ts';
import type { CommandOf } from '../commands.ts';
import type { HostStart, JobHold, SnapshotHolder } from './snapshot-set.ts';
import { resolveSnapshot } from './snapshot-ids.ts';
import { hold, release } from './apply-snapshot.ts';

/** Without `id`, the host has to ask again. */
export interface JobHoldResult {
  readonly id?: string;
}

interface Held {
  readonly id: string;
  readonly holder: SnapshotHolder;
  readonly job: JobHold;
}

type Hold = CommandOf<'snapshot.hold'>;

export function holdForJob(
  state: ClusterState,
  command: Hold,
  { host, start, hostCount, isRenewal, isUnique }: NonNullable<Hold['job']>,
): Applied {
  const held = heldBy(state, command.root, command.holder);
  const own = { host, start };
  if (isRenewal) return held ? renew(state, command, held, own) : done(state, { id: command.id });
  if (held) {
    const { id, job } = held;
    if (isAmong(job.running, own)) return done(state, { id });
    const others = withoutHost(job.running, host);
    const isLate = !job.arrived.includes(host);
    const hasRun = others.length < job.running.length;
    if (job.isRolledBack && isLate && !hasRun && others.length > 0) {
      const asking = [...withoutHost(job.asking ?? [], host), own];
      return done(withJob(state, command.root, held, { ...job, asking }), {});
    }
    if (!job.isRolledBack && (isLate || others.length > 0)) {
      // The others may be about to start again too.
      const kept = isLate ? job.arrived.filter((it) => !job.failed?.includes(it)) : [];
      const failed = job.failed?.filter((it) => it !== host) ?? [];
      const next = { ...job, arrived: [...kept, host], failed, running: [...others, own] };
      return take(state, { ...command, id }, next);
    }
  }
  const job = { hostCount, arrived: [host], running: [own], ...(isUnique && { isUnique }) };
  const applied = take(held ? without(state, command.root, held) : state, command, job);
  return applied.result.ok ? applied : { ...applied, state };
}

/** A host of an earlier job with this name changes nothing. */
function renew(state: ClusterState, command: Hold, { id, job }: Held, own: HostStart): Applied {
  if (!isAmong(job.running, own)) return done(state, { id });
  const { asking = [], ...rest } = job;
  const arrived = [...job.arrived, ...asking.map(({ host }) => host)];
  return take(
    state,
    { ...command, id },
    { ...rest, arrived, running: [...job.running, ...asking] },
  );
}

export function leaveJob(
  state: ClusterState,
  command: CommandOf<'snapshot.release'>,
  start: string,
): Applied {
  const held = heldBy(state, command.root, command);
  const own = held?.job.running.find((each) => each.start === start);
  if (!held || !own) return done(state, null);
  const { job } = held;
  const running = withoutHost(job.running, own.host);
  const arrived = [...new Set([...job.arrived, own.host])];
  const isComplete = command.hasFailed
    ? absentFrom(job).length === 0
    : arrived.length >= job.hostCount;
  if (running.length === 0 && isComplete) return done(without(state, command.root, held), null);
  const mayComeAgain = command.hasFailed && !isComplete && !job.isUnique;
  const failed = mayComeAgain && { failed: [...new Set([...(job.failed ?? []), own.host])] };
  return done(withJob(state, command.root, held, { ...job, running, arrived, ...failed }), null);
}

export function withoutJobHold(
  state: ClusterState,
  root: string,
  holder: Pick<SnapshotHolder, 'name' | 'by'>,
): ClusterState {
  const held = heldBy(state, root, holder);
  return held ? without(state, root, held) : state;
}

/** The hosts that have not got the snapshot of this start. Empty if it has no share in the hold. */
export function absentHostsOf(
  state: ClusterState,
  root: string,
  holder: Pick<SnapshotHolder, 'name' | 'by'>,
  start: string,
): number[] {
  const job = heldBy(state, root, holder)?.job;
  return job?.running.some((each) => each.start === start) ? absentFrom(job) : [];
}

function absentFrom({ hostCount, arrived, failed = [], running }: JobHold): number[] {
  const seen = new Set([...arrived, ...failed, ...running.map(({ host }) => host)]);
  return Array.from({ length: hostCount }, (_, host) => host).filter((host) => !seen.has(host));
}

function take(state: ClusterState, command: Hold, job: JobHold): Applied {
  const id = resolveSnapshot(state.snapshots.get(command.root), command.id)?.snapshot.id;
  const applied = hold(state, { ...command, holder: { ...command.holder, job } });
  return applied.result.ok ? done(applied.state, { id }) : applied;
}

/** The lease goes on as it is. */
function withJob(state: ClusterState, root: string, held: Held, job: JobHold): ClusterState {
  const holder = { ...held.holder, job };
  return hold(state, { kind: 'snapshot.hold', root, id: held.id, holder }).state;
}

function without(state: ClusterState, root: string, { id, holder }: Held): ClusterState {
  return release(state, { kind: 'snapshot.release', root, id, name: holder.name, by: holder.by })
    .state;
}

function heldBy(
  state: ClusterState,
  root: string,
  { name, by }: Pick<SnapshotHolder, 'name' | 'by'>,
): Held | undefined {
  for (const { id, holders } of state.snapshots.get(root)?.snapshots ?? []) {
    const holder = holders.find((each) => each.job && each.name === name && each.by === by);
    if (holder?.job) return { id, holder, job: holder.job };
  }
  return undefined;
}

function isAmong(starts: readonly HostStart[], { host, start }: HostStart): boolean {
  return starts.some((each) => each.host === host && each.start === start);
}

function withoutHost(starts: readonly HostStart[], host: number): HostStart[] {
  return starts.filter((each) => each.host !== host);
}
