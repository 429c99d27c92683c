/**
 * Converts the options of a load command to a request, and checks them as far as possible without a
 * cluster. There are two forms: Alluxio's (`job load`, `fs load`), where `--submit`, `--progress`
 * or `--stop` selects the operation, and Ringload's own (`load`), which always submits.
 */
import { parseSelectors } from '../../../base/model/copies.ts';
import { invalidArgument } from '../../../base/errors.ts';
import { refuseWildcard } from '../../../load/job/spec/canonical-path.ts';
import { JOB_LIMITS } from '../../../load/job/spec/spec.ts';
import type { LoadSource, SubmitRequest } from '../../../client/client.ts';
import type { OptionSpec } from '../../command.ts';
import { type CommandInput, withoutSlash } from '../../input.ts';
import { FILTER_OPTIONS, filtersOf, sourceOf } from './load-source.ts';
import { parseTimeoutMs } from '../../context.ts';

export type LoadOperation = 'submit' | 'progress' | 'stop';

export interface LoadRequest {
  readonly operation: LoadOperation;
  /**
   * The name for messages: the path without a trailing slash, or several paths joined by commas.
   */
  readonly path: string;
  readonly source: LoadSource;
  /** Says that a local list has paths that are not loaded. */
  readonly warning?: string | undefined;
  readonly submit: SubmitRequest;
  readonly wait: boolean;
  readonly waitMaxMs: number | undefined;
  readonly format: 'TEXT' | 'JSON';
  readonly verbose: boolean;
  /** Repeat the load with this interval. */
  readonly every?: string | undefined;
  /** Only tell what the load would do. */
  readonly isPlan?: boolean;
  /** Print the whole report also on a terminal. */
  readonly hasDetails?: boolean;
}

const SUBMIT_OPTIONS: readonly OptionSpec[] = [
  {
    flags: '--replicas <count>',
    description:
      'number of copies, each on a different peer; all: one on every peer (default: as before, or 1)',
  },
  {
    flags: '--on <label=value>',
    description:
      'also keep a copy on every peer with this label; a=1,b=2 needs both labels (repeatable)',
    repeatable: true,
  },
  {
    flags: '--bandwidth <size>',
    description: 'bytes per second that each peer may read, such as 100MB (default unlimited)',
  },
  { flags: '--verify', description: 'check every segment afterwards, and load missing ones' },
  {
    flags: '--partial-listing',
    description: 'start before the listing ends; the total is unknown until then',
  },
  { flags: '--metadata-only', description: 'load only the metadata of files, not their data' },
  { flags: '--skip-if-exists', description: 'skip files that are fully cached' },
  { flags: '--reload', description: 'fetch all files again, even if the same version is cached' },
  {
    flags: '--fit [size]',
    description:
      'load only the part that fits beside other loaded data; --fit=SIZE limits that part to SIZE, counting all copies',
  },
  { flags: '--keep-deleted', description: 'keep cached files that were deleted in the store' },
  {
    flags: '--even-pinned',
    description: 'also remove deleted files that an admin has pinned (needs the role admin)',
  },
  {
    flags: '--file-filter-regx <regex>',
    description: 'load only files whose name matches fully (RE2 syntax)',
  },
  {
    flags: '--file-filter-regex <regex>',
    description: 'same as --file-filter-regx',
    hidden: true,
  },
  ...FILTER_OPTIONS,
  {
    flags: '--index-file <file>',
    description: 'list of paths to load: in the under store, a local file, or - for stdin',
  },
  { flags: '--batch-size <count>', description: 'tasks sent to a peer at once (default 200)' },
  { flags: '--segment-size <size>', description: 'size of a segment, such as 8MiB' },
  { flags: '--no-segmented', description: 'keep all segments of a file on the same peers' },
  {
    flags: '--max-wait <duration>',
    description: 'stop waiting after this time (exit 6); the job continues',
  },
];

export const OWN_LOAD_OPTIONS: readonly OptionSpec[] = [
  ...SUBMIT_OPTIONS,
  {
    flags: '--keep <duration>',
    description: 'protect the paths from eviction for this long, such as 3d',
  },
  {
    flags: '--every <duration>',
    description: 'repeat the load on a schedule, with this pause between runs, such as 10m',
  },
  {
    flags: '--snapshot',
    description:
      'make a snapshot: readers switch to all new files in one step, once they are loaded',
  },
  { flags: '--keep-snapshots <count>', description: 'number of snapshots to keep (default 2)' },
  {
    flags: '--when <file>',
    description: 'make the snapshot when the store has this file, such as _SUCCESS',
  },
  {
    flags: '--details',
    description: 'on a terminal, print the full report instead of a summary',
  },
  { flags: '-d, --no-wait', description: 'print the id of the job and do not wait' },
  {
    flags: '--plan',
    description: 'show what the load would do, and load nothing; exit 1 if it does not fit',
  },
];

export const ALLUXIO_LOAD_OPTIONS: readonly OptionSpec[] = [
  { flags: '--path <path>', description: 'path to load, if it is not an argument' },
  { flags: '--submit', description: 'submit the load' },
  { flags: '--progress', description: 'report on the load of the path' },
  { flags: '--stop', description: 'stop the load of the path' },
  { flags: '--wait', description: 'show progress until the submitted load has ended' },
  {
    flags: '--format <format>',
    description: 'for --progress: TEXT (default) or JSON',
    choices: ['TEXT', 'JSON'],
  },
  { flags: '--verbose', description: 'for --progress: the long report, with recent failures' },
  ...SUBMIT_OPTIONS,
];

/** @throws invalid_argument with value and rule. */
export async function parseOwnLoad(input: CommandInput): Promise<LoadRequest> {
  if (input.args.length === 0 && input.text('indexFile') === undefined) {
    throw invalidArgument("missing required argument 'paths', or --index-file");
  }
  const keep = input.text('keep');
  const every = input.text('every');
  if (every !== undefined && input.flag('plan')) {
    throw invalidArgument('--plan and --every cannot be used together: a plan changes nothing');
  }
  const submit = {
    ...submitRequest(input),
    ...snapshotRequest(input),
    ...(keep !== undefined && { keep }),
  };
  const { source, name, warning } = await sourceOf(input, input.args);
  return {
    warning,
    operation: 'submit',
    path: name,
    source,
    submit: { ...source, ...submit },
    wait: input.flag('wait'),
    waitMaxMs: waitMaxMsOf(input),
    format: 'TEXT',
    verbose: false,
    every,
    isPlan: input.flag('plan'),
    hasDetails: input.flag('details'),
  };
}

/** @throws invalid_argument with value and rule, with Alluxio's messages where they exist. */
export async function parseAlluxioLoad(input: CommandInput): Promise<LoadRequest> {
  const operation = operationOf(input);
  const paths = pathsOf(input);
  const wait = input.flag('wait');
  if (wait && operation !== 'submit') {
    throw invalidArgument(`--wait goes with --submit, not with --${operation}`);
  }
  const submit = submitRequest(input);
  paths.forEach(refuseWildcard);
  const { source, name, warning } = await sourceOf(input, paths);
  return {
    warning,
    operation,
    path: name,
    source,
    submit: {
      ...source,
      ...submit,
      // Why both: in Alluxio, both options are off unless the user sets them.
      skipIfExists: input.flag('skipIfExists'),
      reload: input.flag('reload'),
    },
    wait,
    waitMaxMs: waitMaxMsOf(input),
    format: formatOf(input),
    verbose: input.flag('verbose'),
  };
}

function operationOf(input: CommandInput): LoadOperation {
  const operations = ['progress', 'stop', 'submit'] as const;
  const given = operations.filter((operation) => input.flag(operation));
  const [first] = given;
  if (given.length > 1) {
    throw invalidArgument(
      `if any flags in the group [progress stop submit] are set none of the others can be; [${given.join(' ')}] were all set`,
    );
  }
  if (first) return first;
  if (input.flag('wait')) return 'submit';
  throw invalidArgument('Did not specify an operation flag: [progress stop submit]');
}

function pathsOf(input: CommandInput): readonly string[] {
  const option = input.text('path');
  if (option === undefined) return input.args;
  const other = input.args.find((path) => withoutSlash(path) !== withoutSlash(option));
  if (other !== undefined) {
    throw invalidArgument(
      `two different paths are given: '${option}' by --path and '${other}' as an argument`,
    );
  }
  return [option];
}

function formatOf(input: CommandInput): 'TEXT' | 'JSON' {
  const format = input.text('format') ?? 'TEXT';
  if (format === 'TEXT' || format === 'JSON') return format;
  const meant = format.toUpperCase();
  const hint = meant === 'TEXT' || meant === 'JSON' ? ` (did you mean ${meant}?)` : '';
  throw invalidArgument(`--format must be TEXT or JSON, not '${format}'${hint}`);
}

function submitRequest(input: CommandInput): SubmitRequest {
  const replicas = replicasOf(input);
  const on = input.list('on');
  const batchSize = input.integer('batchSize', { min: 1, max: JOB_LIMITS.batchMaxSize });
  const bandwidth = sizeOf(input, 'bandwidth');
  const segmentSize = sizeOf(input, 'segmentSize');
  const fit = input.flag('fit') || input.bytes('fit');
  const fileFilterRegex = regexOf(input);
  return {
    ...filtersOf(input),
    ...(replicas !== undefined && { replicas }),
    ...(on.length > 0 && { on: parseSelectors('--on', on) }),
    ...(segmentSize !== undefined && { segmentSize }),
    ...(fileFilterRegex !== undefined && { fileFilterRegex }),
    ...(bandwidth !== undefined && { bandwidth }),
    ...(batchSize !== undefined && { batchSize }),
    ...(!input.flag('segmented') && { segmented: false }),
    ...(input.flag('skipIfExists') && { skipIfExists: true }),
    ...(input.flag('reload') && { reload: true }),
    ...(input.flag('metadataOnly') && { metadataOnly: true }),
    ...(input.flag('verify') && { verify: true }),
    ...(input.flag('partialListing') && { partialListing: true }),
    ...(fit !== undefined && { fit }),
    ...(input.flag('keepDeleted') && { keepDeleted: true }),
    ...(input.flag('evenPinned') && { evenPinned: true }),
  };
}

function snapshotRequest(input: CommandInput): SubmitRequest {
  const max = JOB_LIMITS.keptSnapshotMaxCount;
  const keepSnapshots = input.integer('keepSnapshots', { min: 1, max });
  const when = input.text('when');
  return {
    ...(input.flag('snapshot') && { snapshot: true }),
    ...(keepSnapshots !== undefined && { keepSnapshots }),
    ...(when !== undefined && { when }),
  };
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

function waitMaxMsOf(input: CommandInput): number | undefined {
  const text = input.text('maxWait');
  return text === undefined ? undefined : parseTimeoutMs('--max-wait', text);
}
