/**
 * Commands about schedules. The state has no clock: the leader decides when a run is due, and `apply`
 * makes sure that runs never overlap, whatever leaders propose.
 */
import type { JobId } from '../../../base/ids.ts';
import { submit, join } from './apply-submit.ts';
import { done, newestJobOf, refuse, type Applied, type ClusterState } from '../cluster-state.ts';
import type { CommandOf, RunStart, ScheduleResult, SubmitResult } from '../commands.ts';
import {
  isActiveState,
  isSameLoad,
  runElapsedOf,
  sameSpec,
  type JobRecord,
} from '../records/job-record.ts';
import {
  runIdOf,
  type RunFailure,
  type ScheduleRecord,
  type ScheduleSettings,
} from '../records/schedule-record.ts';
import { whyUnseen } from '../snapshots/published.ts';
import { isUsedUp } from '../shares.ts';

/** Each has its spec in the state three times: by itself, and in its last two jobs. */
export const SCHEDULE_MAX_COUNT = 256;

/** The schedule that loads the same. */
export function scheduleOf(
  { schedules }: ClusterState,
  spec: ScheduleSettings['spec'],
): ScheduleRecord | undefined {
  return [...schedules.values()].find((each) => isSameLoad(each.spec, spec));
}

function isSameWork(left: ScheduleSettings, right: ScheduleSettings): boolean {
  const limits = [left, right].map(({ indexWithin }) => JSON.stringify(indexWithin));
  return sameSpec(left.spec, right.spec) && limits[0] === limits[1];
}

/** Adds a schedule, or changes the one that loads the same. Past runs count only for the same spec. */
export function setSchedule(state: ClusterState, command: CommandOf<'schedule.set'>): Applied {
  const { settings, start, limits, atMs } = command;
  const known = scheduleOf(state, settings.spec);
  const { owner } = settings.spec;
  const schedules = { taken: [...state.schedules.values()], maxCount: SCHEDULE_MAX_COUNT };
  if (!known && isUsedUp(state, schedules, owner, ({ spec }) => spec.owner === owner)) {
    const message = `schedule ${settings.spec.path}: the cluster has ${String(SCHEDULE_MAX_COUNT)} schedules already`;
    return refuse(state, 'conflict', message);
  }
  // A setup, which starts no run, shows its changes before it makes them.
  if (start && known?.spec.snapshot && !settings.spec.snapshot) {
    const message = `schedule ${settings.spec.path}: its schedule makes snapshots, and a plain one would make no more; add --snapshot, or end it first with 'ringload job unschedule'`;
    return refuse(state, 'conflict', message);
  }
  const revision = (known?.revision ?? 0) + 1;
  const schedule: ScheduleRecord =
    known && !known.isPaused && isSameWork(known, settings)
      ? { ...known, everyMs: settings.everyMs, revision }
      : { id: known?.id ?? command.id, ...settings, sinceMs: atMs, revision };
  const next = withSchedule(state, schedule);
  if (!start) return done(next, { schedule } satisfies ScheduleResult);
  const started = startJob(next, schedule, { ...start, ...(limits && { limits }) }, atMs);
  return started.result.ok ? started : { ...started, state };
}

/** A job that runs goes on, and is a job like any other from here on. */
export function removeSchedule(state: ClusterState, { id }: CommandOf<'schedule.remove'>): Applied {
  if (!state.schedules.has(id)) return done(state, { removed: false });
  const schedules = new Map(state.schedules);
  schedules.delete(id);
  return done({ ...state, schedules }, { removed: true });
}

/** Starts the job of a run, or notes a run that has ended without one. */
export function runSchedule(state: ClusterState, command: CommandOf<'schedule.run'>): Applied {
  const { id, revision, outcome, atMs } = command;
  const schedule = state.schedules.get(id);
  if (schedule?.revision !== revision || schedule.isRunning) {
    return refuse(state, 'stale_term', `schedule ${id}: a run of an earlier revision is refused`);
  }
  const ended = (end: RunEnd): Applied =>
    done(withSchedule(state, withEnd(schedule, atMs, end)), null);
  if (!('start' in outcome)) return ended(outcome);
  const started = startJob(state, schedule, { ...outcome.start, joinsOnly: true }, atMs);
  if (started.result.ok) return started;
  const { code, message } = started.result.error;
  return ended({ failure: { code, message } });
}

/** While a job loads the same, responds with that job. Of the schedule's earlier jobs one stays. */
function startJob(
  state: ClusterState,
  schedule: ScheduleRecord,
  {
    spec,
    jobId: random,
    activeMaxCount,
    ...joining
  }: RunStart & Pick<CommandOf<'job.submit'>, 'joinsOnly' | 'limits'>,
  atMs: number,
): Applied {
  const unseen = whyUnseen(state, spec, joining);
  if (unseen) return refuse(state, 'conflict', unseen);
  const active = newestJobOf(state, spec);
  if (active && isActiveState(active.state) && (active.spec.snapshot ?? !spec.snapshot)) {
    const request = { kind: 'job.submit', jobId: random, spec, activeMaxCount, atMs } as const;
    const joined = join(state, active, { ...request, ...joining });
    if (!joined.result.ok) return joined;
    const job = joined.result.value as SubmitResult;
    return done(joined.state, { schedule, job } satisfies ScheduleResult);
  }
  const lastRun = state.lastRun + 1;
  const jobId = runIdOf(random, lastRun);
  const own = [...state.jobs.values()].filter(({ scheduleId }) => scheduleId === schedule.id);
  const jobs = new Map(state.jobs);
  for (const { id } of own.slice(0, -1)) jobs.delete(id);
  const { livePaths = [] } = joining;
  const command = { kind: 'job.submit', jobId, spec, activeMaxCount, livePaths, atMs } as const;
  const submitted = submit({ ...state, jobs, lastRun }, command, schedule.id);
  if (!submitted.result.ok) return { ...submitted, state };
  const running: ScheduleRecord = {
    ...schedule,
    revision: schedule.revision + 1,
    jobId,
    isRunning: true,
  };
  const result: ScheduleResult = { schedule: running, job: { jobId, outcome: 'created' } };
  return done(withSchedule(submitted.state, running), result);
}

/** Notes the end of each job that a schedule waits for. Follows every command that can end a job. */
export function withEndedRuns(state: ClusterState): ClusterState {
  let next = state;
  for (const schedule of state.schedules.values()) {
    const job = schedule.isRunning && state.jobs.get(schedule.jobId as JobId);
    if (!job || isActiveState(job.state)) continue;
    next = withSchedule(next, withEnd(schedule, job.endedAtMs ?? 0, endOf(job)));
  }
  return next;
}

type RunEnd = { readonly failure: RunFailure } | { readonly elapsedMs: number };

function endOf(job: JobRecord): RunEnd {
  if (job.state !== 'SUCCEEDED') {
    return { failure: job.failure ?? { code: 'cancelled', message: `job ${job.id} was stopped` } };
  }
  if ((job.checkpoint?.counters['uncomparedFiles'] ?? 0) > 0) {
    const message = 'the store did not answer, so the cached files could not be compared with it';
    return { failure: { code: 'ufs_unavailable', message } };
  }
  return { elapsedMs: runElapsedOf(job) };
}

function withEnd(schedule: ScheduleRecord, endedAtMs: number, end: RunEnd): ScheduleRecord {
  const { isRunning: _, ...rest } = schedule;
  const next = { ...rest, revision: rest.revision + 1 };
  if ('failure' in end) return { ...next, lastRun: { endedAtMs, failure: end.failure } };
  return { ...next, lastRun: { endedAtMs }, lastSuccess: { endedAtMs, elapsedMs: end.elapsedMs } };
}

function withSchedule(state: ClusterState, schedule: ScheduleRecord): ClusterState {
  return { ...state, schedules: new Map(state.schedules).set(schedule.id, schedule) };
}
