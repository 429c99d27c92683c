/** Commands about the runs of load jobs. */
import type { WireError } from '../../../base/errors.ts';
import { done, refuse, type Applied, type ClusterState } from '../cluster-state.ts';
import type { CommandOf } from '../commands.ts';
import {
  isActiveState,
  NO_EPOCH,
  runElapsedOf,
  type JobCheckpoint,
  type JobFailure,
  type JobRecord,
  lineOf,
} from '../records/job-record.ts';
import { withNewRun } from '../snapshots/apply-snapshot.ts';
import { tagObstacle, withFoundFiles } from '../snapshots/apply-stage.ts';
import { withNumber } from './apply-change.ts';
import { withLoadMark } from './apply-load-mark.ts';
import { CAPACITY_FORMAT, knowsDataSets } from '../cluster-format.ts';
import { departureOf } from '../snapshots/snapshot-settings.ts';
import { withStopped } from './follow-ups.ts';
import { fewerCopies, mayHaveFailedForCopies } from '../inherited-copies.ts';

export function stop(state: ClusterState, command: CommandOf<'job.stop'>): Applied {
  const job = state.jobs.get(command.jobId);
  if (!job || !isActiveState(job.state)) return done(state, { stopped: false });
  return done(withStopped(state, timed(job, command), command), { stopped: true });
}

/** The command belongs to an earlier run or comes from a deposed leader: it must change nothing. */
function isStale(
  job: JobRecord | undefined,
  command: { readonly run: number; readonly term: number },
): boolean {
  return !job || !isActiveState(job.state) || command.run !== job.run || command.term < job.term;
}

export function numberPass(state: ClusterState, command: CommandOf<'job.pass'>): Applied {
  const job = state.jobs.get(command.jobId);
  if (!job || isStale(job, command)) return refuse(state, 'stale_term', staleMessage(command));
  const next = withNumber(state);
  const { last } = next.changes;
  const numbers = { first: job.numbers?.first ?? last, last };
  return done(withJob(next, { ...job, term: command.term, numbers }), null);
}

export function markMissed(state: ClusterState, command: CommandOf<'job.missed'>): Applied {
  const job = state.jobs.get(command.jobId);
  if (!job || isStale(job, command)) return refuse(state, 'stale_term', staleMessage(command));
  return done(withLoadMark(state, job, command), null);
}

export function checkpoint(state: ClusterState, command: CommandOf<'job.checkpoint'>): Applied {
  const job = state.jobs.get(command.jobId);
  if (!job || isStale(job, command)) return refuse(state, 'stale_term', staleMessage(command));
  const { waitsFor: _, ...running } = timed(job, command);
  const next: JobRecord = {
    ...running,
    state: command.state,
    term: command.term,
    checkpoint: command.checkpoint,
  };
  return done(withJob(state, next), null);
}

export function finish(state: ClusterState, command: CommandOf<'job.finish'>): Applied {
  const job = state.jobs.get(command.jobId);
  if (!job || isStale(job, command)) return refuse(state, 'stale_term', staleMessage(command));
  if (isOvertaken(job, command)) {
    const message = `job ${job.id}: free ${String(job.lastFree)} was committed first, and the result does not take it into account`;
    return refuse(state, 'conflict', message);
  }
  const ended: JobRecord = {
    ...timed(job, command),
    state: command.state,
    term: command.term,
    checkpoint: command.checkpoint,
    endedAtMs: command.atMs,
    ...(command.failure && { failure: failureOf(state, command.failure) }),
    ...(command.digest !== undefined && { digest: command.digest }),
  };
  if (!mayHaveFailedForCopies(ended)) return done(withEnded(state, ended, command), null);
  const spec = fewerCopies(job.spec, job.ownCopies, state);
  const { wantedCount: _count, ...withoutHeirs } = ended;
  if (!spec) return done(withJob(state, withoutHeirs), null);
  const { keepsCopies: _, ...failed } = ended;
  const dropped = job.spec.on && !spec.on && { droppedOn: job.spec.on };
  const claims = state.claims.filter(({ jobId }) => jobId !== job.id);
  return done(
    withNextRun({ ...state, claims }, { ...failed, ...dropped, spec }, command.atMs),
    null,
  );
}

/** A load that cannot have its tag fails, so that no snapshot appears without it. */
function withEnded(
  state: ClusterState,
  ended: JobRecord,
  verdict: CommandOf<'job.finish'>,
): ClusterState {
  if (ended.state !== 'SUCCEEDED') return withJob(state, ended);
  const { listed } = verdict;
  const message = listed && tagObstacle(state, ended.spec, listed);
  if (message) {
    const { digest: _, ...rest } = ended;
    return withJob(state, { ...rest, state: 'FAILED', failure: { code: 'conflict', message } });
  }
  const departure = knowsDataSets(state) && departureOf(state, ended.spec);
  const next = withJob(state, { ...ended, ...(departure && { departure }) });
  if (!listed || ended.snapshotNumber === undefined) return next;
  return withFoundFiles(next, ended, { ...verdict, listed });
}

function failureOf({ format }: ClusterState, { code, message, details }: WireError): JobFailure {
  const exceedsCapacity = format >= CAPACITY_FORMAT && details?.['exceedsCapacity'] === true;
  return { code, message, ...(exceedsCapacity && { exceedsCapacity }) };
}

export function yieldRoom(state: ClusterState, command: CommandOf<'job.yield'>): Applied {
  const { jobId, to, atMs } = command;
  const job = state.jobs.get(jobId);
  if (!job || isStale(job, command) || state.jobs.get(to)?.waitsFor)
    return refuse(state, 'stale_term', staleMessage(command));
  const next = withNextRun(state, { ...timed(job, command), state: 'STOPPED' }, atMs);
  const waiting = [...next.jobs.values()].filter(
    ({ id, waitsFor }) => id === jobId || waitsFor === jobId,
  );
  return done(waiting.map((it) => ({ ...it, waitsFor: to })).reduce(withJob, next), null);
}

/** The job stays active. Its passes stay known, and the snapshots of its follow-ups stay later than its own. */
function withNextRun(state: ClusterState, ended: JobRecord, atMs: number): ClusterState {
  const { numbers, spec } = ended;
  const [, ...followUps] = lineOf(state.jobs, spec);
  const next = { ...startRun(ended, atMs), ...(numbers && { numbers }) };
  return [next, ...followUps].reduce(withNewRun, state);
}

/**
 * A free that the verdict does not take into account was committed first: it may have removed segments
 * that the owners reported.
 */
function isOvertaken(
  { lastFree = 0 }: JobRecord,
  { state, afterFree = Infinity }: CommandOf<'job.finish'>,
): boolean {
  return state === 'SUCCEEDED' && lastFree > afterFree;
}

/**
 * The job with the time of this run as the command tells it. A figure below the known one comes from a
 * command that arrived late, and is ignored.
 */
function timed(job: JobRecord, { elapsedMs }: { readonly elapsedMs?: number }): JobRecord {
  if (elapsedMs === undefined || elapsedMs <= (job.runElapsedMs ?? -1)) return job;
  return { ...job, runElapsedMs: elapsedMs };
}

function staleMessage(command: {
  readonly jobId: string;
  readonly run: number;
  readonly term: number;
}): string {
  return `job ${command.jobId}: a command of run ${String(command.run)}, term ${String(command.term)} is out of date`;
}

export function prune(state: ClusterState, command: CommandOf<'job.prune'>): Applied {
  const named = new Set(command.jobIds);
  const kept = [...state.jobs].filter(([, job]) => isActiveState(job.state) || !named.has(job.id));
  return done({ ...state, jobs: new Map(kept) }, { pruned: state.jobs.size - kept.length });
}

/** The next run of a job. After a stop it goes on from the checkpoint, after a failure it lists again. */
export function startRun(job: JobRecord, atMs: number): JobRecord {
  const {
    endedAtMs: _ended,
    runElapsedMs: _run,
    failure: _failure,
    digest: _digest,
    numbers: _numbers,
    waitsFor: _waitsFor,
    checkpoint: before,
    ...rest
  } = job;
  const resumed = before && (job.state === 'STOPPED' ? resumePass(before) : restartPass(before));
  return {
    ...rest,
    state: 'WAITING',
    run: job.run + 1,
    runStartedAtMs: atMs,
    elapsedBeforeMs: job.elapsedBeforeMs + runElapsedOf(job),
    ...(resumed && { checkpoint: resumed }),
  };
}

/**
 * Settled files stay counted. Their leases ended with the run, so the epoch is reset: the owners have to
 * show again that they hold these files.
 */
function resumePass(before: JobCheckpoint): JobCheckpoint {
  return before.cursor === undefined ? before : { ...before, epoch: NO_EPOCH };
}

/** Lists again from the start: owners recognise what they hold, and the files that failed are loaded. */
export function restartPass(before: JobCheckpoint): JobCheckpoint {
  return {
    pass: 1,
    epoch: before.epoch,
    listingDone: false,
    counters: {},
    tallies: before.tallies,
    expected: {},
    failures: [],
  };
}

export function withJob(state: ClusterState, job: JobRecord): ClusterState {
  const jobs = new Map(state.jobs);
  jobs.set(job.id, job);
  return { ...state, jobs };
}
