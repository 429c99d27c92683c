/** Which active jobs have a place to run, and in which order the others wait. */
import type { JobId } from '../../base/ids.ts';
import type { ClusterState } from '../../cluster/cluster-state.ts';
import { isActiveState, type JobRecord } from '../../cluster/job-record.ts';
import { JOB_PRIORITIES } from '../spec/spec.ts';

export interface JobQueue {
  readonly running: readonly JobRecord[];
  /** Places of the other active jobs in the queue. The next job has place 1. */
  readonly places: ReadonlyMap<JobId, number>;
}

/**
 * Orders the jobs by priority. Within a priority, jobs that run come first, then those that have run,
 * then the oldest. So a job only gives way to a higher priority, and the replicated state alone tells the
 * next leader which jobs go on.
 * @param isDriven whether the job runs on this peer. The state knows that only from its first checkpoint.
 */
export function queueOf(
  state: ClusterState,
  runningMaxCount: number,
  isDriven: (id: JobId) => boolean = () => false,
): JobQueue {
  const priorityOf = ({ spec }: JobRecord): number =>
    JOB_PRIORITIES.indexOf(spec.priority ?? 'medium');
  const claimOf = (job: JobRecord): number =>
    isDriven(job.id) ? 0 : job.state === 'WAITING' ? 2 : 1;
  // The sort is stable, so jobs of equal rank stay in the order of their submission.
  const jobs = [...state.jobs.values()]
    .filter((job) => isActiveState(job.state))
    .sort((left, right) => priorityOf(left) - priorityOf(right) || claimOf(left) - claimOf(right));
  return {
    running: jobs.slice(0, runningMaxCount),
    places: new Map(jobs.slice(runningMaxCount).map(({ id }, index) => [id, index + 1])),
  };
}
