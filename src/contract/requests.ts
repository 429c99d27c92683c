/** The bodies of requests that the services know too. Each other one is declared in its route. */
import * as z from 'zod';
import {
  parseFreshness,
  parsePriority,
  parseQuotaBytes,
  parseTtlMs,
  PRIORITIES,
} from '../base/model/path-rule.ts';
import { BUCKET_COUNT, ENTRY_KINDS, ENTRY_MAX_COUNT } from '../base/waits/activity.ts';
import { canonicalLoadPath } from '../load/job/spec/canonical-path.ts';
import {
  fields,
  flag,
  lenient,
  omissible,
  pathText,
  text,
  type ParsedBy,
} from '../load/job/spec/fields.ts';
import { freshness } from './schemas/files.ts';

export const loadPath = pathText.transform((given) => canonicalLoadPath(given));

/** A field of a rule. Numbers are accepted as well as text: milliseconds or bytes. */
function setting<Value>(parse: (text: string) => Value, keywords: z.GlobalMeta) {
  const asText = (value: unknown): unknown => (typeof value === 'number' ? String(value) : value);
  return lenient(asText, text.meta(keywords)).transform((given) => parse(given));
}

export const ruleChange = fields(
  'RuleChange',
  {
    path: loadPath,
    pinned: flag.transform((isPinned) => isPinned || null).nullish(),
    priority: setting(parsePriority, { enum: PRIORITIES }).nullish(),
    ttl: setting(parseTtlMs, { examples: ['7d'] }).nullish(),
    quota: setting(parseQuotaBytes, { examples: ['500GiB'] }).nullish(),
    freshness: setting(parseFreshness, { examples: freshness.examples }).nullish(),
    keep: omissible(setting((given) => parseTtlMs(given, 'keep'), { examples: ['15m'] })).describe(
      'pin the path for this time, as a load with `keep` does; it stands alone',
    ),
  },
  {
    faultOf: ({ path: _, keep, ...others }) =>
      keep !== undefined &&
      Object.values(others).some((it) => it !== undefined) &&
      'keep cannot be combined with other fields of a rule',
  },
);

const RULE = 'must have the form that /openapi.json gives';
const amount = z.number(RULE).min(0, 'must have no negative number').meta({ type: 'integer' });
const name = z.string(RULE).max(4500, 'must have no text of more than 4500 characters');
const listOf = <Item extends z.ZodType>(item: Item, maxCount: number) =>
  z.array(item, RULE).max(maxCount, `must have no such list of more than ${maxCount} items`);
const entry = z.object(
  {
    kind: z.enum(ENTRY_KINDS, RULE),
    subject: name,
    path: name,
    directory: name,
    busyMs: amount,
    waitMs: amount,
    amount,
    durations: listOf(amount, BUCKET_COUNT),
    message: name.exactOptional().describe('of the last request that has failed'),
  },
  RULE,
);
const entries = listOf(entry, ENTRY_KINDS.length * ENTRY_MAX_COUNT);
const activity = z
  .object({ spanMs: amount, waitMs: amount, waitingSeconds: amount, cpuMs: amount, entries }, RULE)
  .meta({ $name: 'Activity' });
const report = {
  name: name.describe('`host:/directory`'),
  path: name.meta({ examples: ['s3://bucket/data'] }),
  recent: activity.describe('of the last seconds'),
  total: activity.describe('since the start of the daemon'),
};

export const fuseReport = fields('FuseReport', report);
export type FuseReport = ParsedBy<typeof fuseReport>;

export const waitQuestion = fields('WaitQuestion', {
  fuse: z
    .object(report, RULE)
    .meta({ $name: 'FuseReport' })
    .optional()
    .describe('absent: the clients of this peer'),
  runMs: amount.optional().describe('judge all reads since the start, as a run of this length'),
});
