/** Waits for the end of a job, and turns it into a report and an exit code. */
import { cited, shell } from '../../../base/text/shell.ts';
import {
  ERROR_TABLE,
  RingloadError,
  toRingloadError,
  type ErrorCode,
} from '../../../base/errors.ts';
import type { RingloadClient } from '../../../client/client.ts';
import type { SubmitAnswer } from '../../../client/responses.ts';
import type { JobStatus } from '../../../load/job/report/job-status.ts';
import type { CliContext } from '../../context.ts';
import { ProgressReporter } from '../../progress/reporter.ts';
import { formatCount, plural, printable } from '../../text/format.ts';
import { jobReportLines } from '../../text/job-report.ts';
import { failureSummaryLines, loadSummaryLines } from '../../text/load-summary.ts';
import { waitForJob, type WaitOptions } from '../../wait.ts';
import { ALL_FAILED } from '../../../load/job/report/import-failures.ts';

export const OUTCOME_WORDS: Readonly<Record<SubmitAnswer['outcome'], string>> = {
  created: 'loading',
  'already-running': 'already loading',
  resumed: 'resuming',
  present: 'the cluster has',
};

/** What a wait needs of the running command. */
export type WaitContext = Pick<CliContext, 'terminal' | 'interrupt' | 'outageMaxMs' | 'peerFlag'>;

interface FollowOptions extends Pick<WaitOptions, 'until'> {
  readonly waitMaxMs?: number | undefined;
  /** The command has met the job, which may be another's, so it does not advise to stop it. */
  readonly isJoined?: boolean;
  /** Warnings that were printed already. */
  readonly said?: readonly string[] | undefined;
}

interface ReportOptions extends FollowOptions {
  /** What a terminal gets. Anything else always gets the report with its details. Default: `details`. */
  readonly form?: 'summary' | 'report' | 'details';
}

/** Whether the job that serves a request was there before it. */
export function hasJoined({ outcome, followUpJobId }: SubmitAnswer): boolean {
  return outcome === 'already-running' && followUpJobId === undefined;
}

/**
 * Shows progress until the job has ended, then prints the final report.
 * @returns the exit code, see {@link jobExitCode}
 */
export async function waitAndReport(
  context: CliContext,
  client: RingloadClient,
  jobId: string,
  { form = 'details', ...options }: ReportOptions = {},
): Promise<number> {
  const status = await follow(context, client, jobId, options);
  const exitCode = jobExitCode(status);
  const { terminal, peerFlag } = context;
  const shown = terminal.isStdoutScreen && !context.json ? form : 'details';
  const summary =
    shown === 'summary' &&
    (exitCode === 0
      ? await loadSummaryLines(status, client, peerFlag)
      : failureSummaryLines(status, peerFlag));
  await context.print(status, () => summary || jobReportLines(status, shown === 'details'));
  // Without --quiet the report is enough.
  if (exitCode !== 0 && context.terminal.quiet) {
    context.terminal.error(`ringload: ${failureLine(status)}`);
  }
  return exitCode;
}

/** Shows progress until the job has ended. */
export async function follow(
  context: WaitContext,
  client: RingloadClient,
  jobId: string,
  { waitMaxMs, said, until, isJoined = false }: FollowOptions,
): Promise<JobStatus> {
  const reporter = new ProgressReporter(context.terminal, said);
  try {
    return await waitForJob(client, jobId, {
      reporter,
      outageMaxMs: context.outageMaxMs(),
      waitMaxMs,
      until,
      signal: context.interrupt(),
    });
  } catch (thrown) {
    const stop = isJoined
      ? ''
      : `, stop it with ${cited(shell`ringload job stop ${jobId}` + context.peerFlag)}`;
    const hint = `The load continues; see it with ${cited(shell`ringload job status ${jobId}` + context.peerFlag)}${stop}`;
    throw new WaitEnded(toRingloadError(thrown), hint);
  } finally {
    reporter.clear();
  }
}

/** The wait ended before the job. The message tells the user how to see or stop the job. */
export class WaitEnded extends RingloadError {
  constructor(error: RingloadError, hint: string) {
    super(error.code, `${error.message}. ${hint}`, { details: error.details, cause: error });
  }
}

const FAILURE_EXIT_CODE = 1;

/**
 * 0 after SUCCEEDED. After FAILED the exit code of the one cause that the job or all its failed
 * files have, see `docs/reference/errors.md`. Else 1.
 */
export function jobExitCode(status: JobStatus): number {
  if (status.state === 'SUCCEEDED') return 0;
  const cause = status.state === 'FAILED' ? commonCause(status) : undefined;
  return cause === undefined ? FAILURE_EXIT_CODE : ERROR_TABLE[cause].exitCode;
}

/** Why the job did not succeed, in one line. */
export function failureLine(status: JobStatus): string {
  const { id, state, failure, counters, failedFiles } = status;
  const [first] = failedFiles;
  const reasons = [
    failure &&
      !(first && failure.code === 'partially_failed') &&
      `${failure.code}: ${failure.message}`,
    first &&
      `${plural(counters.failedFiles, 'file', 'files')} of ${formatCount(counters.listedFiles)} failed, for example ${first.path}: ${first.code}: ${first.message}`,
  ].filter((reason) => typeof reason === 'string');
  return `job ${id} is ${state}${reasons.length > 0 ? `: ${printable(reasons.join('; '))}` : ''}`;
}

/** For an import. The list of its files follows, which has their causes. */
export function importFailureLine(status: JobStatus): string {
  const { id, state, failure, counters, failedFiles } = status;
  if (failure?.code !== 'partially_failed' || failedFiles.length === 0) return failureLine(status);
  const counted = `${plural(counters.failedFiles, 'file')} of ${formatCount(counters.listedFiles)} failed`;
  return `job ${id} is ${state}: ${failure.message === ALL_FAILED.message ? failure.message : counted}`;
}

export function commonCause({ failure, failedFiles, counters }: JobStatus): ErrorCode | undefined {
  if (failure?.code !== 'partially_failed') return failure?.code;
  const [first] = failedFiles;
  // A status has the newest failures only. The causes of the others are unknown.
  const isComplete = failedFiles.length >= counters.failedFiles;
  return isComplete && failedFiles.every(({ code }) => code === first?.code)
    ? first?.code
    : undefined;
}
