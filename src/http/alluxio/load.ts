/**
 * The route `/v1/load`. Port, parameter `dialect` and HTTP method decide which dialect responds.
 *
 * In the reference dialect, submit and stop respond with `true` or `false`, and the progress report is a
 * JSON string that contains JSON. A refused submit gets an error status, never `false`.
 *
 * The worker dialect is for Alluxio's Python clients. Each operation responds with one JSON object as
 * text/plain, and with 200 even if the cluster refuses the load. An invalid request gets 400, and one
 * that the cluster cannot decide now gets 503; Alluxio drops the connection in both cases.
 */
import { invalidArgument, toRingloadError, type ErrorCode } from '../../base/errors.ts';
import { refText, type JobRef } from '../../cluster/state/records/job-record.ts';
import type { JobStatus } from '../../load/job/report/job-status.ts';
import {
  jsonReport,
  jobStateText,
  longReport,
  longReportRows,
  reportHeader,
} from '../../load/job/report/report.ts';
import { quoted } from '../../load/job/spec/canonical-path.ts';
import { parseJobSpec } from '../../load/job/spec/parse-spec.ts';
import { readOptionalJsonObject } from '../rest/body.ts';
import type { HttpContext, HttpDeps, PortRole } from '../rest/context.ts';
import { submitLoad } from './submit.ts';
import { problemOf, RefusedRequest } from '../rest/problem.ts';
import { replyJson, replyText } from '../rest/reply.ts';
import type { Route } from '../rest/route.ts';
import type { SubmitOutcome } from '../../contract/values.ts';
import type { JsonObject } from '../../contract/strict-json.ts';
import {
  formatOf,
  loadName,
  loadRefOf,
  operationOf,
  specInputOf,
  verboseOf,
  type LoadOperation,
  type ReportFormat,
} from './load-request.ts';

/** With these errors the cluster did not decide, so the response is an error status and not a refusal. */
const NO_RESPONSE: ReadonlySet<ErrorCode> = new Set([
  'no_leader',
  'not_leader',
  'peer_paused',
  'peer_unreachable',
  'deadline_exceeded',
  'internal',
]);

export function loadRoutes(port: PortRole): readonly Route[] {
  const serve = async (ctx: HttpContext, deps: HttpDeps): Promise<void> => {
    const operation = operationOf(ctx.state.query);
    if (ctx.method === 'HEAD' && operation !== 'progress') {
      ctx.set('Allow', 'GET, POST');
      throw new RefusedRequest(405, 'method_not_allowed', `HEAD does not ${operation} a load`);
    }
    const dialect = dialectOf(ctx, port, operation);
    const body = await readOptionalJsonObject(ctx, deps);
    if (dialect === 'reference') await serveReference(ctx, deps, operation, body);
    else
      replyText(
        ctx,
        'text/plain',
        JSON.stringify(await workerResponse(ctx, deps, operation, body)),
      );
  };
  return [
    { name: 'GET /v1/load', role: 'load', progressRole: 'read', handle: serve },
    { name: 'POST /v1/load', role: 'load', progressRole: 'read', handle: serve },
  ];
}

function dialectOf(
  ctx: HttpContext,
  port: PortRole,
  operation: LoadOperation,
): 'reference' | 'worker' {
  const asked = ctx.state.query.get('dialect')?.toLowerCase();
  if (port === 'worker' || asked === 'worker') return 'worker';
  if (asked === 'reference') return 'reference';
  if (asked !== undefined) {
    throw invalidArgument(`parameter dialect ${quoted(asked)} is unknown: use worker or reference`);
  }
  return ctx.method === 'GET' && operation !== 'progress' ? 'worker' : 'reference';
}

async function serveReference(
  ctx: HttpContext,
  deps: HttpDeps,
  operation: LoadOperation,
  body: JsonObject | undefined,
): Promise<void> {
  const { query, services } = ctx.state;
  if (operation === 'submit') {
    await submitLoad(
      ctx,
      parseJobSpec(specInputOf(ctx.state, body), deps.services.limits, 'alluxio'),
    );
    replyJson(ctx, true);
    return;
  }
  const ref = loadRefOf(ctx.state, body);
  if (operation === 'stop') {
    replyJson(ctx, await services.jobs.stop(ref));
    return;
  }
  const verbose = verboseOf(query, body, true);
  const format = formatOf(query, body) ?? 'JSON';
  const status = await services.jobs.status(ref);
  if (status === undefined) replyNoJob(ctx, ref);
  else if (format === 'JSON') replyJson(ctx, jsonReport(status, { verbose }));
  else replyJson(ctx, reportHeader(loadName(ref)) + longReport(status, { verbose }));
}

export function replyNoJob(ctx: HttpContext, ref: JobRef): void {
  replyJson(ctx, { status: `No job found for ${refText(ref)}` }, 404);
}

async function workerResponse(
  ctx: HttpContext,
  deps: HttpDeps,
  operation: LoadOperation,
  body: JsonObject | undefined,
): Promise<object> {
  const { query } = ctx.state;
  const ref = loadRefOf(ctx.state, body);
  const path = loadName(ref);
  switch (operation) {
    case 'submit':
      return submit(ctx, deps, path, specInputOf(ctx.state, body));
    case 'stop':
      return stopResponse(path, await ctx.state.services.jobs.stop(ref));
    case 'progress': {
      const format = formatOf(query, body) ?? 'TEXT';
      const verbose = verboseOf(query, body, false);
      const status = await ctx.state.services.jobs.status(ref);
      return progressResponse(path, status, { format, verbose });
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
    const { jobId, outcome, told } = await submitLoad(ctx, spec);
    return { success: true, jobId, path, message: submitMessage(path, jobId, outcome), ...told };
  } catch (thrown) {
    const error = toRingloadError(thrown);
    if (NO_RESPONSE.has(error.code)) throw thrown;
    const reason = problemOf(thrown, ctx.state).detail;
    const message = `Failed to submit load job ${path}: ${reason}`;
    return { success: false, jobId: 'NONE', path, message };
  }
}

/** The message of the command line and the worker dialect, with its newline. */
export function submitMessage(path: string, jobId: string, outcome: SubmitOutcome): string {
  if (outcome === 'present') return `Path '${path}' is loaded already.\n`;
  return outcome === 'created'
    ? `Load '${path}' is successfully submitted. JobId: ${jobId}\n`
    : `Load already running for path '${path}' \n`;
}

export function stopResponse(path: string, stopped: boolean): object {
  const message = stopped
    ? `Load '${path}' is successfully stopped.\n`
    : `Cannot find load job for path ${path}, it might have already been stopped or finished\n`;
  return { success: stopped, path, message };
}

function progressResponse(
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
