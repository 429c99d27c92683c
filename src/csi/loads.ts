/**
 * Makes a pod wait for its load. Kubelet gives a call two minutes and then repeats it, so a call waits as
 * long as it may and then fails with the progress. The job of each target is remembered between calls. A
 * new driver submits once more, which follows a job that still runs.
 */
import { setTimeout as delay } from 'node:timers/promises';
import { RingloadError, toRingloadError } from '../base/errors.ts';
import { formatSize } from '../base/units.ts';
import { isActive, type JobStatus } from '../load/job/report/job-status.ts';
import { ASK_MIN_MS, submit, type LoadCall } from './submit.ts';
import type { SubmitAnswer } from '../client/responses.ts';

const PROGRESS_MS = 15_000;
/** The cause of a failure may have passed by then. */
const RESUBMIT_MS = 5 * 60_000;
/** Kubelet does not unpublish a volume whose last call has failed for good. */
const FORGET_MS = 60 * 60_000;

interface Wait {
  readonly path: string;
  jobId: string;
  /** Undefined: the job has ended since, so it may run for another request. */
  answer: SubmitAnswer | undefined;
  askedAtMs: number;
  failedAtMs?: number;
}

export class Loads {
  readonly #waits = new Map<string, Wait>();

  /** Resolves when the path is loaded. @throws a retryable error with the progress, or why the load has failed */
  async wait(call: LoadCall): Promise<void> {
    const { target, untilMs, report } = call;
    for (const [other, { askedAtMs }] of this.#waits) {
      if (performance.now() - askedAtMs > FORGET_MS) this.forget(other);
    }
    for (let waitMs = 0; ; waitMs = Math.min(PROGRESS_MS, untilMs - performance.now())) {
      const wait = await this.#waitOf(call);
      if (!wait) return;
      const job = await this.#job(call, wait, waitMs);
      if (await this.#isLoaded(call, job)) {
        const message = job ? progressOf('loaded', job) : `loaded ${call.load.path}`;
        report({ type: 'Normal', reason: 'Loaded', message });
        return;
      }
      if (job && (await canDoWithoutStore(call, job))) {
        const message = `the store does not respond, so the pod starts on what the cluster has of ${call.load.path}`;
        report({ type: 'Warning', reason: 'LoadWarning', message });
        return;
      }
      if (!job || job.state === 'SUCCEEDED') this.forget(target);
      else if (!isActive(job.state)) {
        const message = failureOf(job);
        report({ type: 'Warning', reason: 'LoadFailed', message });
        throw new RingloadError('partially_failed', message);
      }
      const message = job ? await this.#progress(call, job) : `loading ${call.load.path}`;
      report({ type: 'Normal', reason: 'Loading', message });
      if (performance.now() + ASK_MIN_MS >= untilMs) {
        throw new RingloadError('deadline_exceeded', message);
      }
      await delay(ASK_MIN_MS);
    }
  }

  forget(target: string): void {
    this.#waits.delete(target);
  }

  /** While a follow-up waits, the progress is that of the job before it. */
  async #progress({ target, client }: LoadCall, job: JobStatus): Promise<string> {
    const answer = this.#waits.get(target)?.answer;
    const isBehind = job.state === 'WAITING' && answer?.followUpJobId === job.id;
    const first = isBehind ? await client.job(answer.jobId).catch(() => undefined) : undefined;
    return first && isActive(first.state)
      ? `${progressOf('loading', first)}, and then job ${job.id}`
      : progressOf('loading', job);
  }

  /**
   * Without a follow-up, the job may be one that loads less. The record of the path tells, and
   * outlives the job. Where there is none, as for a snapshot, the answer to the submit does.
   */
  async #isLoaded({ target, load, client }: LoadCall, job?: JobStatus): Promise<boolean> {
    if (job && job.state !== 'SUCCEEDED') return false;
    const { jobId, answer } = this.#waits.get(target) ?? {};
    const record = (await client.loadsOf(load.path)).find((each) => each.jobId === jobId);
    return record?.isWhole ?? (!!job && !!answer && (!!answer.followUpJobId || !answer.shortfall));
  }

  /** Undefined: the cluster has the path. */
  async #waitOf(call: LoadCall): Promise<Wait | undefined> {
    const { path } = call.load;
    const known = this.#waits.get(call.target);
    if (known?.path === path) return known;
    const answer = await submit(call);
    return answer && { path, jobId: answer.followUpJobId ?? answer.jobId, answer, askedAtMs: 0 };
  }

  /** Undefined: the job has left the list, or has failed long ago. */
  async #job(
    { target, load: { path }, client }: LoadCall,
    wait: Wait,
    waitMs: number,
  ): Promise<JobStatus | undefined> {
    wait.askedAtMs = performance.now();
    this.#waits.set(target, wait);
    try {
      let job = await client.job(wait.jobId, { waitMs: Math.min(waitMs, PROGRESS_MS) });
      if (job.state === 'FAILED' || job.state === 'STOPPED') wait.answer = undefined;
      // Somebody may have loaded the path since.
      if (!isActive(job.state) && job.state !== 'SUCCEEDED') job = await client.jobOf({ path });
      wait.jobId = job.id;
      if (job.state !== 'FAILED') {
        delete wait.failedAtMs;
        return job;
      }
      wait.failedAtMs ??= performance.now();
      return performance.now() - wait.failedAtMs < RESUBMIT_MS ? job : undefined;
    } catch (thrown) {
      if (toRingloadError(thrown).code === 'not_found') return undefined;
      throw thrown;
    }
  }
}

/** An earlier load has to have brought all files. */
async function canDoWithoutStore({ load, client }: LoadCall, job: JobStatus): Promise<boolean> {
  const isAway = ['ufs_unavailable', 'deadline_exceeded'].includes(job.failure?.code ?? '');
  if (!isAway && !job.storeFails) return false;
  const loads = await client.loadsOf(load.path);
  return loads.some(({ isWhole, pathState }) => isWhole && pathState !== 'short');
}

function progressOf(verb: string, job: JobStatus): string {
  const { counters: n, spec, id, queuePlace, listingDone, warning } = job;
  const files = `${n.loadedFiles + n.skippedFiles} of ${n.listedFiles} files`;
  const bytes = `${formatSize(n.loadedBytes + n.skippedBytes)} of ${formatSize(n.listedBytes)}`;
  const state =
    queuePlace === undefined
      ? `${files}, ${bytes}${listingDone ? '' : ', still listing'}`
      : `at position ${queuePlace} of the queue`;
  return `${verb} ${spec.path}: ${state}${warning ? `; ${warning}` : ''} (job ${id})`;
}

function failureOf({ state, spec, id, failure, failedFiles: [file] }: JobStatus): string {
  if (state === 'STOPPED') {
    return `the load of ${spec.path} was stopped: ringload load resumes it (job ${id})`;
  }
  const reasons = [failure?.message, file && `${file.path}: ${file.message}`].filter(Boolean);
  return `the load of ${spec.path} has failed: ${reasons.join('; ')} (job ${id})`;
}
