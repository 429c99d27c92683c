/** The flag of each field of a load. A field that has none does not compile. */
import { invalidArgument } from '../../../base/errors.ts';
import { parseSelectors } from '../../../base/model/copies.ts';
import { formatExactDuration, parseDurationMs } from '../../../base/units.ts';
import type { SubmitRequest } from '../../../client/client.ts';
import { globSource } from '../../../load/job/spec/glob.ts';
import { JOB_LIMITS, JOB_PRIORITIES } from '../../../load/job/spec/spec.ts';
import type { OptionSpec } from '../../command.ts';
import { flagName, type CommandInput } from '../../input.ts';

interface LoadFlag<Value = unknown> extends OptionSpec {
  /** Default: the text as it was typed, or true for a flag without a value. */
  readonly read?: (input: CommandInput, name: string) => Value;
}
type Flags<Field extends keyof SubmitRequest> = { [Name in Field]: LoadFlag<SubmitRequest[Name]> };
type OwnField =
  | 'keep'
  | 'snapshot'
  | 'keepSnapshots'
  | 'when'
  | 'ignoreNew'
  | 'reset'
  | 'republish'
  | 'tag'
  | 'moveTag'
  | 'stage'
  | 'from';

const bytesOf = (input: CommandInput, name: string) => input.bytes(name);
const upTo = (max: number) => (input: CommandInput, name: string) =>
  input.integer(name, { min: 1, max });

export const LOAD_FLAGS: Flags<
  Exclude<keyof SubmitRequest, OwnField | 'hold' | 'path' | 'paths' | 'index'>
> = {
  replicas: {
    flags: '--replicas <count>',
    description:
      "number of copies, each on a different peer; all: one on every peer (default: that of the path's last load, or 1; 2 for a first snapshot)",
    read: replicasOf,
  },
  on: {
    flags: '--on <label=value>',
    description:
      'also keep a copy on every peer with this label; a=1,b=2 needs both labels (repeatable)',
    repeatable: true,
    read: (input) =>
      input.list('on').length > 0 ? parseSelectors('--on', input.list('on')) : undefined,
  },
  bandwidth: {
    flags: '--bandwidth <size>',
    description: 'bytes per second that each peer may read, such as 100MB (default unlimited)',
    read: sizeOf,
  },
  verify: {
    flags: '--verify',
    description:
      'check a second time that the caches have every file; every load is verified once without it',
  },
  partialListing: {
    flags: '--partial-listing',
    description: 'start before the listing ends; the total is unknown until then',
  },
  metadataOnly: {
    flags: '--metadata-only',
    description: 'load only the metadata of files, not their data',
  },
  skipIfExists: {
    flags: '--skip-if-exists',
    description: 'skip files that are cached; this is the default, unless you give --reload',
  },
  ifMissing: {
    flags: '--if-missing',
    description:
      "load only if the cluster does not have the path, and with --snapshot make only the first snapshot; 'ringload load' prints the id of the path's snapshot",
  },
  reload: {
    flags: '--reload',
    description: 'fetch all files again, even if the same version is cached',
  },
  fit: {
    flags: '--fit [size]',
    description:
      'load only the part that fits beside other loaded data; --fit=SIZE limits that part to SIZE, counting all copies',
    read: (input) => input.flag('fit') || input.bytes('fit'),
  },
  keepDeleted: {
    flags: '--keep-deleted',
    description: 'keep deleted files; only for an immutable path',
  },
  fileFilterRegex: {
    flags: '--file-filter-regx <regex>',
    description: 'load only files whose name matches fully (RE2 syntax)',
    read: regexOf,
  },
  include: {
    flags: '--include <glob>',
    description: "load only matching files, such as '*.parquet' or '/2026/**' (repeatable)",
    repeatable: true,
    read: globsOf,
  },
  exclude: {
    flags: '--exclude <glob>',
    description: "skip matching files, such as '_temporary/' (repeatable)",
    repeatable: true,
    read: globsOf,
  },
  minSize: { flags: '--min-size <size>', description: 'skip smaller files', read: bytesOf },
  maxSize: { flags: '--max-size <size>', description: 'skip larger files', read: bytesOf },
  modifiedAfter: {
    flags: '--modified-after <time>',
    description: 'skip older files: a date, or an age such as 36h',
    read: timeOf,
  },
  modifiedBefore: {
    flags: '--modified-before <time>',
    description: 'skip newer files: a date, or an age such as 36h',
    read: timeOf,
  },
  priority: {
    flags: '--priority <priority>',
    description: 'high, medium (default) or low: a higher one runs first and gets more bandwidth',
    choices: JOB_PRIORITIES,
    read: (input) => input.text('priority')?.toLowerCase(),
  },
  alias: {
    flags: '--alias <name>',
    description: 'another name for the job, for use in other commands',
  },
  batchSize: {
    flags: '--batch-size <count>',
    description: 'tasks sent to a peer at once (default 200)',
    read: upTo(JOB_LIMITS.batchMaxSize),
  },
  segmentSize: {
    flags: '--segment-size <size>',
    description: 'size of a segment, such as 8MiB',
    read: sizeOf,
  },
  segmented: {
    flags: '--no-segmented',
    description: 'keep all segments of a file on the same peers',
    read: (input) => (input.flag('segmented') ? undefined : false),
  },
};

/** Alluxio's commands do not have these. */
export const OWN_LOAD_FLAGS: Flags<OwnField> = {
  keep: {
    flags: '--keep <duration>',
    description:
      'protect the paths from eviction for this long, such as 3d; a snapshot stays until you remove it',
  },
  snapshot: {
    flags: '--snapshot',
    description:
      'make a snapshot: one fixed version, which is never evicted, and to which readers switch in one step',
  },
  keepSnapshots: {
    flags: '--keep-snapshots <count>',
    description:
      'number of snapshots to keep (default: 2, or a higher count from your last load of the path)',
    read: upTo(JOB_LIMITS.keptSnapshotMaxCount),
  },
  when: {
    flags: '--when <file>',
    description:
      'wait with the snapshot until the directory has this marker file, such as _SUCCESS',
  },
  ignoreNew: {
    flags: '--ignore-new',
    description:
      'leave out the files that are added after the load begins, as in a table that is being written',
  },
  reset: {
    flags: '--reset',
    description:
      "replace the directory's marker and filters with those of this command; without it, other filters are refused",
  },
  republish: {
    flags: '--republish <id>',
    description: 'publish the files of this snapshot again, although a rollback has rejected them',
  },
  tag: {
    flags: '--tag <tag>',
    description: 'give the snapshot this tag; with --on, the tag gets those places',
  },
  moveTag: {
    flags: '--move-tag',
    description: 'move the tag if it names other files; without it, such a load fails',
  },
  stage: {
    flags: '--stage',
    description:
      "make the tagged snapshot without publishing it; 'ringload snapshot promote' does that",
  },
  from: {
    flags: '--from <file>',
    description:
      'load exactly the files of a lock file (local, - for stdin, or in a store) as a snapshot that other readers do not get, and print its id',
  },
};

/** The headings of the help, with their flags. The first are those that most people need. */
const FLAG_GROUPS: Readonly<Record<string, string>> = {
  'Main options': '--snapshot --replicas --when --every --plan',
  'Which files':
    '--include --exclude --min-size --max-size --modified-after --modified-before --file-filter-regx --index-file',
  Snapshots:
    '--if-missing --tag --stage --move-tag --keep-snapshots --ignore-new --reset --republish --from',
  'Room and copies': '--fit --keep --on',
  'The job': '--no-wait --max-wait --details --priority --bandwidth --alias',
};
const OTHER_GROUP = 'Rarely needed';

/** The options of `load` under the headings of its help, in the order of that. */
export function inGroups(options: readonly OptionSpec[]): OptionSpec[] {
  const grouped = Object.entries(FLAG_GROUPS).flatMap(([group, names]) =>
    names.split(' ').flatMap((name) => {
      const option = options.find(({ flags }) => flags.split(/,? /).includes(name));
      return option ? { ...option, group } : [];
    }),
  );
  const others = options.filter(({ flags }) => !grouped.some((it) => it.flags === flags));
  return [...grouped, ...others.map((option) => ({ ...option, group: OTHER_GROUP }))];
}

/** The fields whose flags were given. @throws invalid_argument with flag, value and rule */
export function fieldsOf(input: CommandInput): SubmitRequest {
  const fields = Object.entries<LoadFlag>({ ...LOAD_FLAGS, ...OWN_LOAD_FLAGS }).map(
    ([name, { read }]) =>
      [name, read ? read(input, name) : input.flag(name) || input.text(name)] as const,
  );
  return Object.fromEntries(fields.filter(([, value]) => value !== undefined));
}

function replicasOf(input: CommandInput): number | 'all' | undefined {
  if (input.text('replicas')?.toLowerCase() === 'all') return 'all';
  return input.integer('replicas', { min: 1, max: JOB_LIMITS.replicaMaxCount, or: 'all' });
}

/** Alluxio's scripts give an empty value for none. */
function sizeOf(input: CommandInput, name: string): number | undefined {
  return input.text(name) === '' ? undefined : input.bytes(name);
}

function regexOf(input: CommandInput): string | undefined {
  const one = input.text('fileFilterRegx');
  const other = input.text('fileFilterRegex');
  if (one !== undefined && other !== undefined && one !== other) {
    throw invalidArgument(`--file-filter-regx '${one}' and --file-filter-regex '${other}' differ`);
  }
  const regex = one ?? other;
  return regex === '' ? undefined : regex;
}

function globsOf(input: CommandInput, name: string): readonly string[] | undefined {
  const globs = input.list(name);
  if (globs.length === 0) return undefined;
  globs.forEach(globSource);
  return globs;
}

/** A date, or an age, which the peer counts back from the time of each load. */
function timeOf(input: CommandInput, name: string): string | undefined {
  const text = input.text(name);
  if (text === undefined || /^\d{4}-/.test(text)) return text;
  const [, year, month, day] = /^((?:19|20)\d\d)(\d\d)(\d\d)$/.exec(text) ?? [];
  if (day !== undefined) return `${String(year)}-${String(month)}-${day}`;
  try {
    // A number alone may be seconds or milliseconds, since 1970 or ago.
    if (!/^\d+$/.test(text)) return formatExactDuration(Math.round(parseDurationMs(text)));
  } catch {
    // The error below names the rule.
  }
  const example = '2026-01-31, 2026-01-31T12:00:00Z or an age such as 36h';
  throw invalidArgument(`${flagName(name)} must be a time such as ${example}, not '${text}'`);
}
