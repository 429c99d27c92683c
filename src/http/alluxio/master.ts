/**
 * The API of Alluxio Enterprise 3.3 to 3.5, `/api/v1/master/*`. Every HTTP method may have a JSON body,
 * and option values may be strings or typed. Alluxio never published the bodies of the answers, so they
 * are defined here.
 */
import { invalidArgument, RingloadError } from '../../base/errors.ts';
import { isUuid, jobId, type JobId } from '../../base/ids.ts';
import { canonicalLoadPath, quoted } from '../../job/spec/canonical-path.ts';
import { JOB_STATES, type JobState } from '../../job/report/job-status.ts';
import { parseJobSpec } from '../../job/spec/parse-spec.ts';
import { jsonReport } from '../../job/report/report-json.ts';
import { longReport } from '../../job/report/report.ts';
import { readOptionalJsonObject } from '../body.ts';
import type { HttpContext, HttpDeps } from '../context.ts';
import { progressObject } from './progress-object.ts';
import {
  formatOf,
  loadName,
  loadRefOf,
  rawPathOf,
  specInputOf,
  verboseOf,
  type LoadRef,
} from './load-request.ts';
import { JSON_TYPE, replyText } from '../reply.ts';
import { foreignRoute } from '../route.ts';
import type { JsonObject } from '../strict-json.ts';
import { stopAnswer, submitMessage } from './worker/load.ts';

export const MASTER_ROUTES = [
  foreignRoute('POST /api/v1/master/submit_job/load', 'load', async (ctx, deps) => {
    const body = await readOptionalJsonObject(ctx, deps);
    const spec = parseJobSpec(specInputOf(ctx.state.query, body), deps.services.limits, 'alluxio');
    const path = loadName(loadRefOf(ctx.state.query, body));
    const { jobId: id, outcome } = await ctx.state.services.jobs.submit(spec);
    return {
      success: true,
      jobId: id,
      job_id: id,
      path,
      target_path: path,
      message: submitMessage(path, id, outcome),
    };
  }),

  foreignRoute('GET /api/v1/master/progress_job/load', 'read', async (ctx, deps) => {
    const body = await readOptionalJsonObject(ctx, deps);
    const ref = jobRefOf(ctx, body);
    const status = await ctx.state.services.jobs.status(ref);
    if (status === undefined) {
      throw new RingloadError('not_found', `Load for path '${nameOf(ref)}' cannot be found.`);
    }
    const verbose = verboseOf(ctx.state.query, body, false);
    if ((formatOf(ctx.state.query, body) ?? 'TEXT') === 'TEXT') {
      replyText(ctx, 'text/plain', longReport(status, { verbose }));
    } else {
      replyText(ctx, JSON_TYPE, jsonReport(status, { verbose, processedInodes: true }));
    }
  }),

  foreignRoute('POST /api/v1/master/stop_job/load', 'load', async (ctx, deps) => {
    const ref = jobRefOf(ctx, await readOptionalJsonObject(ctx, deps));
    return stopAnswer(nameOf(ref), await ctx.state.services.jobs.stop(ref));
  }),

  foreignRoute('GET /api/v1/master/list_job', 'read', async (ctx) => {
    const { query } = ctx.state;
    const type = query.get('job-type')?.toUpperCase() ?? 'LOAD';
    if (type !== 'LOAD' && type !== 'ALL') {
      throw invalidArgument(`parameter job-type ${quoted(type)}: use LOAD`);
    }
    const state = stateOf(query.get('job-state'));
    const found = await ctx.state.services.jobs.list(
      state === undefined ? {} : { states: [state] },
    );
    return { results: found.map(progressObject) };
  }),

  foreignRoute('POST /api/v1/master/submit_job/free', 'load', async (ctx, deps) => {
    const path = await pathOf(ctx, deps);
    const { startedAtMs } = ctx.state.services.cache.submitFree({ path, evenPinned: false });
    const message = `Free '${path}' is successfully submitted.`;
    return { success: true, path, target_path: path, startedAtMs, message };
  }),

  foreignRoute('GET /api/v1/master/progress_job/free', 'read', async (ctx, deps) => {
    const path = await pathOf(ctx, deps);
    const status = await ctx.state.services.cache.freeStatus(path);
    if (!status) {
      throw new RingloadError('not_found', `Free for path '${path}' cannot be found.`);
    }
    return { ...status, jobState: status.state };
  }),

  foreignRoute('POST /api/v1/master/stop_job/free', 'load', async (ctx, deps) => {
    const path = await pathOf(ctx, deps);
    const success = ctx.state.services.cache.stopFree(path);
    const message = success
      ? `Free '${path}' is successfully stopped.`
      : `Cannot find free job for path ${path}, it might have already been stopped or finished`;
    return { success, path, message };
  }),
];

/** Identifies a job by `job_id` or by path, from the query or the body. */
function jobRefOf(ctx: HttpContext, body: JsonObject | undefined): MasterRef {
  const given = ctx.state.query.get('job_id') ?? body?.['job_id'];
  if (given === undefined || given === null || given === '') {
    return loadRefOf(ctx.state.query, body);
  }
  const id = typeof given === 'string' ? given.toLowerCase() : '';
  if (!isUuid(id)) {
    throw invalidArgument(`job_id ${quoted(id)} must be a job's id`);
  }
  return { id: jobId(id) };
}

type MasterRef = LoadRef | { readonly id: JobId };

function nameOf(ref: MasterRef): string {
  return 'id' in ref ? ref.id : loadName(ref);
}

function stateOf(text: string | undefined): JobState | undefined {
  const upper = text?.toUpperCase() ?? 'ALL';
  if (upper === 'ALL' || upper === '') return undefined;
  const state = JOB_STATES.find((known) => known === upper);
  if (state !== undefined) return state;
  throw invalidArgument(
    `parameter job-state ${quoted(upper)} is unknown: use ${JOB_STATES.join(', ')} or ALL`,
  );
}

async function pathOf(ctx: HttpContext, deps: HttpDeps): Promise<string> {
  return canonicalLoadPath(rawPathOf(ctx.state.query, await readOptionalJsonObject(ctx, deps)));
}
