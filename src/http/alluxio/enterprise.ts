/**
 * The APIs of Alluxio Enterprise: `/api/v1/master/*` of 3.3 to 3.5, and `/api/v1/load` of 3.6 and later.
 * Every HTTP method may have a JSON body, and option values may be strings or typed.
 */
import { bytesOfAllCopies, jsonReport, longReport } from '../../load/job/report/report.ts';
import { invalidArgument, RingloadError } from '../../base/errors.ts';
import { isUuid, jobId, type JobId } from '../../base/ids.ts';
import type { JobRef } from '../../cluster/state/records/job-record.ts';
import { JOB_STATES, type JobState, type JobStatus } from '../../load/job/report/job-status.ts';
import { canonicalLoadPath, jobPathOf, quoted } from '../../load/job/spec/canonical-path.ts';
import { parseJobSpec } from '../../load/job/spec/parse-spec.ts';
import { readOptionalJsonObject } from '../rest/body.ts';
import type { HttpContext, HttpDeps } from '../rest/context.ts';
import type { Query } from '../rest/query.ts';
import { clientGone, JSON_TYPE, replyJson, replyText } from '../rest/reply.ts';
import { foreignRoute } from '../rest/route.ts';
import type { JsonObject } from '../../contract/strict-json.ts';
import {
  formatOf,
  loadName,
  loadPathOf,
  loadRefOf,
  optionsOf,
  pathsRefOf,
  pathsWithoutPrefix,
  rawPathOf,
  specInputOf,
  verboseOf,
  type LoadRef,
} from './load-request.ts';
import { replyNoJob, stopResponse, submitMessage } from './load.ts';
import { submitLoad } from './submit.ts';
import { requireLoad, requireUse } from '../../read/rights/principal.ts';
import { freeAs } from '../rest/access/caller-frees.ts';

/** Alluxio never published the bodies of these responses, so they are defined here. */
export const MASTER_ROUTES = [
  foreignRoute('POST /api/v1/master/submit_job/load', 'load', async (ctx, deps) => {
    const body = await readOptionalJsonObject(ctx, deps);
    const spec = parseJobSpec(specInputOf(ctx.state, body), deps.services.limits, 'alluxio');
    const path = loadName(loadRefOf(ctx.state, body));
    const { jobId: id, outcome, told } = await submitLoad(ctx, spec);
    return {
      success: true,
      jobId: id,
      job_id: id,
      path,
      target_path: path,
      message: submitMessage(path, id, outcome),
      ...told,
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
    return stopResponse(nameOf(ref), await ctx.state.services.jobs.stop(ref));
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
    const { startedAtMs } = freeAs(ctx.state.use, deps.services, { path }, (request, attempt) =>
      deps.services.cache.submitFree(request, attempt),
    );
    const message = `Free '${path}' is successfully submitted.`;
    return { success: true, path, target_path: path, startedAtMs, message };
  }),

  foreignRoute('GET /api/v1/master/progress_job/free', 'read', async (ctx, deps) => {
    const path = await pathOf(ctx, deps);
    const status = await deps.services.cache.freeStatus(path);
    if (!status) {
      throw new RingloadError('not_found', `Free for path '${path}' cannot be found.`);
    }
    return { ...status, jobState: status.state };
  }),

  foreignRoute('POST /api/v1/master/stop_job/free', 'load', async (ctx, deps) => {
    const path = await pathOf(ctx, deps);
    requireLoad(ctx.state.use.caller, path);
    const success = deps.services.cache.stopFree(path);
    if (success) ctx.state.use.note({ action: 'stop', subject: path, details: 'free' });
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
    return loadRefOf(ctx.state, body);
  }
  return { id: idOf(given, 'job_id') };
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

/** @throws forbidden for a path of others */
async function pathOf(ctx: HttpContext, deps: HttpDeps): Promise<string> {
  const path = canonicalLoadPath(rawPathOf(ctx.state, await readOptionalJsonObject(ctx, deps)));
  requireUse(ctx.state.use.caller, path);
  return path;
}

/** With `options.sync` the response comes when the load has ended, or after this time. */
const SYNC_MAX_MS = 7 * 24 * 3_600_000;

/**
 * A second load of a running path gets 409 and the id of the first load. A load without an alias has its
 * id as alias. Options that are not supported are refused, never ignored.
 */
export const RESOURCE_ROUTES = [
  foreignRoute('POST /api/v1/load', 'load', async (ctx, deps) => {
    const body = await readOptionalJsonObject(ctx, deps);
    if (body === undefined) throw invalidArgument('request body must be a JSON object');
    const spec = parseJobSpec(resourceSpecOf(ctx, body), deps.services.limits, 'alluxio');
    const isSync = isTrue(optionsOf(body)['sync']);
    const { jobId: id, outcome, told } = await submitLoad(ctx, spec);
    if (isSync && outcome !== 'present')
      await deps.services.waits.untilEnded(id, SYNC_MAX_MS, clientGone(ctx.res));
    replyJson(
      ctx,
      { id, alias: spec.alias ?? id, ...told },
      outcome === 'already-running' ? 409 : 200,
    );
  }),

  foreignRoute('GET /api/v1/load', 'read', async (ctx, deps) => {
    const ref = resourceRefOf(ctx, await readOptionalJsonObject(ctx, deps));
    if (ref === undefined) {
      const page = pageOf(await ctx.state.services.jobs.list({}), ctx.state.query);
      replyJson(ctx, { ...page, results: page.results.map(progressObject) });
      return;
    }
    const status = await ctx.state.services.jobs.status(ref);
    if (status === undefined) replyNoJob(ctx, ref);
    else replyJson(ctx, progressObject(status));
  }),

  foreignRoute('DELETE /api/v1/load', 'load', async (ctx, deps) => {
    const ref = resourceRefOf(ctx, await readOptionalJsonObject(ctx, deps));
    if (ref === undefined) throw invalidArgument('id, alias, index or path is missing');
    if (await ctx.state.services.jobs.stop(ref)) replyJson(ctx, { success: true });
    else replyNoJob(ctx, ref);
  }),
];

const isTrue = (value: unknown): boolean => value === true || value === 'true';

function resourceSpecOf(ctx: HttpContext, body: JsonObject): JsonObject {
  const options = optionsOf(body);
  const policy = options['loadPolicy'] ?? 'IF_CHANGED';
  if (policy !== 'IF_CHANGED') {
    throw invalidArgument(
      `options.loadPolicy ${quoted(JSON.stringify(policy))} must be IF_CHANGED`,
    );
  }
  const index = body['index'] ?? body['indexFile'];
  const given = body['paths'] ?? (body['path'] === undefined ? undefined : [body['path']]);
  if (given !== undefined && index !== undefined) {
    throw invalidArgument('paths and index are both given: name one of them');
  }
  if (given === undefined && index === undefined)
    throw invalidArgument('paths or index is missing');
  if (given !== undefined && !Array.isArray(given))
    throw invalidArgument('paths must be an array of paths');
  return { ...options, alias: body['alias'], index, paths: pathsWithoutPrefix(ctx.state, given) };
}

/** One page of the jobs, newest first. `lastKey` is the id of the last job of the previous page. */
function pageOf(
  all: readonly JobStatus[],
  query: Query,
): { readonly results: readonly JobStatus[]; readonly lastKey?: string } {
  const countText = query.get('count');
  const count =
    countText === undefined || /^\d{1,6}$/.test(countText) ? Number(countText ?? Infinity) : 0;
  if (count < 1)
    throw invalidArgument(`count ${quoted(countText ?? '')} must be a whole number from 1 on`);
  const lastKey = query.get('lastKey')?.toLowerCase();
  const at = lastKey === undefined ? -1 : all.findIndex(({ id }) => id === lastKey);
  if (lastKey !== undefined && at < 0)
    throw invalidArgument(`lastKey ${quoted(lastKey)} is not the id of a job in the list`);
  const results = all.slice(at + 1, at + 1 + count);
  const last = results.at(-1);
  return at + 1 + count < all.length && last ? { results, lastKey: last.id } : { results };
}

/** Identifies a job from the query, else from the body. Undefined if neither names one. */
function resourceRefOf(ctx: HttpContext, body: JsonObject | undefined): JobRef | undefined {
  const { query } = ctx.state;
  const id = query.get('id') ?? body?.['id'];
  if (id !== undefined) return { id: idOf(id) };
  const alias = query.get('alias') ?? body?.['alias'];
  if (alias !== undefined) {
    if (typeof alias !== 'string' || alias === '') throw invalidArgument('alias must be text');
    return isUuid(alias.toLowerCase()) ? { id: idOf(alias) } : { alias };
  }
  const index = query.get('index') ?? body?.['index'] ?? body?.['indexFile'];
  if (index !== undefined) {
    if (typeof index !== 'string') throw invalidArgument('index must be a path');
    return { index: jobPathOf(loadPathOf(ctx.state, index)) };
  }
  const path = query.get('path') ?? body?.['path'];
  if (path !== undefined) return pathsRefOf(ctx.state, [path]);
  const paths = body?.['paths'];
  if (paths === undefined) return undefined;
  if (!Array.isArray(paths)) throw invalidArgument('paths must be an array of paths');
  return pathsRefOf(ctx.state, paths);
}

function idOf(given: unknown, name = 'id'): JobId {
  const text = typeof given === 'string' ? given.toLowerCase() : '';
  if (!isUuid(text)) throw invalidArgument(`${name} ${quoted(text)} must be a job's id`);
  return jobId(text);
}

/** The progress object of Alluxio Enterprise 3.6. Empty members are omitted. */
function progressObject(status: JobStatus): object {
  const { spec, counters } = status;
  return {
    id: status.id,
    startTime: new Date(status.createdAtMs).toISOString().replace('Z', '+00:00'),
    state: status.state,
    ...(status.failure === undefined ? {} : { errorMessage: status.failure }),
    ...(status.failedFilesSavedTo === undefined
      ? {}
      : { failedFileListPath: status.failedFilesSavedTo }),
    ...(spec.index === undefined ? { paths: spec.paths ?? [spec.path] } : { index: spec.path }),
    ...(spec.alias === undefined ? {} : { alias: spec.alias }),
    skipIfExists: spec.skipIfExists,
    loadMetadataOnly: spec.metadataOnly,
    verify: spec.verify,
    ...(spec.bandwidthBps === undefined ? {} : { bandwidth: spec.bandwidthBps }),
    timeElapsedMilliseconds: Math.floor(status.elapsedMs),
    loadedBytes: counters.replicaBytes,
    skippedBytes: counters.skippedBytes,
    ...(status.listingDone ? { totalBytes: bytesOfAllCopies(status) } : {}),
    loadedNonEmptyFiles: counters.replicaFiles,
    failedFiles: counters.failedFiles,
    scannedFiles: counters.listedFiles,
  };
}
