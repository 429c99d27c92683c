/** Commands about load jobs. Their states are in docs/guide/load.md. */
import { guestLabelsText, unmatchedText } from '../../../base/model/copies.ts';
import { groupBy } from '../../../base/collections/group-by.ts';
import { term } from '../../../base/ids.ts';
import {
  done,
  isScheduled,
  refuse,
  type Applied,
  newestJobOf,
  type ClusterState,
} from '../cluster-state.ts';
import type { CommandOf, SubmitResult } from '../commands.ts';
import {
  isActiveState,
  NO_EPOCH,
  rootsOf,
  runElapsedOf,
  sameSpec,
  type JobCheckpoint,
  type JobRecord,
  type RecordedSpec,
} from '../records/job-record.ts';
import { isOnRing } from '../records/member.ts';
import { RootSearch } from '../root-set.ts';
import { isUsedUp, SHARES_FORMAT } from '../shares.ts';
import { publish, snapshotObstacle, withNewRun } from './apply-snapshot.ts';
import { withNumber } from './apply-change.ts';
import { withLoadMark } from './apply-load-mark.ts';

/** Most ended jobs that the state keeps; the oldest of the owner with the most are dropped first. */
export const ENDED_JOB_MAX_COUNT = 1000;

/**
 * While a job of the same path is active, responds with that job. Resumes a stopped job of the path.
 * Otherwise starts a new job. A schedule resumes no job, and no submit resumes the job of a schedule.
 */
export function submit(
  state: ClusterState,
  command: CommandOf<'job.submit'>,
  scheduleId?: string,
): Applied {
  const known = state.jobs.get(command.jobId) ?? newestJobOf(state, command.spec);
  if (known && isActiveState(known.state)) {
    if (command.spec.snapshot && !known.spec.snapshot) {
      const message = `snapshot of ${known.spec.path}: job ${known.id} is loading it without a snapshot; wait until that job has ended, or stop it`;
      return refuse(state, 'conflict', message);
    }
    if (command.spec.fit !== known.spec.fit) {
      const how = known.spec.fit === undefined ? 'all of it' : 'a part of it (fit)';
      const message = `load ${known.spec.path}: job ${known.id} is loading ${how}; wait until that job has ended, or stop it`;
      return refuse(state, 'conflict', message);
    }
    return done(state, { jobId: known.id, outcome: 'already-running' } satisfies SubmitResult);
  }
  if (known?.id === command.jobId)
    return done(state, { jobId: known.id, outcome: 'created' } satisfies SubmitResult);
  const refusal = refuseSubmission(state, command);
  if (refusal) return refusal;
  if (known?.state === 'STOPPED' && (scheduleId ?? known.scheduleId) === undefined) {
    const resumed = startRun(withSpec(known, command.spec), command.atMs);
    return done(withNewRun(state, resumed), {
      jobId: known.id,
      outcome: 'resumed',
    } satisfies SubmitResult);
  }
  const created: JobRecord = {
    id: command.jobId,
    spec: command.spec,
    state: 'WAITING',
    run: 1,
    term: term(0),
    createdAtMs: command.atMs,
    runStartedAtMs: command.atMs,
    elapsedBeforeMs: 0,
    ...(scheduleId !== undefined && { scheduleId }),
    ...(state.lastRun > 0 && { afterRun: state.lastRun }),
  };
  return done(withNewRun(scheduleId === undefined ? forgetOldest(state) : state, created), {
    jobId: created.id,
    outcome: 'created',
  } satisfies SubmitResult);
}

/** The job with the spec of this request. Under another spec it lists again from the start. */
function withSpec(job: JobRecord, spec: RecordedSpec): JobRecord {
  if (sameSpec(job.spec, spec)) return job;
  const { checkpoint, ...rest } = job;
  return { ...rest, spec, ...(checkpoint && { checkpoint: restartPass(checkpoint) }) };
}

/** Makes room for one more job: the number of jobs is bounded even when the retention is long. */
function forgetOldest(state: ClusterState): ClusterState {
  const ended = [...state.jobs.values()].filter(
    (job) => !isActiveState(job.state) && !isScheduled(state, job),
  );
  if (ended.length < ENDED_JOB_MAX_COUNT) return state;
  const jobs = new Map(state.jobs);
  // Why by order of submission and not by time: a clock may have been wrong.
  const byOwner = [...groupBy(ended, ({ spec }) => [spec.owner ?? '']).values()];
  const lists = state.format >= SHARES_FORMAT ? byOwner : [ended];
  for (let count = ended.length; count >= ENDED_JOB_MAX_COUNT; count--) {
    const oldest = lists.reduce((most, own) => (own.length > most.length ? own : most)).shift();
    if (oldest) jobs.delete(oldest.id);
  }
  return { ...state, jobs };
}

function refuseSubmission(
  state: ClusterState,
  command: CommandOf<'job.submit'>,
): Applied | undefined {
  const active = [...state.jobs.values()].filter((job) => isActiveState(job.state));
  const { owner } = command.spec;
  const jobs = { taken: active, maxCount: command.activeMaxCount };
  if (isUsedUp(state, jobs, owner, ({ spec }) => spec.owner === owner)) {
    const message = `Too many jobs running, please submit later. ${String(active.length)} run or wait, the limit is ${String(command.activeMaxCount)}.`;
    return refuse(state, 'overloaded', message);
  }
  const live = [...state.members.values()].filter(isOnRing);
  const owners = live.length;
  if (command.spec.replicaCount > owners) {
    return refuse(
      state,
      'invalid_argument',
      `replicas ${String(command.spec.replicaCount)}: the cluster has ${String(owners)} live peer${owners === 1 ? '' : 's'}, and each copy needs its own`,
    );
  }
  const forMembers = command.spec.on?.filter((each) => !state.guests?.selectors.includes(each));
  const unmatched = unmatchedText(forMembers ?? [], live);
  if (unmatched !== undefined)
    return refuse(state, 'invalid_argument', `${unmatched}; ${guestLabelsText()}`);
  const rival = rivalOf(state, command.spec);
  const obstacle = rival ? rivalText(rival) : snapshotObstacle(state, command.spec);
  return obstacle === undefined ? undefined : refuse(state, 'conflict', obstacle);
}

/**
 * An active job that cuts files of the same path into segments in another way. Why the two cannot run
 * together: a file has one record, so each job would replace the records that the other one needs for
 * its verdict, in every pass.
 */
function rivalOf(state: ClusterState, spec: RecordedSpec): JobRecord | undefined {
  // The state does not hold the paths of a load by index file, so they may be any of its principal.
  const reachOf = (load: RecordedSpec): readonly string[] | undefined => {
    if (load.index === undefined) return rootsOf(load);
    return state.format >= SHARES_FORMAT ? load.indexWithin : undefined;
  };
  const own = reachOf(spec);
  const search = own && new RootSearch(own);
  const overlaps = (other: readonly string[] | undefined): boolean =>
    !search || !other || search.overlaps(other);
  return [...state.jobs.values()].find(
    (job) =>
      isActiveState(job.state) &&
      (job.spec.segmentSizeBytes !== spec.segmentSizeBytes ||
        job.spec.segmented !== spec.segmented) &&
      overlaps(reachOf(job.spec)),
  );
}

function rivalText({ id, spec }: JobRecord): string {
  const size = String(spec.segmentSizeBytes);
  const how = spec.segmented === false ? 'placed by file' : 'placed by segment';
  return `job ${id} is loading ${loadedText(spec)} in segments of ${size} bytes, ${how}: use the same segment size and placement, or wait until that job has ended`;
}

function loadedText({ path, paths, index }: RecordedSpec): string {
  if (index !== undefined) return `what ${path} lists`;
  return paths === undefined ? path : `${String(paths.length)} paths from ${path} on`;
}

export function stop(state: ClusterState, command: CommandOf<'job.stop'>): Applied {
  const job = state.jobs.get(command.jobId);
  if (!job || !isActiveState(job.state)) return done(state, { stopped: false });
  const stopped: JobRecord = { ...timed(job, command), state: 'STOPPED', endedAtMs: command.atMs };
  return done(withJob(state, stopped), { stopped: true });
}

export function retry(state: ClusterState, command: CommandOf<'job.retry'>): Applied {
  const job = state.jobs.get(command.jobId);
  if (!job) return refuse(state, 'not_found', `no job has the id ${command.jobId}`);
  if (isActiveState(job.state)) return done(state, { jobId: job.id });
  if (job.state === 'SUCCEEDED') {
    return refuse(state, 'conflict', `retry job ${job.id}: it SUCCEEDED, nothing is left to retry`);
  }
  const other = newestJobOf(state, job.spec);
  if (other && isActiveState(other.state)) {
    return refuse(state, 'conflict', `retry job ${job.id}: job ${other.id} is loading the same`);
  }
  const rival = rivalOf(state, job.spec);
  const obstacle = rival ? rivalText(rival) : snapshotObstacle(state, job.spec);
  if (obstacle !== undefined) return refuse(state, 'conflict', `retry job ${job.id}: ${obstacle}`);
  return done(withNewRun(state, startRun(job, command.atMs)), { jobId: job.id });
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
  const next: JobRecord = {
    ...timed(job, command),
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
    ...(command.failure && {
      failure: { code: command.failure.code, message: command.failure.message },
    }),
    ...(command.digest !== undefined && { digest: command.digest }),
  };
  return done(publish(withJob(state, ended), ended, command), null);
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
function startRun(job: JobRecord, atMs: number): JobRecord {
  const {
    endedAtMs: _ended,
    runElapsedMs: _run,
    failure: _failure,
    digest: _digest,
    numbers: _numbers,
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
function restartPass(before: JobCheckpoint): JobCheckpoint {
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

function withJob(state: ClusterState, job: JobRecord): ClusterState {
  const jobs = new Map(state.jobs);
  jobs.set(job.id, job);
  return { ...state, jobs };
}
