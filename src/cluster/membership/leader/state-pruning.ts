/**
 * Which ended jobs the leader drops from the cluster state: those that have been listed for long
 * enough, and the oldest ones when all together take too many bytes.
 *
 * It measures with the monotonic clock of the leader: a wall clock that jumps must not make the cluster
 * drop a job that has just ended. Each leader begins to count anew.
 */
import type { JobId } from '../../../base/ids.ts';
import { MIB } from '../../../base/units.ts';
import { isScheduled, type ClusterState } from '../../state/cluster-state.ts';
import { isActiveState, type JobRecord } from '../../state/records/job-record.ts';
import { jobSize } from '../../state/record-size.ts';

/** Most bytes of ended jobs. A job takes one to two KiB, and up to 64 KiB more with a list of paths. */
export const ENDED_JOBS_MAX_BYTES = 16 * MIB;
/** Above the limit a few more jobs go, so that not each job that ends needs a command. */
const ROOM_SHARE = 1 / 16;

export interface PruningLimits {
  readonly jobRetentionMs: number;
  /** Default {@link ENDED_JOBS_MAX_BYTES}. */
  readonly endedJobsMaxBytes?: number;
}

interface Ended {
  readonly job: JobRecord;
  /** Time at which this leader first saw the run as ended. */
  readonly sinceMs: number;
}

export class StatePruning {
  readonly #retentionMs: number;
  readonly #maxBytes: number;
  #jobs: ClusterState['jobs'] | undefined;
  /** In the order in which the jobs ended, as far as this leader saw it. */
  #ended: ReadonlyMap<JobId, Ended> = new Map();

  constructor({ jobRetentionMs, endedJobsMaxBytes = ENDED_JOBS_MAX_BYTES }: PruningLimits) {
    this.#retentionMs = jobRetentionMs;
    this.#maxBytes = endedJobsMaxBytes;
  }

  /** Begins to count anew, for a new leadership. */
  restart(): void {
    this.#jobs = undefined;
    this.#ended = new Map();
  }

  /** The jobs to drop now. Call it often: a job counts as ended from the first call that sees it so. */
  due(state: Pick<ClusterState, 'jobs' | 'schedules'>, nowMs: number): JobId[] {
    const { jobs } = state;
    const sizeOf = (job: JobRecord): number => (isScheduled(state, job) ? 0 : jobSize(job));
    if (jobs !== this.#jobs) this.#note(jobs, nowMs);
    const ended = [...this.#ended.values()];
    let sizeBytes = ended.reduce((sum, { job }) => sum + sizeOf(job), 0);
    const aimBytes =
      sizeBytes > this.#maxBytes ? this.#maxBytes * (1 - ROOM_SHARE) : this.#maxBytes;
    const due: JobId[] = [];
    for (const { job, sinceMs } of ended) {
      if (sizeBytes <= aimBytes && nowMs - sinceMs < this.#retentionMs) break;
      sizeBytes -= sizeOf(job);
      due.push(job.id);
    }
    return due;
  }

  #note(jobs: ClusterState['jobs'], nowMs: number): void {
    const ended = new Map<JobId, Ended>();
    for (const [id, { job, sinceMs }] of this.#ended) {
      const now = jobs.get(id);
      if (now?.run === job.run) ended.set(id, { job: now, sinceMs });
    }
    for (const job of jobs.values()) {
      if (!isActiveState(job.state) && !ended.has(job.id))
        ended.set(job.id, { job, sinceMs: nowMs });
    }
    this.#jobs = jobs;
    this.#ended = ended;
  }
}
