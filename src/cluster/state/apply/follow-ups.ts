/**
 * A request joins the active job of its paths. That job may do less, or may have listed the store before the change
 * that the request is about. Then the request also gets a *follow-up*: a job of its own principal, which waits until
 * the jobs before it in the line have ended. These keep their work, but rise to its priority.
 * `load-fields.ts` has the rules for each field.
 *
 * Requests of one principal share a follow-up if they differ only in copies, selectors, priority, alias, batch
 * size, partial listing or the version of their index file. A follow-up counts toward the limits of jobs, except
 * for the first one behind a job of the same principal. If a limit refuses the follow-up for other filters or
 * another marker of a snapshot, and the active job has not begun to list, the request joins that job with a
 * warning.
 */
import { copiesOf, withCopiesOf, type Copies } from '../../../base/model/copies.ts';
import type { JobId } from '../../../base/ids.ts';
import { ANYONE_NAME } from '../../../base/model/principal-limits.ts';
import type { ClusterState } from '../cluster-state.ts';
import type { CommandOf } from '../commands.ts';
import {
  lineOf,
  withCopies,
  type Inheritance,
  type JobRecord,
  type RecordedSpec,
} from '../records/job-record.ts';
import { knowsDataSets } from '../cluster-format.ts';
import { gapsOf, mergedSpec, takenSpec, type Asked } from '../load-fields.ts';

type Request = Inheritance & Pick<JobRecord, 'spec'>;

/** The job of a schedule begins with a listing that is older than the job. An import lists no store. */
function hasListed({ numbers, scheduleId, state, spec }: JobRecord): boolean {
  return !spec.from && ((numbers ?? scheduleId) !== undefined || state !== 'WAITING');
}

/**
 * Whether the job brings all that a new one would (`none`), or the request needs a follow-up. A `wanted` one
 * is left out if it cannot be had.
 */
export function followUpNeed(
  state: ClusterState,
  job: JobRecord,
  asked: Asked,
): 'none' | 'wanted' | 'needed' {
  const sure = withCopies(job.spec, job.ownCopies ?? job.spec);
  const kinds = new Set(gapsOf(sure, asked).map(({ kind }) => kind));
  if (hasListed(job) || kinds.has('less') || kinds.has('other')) return 'needed';
  // Only the request of a schedule gets here with a conflict.
  const isWanted = kinds.has('snapshot') || kinds.has('conflict');
  return isWanted && knowsDataSets(state) ? 'wanted' : 'none';
}

/** The follow-up that the request can share, with what the request adds to it. */
export function sharedFollowUp(state: ClusterState, request: Request): JobRecord | undefined {
  const [, ...waiting] = lineOf(state.jobs, request.spec);
  const ownOf = (it: Request): Copies => copiesOf(it.ownCopies ?? it.spec);
  for (const job of waiting) {
    const spec = mergedSpec(job.spec, request.spec);
    if (!spec) continue;
    return {
      ...job,
      spec,
      wantedCount: Math.max(job.wantedCount ?? 1, request.wantedCount ?? 1),
      ownCopies: withCopiesOf(ownOf(job), ownOf(request)),
      ...(request.keepsCopies && { keepsCopies: true }),
    };
  }
  return undefined;
}

/** The job that serves a request, and the jobs ahead of it, with what they take from the request. */
export function withTaken(
  state: ClusterState,
  asked: RecordedSpec,
  servingId: JobId,
): ClusterState {
  if (!knowsDataSets(state)) return state;
  const line = lineOf(state.jobs, asked);
  const jobs = new Map(state.jobs);
  for (const job of line.slice(0, line.findIndex(({ id }) => id === servingId) + 1))
    jobs.set(job.id, { ...job, spec: takenSpec(job.spec, asked, job.id !== servingId) });
  return { ...state, jobs };
}

/**
 * With the first job of a line, a stop ends the follow-ups of its principal and of the one who stops it.
 * They move before that job, which so stays the one that its path names and that a submit resumes.
 */
export function withStopped(
  state: ClusterState,
  job: JobRecord,
  { by, atMs }: CommandOf<'job.stop'>,
): ClusterState {
  const [first = job, ...waiting] = lineOf(state.jobs, job.spec);
  const owners = first.id === job.id ? [job.spec.owner ?? ANYONE_NAME, by] : [];
  const ended = waiting.filter(
    ({ id, spec }) => id === job.id || owners.includes(spec.owner ?? ANYONE_NAME),
  );
  const stopped = (it: JobRecord): JobRecord => ({ ...it, state: 'STOPPED', endedAtMs: atMs });
  const all = [...state.jobs.values()]
    .filter((it) => !ended.includes(it))
    .flatMap((it) => (it === first ? [...ended.map(stopped), it] : it));
  return { ...state, jobs: new Map(all.map((it) => [it.id, it])).set(job.id, stopped(job)) };
}
