/** Commands that start a job or its next run: what they join, and why they are refused. */
import { term, type JobId } from '../../../base/ids.ts';
import { formatExactSize } from '../../../base/units.ts';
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
  rootsOf,
  sameSpec,
  type Inheritance,
  type JobRecord,
  type RecordedSpec,
  countedJobs,
  isSameLoad,
} from '../records/job-record.ts';
import { isOnRing } from '../records/member.ts';
import { isMissing } from '../presence.ts';
import { whyUnseen } from '../snapshots/published.ts';
import { RootSearch } from '../root-set.ts';
import { isUsedUp, SHARES_FORMAT } from '../shares.ts';
import { snapshotObstacle, withNewRun } from '../snapshots/apply-snapshot.ts';
import { asRetried, joinObstacle, withHolders } from '../snapshots/apply-import.ts';
import { followUpNeed, sharedFollowUp, withTaken } from './follow-ups.ts';
import { withinLimits } from './owner-limits.ts';
import { gapsOf, type Asked } from '../load-fields.ts';
import { withKeptCount } from '../snapshots/snapshot-settings.ts';
import { inheriting, unmatchedAmong } from '../inherited-copies.ts';
import { relatesJobs } from '../cluster-format.ts';
import { restartPass, startRun, withJob } from './apply-job.ts';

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
  if (command.ifMissing && !isMissing(state, command.spec, command.ifMissing))
    return refuse(state, 'pending', `another load of ${command.spec.path} has come first`);
  const known = state.jobs.get(command.jobId) ?? newestJobOf(state, command.spec);
  const unseen = known?.id === command.jobId ? undefined : whyUnseen(state, command.spec, command);
  if (unseen) return refuse(state, command.ifMissing ? 'pending' : 'conflict', unseen);
  if (known?.id === command.jobId && known.follows) return joined(state, known.follows, known.id);
  if (known && isActiveState(known.state)) {
    const conflict =
      gapsOf(known.spec, command.spec).find(({ kind }) => kind === 'conflict')?.text ??
      joinObstacle(state, known, command.spec);
    if (conflict === undefined) {
      const active = withHolders(state, known, command.spec);
      const applied = join(active === known ? state : withJob(state, active), active, command);
      return applied.result.ok ? applied : { ...applied, state };
    }
    const subject = command.spec.snapshot && !known.spec.snapshot ? 'snapshot of' : 'load';
    const message = `${subject} ${known.spec.path}: job ${known.id} ${conflict}; wait until that job has ended, or stop it`;
    return refuse(state, 'conflict', message);
  }
  if (known?.id === command.jobId)
    return done(state, { jobId: known.id, outcome: 'created' } satisfies SubmitResult);
  const refusal = refuseFurtherJob(state, command) ?? refuseSubmission(state, command);
  if (refusal) return refusal;
  if (known?.state === 'STOPPED' && (scheduleId ?? known.scheduleId) === undefined) {
    const {
      ownCopies: _,
      keepsCopies: _keeps,
      droppedOn: _on,
      beganAlone: _alone,
      ...stopped
    } = known;
    const { spec, ...inheritance } = inheritedBy(state, command);
    const resumed = startRun(withSpec({ ...stopped, ...inheritance }, spec), command.atMs);
    return done(withNewRun(state, resumed), {
      jobId: known.id,
      outcome: 'resumed',
    } satisfies SubmitResult);
  }
  const created = newJob(state, command, scheduleId);
  return done(withNewRun(scheduleId === undefined ? forgetOldest(state) : state, created), {
    jobId: created.id,
    outcome: 'created',
  } satisfies SubmitResult);
}

function askedBy({ spec, omitsKeptCount }: CommandOf<'job.submit'>): Asked {
  return { ...spec, omitsKeptCount };
}

function inheritedBy(
  state: ClusterState,
  command: CommandOf<'job.submit'>,
): Inheritance & Pick<JobRecord, 'spec'> {
  return inheriting(state, withKeptCount(state, askedBy(command)));
}

function newJob(
  state: ClusterState,
  command: CommandOf<'job.submit'>,
  scheduleId?: string,
): JobRecord {
  return {
    id: command.jobId,
    ...inheritedBy(state, command),
    state: 'WAITING',
    run: 1,
    term: term(0),
    createdAtMs: command.atMs,
    runStartedAtMs: command.atMs,
    elapsedBeforeMs: 0,
    ...(scheduleId !== undefined && { scheduleId }),
    ...(state.lastRun > 0 && { afterRun: state.lastRun }),
  };
}

/** Responds with the active job, and with a follow-up for what that does not cover (`follow-ups.ts`). */
export function join(
  state: ClusterState,
  active: JobRecord,
  command: CommandOf<'job.submit'>,
): Applied {
  const mayFollow = active.id !== command.jobId && !command.joinsOnly && relatesJobs(state);
  const need = mayFollow ? followUpNeed(state, active, askedBy(command)) : 'none';
  if (need !== 'none') {
    const followed = follow(state, active, command);
    if (need === 'needed' || withinLimits(state, command, followed).result.ok) return followed;
  }
  return joined(withTaken(state, command.spec, active.id), active.id);
}

function follow(state: ClusterState, active: JobRecord, command: CommandOf<'job.submit'>): Applied {
  const own = { ...newJob(state, command), follows: active.id };
  const shared = sharedFollowUp(state, own);
  const next = shared ? withJob(state, shared) : withNewRun(forgetOldest(state), own);
  const { id } = shared ?? own;
  const isFurther = countedJobs(next.jobs).length > countedJobs(state.jobs).length;
  return (
    (isFurther ? refuseFurtherJob(state, command) : undefined) ??
    refuseSubmission(state, command) ??
    joined(withTaken(next, command.spec, id), active.id, id)
  );
}

function joined(state: ClusterState, jobId: JobId, followUpJobId?: JobId): Applied {
  const followUp = followUpJobId && { followUpJobId };
  return done(state, { jobId, outcome: 'already-running', ...followUp } satisfies SubmitResult);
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
  const byOwner = [...Map.groupBy(ended, ({ spec }) => spec.owner ?? '').values()];
  const lists = state.format >= SHARES_FORMAT ? byOwner : [ended];
  for (let count = ended.length; count >= ENDED_JOB_MAX_COUNT; count--) {
    const oldest = lists.reduce((most, own) => (own.length > most.length ? own : most)).shift();
    if (oldest) jobs.delete(oldest.id);
  }
  return { ...state, jobs };
}

function refuseFurtherJob(
  state: ClusterState,
  command: CommandOf<'job.submit'>,
): Applied | undefined {
  const active = countedJobs(state.jobs);
  const { owner } = command.spec;
  const jobs = { taken: active, maxCount: command.activeMaxCount };
  if (isUsedUp(state, jobs, owner, ({ spec }) => spec.owner === owner)) {
    const message = `Too many jobs running, please submit later. ${String(active.length)} run or wait, the limit is ${String(command.activeMaxCount)}.`;
    return refuse(state, 'overloaded', message);
  }
  return undefined;
}

function refuseSubmission(
  state: ClusterState,
  command: CommandOf<'job.submit'>,
): Applied | undefined {
  const owners = [...state.members.values()].filter(isOnRing).length;
  if (command.spec.replicaCount > owners) {
    return refuse(
      state,
      'invalid_argument',
      `replicas ${String(command.spec.replicaCount)}: the cluster has ${String(owners)} live peer${owners === 1 ? '' : 's'}, and each copy needs its own`,
    );
  }
  const unmatched = unmatchedAmong(state, command.spec.on ?? []);
  if (unmatched !== undefined) return refuse(state, 'invalid_argument', unmatched);
  const rival = rivalOf(state, command.spec);
  const obstacle = rival ? rivalText(rival) : snapshotObstacle(state, command.spec);
  return obstacle === undefined ? undefined : refuse(state, 'conflict', obstacle);
}

/**
 * An active job that cuts files of the same path into segments in another way. Why the two cannot run
 * together: a file has one record, so each job would replace the records that the other one needs for
 * its verdict, in every pass.
 */
export function rivalOf(state: ClusterState, spec: RecordedSpec): JobRecord | undefined {
  // The state does not hold the paths of a load by index file, so they may be any of its principal.
  const reachOf = (load: RecordedSpec): readonly string[] | undefined => {
    if (load.index === undefined) return rootsOf(load);
    return state.format >= SHARES_FORMAT ? load.indexWithin : undefined;
  };
  // An import has records of its own.
  if (spec.from) return undefined;
  const own = reachOf(spec);
  const search = own && new RootSearch(own);
  const overlaps = (other: readonly string[] | undefined): boolean =>
    !search || !other || search.overlaps(other);
  return [...state.jobs.values()].find(
    (job) =>
      isActiveState(job.state) &&
      !job.spec.from &&
      (job.spec.segmentSizeBytes !== spec.segmentSizeBytes ||
        job.spec.segmented !== spec.segmented) &&
      !isSameLoad(job.spec, spec) &&
      overlaps(reachOf(job.spec)),
  );
}

function rivalText({ id, spec }: JobRecord): string {
  const size = formatExactSize(spec.segmentSizeBytes ?? 0);
  const how = spec.segmented === false ? 'placed by file' : 'placed by segment';
  return `job ${id} is loading ${loadedText(spec)} in segments of ${size}, ${how}: use the same segment size and placement, or wait until that job has ended`;
}

function loadedText({ path, paths, index }: RecordedSpec): string {
  if (index !== undefined) return `what ${path} lists`;
  return paths === undefined ? path : `${String(paths.length)} paths from ${path} on`;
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
  const obstacle = rival
    ? rivalText(rival)
    : (snapshotObstacle(state, job.spec) ?? whyUnseen(state, job.spec, command));
  if (obstacle !== undefined) return refuse(state, 'conflict', `retry job ${job.id}: ${obstacle}`);
  const run = startRun(asRetried(state, job, !command.asOwner), command.atMs);
  return done(withNewRun(state, run), { jobId: job.id });
}
