/** Routes for the caches: `/v1/cache/free`, `/check`, `/usage`, `/rules`. */
import { bareDurationWarnings } from '../../../base/text/bare-durations.ts';
import type { JsonObject } from '../../../contract/strict-json.ts';
import { formatFreshness, type PathRule, type RuleChanges } from '../../../base/model/path-rule.ts';
import { CHECK_LISTS } from '../../../retention/cache-report.ts';
import { boolean, json, lines, oneOf, route, whole, type Route, type Call } from '../route.ts';
import { fields, flag, omissible, present } from '../../../load/job/spec/fields.ts';
import { expiryOf } from '../../../load/job/snapshots/snapshot-warnings.ts';
import * as schemas from '../../../contract/schemas/files.ts';
import type { ValueOf } from '../../../base/model/json-schema.ts';
import { usage } from '../../../contract/schemas/usage.ts';
import { mayUse } from '../../../read/rights/principal.ts';
import { ownerOf, requireAdmin } from '../access/use.ts';
import { freeAs } from '../access/caller-frees.ts';
import { loadPath as path, ruleChange } from '../../../contract/requests.ts';
import type { CheckRequest } from '../../../contract/values.ts';
import { isAtOrBelow } from '../../../stores/path.ts';

export const CACHE_ROUTES = [
  route('POST /v1/cache/free', {
    right: { role: 'load', paths: 'named' },
    change: 'keyed',
    summary: 'Remove all cached data of a path on all peers. The under store does not change',
    body: fields('FreeRequest', { path, evenPinned: omissible(flag) }),
    output: { 200: lines(schemas.freeEvent, 'progress, and the report at the end') },
    run:
      ({ body }, call) =>
      (gone: AbortSignal) =>
        freeAs(call, call.services, body, (request, attempt) =>
          call.services.cache.free(request, gone, attempt),
        ),
  }),

  route('GET /v1/cache/check', {
    right: { role: 'read', paths: 'named' },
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
      ({ path, store, list }, call) =>
      (gone: AbortSignal) => {
        const request = { path, asksStore: store, list };
        return call.links.concern(path)
          ? checkWithinLinks(call, request, gone)
          : call.services.cache.check(request, gone);
      },
  }),

  route('GET /v1/cache/usage', {
    right: { role: 'read', paths: 'own' },
    summary:
      'Show who uses the caches, by path and by principal. A principal sees its own, an admin all',
    input: {
      limit: whole('must be 1 or more', 1)
        .optional()
        .describe('only so many of the largest paths; absent: all'),
    },
    output: { 200: json(usage, 'usage') },
    run: ({ limit }, { services, caller }) => services.usage.view(caller, limit),
  }),

  route('GET /v1/cache/rules', {
    right: { role: 'read', paths: 'named' },
    summary: 'List the cache rules of paths: pins, priorities, times to live, quotas, freshness',
    input: { path: path.optional().describe('only rules that apply to this path') },
    output: { 200: json(schemas.ruleList, 'rules') },
    run: ({ path }, { services, caller }) => {
      // Rules of directories above the caller's paths apply to these too.
      const isShown = (rule: PathRule): boolean =>
        path === undefined ? mayUse(caller, rule.path) : isAtOrBelow(rule.path, path);
      const rules = services.cache.rules().filter(isShown).map(ruleView);
      if (path === undefined) return { rules };
      return {
        rules,
        ...(services.cache.isLive(path) && { isLive: true }),
        ...(services.cache.isImmutable(path) && { isImmutable: true }),
      };
    },
  }),

  route('POST /v1/cache/rules', {
    right: { role: 'load', paths: 'named' },
    change: 'keyed',
    summary:
      "Change a path's cache rule, with the role admin. null removes a field; a rule without fields is deleted. The role load may pin for a time with `keep`, and end its own pins",
    body: {
      schema: ruleChange.schema,
      parse: (body: JsonObject) => {
        const { ttl, freshness, keep } = body;
        return {
          ...ruleChange.parse(body),
          ofUnits: bareDurationWarnings({ ttl, freshness, keep }),
        };
      },
    },
    output: { 200: json(schemas.ruleAnswer, 'the new rule, or null if it was deleted') },
    run: async ({ body }, call) => {
      const { path, pinned, priority, ttl, quota, freshness, keep, ofUnits } = body;
      const changes = present({ pinned, priority, ttlMs: ttl, quotaBytes: quota, freshness });
      const rule = await (keep
        ? call.services.cache.keep(path, keep, ownerOf(call), call.attempt)
        : setRule(call, path, changes));
      const details = JSON.stringify({ ...changes, keepMs: keep });
      call.note({ action: 'rule', subject: path, details });
      const ofExpiry = call.services.snapshots.expiryWarning(
        keep ? 'keep' : expiryOf(changes),
        path,
      );
      const isIdle = freshness && freshness !== 'skip' && call.services.cache.isLive(path);
      const ofLive = isIdle ? 'the store has writes=live, so this freshness has no effect' : [];
      const warning = ofUnits
        .concat(ofExpiry ?? [], ofLive, call.services.snapshots.pinWarning(path) ?? [])
        .join('; ');
      return { rule: rule && ruleView(rule), ...(warning !== '' && { warning }) };
    },
  }),
] satisfies readonly Route[];

/** Writes `freshness` as text, as in requests. The other fields stay as they are stored. */
function ruleView({ freshness, ...rule }: PathRule): ValueOf<typeof schemas.rule> {
  return { ...rule, ...(freshness !== undefined && { freshness: formatFreshness(freshness) }) };
}

async function* checkWithinLinks(
  { services, links }: Call,
  request: CheckRequest,
  gone: AbortSignal,
) {
  const limit = await links.limit([request.path]);
  yield* services.cache.check({ ...request, ...limit, shows: (it) => links.allow(it) }, gone);
}

async function setRule(call: Call, path: string, changes: RuleChanges): Promise<PathRule | null> {
  const { services, caller, attempt } = call;
  const isUnpin = changes.pinned === null && Object.keys(changes).length === 1;
  if (!isUnpin) requireAdmin(call, 'change a rule');
  if (caller.role !== 'admin') {
    // The role load may end the pins of its own loads.
    const rule = await services.cache.endPin(path, caller.name, attempt);
    if (rule !== undefined) return rule;
  }
  requireAdmin(call, `unpin ${path}, which none of its loads has pinned`);
  return services.cache.setRule(path, changes, ownerOf(call), attempt);
}
