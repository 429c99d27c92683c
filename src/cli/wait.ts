/**
 * Waits for a job to end, even when peers fail meanwhile.
 *
 * A change of leader or the death of the asked peer does not end the wait, because any peer can
 * respond to the next poll. The wait fails only when the whole cluster is silent for too long. The job
 * itself does not depend on the wait.
 */
import { RingloadError, toRingloadError } from '../base/errors.ts';
import { isActive, isDone, type JobStatus } from '../load/job/report/job-status.ts';
import type { RingloadClient } from '../client/client.ts';
import { pause } from '../client/peer-caller.ts';
import type { ProgressReporter } from './progress/reporter.ts';
import { markerText } from './progress/view.ts';

const POLL_FIRST_MS = 200;
const POLL_MAX_MS = 1_000;
/** The first peer gets half of it, which is longer than that peer waits for a silent leader. */
const POLL_TIMEOUT_MS = 10_000;
const LEARN_INTERVAL_MS = 15_000;
const LEARN_TIMEOUT_MS = 3_000;
/** For a short time, a follower may not know a new job yet. */
const UNKNOWN_MAX_MS = 10_000;
/** For a short time, a follower may report STOPPED although the job was resumed. */
const STALE_STOP_MAX_MS = 5_000;

export interface WaitOptions {
  readonly reporter: ProgressReporter;
  /** How long the whole cluster may be silent. */
  readonly outageMaxMs: number;
  /** Absent: no limit. */
  readonly waitMaxMs?: number | undefined;
  /** Ends the wait for a job that is still active. */
  readonly until?: ((status: JobStatus) => boolean) | undefined;
  readonly signal: AbortSignal;
}

/**
 * Resolves with the status of a job that is not active any more.
 * @throws deadline_exceeded after `waitMaxMs`; the last error of the cluster after `outageMaxMs`
 *   without a response; cancelled when the signal is aborted.
 */
export async function waitForJob(
  client: RingloadClient,
  jobId: string,
  options: WaitOptions,
): Promise<JobStatus> {
  const { reporter, signal } = options;
  const startedMs = performance.now();
  const outage = new Outage(options.outageMaxMs);
  let learnAtMs = startedMs;
  let pollMs = POLL_FIRST_MS;
  let waitMs = 0;
  let staleStopSinceMs: number | undefined;
  for (;;) {
    if (performance.now() >= learnAtMs) {
      // Not awaited: a short job may end earlier.
      void client.learnPeers({ timeoutMs: LEARN_TIMEOUT_MS, signal });
      learnAtMs = performance.now() + LEARN_INTERVAL_MS;
    }
    const askedMs = performance.now();
    const status = await poll(client, jobId, { outage, options, waitMs });
    const nowMs = performance.now();
    if (status) {
      reporter.update(status, nowMs);
      staleStopSinceMs = status.stale ? (staleStopSinceMs ?? nowMs) : undefined;
      if (isDone(status.state) || options.until?.(status)) return status;
      const isSettled = nowMs - (staleStopSinceMs ?? nowMs) >= STALE_STOP_MAX_MS || !status.stale;
      if (!isActive(status.state) && isSettled) return status;
    }
    const leftMs = startedMs + (options.waitMaxMs ?? Number.POSITIVE_INFINITY) - nowMs;
    if (leftMs <= 0) {
      const wait = status && markerText(status);
      const message = `the load has not ended within --max-wait${wait ? `, because it is ${wait}` : ''}`;
      throw new RingloadError('deadline_exceeded', message);
    }
    // The peer responds as soon as the job has ended. A peer that responded early does not wait.
    const isEarly = waitMs > 0 && nowMs - askedMs < waitMs / 2;
    waitMs = status && !isEarly ? Math.min(pollMs, leftMs) : 0;
    if (waitMs === 0) await pause(Math.min(pollMs, leftMs), signal);
    pollMs = Math.min(POLL_MAX_MS, pollMs * 1.2);
  }
}

interface PollState {
  readonly outage: Outage;
  readonly options: WaitOptions;
  /** How long the peer may wait for the end of the job before it responds. */
  readonly waitMs: number;
}

/** Asks for the status once; undefined when there is no useful response. */
async function poll(
  client: RingloadClient,
  jobId: string,
  { outage, options, waitMs }: PollState,
): Promise<JobStatus | undefined> {
  try {
    const status = await client.job(jobId, {
      timeoutMs: POLL_TIMEOUT_MS,
      waitMs,
      signal: options.signal,
    });
    outage.end();
    return status;
  } catch (thrown) {
    const nowMs = performance.now();
    outage.record(toRingloadError(thrown), nowMs);
    options.reporter.outage('waiting for the cluster', nowMs);
    return undefined;
  }
}

/** Measures how long the cluster has not responded, and ends the wait when it is too long. */
export class Outage {
  readonly #maxMs: number;
  #sinceMs: number | undefined;

  constructor(maxMs: number) {
    this.#maxMs = maxMs;
  }

  end(): void {
    this.#sinceMs = undefined;
  }

  /** @throws `error` itself when waiting cannot help, or when the outage has lasted too long. */
  record(error: RingloadError, nowMs: number): void {
    const isUnknown = error.code === 'not_found';
    if (!error.retryable && !isUnknown) throw error;
    this.#sinceMs ??= nowMs;
    const maxMs = isUnknown ? Math.min(this.#maxMs, UNKNOWN_MAX_MS) : this.#maxMs;
    if (nowMs - this.#sinceMs >= maxMs) throw error;
  }
}
