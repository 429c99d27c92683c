/**
 * The fields of a request for a load or a schedule. Numbers and flags may also be sent as text.
 * `parse-spec.ts` has the rules that concern several fields.
 *
 * After you add a field to `LOAD_FIELDS`, the type checker asks for it in `spec.ts`, in the flags of the
 * command, in the model (`tests/sim/model/declared.ts`), and in `cluster/state/load-fields.ts`, which says
 * what happens if the load meets an active job. Add it to `RecordedSpec` too, and run `npm run docs`. If it
 * changes what is cached or read, teach the model its rule. A leader of the previous release ignores it,
 * unless you raise the cluster format.
 */
import * as z from 'zod';
import { invalidArgument } from '../../../base/errors.ts';
import { isUuid } from '../../../base/ids.ts';
import { parseSelectors } from '../../../base/model/copies.ts';
import { isTagName, TAG_RULE } from '../../../base/model/snapshots/snapshot-path.ts';
import { durationOf, RULE_TIME_MAX_MS } from '../../../base/model/path-rule.ts';
import { parseIsoTimeMs } from '../../../base/text/iso-time.ts';
import { parseBytes } from '../../../base/units.ts';
import { fields, flag as strictFlag, lenient, pathText, text } from './fields.ts';
import { compileGlobs, compileNameFilter } from './file-filter.ts';
import { joinedIn } from './glob.ts';
import { JOB_DEFAULTS, JOB_LIMITS, JOB_PRIORITIES, ONE_SOURCE, type JobPriority } from './spec.ts';
import { canonicalRoot } from './canonical-path.ts';
import { sentLockOf } from '../snapshots/lock-file.ts';

const lowerCase = (value: unknown): unknown =>
  typeof value === 'string' ? value.toLowerCase() : value;
const asNumber = (value: unknown): unknown =>
  typeof value === 'string' && /^-?\d{1,15}$/.test(value) ? Number(value) : value;
const asFlag = (value: unknown): unknown =>
  [true, false].find((meant) => String(meant) === lowerCase(value)) ?? value;
const asList = (value: unknown): unknown => (Array.isArray(value) ? value : [value]);

const flag = lenient(asFlag, strictFlag);
const off = flag.prefault(false);
/** The spec has it only if it is true. */
const mode = off.transform((isOn) => isOn || undefined);

function upTo(max: number) {
  const rule = `must be between 1 and ${max}`;
  return lenient(asNumber, z.int('must be a whole number').min(1, rule).max(max, rule));
}

/** A whole number, or text from which `parse` makes one. */
function amount(rule: string, example: string, parse: (text: string) => number | undefined) {
  const forms = [z.int(rule).min(0, 'must not be negative'), text.meta({ examples: [example] })];
  return lenient(asNumber, z.union(forms, rule))
    .transform((given) => (typeof given === 'number' ? given : (parse(given) ?? Number.NaN)))
    .refine((value) => value >= 0, rule);
}

const size = amount('must be a size in bytes, such as 1048576 or 1MiB', '64MiB', (given) => {
  try {
    return parseBytes(given);
  } catch {
    return undefined;
  }
}).describe('bytes, or text in powers of 1024');

const TIME_RULE =
  'must be a time such as 2026-01-31, 2026-01-31T12:00:00Z or milliseconds since 1970, or an age such as 36h';

function limitOf(given: number | string): { readonly atMs?: number; readonly ageMs?: number } {
  const atMs = typeof given === 'number' ? given : parseIsoTimeMs(given);
  if (atMs !== undefined) return atMs >= 0 ? { atMs } : {};
  // A number without a unit is no age.
  const ageMs = /[a-z]$/.test(String(given)) ? Math.round(durationOf(String(given))) : Number.NaN;
  return Number.isSafeInteger(ageMs) ? { ageMs } : {};
}

const timeForms = [
  z.int(TIME_RULE).min(0, 'must not be negative'),
  text.meta({ examples: ['2026-01-31T12:00:00Z', '30d'] }),
];
const time = lenient(asNumber, z.union(timeForms, TIME_RULE))
  .transform(limitOf)
  .refine(({ atMs, ageMs }) => (atMs ?? ageMs) !== undefined, TIME_RULE)
  .describe(
    'milliseconds since 1970, a date, or an age. A schedule and a published directory keep the age, so their window moves',
  );

const LIST_RULE = 'must be a list of text';
const listOf = (...examples: string[]) => z.array(z.string(LIST_RULE).meta({ examples }));
/** One text counts as a list of one. */
export const pathList = lenient(asList, listOf('s3://bucket/data'));

function globs(field: 'include' | 'exclude') {
  const max = JOB_LIMITS.globMaxCount;
  const list = listOf('*.parquet', '/2026/**', '_temporary/').max(max, {
    error: ({ input }) => `has ${(input as unknown[]).length} globs: at most ${max} are taken`,
  });
  return lenient(asList, list).transform((given) => {
    if (given.length === 0) return undefined;
    compileGlobs(given, field);
    for (const glob of given) {
      const joined = joinedIn(glob);
      if (!joined) continue;
      const remedy = `write '{${joined.join(',')}}', or a \\ before a separator that is part of a name`;
      throw invalidArgument(`${field} '${glob}' is one pattern, not a list: ${remedy}`);
    }
    return given;
  });
}

const isRuleTime = (ms: number): boolean => ms >= 1000 && ms <= RULE_TIME_MAX_MS;
const { aliasMaxLength, segmentSizeMinBytes, segmentSizeMaxBytes } = JOB_LIMITS;

/** What a load and a schedule both take. */
const LOAD_FIELDS = {
  path: pathText.meta({ maxLength: JOB_LIMITS.pathMaxBytes }).optional(),
  paths: pathList.meta({ minItems: 1, maxItems: JOB_LIMITS.pathsMaxCount }).optional(),
  replicas: z
    .union(
      [upTo(JOB_LIMITS.replicaMaxCount), lenient(lowerCase, z.enum(['all']))],
      'must be a whole number, or all',
    )
    .prefault(JOB_DEFAULTS.replicaCount)
    .describe(
      '`all`: a copy on every peer, also on those that join later. If it is left out, the count of earlier loads of the files comes before the default, and a newly published directory gets two',
    ),
  on: z
    .union([text, z.array(text)], LIST_RULE)
    .transform((given) => parseSelectors('on', [given].flat()))
    .optional()
    .describe(
      'a copy also on every peer with this label: `LABEL=VALUE`. Of labels joined by commas a peer needs all, of a list one',
    ),
  index: pathText.optional().describe('a file in the under store that contains one path per line'),
  alias: text
    .refine(
      ({ length }) => length >= 1 && length <= aliasMaxLength,
      `must have 1 to ${aliasMaxLength} characters`,
    )
    .refine((alias) => !isUuid(alias.toLowerCase()), "must not look like a job's id")
    .meta({ minLength: 1, maxLength: aliasMaxLength })
    .optional(),
  segmentSize: size
    .refine(
      (bytes) => bytes >= segmentSizeMinBytes && bytes <= segmentSizeMaxBytes,
      `must be between ${segmentSizeMinBytes} and ${segmentSizeMaxBytes}`,
    )
    .optional(),
  segmented: flag.prefault(JOB_DEFAULTS.segmented),
  skipIfExists: flag
    .prefault(true)
    .describe('false fetches files again that are already cached, as `reload` does'),
  reload: off,
  metadataOnly: off,
  verify: off,
  partialListing: off,
  fileFilterRegex: text
    .meta({ maxLength: JOB_LIMITS.regexMaxLength })
    .transform((pattern) => {
      compileNameFilter(pattern);
      return pattern || undefined;
    })
    .optional()
    .describe(
      'an RE2 expression; only files are loaded whose last path component matches completely',
    ),
  include: globs('include').optional(),
  exclude: globs('exclude').optional(),
  minSize: size.optional(),
  maxSize: size.optional(),
  modifiedAfter: time.optional(),
  modifiedBefore: time.optional(),
  priority: lenient<JobPriority, string>(
    lowerCase,
    z.enum(JOB_PRIORITIES, `must be ${JOB_PRIORITIES.join(', ')}`).meta({ default: 'medium' }),
  )
    .optional()
    .describe(
      'a job preempts one with a lower priority if all slots are in use, and gets a larger share of the bandwidth',
    ),
  keepDeleted: mode.describe(
    'files that the store has deleted stay in the caches; only for paths with the freshness `immutable`',
  ),
  fit: z
    .union([flag, size], 'must be true, or a size above 0')
    .refine((fit) => fit !== 0, 'must be true, or a size above 0')
    .transform((fit) => fit || undefined)
    .optional()
    .describe(
      'loads the part that fits without evicting loaded data; a size limits that part, counting all copies. Not with `snapshot`',
    ),
  snapshot: mode.describe(
    'when the load has succeeded, the whole path changes to its files in one step; needs `path`',
  ),
  keepSnapshots: upTo(JOB_LIMITS.keptSnapshotMaxCount)
    .prefault(JOB_DEFAULTS.keepSnapshots)
    .describe(
      'number of snapshots that are kept. A load or a schedule that omits it inherits a higher number from the last snapshot of its principal',
    ),
  when: text.optional().describe('the snapshot waits until the store has this file below the path'),
  reset: mode.describe(
    'with `snapshot`: forgets the marker and the filters of the directory. Without it, a request takes those that it omits from the current snapshot, and one with other filters is refused',
  ),
  ignoreNew: mode.describe(
    'the snapshot leaves out the files that are added after the load begins, so a table or directory that keeps gaining files gets one; not with `when`',
  ),
  bandwidth: size
    .transform((bytes) => bytes || undefined)
    .optional()
    .describe('bytes per second per peer; 0 is unlimited'),
  batchSize: upTo(JOB_LIMITS.batchMaxSize).prefault(JOB_DEFAULTS.batchSize),
};

const keep = lenient((value) => (typeof value === 'number' ? `${value}ms` : value), text)
  .transform(durationOf)
  .refine(isRuleTime, 'must be a duration from 1s to 366d')
  .transform(Math.round)
  .optional()
  .describe(
    'how long the paths are not evicted, from now on, such as 3d; not with `index`. It ends no snapshot',
  );

const EVERY_RULE = 'must be a duration with its unit, from 1s to 366d, such as 10m';
export const every = z
  .string(EVERY_RULE)
  // A bare number would count as milliseconds, and people mean seconds or minutes.
  .refine((given) => /[a-z]$/.test(given), EVERY_RULE)
  .meta({ examples: ['10m'] })
  .transform((given) => Math.round(durationOf(given)))
  .refine(isRuleTime, EVERY_RULE)
  .describe('from the end of a run to the start of the next one: 1s to 366d');

const ifMissing = mode.describe(
  'loads only if the cluster does not have the path, and publishes only with `snapshot`, and only a first one; not with `index` or `reload`',
);

const from = pathText
  .meta({ examples: ['s3://bucket/data.lock'] })
  .transform((given) => (sentLockOf(given) ? given : canonicalRoot(given)))
  .optional()
  .describe(
    'a lock file: its path in a store, or the `from` of `POST /v1/snapshots/locks`. The load makes a snapshot of exactly its files, which readers of `path` do not get. With `snapshot`, it publishes them if `path` has no current snapshot',
  );
const HOLD_RULE = 'must be a name of 1 to 256 characters';
const hold = z
  .string(HOLD_RULE)
  .min(1, HOLD_RULE)
  .max(256, HOLD_RULE)
  .optional()
  .describe(
    'with `from`: a holder that keeps the snapshot from its first moment, for 5 minutes or until its release',
  );

export const republish = lenient(
  (value) => (typeof value === 'number' ? String(value) : value),
  text,
)
  .refine(
    (id) => /^[1-9]\d{0,14}(?:-[0-9a-f]{12})?$/.test(id),
    'must be the id of a snapshot, or the number with which it begins',
  )
  .meta({ examples: ['7-3fa2c91b04de'] })
  .optional()
  .describe(
    'with `snapshot`: the id of a snapshot that a rollback has rejected. Without it, a load that finds exactly its files fails with `files_rejected`',
  );

export const tagName = z.string(TAG_RULE).refine(isTagName, TAG_RULE);

/** A schedule does not take these. */
const SINGLE_FIELDS = {
  keep,
  ifMissing,
  from,
  hold,
  republish,
  tag: tagName
    .meta({ examples: ['v2'] })
    .optional()
    .describe(
      'with `snapshot`: the snapshot gets this tag, and the tag gets the places of `on`. If the tag names other files, the load fails',
    ),
  moveTag: mode.describe('with `tag`: moves the tag from other files, as its maker or an admin'),
  stage: mode.describe(
    'with `tag`: the snapshot does not become the current one. Until it is promoted or removed, a load that finds exactly its files publishes nothing',
  ),
};

export const jobRequest = fields('JobRequest', { ...LOAD_FIELDS, ...SINGLE_FIELDS }, ONE_SOURCE);
export const scheduleRequest = fields('ScheduleRequest', { every, ...LOAD_FIELDS }, ONE_SOURCE);

export type SpecField = keyof typeof LOAD_FIELDS | keyof typeof SINGLE_FIELDS;
export const SCHEDULE_FIELDS = Object.keys(LOAD_FIELDS) as readonly SpecField[];
const SPEC_FIELDS = [...SCHEDULE_FIELDS, ...Object.keys(SINGLE_FIELDS)] as readonly SpecField[];

/** The names of Alluxio, and those of the spec. Every field also has its name with hyphens. */
const OTHER_SPELLINGS: Partial<Record<SpecField, readonly string[]>> = {
  replicas: ['replicaCount'],
  index: ['indexFile', 'index-file'],
  segmentSize: ['segmentSizeBytes'],
  segmented: ['segmentEnabled', 'segmentationEnabled'],
  metadataOnly: ['loadMetadataOnly'],
  fileFilterRegex: ['fileFilterRegx', 'file-filter-regx'],
  minSize: ['minSizeBytes'],
  maxSize: ['maxSizeBytes'],
  modifiedAfter: ['modifiedAfterMs'],
  modifiedBefore: ['modifiedBeforeMs'],
  keep: ['keepMs'],
};

const FIELD_OF_SPELLING: ReadonlyMap<string, SpecField> = new Map(
  SPEC_FIELDS.flatMap((field) => {
    const hyphenated = field.replace(/[A-Z]/g, '-$&').toLowerCase();
    return [field, hyphenated, ...(OTHER_SPELLINGS[field] ?? [])].map((it) => [it, field] as const);
  }),
);

/** Every name that a request may have. */
export const SPEC_SPELLINGS: readonly string[] = [...FIELD_OF_SPELLING.keys()];

/** The field that `spelling` names, if any. */
export function specFieldOf(spelling: string): SpecField | undefined {
  return FIELD_OF_SPELLING.get(spelling);
}
