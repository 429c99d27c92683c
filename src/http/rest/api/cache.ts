/** Routes for the caches: `/v1/cache/free`, `/check`, `/usage`, `/rules`. */
import * as z from 'zod';
import {
  formatFreshness,
  parseFreshness,
  parsePriority,
  parseQuotaBytes,
  parseTtlMs,
  type PathRule,
} from '../../../base/model/path-rule.ts';
import { CHECK_LISTS } from '../../../retention/cache-report.ts';
import { canonicalLoadPath } from '../../../load/job/spec/canonical-path.ts';
import { boolean, fields, json, lines, oneOf, route, type Route } from '../route.ts';
import * as schemas from '../../contract/schemas/files.ts';
import type { ValueOf } from '../../contract/schemas/json-schema.ts';
import { usage } from '../../contract/schemas/usage.ts';
import { invalidArgument } from '../../../base/errors.ts';

const path = z
  .string('must be a path such as s3://bucket/data')
  .transform((text) => canonicalLoadPath(text));

export const CACHE_ROUTES = [
  route('POST /v1/cache/free', {
    role: 'load',
    change: 'keyed',
    summary: 'Remove all cached data of a path on all peers. The under store does not change',
    body: fields(schemas.freeRequest, {
      path,
      evenPinned: z.boolean('must be true or false').nullish(),
    }),
    output: { 200: lines(schemas.freeEvent, 'progress, and the report at the end') },
    run:
      ({ body: { path, evenPinned } }, { services }) =>
      (gone: AbortSignal) =>
        services.cache.free({ path, evenPinned: evenPinned ?? false }, gone),
  }),

  route('GET /v1/cache/check', {
    role: 'read',
    summary:
      'Show how much of each file of a path is cached, in how many copies, and on which peers',
    input: {
      path: path.describe('file or directory'),
      store: boolean(true).describe(
        'false lists the files from the metadata that the peers have instead of the under store',
      ),
      list: oneOf(CHECK_LISTS)
        .default('files')
        .describe(
          'files (default): every file; children: files directly in the path, and sums of its directories; none: the report alone',
        ),
    },
    output: { 200: lines(schemas.checkEvent, 'files and directories, and the report at the end') },
    run:
      ({ path, store, list }, { services }) =>
      (gone: AbortSignal) =>
        services.cache.check({ path, asksStore: store, list }, gone),
  }),

  route('GET /v1/cache/usage', {
    role: 'read',
    summary:
      'Show who uses the caches, by path and by principal. A principal sees its own, an admin all',
    output: { 200: json(usage, 'usage') },
    run: (_, { services }) => services.usage(),
  }),

  route('GET /v1/cache/rules', {
    role: 'read',
    summary: 'List the cache rules of paths: pins, priorities, times to live, quotas, freshness',
    input: { path: path.optional().describe('only rules that apply to this path') },
    output: { 200: json(schemas.ruleList, 'rules') },
    run: ({ path }, { services: { cache } }) => ({
      rules: (path === undefined ? cache.rules() : cache.rulesFor(path)).map(ruleView),
    }),
  }),

  route('POST /v1/cache/rules', {
    role: 'load',
    change: 'keyed',
    summary:
      "Change a path's cache rule, with the role admin. null removes a field; a rule without fields is deleted. The role load may pin for a time with `keep`, and end its own pins",
    body: fields(schemas.ruleChange, {
      path,
      pinned: z.boolean('must be true, false or null').nullish(),
      priority: change(parsePriority),
      ttl: change(parseTtlMs),
      quota: change(parseQuotaBytes),
      freshness: change(parseFreshness),
      keep: change((text) => parseTtlMs(text, 'keep')),
    }),
    output: { 200: json(schemas.ruleAnswer, 'the new rule, or null if it was deleted') },
    run: async (
      { body: { path, pinned, priority, ttl, quota, freshness, keep } },
      { services },
    ) => {
      const changes = {
        ...(pinned !== undefined && { pinned: pinned === true ? true : null }),
        ...(priority !== undefined && { priority }),
        ...(ttl !== undefined && { ttlMs: ttl }),
        ...(quota !== undefined && { quotaBytes: quota }),
        ...(freshness !== undefined && { freshness }),
      };
      if (keep && Object.keys(changes).length > 0)
        throw invalidArgument('keep cannot be combined with other fields of a rule');
      const rule = await (keep
        ? services.cache.keep(path, keep)
        : services.cache.setRule(path, changes));
      return { rule: rule && ruleView(rule) };
    },
  }),
] satisfies readonly Route[];

/** Writes `freshness` as text, as in requests. The other fields stay as they are stored. */
function ruleView({ freshness, ...rule }: PathRule): ValueOf<typeof schemas.rule> {
  return { ...rule, ...(freshness !== undefined && { freshness: formatFreshness(freshness) }) };
}

/** A field of a rule. Numbers are accepted as well as text: milliseconds or bytes. */
function change<Value>(parse: (text: string) => Value): z.ZodType<Value | null | undefined> {
  return z
    .union([z.string(), z.number()], 'must be text or null')
    .transform((given) => parse(String(given)))
    .nullish();
}
