/**
 * The worker dialect of `/v1/load`, for Alluxio's Python clients. Each operation answers with one JSON
 * object as text/plain, and with HTTP 200 even if the cluster refuses the load. An invalid request is
 * answered with 400, and with 503 if the cluster cannot decide now; Alluxio drops the connection in both
 * cases.
 */
import { toRingloadError, type ErrorCode } from '../../../base/errors.ts';
import type { JobStatus } from '../../../job/report/job-status.ts';
import { parseJobSpec } from '../../../job/spec/parse-spec.ts';
import { jsonReport } from '../../../job/report/report-json.ts';
import {
  jobStateText,
  longReport,
  longReportRows,
  reportHeader,
} from '../../../job/report/report.ts';
import type { HttpContext, HttpDeps } from '../../context.ts';
import {
  formatOf,
  loadName,
  loadRefOf,
  specInputOf,
  verboseOf,
  type LoadOperation,
  type ReportFormat,
} from '../load-request.ts';
import { problemOf } from '../../problem.ts';
import { replyText } from '../../reply.ts';
import type { SubmitOutcome } from '../../services.ts';
import type { JsonObject } from '../../strict-json.ts';

/** With these errors the cluster did not decide, so the answer is an error status and not a refusal. */
const NO_ANSWER: ReadonlySet<ErrorCode> = new Set([
  'no_leader',
  'not_leader',
  'peer_unreachable',
  'deadline_exceeded',
  'internal',
]);

export async function serveWorkerLoad(
  ctx: HttpContext,
  deps: HttpDeps,
  request: { readonly operation: LoadOperation; readonly body: JsonObject | undefined },
): Promise<void> {
  const answer = await answerOf(ctx, deps, request);
  replyText(ctx, 'text/plain', JSON.stringify(answer));
}

async function answerOf(
  ctx: HttpContext,
  deps: HttpDeps,
  request: { readonly operation: LoadOperation; readonly body: JsonObject | undefined },
): Promise<object> {
  const { query } = ctx.state;
  const ref = loadRefOf(query, request.body);
  const path = loadName(ref);
  switch (request.operation) {
    case 'submit':
      return submit(ctx, deps, path, specInputOf(query, request.body));
    case 'stop':
      return stopAnswer(path, await ctx.state.services.jobs.stop(ref));
    case 'progress': {
      const format = formatOf(query, request.body) ?? 'TEXT';
      const verbose = verboseOf(query, request.body, false);
      const status = await ctx.state.services.jobs.status(ref);
      return progressAnswer(path, status, { format, verbose });
    }
  }
}

async function submit(
  ctx: HttpContext,
  deps: HttpDeps,
  path: string,
  input: JsonObject,
): Promise<object> {
  const spec = parseJobSpec(input, deps.services.limits, 'alluxio');
  try {
    const { jobId, outcome } = await ctx.state.services.jobs.submit(spec);
    return { success: true, jobId, path, message: submitMessage(path, jobId, outcome) };
  } catch (thrown) {
    const error = toRingloadError(thrown);
    if (NO_ANSWER.has(error.code)) throw thrown;
    const reason = problemOf(thrown, ctx.state).detail;
    const message = `Failed to submit load job ${path}: ${reason}`;
    return { success: false, jobId: 'NONE', path, message };
  }
}

/** The message of the command line and the worker dialect, with its newline. */
export function submitMessage(path: string, jobId: string, outcome: SubmitOutcome): string {
  return outcome === 'created'
    ? `Load '${path}' is successfully submitted. JobId: ${jobId}\n`
    : `Load already running for path '${path}' \n`;
}

export function stopAnswer(path: string, stopped: boolean): object {
  const message = stopped
    ? `Load '${path}' is successfully stopped.\n`
    : `Cannot find load job for path ${path}, it might have already been stopped or finished\n`;
  return { success: stopped, path, message };
}

function progressAnswer(
  path: string,
  status: JobStatus | undefined,
  options: { readonly format: ReportFormat; readonly verbose: boolean },
): object {
  if (status === undefined) {
    const message = `Load for path '${path}' cannot be found.`;
    return { jobState: 'FAILED', path, message, respProperties: {} };
  }
  const reportOptions = { verbose: options.verbose, states: 'classic' } as const;
  const report =
    options.format === 'JSON'
      ? jsonReport(status, { ...reportOptions, processedInodes: true })
      : longReport(status, reportOptions);
  return {
    jobState: jobStateText(status, 'classic'),
    path,
    message: reportHeader(path) + report,
    respProperties: Object.fromEntries(
      longReportRows(status, reportOptions).map(({ key, value }) => [key, value.trim()]),
    ),
  };
}
