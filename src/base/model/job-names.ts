/** The names of training jobs, and how long such a job may be away. */
const DAY_MS = 86_400_000;

/** The hold of a named job ends so long after its last sign of life. */
export const RESUME_MS = { min: 1000, default: 7 * DAY_MS, max: 365 * DAY_MS };

export const JOB_NAME_RULE = 'must be a name of 1 to 200 characters, without control characters';

export function isJobName(text: string): boolean {
  return /^\P{Cc}{1,200}$/u.test(text);
}

/** Whether a start gets the job's snapshot, and no new one. */
export function isBinding(
  job: { readonly state: string; readonly batch?: string },
  batch?: string,
): boolean {
  if (job.state === 'succeeded') return batch !== undefined && job.batch === batch;
  return job.state !== 'rolledBack';
}
