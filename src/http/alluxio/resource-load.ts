/**
 * The API of Alluxio Enterprise 3.6 and later: POST, GET and DELETE of `/api/v1/load`. A second load of a
 * running path is answered with 409 and the id of the first load.
 *
 * A load without an alias has its id as alias. Options that are not supported are refused, never ignored.
 */
import { invalidArgument } from '../../base/errors.ts';
import { isUuid, jobId, type JobId } from '../../base/ids.ts';
import { jobPathOf, quoted } from '../../job/spec/canonical-path.ts';
import { refText } from '../../cluster/job-identity.ts';
import type { JobStatus } from '../../job/report/job-status.ts';
import { parseJobSpec } from '../../job/spec/parse-spec.ts';
import { readOptionalJsonObject } from '../body.ts';
import type { HttpContext } from '../context.ts';
import { pathsRefOf, loadPathOf } from './load-request.ts';
import { progressObject } from './progress-object.ts';
import { clientGone, replyJson } from '../reply.ts';
import { foreignRoute } from '../route.ts';
import type { Query } from '../query.ts';
import type { JobRef } from '../services.ts';
import { isJsonObject, type JsonObject } from '../strict-json.ts';

/** With `options.sync` the answer comes when the load has ended, or after this time. */
const SYNC_MAX_MS = 7 * 24 * 3_600_000;

export const RESOURCE_ROUTES = [
  foreignRoute('POST /api/v1/load', 'load', async (ctx, deps) => {
    const body = await readOptionalJsonObject(ctx, deps);
    if (body === undefined) throw invalidArgument('request body must be a JSON object');
    const spec = parseJobSpec(specInputOf(body), deps.services.limits, 'alluxio');
    const isSync = isTrue(optionsOf(body)['sync']);
    const { jobId: id, outcome } = await ctx.state.services.jobs.submit(spec);
    if (isSync) await deps.services.waits.untilEnded(id, SYNC_MAX_MS, clientGone(ctx.res));
    replyJson(ctx, { id, alias: spec.alias ?? id }, outcome === 'already-running' ? 409 : 200);
  }),

  foreignRoute('GET /api/v1/load', 'read', async (ctx, deps) => {
    const ref = jobRefOf(ctx, await readOptionalJsonObject(ctx, deps));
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
    const ref = jobRefOf(ctx, await readOptionalJsonObject(ctx, deps));
    if (ref === undefined) throw invalidArgument('id, alias, index or path is missing');
    if (await ctx.state.services.jobs.stop(ref)) replyJson(ctx, { success: true });
    else replyNoJob(ctx, ref);
  }),
];

function optionsOf(body: JsonObject): JsonObject {
  return isJsonObject(body['options']) ? body['options'] : {};
}

const isTrue = (value: unknown): boolean => value === true || value === 'true';

function specInputOf(body: JsonObject): JsonObject {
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
  const paths = given?.map((path: unknown) => (typeof path === 'string' ? loadPathOf(path) : path));
  return { ...options, alias: body['alias'], index, paths };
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
function jobRefOf(ctx: HttpContext, body: JsonObject | undefined): JobRef | undefined {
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
    return { index: jobPathOf(loadPathOf(index)) };
  }
  const path = query.get('path') ?? body?.['path'];
  if (path !== undefined) return pathsRefOf([path]);
  const paths = body?.['paths'];
  if (paths === undefined) return undefined;
  if (!Array.isArray(paths)) throw invalidArgument('paths must be an array of paths');
  return pathsRefOf(paths);
}

function idOf(given: unknown): JobId {
  const text = typeof given === 'string' ? given.toLowerCase() : '';
  if (!isUuid(text)) throw invalidArgument(`id ${quoted(text)} must be a job's id`);
  return jobId(text);
}

function replyNoJob(ctx: HttpContext, ref: JobRef): void {
  replyJson(ctx, { status: `No job found for ${refText(ref)}` }, 404);
}
