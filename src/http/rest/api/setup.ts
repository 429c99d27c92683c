/** Routes for what a cluster is set up to do: `/v1/schedules`, `/v1/cluster/setup`. */
import * as z from 'zod';
import { RingloadError } from '../../../base/errors.ts';
import { quoted } from '../../../load/job/spec/canonical-path.ts';
import { parseSchedule } from '../../../load/job/spec/parse-schedule.ts';
import { requireAdminOrHost } from '../access/guard.ts';
import { boolean, json, route, type Route } from '../route.ts';
import * as schemas from '../../contract/schemas/setup.ts';

export const SETUP_ROUTES = [
  route('POST /v1/schedules', {
    role: 'load',
    change: 'keyed',
    summary:
      'Load paths now, and again after each interval. A schedule that loads the same is changed',
    body: {
      schema: schemas.scheduleRequest,
      parse: (body, deps) => parseSchedule(body, deps.services.limits),
    },
    output: { 202: json(schemas.scheduleAccepted, 'committed') },
    run: ({ body }, { services }) => services.schedules.set(body),
  }),

  route('GET /v1/schedules', {
    role: 'read',
    summary: 'List the schedules, each with the time of its last success',
    output: { 200: json(schemas.scheduleList, 'schedules, oldest first') },
    run: (_, { services }) => services.schedules.list(),
  }),

  route('DELETE /v1/schedules/:id', {
    role: 'load',
    change: 'keyed',
    summary: 'End a schedule. A job that runs goes on, and what is cached stays',
    input: { id: z.string().toLowerCase().describe('a UUID') },
    output: { 200: json(schemas.scheduleRemoved, 'ended') },
    run: async ({ id }, { services }) => {
      if (await services.schedules.remove(id)) return { removed: id };
      throw new RingloadError('not_found', `no schedule has the id ${quoted(id)}`);
    },
  }),

  route('GET /v1/cluster/setup', {
    role: 'admin',
    summary: 'Export the stores, rules and schedules of the cluster. They hold no secret',
    output: { 200: json(schemas.setupExported, 'the setup') },
    run: (_, { services }) => services.setup.export(),
  }),

  route('POST /v1/cluster/setup', {
    role: 'admin',
    change: 'keyed',
    summary:
      'Check a setup, then add and change its stores, rules and schedules. A peer without an access file takes it only from its own host',
    input: {
      dryRun: boolean(false).describe('true changes nothing'),
      prune: boolean(false).describe('true also removes what the setup does not have'),
    },
    body: { schema: schemas.setup, parse: (body) => body },
    output: { 200: json(schemas.setupApplied, 'the changes') },
    run: async ({ body, ...options }, { services, ctx }) => {
      requireAdminOrHost(ctx.state.caller, ctx.req.socket);
      return { changes: await services.setup.apply(body, options) };
    },
  }),
] satisfies readonly Route[];
