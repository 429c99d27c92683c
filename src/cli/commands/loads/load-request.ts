/**
 * Converts the options of a load command to a request, and checks them as far as possible without a
 * cluster. There are two forms: Alluxio's (`job load`, `fs load`), where `--submit`, `--progress`
 * or `--stop` selects the operation, and Ringload's own (`load`), which always submits.
 */
import { invalidArgument } from '../../../base/errors.ts';
import { refuseWildcard } from '../../../load/job/spec/canonical-path.ts';
import type { LoadSource, SubmitRequest } from '../../../client/client.ts';
import type { OptionSpec } from '../../command.ts';
import { type CommandInput, withoutSlash } from '../../input.ts';
import { sourceOf } from './load-source.ts';
import { parseTimeoutMs } from '../../context.ts';
import { fieldsOf, inGroups, LOAD_FLAGS, OWN_LOAD_FLAGS } from './load-flags.ts';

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
  ...Object.values(LOAD_FLAGS),
  {
    flags: '--file-filter-regex <regex>',
    description: 'same as --file-filter-regx',
    hidden: true,
  },
  {
    flags: '--index-file <file>',
    description: 'list of paths to load: in the store, a local file, or - for stdin',
  },
  {
    flags: '--max-wait <duration>',
    description: 'stop waiting after this time (exit 6); the job continues',
  },
];

export const OWN_LOAD_OPTIONS: readonly OptionSpec[] = inGroups([
  ...SUBMIT_OPTIONS,
  ...Object.values(OWN_LOAD_FLAGS),
  {
    flags: '--every <duration>',
    bareDuration: 'refused',
    description: 'repeat the load on a schedule, with this pause between runs, such as 10m',
  },
  {
    flags: '--details',
    description: 'on a terminal, print the full report instead of a summary',
  },
  { flags: '-d, --no-wait', description: 'print the id of the job and do not wait' },
  {
    flags: '--plan',
    description:
      'show what the load would do, and load nothing; exit 1 if it does not fit, or with --from if the store lacks a version',
  },
]);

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
  const every = input.text('every');
  if (every !== undefined && input.flag('plan')) {
    throw invalidArgument('--plan and --every cannot be used together: a plan changes nothing');
  }
  const once = input.flag('ifMissing')
    ? '--if-missing'
    : input.text('from') !== undefined && '--from';
  if (once && (every !== undefined || (input.flag('plan') && once !== '--from'))) {
    const other = every === undefined ? '--plan' : '--every';
    throw invalidArgument(`${once} and ${other} cannot be used together`);
  }
  const submit = fieldsOf(input);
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
  const submit = fieldsOf(input);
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

function waitMaxMsOf(input: CommandInput): number | undefined {
  const text = input.text('maxWait');
  return text === undefined ? undefined : parseTimeoutMs('--max-wait', text);
}
