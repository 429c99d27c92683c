/**
 * The entries of a setup (docs/cluster.md#the-setup-file), in both directions: from a record of the state to the names
 * and texts that people write, and back. Reading what was written gives the same record.
 */
import { EVERY_PEER, isSameCopies } from '../../base/model/copies.ts';
import { invalidArgument, toRingloadError } from '../../base/errors.ts';
import { formatFreshness, type PathRule } from '../../base/model/path-rule.ts';
import { formatExactDuration, formatExactSize } from '../../base/units.ts';
import { changedMount, type MountRecord } from '../../cluster/state/records/mount-record.ts';
import {
  checkClusterMountPath,
  checkMountSettings,
  parseMountSettings,
} from '../../admin/config/cluster-mount.ts';
import { didYouMean } from '../../admin/config/nearest.ts';
import { formatMountSettings } from '../../admin/config/schema/list-items.ts';
import { canonicalRoot, quoted } from '../../load/job/spec/canonical-path.ts';
import { parseSchedule, type SpecBounds } from '../../load/job/spec/parse-spec.ts';
import { pathList, SCHEDULE_FIELDS, specFieldOf } from '../../load/job/spec/spec-fields.ts';
import { JOB_DEFAULTS } from '../../load/job/spec/spec.ts';
import { canonicalRoot as withoutSlash } from '../../stores/path.ts';
import { isThrough, withoutRetired } from '../../stores/retired-settings.ts';
import { parseField, refused } from '../../load/job/spec/fields.ts';
import { ruleChange } from '../../contract/requests.ts';
import type { ScheduleRequest, SetupEntry } from '../../contract/values.ts';

export function mountEntry({ protectHidden: _, ...mount }: MountRecord): SetupEntry {
  const { credentials } = mount;
  // The short form cannot have a name with a colon.
  if (!credentials || Object.values(credentials).some((name) => name.includes(':'))) return mount;
  const [text = ''] = formatMountSettings({ credentials });
  return { ...mount, credentials: text.slice(text.indexOf('=') + 1) };
}

/** No message repeats a value that may be a secret. @throws invalid_argument */
export function parseMountEntry(entry: SetupEntry): MountRecord {
  const { path, ...given } = withoutRetired(entry);
  const retired = isThrough(entry) && { writes: 'through' };
  const mount = { path: withoutSlash(checkClusterMountPath(pathIn(path))) };
  const written = Object.entries(given).flatMap(([name, value]) =>
    typeof value === 'string' ? `${name}=${value}` : [],
  );
  const settings = { ...given, ...parseMountSettings(written) };
  try {
    return changedMount(mount, { ...checkMountSettings(mount.path, settings), ...retired });
  } catch (thrown) {
    const { message } = toRingloadError(thrown);
    const [, name = ''] = /^setting (\w+) /.exec(message) ?? [];
    const value = given[name];
    // A short word in a setting that takes no key is a slip of the pen.
    if (name === 'credentials' || typeof value !== 'string' || !/^[A-Za-z -]{1,15}$/.test(value))
      throw thrown;
    throw invalidArgument(message.replace(name, `${name} ${quoted(value)}`));
  }
}

/** Without the pin that a load has set for a time: that is no part of a setup. */
export function lastingRule({ keepUntilMs, pinned, ...rule }: PathRule): PathRule {
  return pinned === undefined || keepUntilMs !== undefined ? rule : { ...rule, pinned };
}

export function ruleEntry(rule: PathRule): SetupEntry {
  const { path, pinned, priority, ttlMs, quotaBytes, freshness } = rule;
  return {
    path,
    ...(pinned !== undefined && { pinned }),
    ...(priority !== undefined && { priority }),
    ...(ttlMs !== undefined && { ttl: formatExactDuration(ttlMs) }),
    ...(quotaBytes !== undefined && { quota: formatExactSize(quotaBytes) }),
    ...(freshness !== undefined && { freshness: formatFreshness(freshness) }),
  };
}

const RULE_NAMES = ['pinned', 'priority', 'ttl', 'quota', 'freshness'];

/** @throws invalid_argument */
export function parseRuleEntry(entry: SetupEntry): PathRule {
  refuseUnknown(entry, (name) => name === 'path' || RULE_NAMES.includes(name), [
    'path',
    ...RULE_NAMES,
  ]);
  for (const name of ['ttl', 'freshness']) {
    const isBare = /^"?[\d.]+"?$/.test(JSON.stringify(entry[name] ?? null));
    if (isBare) throw refused(name, entry[name], 'needs a unit, such as 30s or 7d');
  }
  const { path, pinned, priority, ttl, quota, freshness } = ruleChange.parse(entry);
  const rule: PathRule = {
    path,
    ...(pinned && { pinned }),
    ...(priority && { priority }),
    ...(ttl && { ttlMs: ttl }),
    ...(quota && { quotaBytes: quota }),
    ...(freshness && { freshness }),
  };
  if (Object.keys(rule).length > 1) return rule;
  throw invalidArgument(`the rule of ${rule.path} sets nothing: use ${RULE_NAMES.join(', ')}`);
}

/** Stored schedules and exported files may have it. It is left out when they are exported or read. */
const RETIRED_OPTION = 'evenPinned';

/** Leaves out what has its default, but for the segment size, whose default is a setting of each peer. */
export function scheduleEntry({ spec, everyMs, indexWithin }: ScheduleRequest): SetupEntry {
  const { path, paths, index, linksWithin, skipIfExists, reload, on, hasOneCopy, ...options } =
    spec;
  const isAll = !hasOneCopy && isSameCopies(spec, { replicaCount: 1, on: [EVERY_PEER] });
  const defaults: SetupEntry = { ...JOB_DEFAULTS, segmentSizeBytes: undefined };
  const written = Object.entries(options)
    .filter(([name, value]) => value !== defaults[name] && name !== RETIRED_OPTION)
    .map(([name, value]): [string, unknown] => {
      const field = specFieldOf(name.replace(/(?:Bps|AgeMs)$/, '')) ?? name;
      if (name.endsWith('AgeMs')) return [field, formatExactDuration(Number(value))];
      if (/(?:Bytes|Bps)$/.test(name)) return [field, formatExactSize(Number(value))];
      const time = new Date(name.endsWith('Ms') ? Number(value) : Number.NaN);
      return [field, time.getUTCFullYear() < 10_000 ? time.toISOString() : value];
    });
  return {
    ...(index ? { index: path } : paths ? { paths } : { path }),
    every: formatExactDuration(everyMs),
    ...(isAll ? { replicas: 'all' } : on && { on }),
    ...(hasOneCopy && { replicas: 1 }),
    ...Object.fromEntries(written),
    ...(reload ? { reload } : !skipIfExists && { skipIfExists, reload }),
    ...(linksWithin && { linksWithin }),
    ...(indexWithin && { indexWithin }),
  };
}

const SCHEDULE_NAMES = ['every', 'linksWithin', 'indexWithin', 'owner'];

/** @throws invalid_argument */
export function parseScheduleEntry(
  { [RETIRED_OPTION]: _retired, ...entry }: SetupEntry,
  bounds: SpecBounds,
): ScheduleRequest {
  const isKnown = (name: string): boolean => SCHEDULE_NAMES.includes(name) || !!specFieldOf(name);
  refuseUnknown(entry, isKnown, ['every', ...SCHEDULE_FIELDS]);
  const { linksWithin, indexWithin, owner, ...request } = entry;
  // A setup states all that it wants, so it has nothing to forget.
  const {
    spec: { reset: _, ...given },
    everyMs,
  } = parseSchedule(request, bounds);
  if (owner !== undefined && !(typeof owner === 'string' && owner !== '')) {
    throw refused('owner', owner, 'must be the name of a principal');
  }
  const spec = typeof owner === 'string' ? { ...given, owner } : given;
  const roots = (name: string, value: unknown): string[] =>
    parseField(name, pathList, value).map(canonicalRoot);
  return {
    spec: linksWithin ? { ...spec, linksWithin: roots('linksWithin', linksWithin) } : spec,
    everyMs,
    ...(indexWithin ? { indexWithin: roots('indexWithin', indexWithin) } : {}),
  };
}

function pathIn(path: unknown): string {
  if (typeof path === 'string') return path;
  const fault = path === undefined || path === null ? 'is missing' : 'must be text';
  throw invalidArgument(`path ${fault}, such as s3://bucket/data`);
}

/** @throws invalid_argument */
function refuseUnknown(
  entry: SetupEntry,
  isKnown: (name: string) => boolean,
  names: readonly string[],
): void {
  const stray = Object.keys(entry).find((name) => !isKnown(name));
  if (stray === undefined) return;
  const hint = didYouMean(stray, names) || `: use ${names.join(', ')}`;
  throw invalidArgument(`field ${quoted(stray)} is unknown${hint}`);
}
