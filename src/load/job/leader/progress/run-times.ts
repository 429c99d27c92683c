/**
 * Measures how long runs take. Uses the monotonic clock of this peer, because wall clocks jump.
 * Every peer measures all active runs. The leader commits its figure with each checkpoint. The next
 * leader continues from that figure and adds the time that passed on its own clock, so time without
 * a leader counts, too. Time since the last checkpoint is lost only if all peers end at once.
 *
 * Invariant: while this peer lives and the run is active, the figure never gets smaller.
 */
import type { Clock } from '../../../../base/clock.ts';
import type { JobId } from '../../../../base/ids.ts';
import type { ClusterState } from '../../../../cluster/state/cluster-state.ts';
import type { Command } from '../../../../cluster/state/commands.ts';
import {
  activeJobsIn,
  isActiveState,
  runElapsedOf,
  type JobRecord,
} from '../../../../cluster/state/records/job-record.ts';

interface Mark {
  readonly record: JobRecord;
  /** Time that the run had taken when the monotonic clock was at `atMs`. */
  readonly elapsedMs: number;
  readonly atMs: number;
}

export class RunTimes {
  readonly #clock: Pick<Clock, 'nowMs'>;
  readonly #marks = new Map<JobId, Mark>();
  #jobs: ClusterState['jobs'] | undefined;

  constructor(clock: Pick<Clock, 'nowMs'>) {
    this.#clock = clock;
  }

  /** Must be called after every change of the replicated state. */
  follow({ jobs }: ClusterState): void {
    if (jobs === this.#jobs) return;
    this.#jobs = jobs;
    for (const id of this.#marks.keys()) {
      const job = jobs.get(id);
      if (!job || !isActiveState(job.state)) this.#marks.delete(id);
    }
    for (const job of activeJobsIn(jobs))
      if (this.#marks.get(job.id)?.record !== job) this.#mark(job);
  }

  /** Time of all runs of the job, in whole milliseconds. */
  elapsedOf(job: JobRecord): number {
    return job.elapsedBeforeMs + this.#runOf(job);
  }

  /** The command to commit, with the time that the run has taken. */
  timed(command: Command): Command {
    switch (command.kind) {
      case 'job.checkpoint':
      case 'job.finish':
      case 'job.yield':
      case 'job.stop': {
        const job = this.#jobs?.get(command.jobId);
        return job ? { ...command, elapsedMs: this.#runOf(job) } : command;
      }
      default:
        return command;
    }
  }

  #runOf(job: JobRecord): number {
    const mark = this.#marks.get(job.id);
    if (!mark || mark.record.run !== job.run) return runElapsedOf(job);
    return Math.round(mark.elapsedMs + this.#clock.nowMs() - mark.atMs);
  }

  #mark(record: JobRecord): void {
    const atMs = this.#clock.nowMs();
    const before = this.#marks.get(record.id);
    const knownMs = before?.record.run === record.run ? before.elapsedMs + atMs - before.atMs : 0;
    const elapsedMs = Math.max(knownMs, record.runElapsedMs ?? 0);
    this.#marks.set(record.id, { record, elapsedMs, atMs });
  }
}
