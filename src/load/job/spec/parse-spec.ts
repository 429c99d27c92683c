/**
 * Makes a {@link JobSpec} from the fields of a request: spellings, dialects, and the rules that
 * concern several fields. The caller handles transport and JSON syntax. Every refusal is an
 * invalid_argument with the field as the caller spelled it, its value and the rule.
 *
 * The dialects treat missing fields differently. Ringload's own API refuses unknown fields and
 * wrong booleans, and skips resident files unless told otherwise. Alluxio's API ignores unknown
 * fields and reads every boolean other than `true` as false; `skipIfExists=false` does not cause a
 * reload there.
 */
import { invalidArgument } from '../../../base/errors.ts';
import { EVERY_PEER } from '../../../base/model/copies.ts';
import { utf8Length } from '../../../stores/path.ts';
import { canonicalLoadPath, canonicalRoot, refuseWildcard } from './canonical-path.ts';
import { parseField, present, refused, type ParsedBy } from './fields.ts';
import { canonicalPaths } from './path-list.ts';
import { every, jobRequest, specFieldOf, type SpecField } from './spec-fields.ts';
import { JOB_DEFAULTS, JOB_LIMITS, UNPINNED_INDEX, type JobSpec, type SpecKey } from './spec.ts';

type Input = Readonly<Record<string, unknown>>;
type Request = ParsedBy<typeof jobRequest>;
/** A field that the spec lacks does not fit it. */
type InSpec<Fields> = { [Name in keyof Fields]: Name extends SpecKey ? unknown : never };
/** The fields that a request has, each under the name that the caller has used. */
type Given = ReadonlyMap<string, { readonly name: string; readonly value: unknown }>;

/** Defaults that depend on the cluster, in addition to {@link JOB_DEFAULTS}. */
export interface SpecBounds {
  readonly defaultSegmentSizeBytes: number;
}

/**
 * @param input one value for each spelling. `undefined`, `null` and, in Alluxio's dialects, empty
 * text count as missing.
 * @throws invalid_argument
 */
export function parseJobSpec(
  input: Input,
  bounds: SpecBounds,
  dialect: 'ringload' | 'alluxio' = 'ringload',
): JobSpec {
  const isAlluxio = dialect === 'alluxio';
  const given = givenIn(input, isAlluxio);
  const values = [...given].map(([field, { value }]): [string, unknown] => {
    const isWord = isAlluxio && typeof value === 'string' && isFlag(field);
    return [field, isWord ? value.toLowerCase() === 'true' : value];
  });
  const asked = jobRequest.parseAs(Object.fromEntries(values), (it) => given.get(it)?.name ?? it);
  const { from, hold, ...request } = asked.from === undefined ? asked : asImport(asked, given);
  checkTogether({ ...request, from, hold }, given);
  const { path, paths, index, replicas, on, segmentSize, keepSnapshots, when, ...others } = request;
  const { minSize, maxSize, modifiedAfter, modifiedBefore, keep, bandwidth, ...same } = others;
  const roots = paths
    ? rootsOf(paths, isAlluxio)
    : { path: (isAlluxio ? canonicalLoadPath : canonicalRoot)(path ?? index ?? '') };
  if (same.snapshot && 'paths' in roots) refuseIfGiven(given, 'paths', ONE_PATH_RULE);
  const skipIfExists = given.has('skipIfExists') ? same.skipIfExists : !isAlluxio && !same.reload;
  const reload = given.has('reload') || isAlluxio ? same.reload : !skipIfExists;
  if (reload && same.ifMissing) throw invalidArgument('ifMissing and reload exclude each other');
  return present({
    ...roots,
    index: index === undefined ? index : UNPINNED_INDEX,
    replicaCount: replicas === 'all' ? JOB_DEFAULTS.replicaCount : replicas,
    hasOneCopy: (given.has('replicas') && replicas === 1) || undefined,
    on: on ?? (replicas === 'all' ? [EVERY_PEER] : undefined),
    joinsOnly: isAlluxio || undefined,
    from: from === undefined ? from : unpinnedLock(from, asked),
    // 0 stands for that of the lock file, until the job is submitted.
    segmentSizeBytes: segmentSize ?? (from === undefined ? bounds.defaultSegmentSizeBytes : 0),
    ...(same satisfies InSpec<typeof same>),
    skipIfExists,
    reload,
    keepSnapshots: same.snapshot && keepSnapshots,
    omitsKeptCount: (same.snapshot && !given.has('keepSnapshots')) || undefined,
    when: when === undefined ? when : markerBelow(roots.path, when),
    minSizeBytes: minSize,
    maxSizeBytes: maxSize,
    modifiedAfterMs: modifiedAfter?.atMs,
    modifiedBeforeMs: modifiedBefore?.atMs,
    modifiedAfterAgeMs: modifiedAfter?.ageMs,
    modifiedBeforeAgeMs: modifiedBefore?.ageMs,
    keepMs: keep,
    bandwidthBps: bandwidth,
  } as const);
}

/** The fields of a load, and `every`. @throws invalid_argument */
export function parseSchedule(
  { every: interval, ...load }: Input,
  bounds: SpecBounds,
): { readonly spec: JobSpec; readonly everyMs: number } {
  const spec = parseJobSpec(load, bounds);
  if (spec.keepMs !== undefined) {
    throw invalidArgument('keep and every exclude each other: pin the path with a cache rule');
  }
  if (spec.from)
    throw invalidArgument('from and every exclude each other: a lock file is one version');
  if (spec.republish !== undefined)
    throw invalidArgument('republish and every exclude each other: publish those files once');
  if (spec.tag !== undefined)
    throw invalidArgument('tag and every exclude each other: a tag names one version');
  if (spec.ifMissing) {
    throw invalidArgument(
      'ifMissing and every exclude each other: a schedule is there to load what has changed',
    );
  }
  return { spec, everyMs: parseField('every', every, interval ?? undefined) };
}

/** They would choose other files than those of the lock file, or change the caches for other readers. */
const NOT_WITH_FROM = [
  'paths',
  'index',
  'fileFilterRegex',
  'include',
  'exclude',
  'minSize',
  'maxSize',
  'modifiedAfter',
  'modifiedBefore',
  'when',
  'ignoreNew',
  'reset',
  'republish',
  'tag',
  'fit',
  'metadataOnly',
  'reload',
  'keep',
  'keepDeleted',
] as const satisfies readonly SpecField[];

/** An import makes a snapshot, and loads only what is missing anyway. */
function asImport(request: Request, given: Given): Request {
  const rule = 'does not go with from, which loads exactly the files of its lock file';
  for (const field of NOT_WITH_FROM)
    if ((request[field] ?? false) !== false) refuseIfGiven(given, field, rule);
  if (!request.skipIfExists) refuseIfGiven(given, 'skipIfExists', rule);
  return { ...request, snapshot: true, ifMissing: undefined };
}

/** The version is a placeholder, and the role is the least, until the job is submitted. */
function unpinnedLock(
  file: string,
  { snapshot: mayPublish, hold }: Request,
): NonNullable<JobSpec['from']> {
  return {
    file,
    ...UNPINNED_INDEX,
    role: 'load',
    ...(mayPublish && { mayPublish }),
    ...(hold !== undefined && { holders: [hold] }),
  };
}

function isFlag(field: string): boolean {
  return jobRequest.schema().properties?.[field]?.type === 'boolean';
}

function givenIn(input: Input, isAlluxio: boolean): Given {
  const given = new Map<string, { name: string; value: unknown }>();
  for (const [name, value] of Object.entries(input)) {
    const field = specFieldOf(name);
    if (field && (value === undefined || value === null)) continue;
    if (isAlluxio && (!field || (value === '' && field !== 'path'))) continue;
    const earlier = field && given.get(field);
    if (earlier && earlier.value !== value) {
      throw refused(name, value, `contradicts ${earlier.name}, another spelling of the same field`);
    }
    given.set(field ?? name, { name, value });
  }
  return given;
}

const ONE_PATH_RULE = 'does not go with snapshot, which is of one path';
const EXCLUSIVE = [
  ['skipIfExists', 'reload'],
  ['fit', 'snapshot'],
  ['fit', 'metadataOnly'],
  ['snapshot', 'metadataOnly'],
  ['snapshot', 'keepDeleted'],
  ['when', 'ignoreNew'],
  ['ifMissing', 'republish'],
  ['ifMissing', 'tag'],
  ['stage', 'republish'],
] as const;

function checkTogether(request: Request, given: Given): void {
  const [first, second] = ['path', 'paths', 'index'].flatMap((field) => given.get(field) ?? []);
  if (!first) throw invalidArgument('path is missing');
  if (second)
    throw refused(second.name, second.value, `is given beside ${first.name}: name one of them`);
  const pair = EXCLUSIVE.find((both) => both.every((field) => given.has(field) && request[field]));
  if (pair) throw invalidArgument(`${pair.join(' and ')} exclude each other`);
  if (request.snapshot) refuseIfGiven(given, 'index', ONE_PATH_RULE);
  else
    for (const it of ['when', 'keepSnapshots'] as const) refuseIfGiven(given, it, 'needs snapshot');
  for (const it of ['ignoreNew', 'reset', 'republish', 'tag'] as const)
    if (request[it] && !request.snapshot) refuseIfGiven(given, it, 'needs snapshot');
  for (const it of ['stage', 'moveTag'] as const)
    if (request[it] && request.tag === undefined) refuseIfGiven(given, it, 'needs tag');
  if (request.from === undefined) refuseIfGiven(given, 'hold', 'needs from');
  // No rule can name the paths of an index file.
  if (given.has('index')) refuseIfGiven(given, 'keep', 'needs path or paths, not index');
  if (given.has('index') && request.ifMissing)
    refuseIfGiven(given, 'ifMissing', 'needs path or paths, not index');
  const { minSize = 0, maxSize = Infinity } = request;
  const { atMs: modifiedAfter = -1, ageMs: oldestMs = Infinity } = request.modifiedAfter ?? {};
  const { atMs: modifiedBefore = Infinity, ageMs: youngestMs = -1 } = request.modifiedBefore ?? {};
  if (oldestMs <= youngestMs)
    refuseIfGiven(
      given,
      'modifiedAfter',
      'must be a greater age than modifiedBefore: no file would be loaded',
    );
  if (minSize > maxSize) {
    const rule = `minSize ${minSize} is more than maxSize ${maxSize}: no file would be loaded`;
    throw invalidArgument(rule);
  }
  if (modifiedAfter >= modifiedBefore) {
    const rule = `modifiedAfter ${modifiedAfter} is not before modifiedBefore ${modifiedBefore}: no file would be loaded`;
    throw invalidArgument(rule);
  }
}

function refuseIfGiven(given: Given, field: SpecField, rule: string): void {
  const sent = given.get(field);
  if (sent) throw refused(sent.name, sent.value, rule);
}

function rootsOf(listed: readonly string[], isAlluxio: boolean): Pick<JobSpec, 'path' | 'paths'> {
  const requireAtMost = (max: number, count: number, what: string): void => {
    if (count <= max) return;
    const hint = 'put a longer list into the store and name it as index';
    throw invalidArgument(`paths has ${count} ${what}: at most ${max} are taken; ${hint}`);
  };
  requireAtMost(JOB_LIMITS.pathsMaxCount, listed.length, 'paths');
  if (isAlluxio) listed.forEach(refuseWildcard);
  const paths = canonicalPaths(listed);
  requireAtMost(JOB_LIMITS.pathsMaxBytes, utf8Length(paths.join('')), 'bytes of paths');
  const [path] = paths;
  if (path === undefined) throw refused('paths', listed, 'must name a path');
  return paths.length === 1 ? { path } : { path, paths };
}

function markerBelow(path: string, name: string): string {
  const when = name.startsWith(`${path}/`) ? name.slice(path.length + 1) : name;
  if (when.split('/').some((part) => /^\.{0,2}$/.test(part))) {
    throw refused('when', name, `must name a file below ${path}, such as _SUCCESS`);
  }
  canonicalRoot(`${path}/${when}`);
  return when;
}
