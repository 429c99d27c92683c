/**
 * Routes for training jobs with a name: `/v1/snapshots/jobs`. A caller starts and forgets its own jobs, and sees
 * those in the directories of which it may read a part. An admin forgets the jobs of others too.
 */
import * as z from 'zod';
import { RingloadError } from '../../../../base/errors.ts';
import { isJobName, JOB_NAME_RULE, RESUME_MS } from '../../../../base/model/job-names.ts';
import { parseDurationMs } from '../../../../base/units.ts';
import * as schemas from '../../../../contract/schemas/snapshots.ts';
import type { NamedJobList } from '../../../../contract/values.ts';
import { quoted } from '../../../../load/job/spec/canonical-path.ts';
import { fields, omissible, present } from '../../../../load/job/spec/fields.ts';
import { mayUse, partsOf } from '../../../../read/rights/principal.ts';
import { isAtOrBelow } from '../../../../stores/path.ts';
import { requireAdmin } from '../../access/use.ts';
import { json, route, type Call, type Route } from '../../route.ts';
import { holder, holdTime, id, JOB_HOST_MAX_COUNT, path, start } from './snapshot-fields.ts';

const TEXT_RULE = 'must be a text of 1 to 256 characters';
const text = z.string(TEXT_RULE).min(1, TEXT_RULE).max(256, TEXT_RULE);
const name = z.string(JOB_NAME_RULE).refine(isJobName, JOB_NAME_RULE).describe("the job's name");
const choice = omissible(text).describe(
  'what the job has asked for, if that is not `id`: a job has a snapshot for each choice',
);
const HOST_RULE = `must be a whole number from 0 to below hostCount`;
const host = omissible(z.int(HOST_RULE).min(0, HOST_RULE).lt(JOB_HOST_MAX_COUNT, HOST_RULE))
  .transform((number) => number ?? 0)
  .describe('this host, counted from 0');
const COUNT_RULE = `must be a whole number from 1 to ${JOB_HOST_MAX_COUNT}`;
const RESUME_RULE = 'must be a duration from 1s to 365d';
const resumeTime = z
  .string(RESUME_RULE)
  .transform((typed) => Math.round(parseDurationMs(typed)))
  .refine((ms) => ms >= RESUME_MS.min && ms <= RESUME_MS.max, RESUME_RULE);
const ATTEMPT_RULE = 'must have a holder and a lease';
const OUTCOME_RULE = 'must be running, failed or succeeded';
const ofHost = { host, start: start.describe('new each time that the host starts') };

export const NAMED_JOB_ROUTES = [
  route('GET /v1/snapshots/jobs', {
    right: { role: 'read', paths: 'partly' },
    summary: 'List the training jobs that have a name, each with its snapshot',
    input: {
      path: path.optional().describe('only those whose snapshot has this path'),
      name: name.optional().describe("only the caller's job with this name"),
    },
    output: { 200: json(schemas.namedJobList, 'jobs, the longest silent one first') },
    run: ({ path, name }, { caller, services }): Promise<NamedJobList> =>
      services.namedJobs.list(
        (job) =>
          (name === undefined || (job.name === name && job.by === caller.name)) &&
          isAtOrBelow(job.root, path ?? job.root) &&
          partsOf(caller, job.root).length > 0,
      ),
  }),

  route('POST /v1/snapshots/jobs/start', {
    right: { role: 'read', paths: 'partly' },
    change: 'keyed',
    summary:
      'Start a named training job on one of its hosts. Until it has succeeded, every start gets and holds the same snapshot',
    body: fields(
      'NamedJobStart',
      {
        path: path.describe('the snapshot directory, or a path below it'),
        name,
        id: id.describe('the snapshot of a job that has none yet: an id, a tag, or `current`'),
        choice,
        ...ofHost,
        hostCount: omissible(
          z.int(COUNT_RULE).min(1, COUNT_RULE).max(JOB_HOST_MAX_COUNT, COUNT_RULE),
        ).transform((count) => count ?? 1),
        resumeWithin: omissible(resumeTime)
          .transform((ms) => ms ?? RESUME_MS.default)
          .describe("the hold ends so long after the job's last request: default 7d"),
        batch: omissible(text).describe(
          'the run of a batch job that it runs in. Later steps of that one get the snapshot also after a success',
        ),
        attempt: omissible(
          z.strictObject(
            { holder, lease: holdTime, isUnique: z.literal(true, ATTEMPT_RULE).optional() },
            ATTEMPT_RULE,
          ),
        ).describe('on several hosts: the hold that they share, as in POST /v1/snapshots/hold'),
      },
      { faultOf: (it) => it.host >= it.hostCount && `field host: ${HOST_RULE}` },
    ),
    output: { 200: json(schemas.namedJobStarted, "the job's snapshot") },
    run: async ({ body }, call) => {
      const { path, name, id, choice = id, resumeWithin: keepMs, batch, attempt, ...own } = body;
      const job = {
        name,
        by: call.caller.name,
        root: await rootOf(call, { path, name, id, choice }),
        choice,
      };
      const shared = attempt && {
        holder: attempt.holder,
        leaseMs: attempt.lease,
        ...(attempt.isUnique && { isUnique: attempt.isUnique }),
      };
      const asked = { job, id, keepMs, ...own, ...present({ batch, attempt: shared }) };
      const started = await call.attempt.once(() =>
        call.services.namedJobs.start(asked, call.attempt),
      );
      if (started.id === undefined) {
        const message = `${job.root} was rolled back after job ${name} began, and its other hosts have yet to show that they still run`;
        throw new RingloadError('pending', message);
      }
      const { isResumed: resumed = false, earlier, rolledBack } = started;
      return { id: started.id, root: job.root, resumed, ...present({ earlier, rolledBack }) };
    },
  }),

  route('POST /v1/snapshots/jobs/report', {
    right: { role: 'read', paths: 'partly' },
    change: 'keyed',
    summary: 'Say that a start of a named job still runs, or how it has ended',
    body: fields('NamedJobReport', {
      path: path.describe('`root` of its start'),
      name,
      id: id.describe('`id` of its start'),
      choice: text.describe('that of its start, or else the `id` that it has asked for'),
      ...ofHost,
      outcome: z.enum(['running', 'failed', 'succeeded'], OUTCOME_RULE),
      hasRun: omissible(z.literal(true, 'must be true')).describe(
        'its program has begun, so later starts need not get `earlier`',
      ),
    }),
    output: { 200: json(schemas.namedJobReported, 'the cluster has noted it') },
    run: async ({ body: { path: root, name, choice, hasRun, ...fields } }, call) => {
      const own = { ...fields, ...present({ hasRun }) };
      const job = { name, by: call.caller.name, root, choice };
      await call.attempt.once(() => call.services.namedJobs.report({ job, ...own }, call.attempt));
      return {};
    },
  }),

  route('POST /v1/snapshots/jobs/forget', {
    right: { role: 'read', paths: 'own' },
    change: 'keyed',
    summary: 'Forget a named job. That ends its holds, and its next start is a new job',
    body: fields('NamedJobForget', {
      name,
      by: omissible(text).describe(
        'its principal, if that is not the caller: needs the role admin',
      ),
    }),
    output: { 200: json(schemas.namedJobsForgotten, 'what the cluster had of the job') },
    run: async ({ body: { name, by: given } }, call) => {
      const { caller, services, attempt } = call;
      const by = given ?? caller.name;
      if (by !== caller.name) requireAdmin(call, `forget a job of ${by}`);
      const forgotten = await attempt.once(async () => {
        const { jobs, stale } = await services.namedJobs.list(
          (it) =>
            it.name === name && it.by === by && (by === caller.name || mayUse(caller, it.root)),
        );
        if (stale) throw new RingloadError('no_leader', 'no leader could be asked for the jobs');
        if (jobs.length === 0) {
          const whose = given === undefined ? 'you have' : `${by} has`;
          const message = `${whose} no job ${quoted(name)}: 'ringload snapshot list' shows the jobs`;
          throw new RingloadError('not_found', message);
        }
        return attempt.responding(jobs, (each) => services.namedJobs.forget(jobs, each));
      });
      for (const { root } of forgotten)
        call.note({ action: 'snapshot', subject: root, details: `forgot job ${name} of ${by}` });
      return { forgotten };
    },
  }),
] satisfies readonly Route[];

/** The job's own root counts first, because its directory may have lost all snapshots. @throws not_found, no_leader */
async function rootOf(
  { caller, services }: Call,
  { path, name, id, choice }: Record<'path' | 'name' | 'id' | 'choice', string>,
): Promise<string> {
  const { jobs, stale } = await services.namedJobs.list(
    (it) =>
      it.name === name &&
      it.by === caller.name &&
      it.choice === choice &&
      isAtOrBelow(it.root, path),
  );
  if (stale) throw new RingloadError('no_leader', 'no leader could be asked for the snapshots');
  const own = jobs.find(({ state }) => state === 'open' || state === 'expired');
  const shown = services.snapshots
    .known(path)
    .find(({ root }) => isAtOrBelow(root, path) && services.snapshots.named(root, id));
  const { root } = own ?? shown ?? jobs[0] ?? {};
  if (root === undefined)
    throw new RingloadError('not_found', `${path} has no snapshot ${quoted(id)}`);
  return root;
}
