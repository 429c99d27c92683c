/** Routes for load jobs: `/v1/jobs`, `/v1/loads`, `/v1/plan`. */
import * as z from 'zod';
import { bareDurationWarnings } from '../../../base/text/bare-durations.ts';
import { invalidArgument, RingloadError } from '../../../base/errors.ts';
import { isUuid, jobId, type JobId } from '../../../base/ids.ts';
import { parseDurationMs } from '../../../base/units.ts';
import { isMeant, refText, type JobRef } from '../../../cluster/state/records/job-record.ts';
import { isActive, JOB_STATES, type JobState } from '../../../load/job/report/job-status.ts';
import { jobPathOf, quoted } from '../../../load/job/spec/canonical-path.ts';
import { parseJobSpec } from '../../../load/job/spec/parse-spec.ts';
import { JOB_LIMITS, type JobSpec } from '../../../load/job/spec/spec.ts';
import { loadRefOf } from '../../alluxio/load-request.ts';
import type { HttpContext, HttpDeps } from '../context.ts';
import { Query } from '../query.ts';
import { clientGone } from '../reply.ts';
import { boolean, json, lines, route, type Route, type Call } from '../route.ts';
import * as schemas from '../../../contract/schemas/jobs.ts';
import type { JsonObject } from '../../../contract/strict-json.ts';
import { mayUse, textFor } from '../../../read/rights/principal.ts';
import { requireRole } from '../access/guard.ts';
import type { Use } from '../access/use.ts';
import { failuresFor, mayLoad, shownSpec, specFor } from '../access/caller-jobs.ts';
import { jobRequest } from '../../../load/job/spec/spec-fields.ts';
import {
  lockPlanEvent,
  type LoadPlan,
  type PlannedEviction,
} from '../../../load/job/report/load-plan.ts';

/** Proxies often cut a connection that is silent for longer. */
const WAIT_MAX_MS = 5 * 60_000;
/** Many proxies and clients give up after a minute without a response. */
const WITHIN_DEFAULT_MS = 30_000;

const id = z.string().transform(idOf).describe('a UUID');
const jobPath = z.string().transform((text) => jobPathOf(text));
const duration = z.string().transform((text) => parseDurationMs(text));
const spec = {
  schema: jobRequest.schema,
  parse: (body: JsonObject, deps: HttpDeps) => parseJobSpec(body, deps.services.limits),
};
const accepted = { 202: json(schemas.jobAccepted, 'committed; Location names the job') };

export const JOB_ROUTES = [
  route('POST /v1/jobs', {
    right: { role: 'read', paths: 'own' },
    change: 'keyed',
    summary:
      'Load paths, or the files that an index file lists. If an active job loads the same, return it. It needs the role load, unless `ifMissing` or `from` finds nothing to load',
    body: {
      ...spec,
      parse: (body: JsonObject, deps: HttpDeps) => ({
        asked: spec.parse(body, deps),
        ofUnits: bareDurationWarnings({ keep: body['keep'] }),
      }),
    },
    output: accepted,
    run: async ({ body: { asked, ofUnits } }, { services, ctx }) => {
      if (!asked.ifMissing && (!asked.from || asked.from.mayPublish)) requireRole(ctx, 'load');
      const answer = await services.jobs.submit(asked);
      const warnings = [...ofUnits, ...(answer.warnings ?? [])];
      return located(ctx, { ...answer, ...(warnings.length > 0 && { warnings }) });
    },
  }),

  route('GET /v1/jobs', {
    right: { role: 'read', paths: 'own' },
    summary: 'List jobs',
    input: {
      state: z.string().transform(statesOf).optional().describe('states, separated by commas'),
      path: z.string().optional().describe('only jobs of this path'),
      index: z.string().optional().describe('only jobs of this index file'),
      alias: z.string().optional().describe('only jobs with this alias'),
    },
    output: { 200: json(schemas.jobList, 'jobs') },
    run: async ({ state: states, ...names }, { services }) => {
      const ref = listedRefOf(names);
      const all = await services.jobs.list(states === undefined ? {} : { states });
      return { jobs: ref === undefined ? all : all.filter((job) => isMeant(ref, job.spec)) };
    },
  }),

  route('GET /v1/loads', {
    right: { role: 'read', paths: 'named' },
    summary:
      'List the ended loads that cover a path and were not freed, also if their jobs have left the list',
    input: {
      path: jobPath
        .optional()
        .describe('a file or a directory; without it, all loads that no other one stands for'),
    },
    output: { 200: json(schemas.pathLoads, 'loads') },
    run: async ({ path }, { deps, caller }) => {
      const all = await deps.loads.loadsOf(path);
      return { loads: all.filter(({ paths }) => paths.every((root) => mayUse(caller, root))) };
    },
  }),

  route('GET /v1/loads/unfinished', {
    right: { role: 'read', paths: 'named' },
    summary:
      'Show whether a load at, above or below a path runs, or has stopped or failed and was not made good',
    input: { path: jobPath.describe('a file or a directory') },
    output: { 200: json(schemas.unfinishedLoad, 'the newest such load') },
    run: ({ path }, { deps }) => {
      const load = deps.loads.unfinishedAt(path);
      return { ...(load && { load }) };
    },
  }),

  route('POST /v1/jobs/lookup', {
    right: { role: 'read', paths: 'own' },
    summary: 'Show the newest job of a path, of several paths, or of an index file',
    body: {
      schema: () => schemas.jobName,
      parse: (body) => loadRefOf({ query: Query.EMPTY, pathOfBucket: () => undefined }, body),
    },
    output: { 200: json(schemas.jobStatus, 'the job') },
    run: async ({ body: ref }, { services }) => {
      const status = await services.jobs.status(ref);
      if (status) return status;
      throw new RingloadError('not_found', `no job found for ${refText(ref)}`);
    },
  }),

  route('GET /v1/jobs/:id', {
    right: { role: 'read', paths: 'own' },
    summary: 'Show state and progress of a job',
    input: {
      id,
      wait: duration
        .refine(
          (ms) => ms <= WAIT_MAX_MS,
          'is over its limit of 5m: ask again when the answer says that the job runs',
        )
        .default(0)
        .describe('answer when the job has ended, or after this time: up to 5m'),
    },
    output: { 200: json(schemas.jobStatus, 'the job') },
    run: async ({ id, wait }, { services, ctx, deps }) => {
      let status = await services.jobs.status({ id });
      if (status !== undefined && isActive(status.state) && wait > 0) {
        await deps.services.waits.untilEnded(id, wait, clientGone(ctx.res));
        status = await services.jobs.status({ id });
      }
      if (status === undefined) throw noSuchJob(id);
      return status;
    },
  }),

  route('POST /v1/jobs/:id/stop', {
    right: { role: 'load', paths: 'own' },
    change: 'keyed',
    summary: 'Stop a job. A new submit of the same path resumes it',
    input: { id },
    output: { 200: json(schemas.stopped, 'whether the job was running') },
    run: async ({ id }, { services: { jobs } }) => {
      const stopped = await jobs.stop({ id });
      if (!stopped && (await jobs.status({ id })) === undefined) throw noSuchJob(id);
      return { stopped };
    },
  }),

  route('POST /v1/jobs/:id/retry', {
    right: { role: 'load', paths: 'own' },
    change: 'keyed',
    summary: 'Load the failed files of a job again',
    input: { id },
    output: accepted,
    run: async ({ id }, { services, ctx }) =>
      located(ctx, { jobId: (await services.jobs.retry({ id })).jobId }),
  }),

  route('POST /v1/jobs/:id/verify', {
    right: { role: 'load', paths: 'own' },
    summary:
      'Read all copies that the job has loaded from the disks and compare them with the verification at the end of the job',
    input: { id, repair: boolean(false).describe('true restores missing and damaged copies') },
    output: { 200: lines(schemas.verifyEvent, 'progress, and the report at the end') },
    run:
      ({ id, repair }, { services }) =>
      (gone: AbortSignal) =>
        services.jobs.verify({ id }, { repair }, gone),
  }),

  route('POST /v1/plan', {
    right: { role: 'load', paths: 'own' },
    summary: 'Show what a load would do: nothing is moved, and the store is only listed',
    input: {
      within: duration
        .refine(
          (ms) => ms >= JOB_LIMITS.planMinMs && ms <= JOB_LIMITS.planMaxMs,
          'must be a duration from 100ms to 5m',
        )
        .default(WITHIN_DEFAULT_MS)
        .describe(
          'answer after this time with the files that were listed so far: up to 5m, default 30s',
        ),
    },
    body: spec,
    output: { 200: json(schemas.loadPlan, 'the plan') },
    run: ({ within, body }, call) => {
      const gone = clientGone(call.ctx.res);
      return call.deps.requestLimits.plans.run(
        () => planFor(call, body, within, gone),
        call.caller.name,
      );
    },
  }),

  route('POST /v1/plan/import', {
    right: { role: 'load', paths: 'own' },
    summary:
      'Name the files of a lock file whose versions the store cannot supply. It takes the body of a load with `from`, and reads one byte of each file',
    body: spec,
    output: { 200: lines(lockPlanEvent, 'pages of missing files, and the report at the end') },
    run: async ({ body }, call) => {
      const own = await specFor(call, body);
      if (!own.from) throw invalidArgument('from is missing');
      return call.services.plans.planImport(own, own.from);
    },
  }),
] satisfies readonly Route[];

/** A caller plans the loads that it may submit. Evictions of other paths are shown without names. */
async function planFor(
  call: Call,
  spec: JobSpec,
  ms: number,
  gone: AbortSignal,
): Promise<LoadPlan> {
  const { services, caller } = call;
  const { files } = services;
  if (spec.from) throw invalidArgument('this plan does not take from: use POST /v1/plan/import');
  if (spec.ifMissing)
    throw invalidArgument('a plan does not take ifMissing: it shows a whole load');
  const plan = await services.plans.plan(await specFor(call, spec), ms, gone, {
    files,
    mayLoad: mayLoad(call),
  });
  return {
    ...plan,
    spec: shownSpec(plan.spec),
    warnings: plan.warnings.map((warning) => textFor(caller, warning)),
    failedFiles: await failuresFor(call, plan.failedFiles, true),
    evictions: plan.evictions.map((each) => withoutNames(each, call)),
  };
}

function withoutNames(eviction: PlannedEviction, { caller }: Use): PlannedEviction {
  const { path, rule, ...rest } = eviction;
  return {
    ...rest,
    ...(path !== undefined && mayUse(caller, path) && { path }),
    ...(rule !== undefined && mayUse(caller, rule) && { rule }),
  };
}

function located<Job extends { readonly jobId: JobId }>(ctx: HttpContext, job: Job): Job {
  ctx.set('Location', `/v1/jobs/${encodeURIComponent(job.jobId)}`);
  return job;
}

function listedRefOf({
  path,
  index,
  alias,
}: Readonly<Record<'path' | 'index' | 'alias', string | undefined>>):
  | Exclude<JobRef, { readonly id: JobId }>
  | undefined {
  if ([path, index, alias].filter((given) => given !== undefined).length > 1) {
    throw invalidArgument('parameters path, index, alias: use one of them');
  }
  if (path !== undefined) return { path: jobPathOf(path) };
  if (index !== undefined) return { index: jobPathOf(index) };
  return alias === undefined ? undefined : { alias };
}

/** @throws not_found if the text is not an id, because then no job can have it */
function idOf(given: string): JobId {
  const text = given.toLowerCase();
  if (!isUuid(text)) throw noSuchJob(text);
  return jobId(text);
}

/** Parses comma-separated states, in upper or lower case. Undefined if the list is empty. */
function statesOf(text: string): readonly JobState[] | undefined {
  if (text === '') return undefined;
  return text.split(',').map((part) => {
    const state = JOB_STATES.find((known) => known === part.trim().toUpperCase());
    if (state !== undefined) return state;
    throw invalidArgument(
      `parameter state ${quoted(part)} is unknown: use ${JOB_STATES.join(', ')}`,
    );
  });
}

function noSuchJob(id: string): RingloadError {
  return new RingloadError('not_found', `no job has the id ${quoted(id)}`);
}
