/** Routes that tell whether readers wait for data, and why. */
import * as z from 'zod';
import { BUCKET_COUNT, ENTRY_KINDS, ENTRY_MAX_COUNT } from '../../../base/waits/activity.ts';
import * as schemas from '../../contract/schemas/readers.ts';
import { fields, json, route, type Route } from '../route.ts';

const RULE = 'must have the form that /openapi.json gives';
const amount = z.number(RULE).min(0, 'must have no negative number');
const text = z.string(RULE).max(4500, 'must have no text of more than 4500 characters');
const listOf = <Item extends z.ZodType>(item: Item, maxCount: number) =>
  z.array(item, RULE).max(maxCount, `must have no such list of more than ${maxCount} items`);
const entry = z.object(
  {
    kind: z.enum(ENTRY_KINDS, RULE),
    subject: text,
    path: text,
    directory: text,
    busyMs: amount,
    waitMs: amount,
    amount,
    durations: listOf(amount, BUCKET_COUNT),
    message: text.exactOptional(),
  },
  RULE,
);
const entries = listOf(entry, ENTRY_KINDS.length * ENTRY_MAX_COUNT);
const activity = z.object(
  { spanMs: amount, waitMs: amount, waitingSeconds: amount, cpuMs: amount, entries },
  RULE,
);
const report = { name: text, path: text, recent: activity, total: activity };

export const READER_ROUTES = [
  route('GET /v1/readers', {
    role: 'read',
    summary:
      'Show whether FUSE mounts and the clients of each peer have waited for data in the last 5 seconds, and why. Works without a quorum',
    output: { 200: json(schemas.readers, 'figures and causes') },
    run: (_, { services }) => services.readers.view(),
  }),

  route('POST /v1/readers/report', {
    role: 'read',
    summary: 'Report the figures of a FUSE mount. Its daemon does that while programs read',
    body: fields(schemas.fuseReport, report),
    output: { 200: json(schemas.reported, 'noted') },
    run: ({ body }, { services }) => {
      services.readers.report(body);
      return {};
    },
  }),

  route('POST /v1/readers/explain', {
    role: 'read',
    summary: 'Say why one FUSE mount waits, or the clients of this peer',
    body: fields(schemas.waitQuestion, {
      fuse: z.object(report, RULE).optional(),
      runMs: amount.optional(),
    }),
    output: { 200: json(schemas.reader, 'figures and cause') },
    run: ({ body }, { services }) => services.readers.explain(body.fuse, body.runMs),
  }),
] satisfies readonly Route[];
