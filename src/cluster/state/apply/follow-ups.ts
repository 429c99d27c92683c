/**
 * A request joins the active job of its paths. That job may do less, or may have listed the store before the change
 * that the request is about. Then the request also gets a *follow-up*: a job of its own principal, which waits until
 * the jobs before it in the line have ended. These never change for it.
 */
import { copiesOf, withCopiesOf, type Copies } from '../../../base/model/copies.ts';
import { ANYONE_NAME } from '../../../base/model/principal-limits.ts';
import type { ClusterState } from '../cluster-state.ts';
import type { CommandOf } from '../commands.ts';
import {
  lineOf,
  sameSpec,
  withCopies,
  type Inheritance,
  type JobRecord,
  type RecordedSpec,
} from '../records/job-record.ts';
import { shortfallOf } from '../../../base/model/shortfall.ts';

type Request = Inheritance & Pick<JobRecord, 'spec'>;

/** Requests that differ only in these share a follow-up. */
const MERGED_FIELDS = [
  'replicaCount',
  'on',
  'priority',
  'index',
  'alias',
  'batchSize',
  'skipIfExists',
  'partialListing',
];

/** The job of a schedule begins with a listing that is older than the job. */
function hasListed({ numbers, scheduleId, state }: JobRecord): boolean {
  return (numbers ?? scheduleId) !== undefined || state !== 'WAITING';
}

/** Whether the job will bring all that a new one would. */
export function covers(job: JobRecord, asked: RecordedSpec): boolean {
  const textOf = ({ index, linksWithin, keepDeleted, evenPinned }: RecordedSpec): string =>
    JSON.stringify([index, linksWithin, keepDeleted, evenPinned]);
  const sure = withCopies(job.spec, job.ownCopies ?? job.spec);
  return !hasListed(job) && textOf(sure) === textOf(asked) && !shortfallOf(sure, asked);
}

/** The follow-up that the request can share, with what the request adds to it. */
export function sharedFollowUp(state: ClusterState, request: Request): JobRecord | undefined {
  const { spec } = request;
  const [, ...waiting] = lineOf(state.jobs, spec);
  const job = waiting.find((it) => sameSpec(it.spec, spec, MERGED_FIELDS));
  if (!job) return undefined;
  const isUrgent = spec.priority === 'high' || job.spec.priority === 'low';
  const ownOf = (it: Request): Copies => copiesOf(it.ownCopies ?? it.spec);
  const merged = {
    ...withCopiesOf(job.spec, spec),
    ...(spec.index !== undefined && { index: spec.index }),
    ...(isUrgent && { priority: spec.priority ?? 'medium' }),
  };
  return {
    ...job,
    spec: merged,
    wantedCount: Math.max(job.wantedCount ?? 1, request.wantedCount ?? 1),
    ownCopies: withCopiesOf(ownOf(job), ownOf(request)),
    ...(request.keepsCopies && { keepsCopies: true }),
  };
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
