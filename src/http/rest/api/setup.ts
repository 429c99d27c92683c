/** Routes for what a cluster is set up to do: `/v1/schedules`, `/v1/cluster/setup`. */
import * as z from 'zod';
import { RingloadError } from '../../../base/errors.ts';
import { quoted } from '../../../load/job/spec/canonical-path.ts';
import { parseSchedule } from '../../../load/job/spec/parse-spec.ts';
import { requireMayEnd } from '../access/makers.ts';
import type { Use } from '../access/use.ts';
import { boolean, json, route, type Route, type Call } from '../route.ts';
import * as schemas from '../../../contract/schemas/setup.ts';
import { isSameLoad, rootsOf } from '../../../cluster/state/records/job-record.ts';
import { messageFor, requireLoad, textFor } from '../../../read/rights/principal.ts';
import { indexLimitOf, sees, shownSpec, specFor } from '../access/caller-jobs.ts';
import { scheduleRequest } from '../../../load/job/spec/spec-fields.ts';
import { formatExactDuration } from '../../../base/units.ts';
import type { ScheduleStatus, SetupChange } from '../../../contract/values.ts';
import { forceSwitch } from './cluster.ts';

export const SETUP_ROUTES = [
  route('POST /v1/schedules', {
    right: { role: 'load', paths: 'own' },
    change: 'keyed',
    summary:
      'Load paths now, and again after each interval. A schedule that loads the same is changed',
    body: {
      schema: scheduleRequest.schema,
      parse: (body, deps) => parseSchedule(body, deps.services.limits),
    },
    output: { 202: json(schemas.scheduleAccepted, 'committed') },
    run: async ({ body: { spec, everyMs } }, call) => {
      const request = { spec: await specFor(call, spec), everyMs, ...indexLimitOf(call, spec) };
      // The state refuses a publication by another than the directory's owner.
      const { schedules } = await call.services.schedules.list();
      const known = schedules.find((each) => isSameLoad(each.spec, request.spec));
      if (known && !(known.spec.snapshot && spec.snapshot) && !call.attempt.isDecided)
        requireMayEnd(call, call.services.snapshots, known.spec, 'change the schedule');
      const response = await call.services.schedules.set(request, call.attempt);
      const details = `every ${formatExactDuration(everyMs)}`;
      call.note({ action: 'schedule', subject: spec.path, details });
      return { ...response, schedule: shown(call, response.schedule) };
    },
  }),

  route('GET /v1/schedules', {
    right: { role: 'read', paths: 'own' },
    summary: 'List the schedules, each with the time of its last success',
    output: { 200: json(schemas.scheduleList, 'schedules, oldest first') },
    run: (_, call) => schedulesOf(call),
  }),

  route('DELETE /v1/schedules/:id', {
    right: { role: 'load', paths: 'own' },
    change: 'keyed',
    summary: 'End a schedule. A job that runs goes on, and what is cached stays',
    input: { id: z.string().toLowerCase().describe('a UUID') },
    output: { 200: json(schemas.scheduleRemoved, 'ended') },
    run: async ({ id }, call) => {
      const { schedules, stale } = await schedulesOf(call);
      const { isDecided } = call.attempt;
      const schedule = isDecided ? undefined : schedules.find((each) => each.id === id);
      for (const path of schedule ? rootsOf(schedule.spec) : []) requireLoad(call.caller, path);
      if (schedule) requireMayEnd(call, call.services.snapshots, schedule.spec, 'end the schedule');
      const isKnown = isDecided || schedule !== undefined;
      if (!isKnown && stale) {
        const message = 'no leader could be asked, and this peer does not know the schedule';
        throw new RingloadError('no_leader', message);
      }
      if (!isKnown || !(await call.services.schedules.remove(id, call.attempt)))
        throw new RingloadError('not_found', `no schedule has the id ${quoted(id)}`);
      if (schedule)
        call.note({ action: 'schedule', subject: schedule.spec.path, details: 'ended' });
      return { removed: id };
    },
  }),

  route('GET /v1/cluster/setup', {
    right: { role: 'admin', paths: 'all' },
    summary: 'Export the stores, rules and schedules of the cluster. They hold no secret',
    output: { 200: json(schemas.setupExported, 'the setup') },
    run: (_, { services }) => services.setup.export(),
  }),

  route('POST /v1/cluster/setup', {
    right: { role: 'admin', paths: 'all', isLocalIfOpen: true },
    change: 'keyed',
    summary:
      'Check a setup, then add and change its stores, rules and schedules. Without a token, a peer takes it only from its own host',
    input: {
      dryRun: boolean(false).describe('true changes nothing'),
      prune: boolean(false).describe('true also removes what the setup does not have'),
      force: forceSwitch,
    },
    body: { schema: () => schemas.setup, parse: (body) => body },
    output: { 200: json(schemas.setupApplied, 'the changes') },
    run: async ({ body, dryRun, prune, force }, { services, caller, attempt, note }) => {
      const onChange = ({ action, kind, path, fields }: SetupChange): void =>
        note({ action: kind, subject: path, details: ['apply:', action, ...fields].join(' ') });
      const options = { by: caller.name, dryRun, prune, force, onChange };
      return { changes: await services.setup.apply(body, options, attempt) };
    },
  }),
] satisfies readonly Route[];

/** A caller sees a schedule if it may see its jobs. */
async function schedulesOf(call: Call) {
  const { schedules, stale } = await call.services.schedules.list();
  const own = schedules.filter(({ spec }) => sees(call, spec));
  return { schedules: own.map((each) => shown(call, each)) as readonly ScheduleStatus[], stale };
}

function shown(
  { caller }: Use,
  { failure, warning, lostRights, ...schedule }: ScheduleStatus,
): ScheduleStatus {
  return {
    ...schedule,
    ...(warning !== undefined && { warning: textFor(caller, warning) }),
    ...(lostRights !== undefined && { lostRights: textFor(caller, lostRights) }),
    spec: shownSpec(schedule.spec),
    ...(failure && { failure: messageFor(caller, failure) }),
  };
}
