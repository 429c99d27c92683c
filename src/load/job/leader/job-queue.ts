/** Which active jobs have a place to run, and in which order the others wait. */
import type { JobId } from '../../../base/ids.ts';
import type { ClusterState } from '../../../cluster/state/cluster-state.ts';
import { activeJobsIn, type JobRecord, lineOf } from '../../../cluster/state/records/job-record.ts';
import { memberAwaitedBy } from '../../../cluster/state/planned-restarts.ts';
import { isPrincipal } from '../../../cluster/state/shares.ts';
import { JOB_PRIORITIES } from '../spec/spec.ts';
import { roomTakerOf } from './room-turns.ts';

export interface JobQueue {
  readonly running: readonly JobRecord[];
  /** Places of the other active jobs in the queue. The next job has place 1. */
  readonly places: ReadonlyMap<JobId, number>;
}

/**
 * Orders the jobs by priority. Within a priority the owners take turns: the first job of each comes before
 * the second of any. Otherwise jobs that run come first, then those that have run, then those whose owner
 * was served longest ago, then the oldest. So a job only gives way to a higher priority or to an owner with
 * fewer places, and the replicated state alone tells the next leader which jobs go on. No priority gives one
 * owner all of several places while another one waits.
 * @param isDriven whether the job runs on this peer. The state knows that only from its first checkpoint.
 * @param isStalled no job waits for the room of such a one
 */
export function queueOf(
  state: ClusterState,
  runningMaxCount: number,
  isDriven: (id: JobId) => boolean = () => false,
  isStalled: (job: JobRecord) => boolean = () => false,
): JobQueue {
  const servedMs = new Map<string | undefined, number>();
  const active = activeJobsIn(state.jobs);
  // Only among several jobs does it matter whose turn it is.
  for (const { spec, endedAtMs = 0 } of active.length > 1 ? state.jobs.values() : []) {
    servedMs.set(spec.owner, Math.max(endedAtMs, servedMs.get(spec.owner) ?? 0));
  }
  const held = active.filter((job) => {
    const taker = roomTakerOf(state, job);
    return (
      jobBefore(state, job) ??
      memberAwaitedBy(state, job) ??
      (taker && !isDriven(job.id) && !isStalled(taker))
    );
  });
  const turnCounts = new Map<string, number>();
  // The sorts are stable, so jobs of equal rank stay in the order of their submission.
  const jobs = active
    .filter((job) => !held.includes(job))
    .map((job) => ({ job, claim: isDriven(job.id) ? 0 : job.state === 'WAITING' ? 2 : 1 }))
    .sort((a, b) => a.claim - b.claim)
    .map(({ job, claim }) => {
      const { priority = 'medium', owner } = job.spec;
      const line = `${priority} ${owner ?? ''}`;
      const turn = turnCounts.get(line) ?? 0;
      turnCounts.set(line, turn + 1);
      const rank = JOB_PRIORITIES.indexOf(priority);
      return { job, rank, turn, claim, sinceMs: servedMs.get(owner) ?? 0 };
    })
    .sort(
      (a, b) => a.rank - b.rank || a.turn - b.turn || a.claim - b.claim || a.sinceMs - b.sinceMs,
    )
    .map(({ job }) => job);
  const first = jobs[0]?.spec.owner;
  const otherAt = jobs.findIndex(({ spec }) => spec.owner !== first);
  if (isPrincipal(first) && runningMaxCount > 1 && otherAt >= runningMaxCount) {
    jobs.splice(runningMaxCount - 1, 0, ...jobs.splice(otherAt, 1));
  }
  return {
    running: jobs.slice(0, runningMaxCount),
    places: new Map(
      [...jobs.slice(runningMaxCount), ...held].map(({ id }, index) => [id, index + 1]),
    ),
  };
}

/** The job of the same paths for whose end a follow-up waits. */
export function jobBefore({ jobs }: ClusterState, job: JobRecord): JobRecord | undefined {
  const line = job.follows ? lineOf(jobs, job.spec) : [];
  return line[line.indexOf(job) - 1];
}
