/**
 * Determines what a load command loads: paths, an index file in the under store, or a list of paths
 * in a local file or on stdin, and the filters. The paths of a local list are sent in the request.
 */
import { createReadStream } from 'node:fs';
import { invalidArgument, RingloadError, toRingloadError } from '../../../base/errors.ts';
import { parseDurationMs } from '../../../base/units.ts';
import { canonicalRoot } from '../../../load/job/spec/canonical-path.ts';
import { PathLines } from '../../../load/job/spec/path-lines.ts';
import { JOB_LIMITS, JOB_PRIORITIES } from '../../../load/job/spec/spec.ts';
import { canonicalPaths } from '../../../load/job/spec/path-list.ts';
import type { LoadSource, SubmitRequest } from '../../../client/client.ts';
import { systemWords } from '../../text/format.ts';
import type { OptionSpec } from '../../command.ts';
import { type CommandInput, flagName, withoutSlash } from '../../input.ts';
import { globSource } from '../../../load/job/spec/glob.ts';

export interface NamedSource {
  readonly source: LoadSource;
  /** The name for messages. */
  readonly name: string;
  /** Says that a local list has paths that are not loaded. */
  readonly warning?: string | undefined;
}

const STDIN = '-';
/** Far more than the paths of one request can take; a larger list is not read to its end. */
const LIST_MAX_BYTES = 16 * JOB_LIMITS.pathsMaxBytes;

/** @throws invalid_argument with value and rule, with Alluxio's messages where they exist. */
export async function sourceOf(
  input: CommandInput,
  paths: readonly string[],
): Promise<NamedSource> {
  const file = input.text('indexFile');
  if (file === undefined) {
    if (paths.length === 0) throw invalidArgument('required flag(s) "path" not set');
    return named(paths);
  }
  if (paths.length > 0) {
    throw invalidArgument(
      `--index-file '${file}' and the path '${paths[0] ?? ''}' cannot be used together`,
    );
  }
  if (file === '') throw invalidArgument('--index-file must not be empty');
  if (file.includes('://')) {
    const index = withoutSlash(file);
    return { source: { index }, name: index };
  }
  const { listed, warning } = await pathsIn(file);
  if (listed.length === 0) throw invalidArgument(`${nameOf(file)} contains no path`);
  return { ...named(listed), warning };
}

function named(given: readonly string[]): NamedSource {
  for (const path of given) {
    if (path === '') throw invalidArgument('the path must not be empty');
  }
  const [only] = given;
  if (given.length === 1 && only !== undefined) {
    const path = withoutSlash(only);
    return { source: { path }, name: path };
  }
  const paths = canonicalPaths(given);
  const [first] = paths;
  if (first !== undefined && paths.length === 1) return { source: { path: first }, name: first };
  return { source: { paths }, name: paths.join(',') };
}

/** Reads the paths of a local list. @throws invalid_argument with the limit and an alternative. */
async function pathsIn(
  file: string,
): Promise<{ readonly listed: readonly string[]; readonly warning: string | undefined }> {
  const paths: string[] = [];
  let byteCount = 0;
  const lines = new PathLines(nameOf(file), (root, line) => {
    try {
      paths.push(canonicalRoot(root));
    } catch (thrown) {
      const { message } = toRingloadError(thrown);
      throw invalidArgument(`${nameOf(file)} line ${String(line)}: ${message}`);
    }
    if (paths.length > JOB_LIMITS.pathsMaxCount) throw tooMany(file);
  });
  try {
    const chunks = file === STDIN ? process.stdin : createReadStream(file);
    for await (const chunk of chunks as AsyncIterable<Uint8Array>) {
      byteCount += chunk.length;
      if (byteCount > LIST_MAX_BYTES) throw tooMany(file);
      lines.take(chunk);
    }
    lines.end();
  } catch (thrown) {
    if (thrown instanceof RingloadError) throw thrown;
    throw invalidArgument(`cannot read ${nameOf(file)}: ${systemWords(thrown)}`);
  }
  return { listed: paths, warning: lines.warning };
}

function tooMany(file: string): RingloadError {
  const { pathsMaxCount, pathsMaxBytes } = JOB_LIMITS;
  return invalidArgument(
    `${nameOf(file)} is too long: at most ${pathsMaxCount} paths with ${pathsMaxBytes} bytes in total can be sent; put the list into the under store and use it there, such as --index-file s3://bucket/list`,
  );
}

function nameOf(file: string): string {
  return file === STDIN ? 'the list on stdin' : `the list ${file}`;
}

export const FILTER_OPTIONS: readonly OptionSpec[] = [
  {
    flags: '--include <glob>',
    description: "load only matching files, such as '*.parquet' or '/2026/**' (repeatable)",
    repeatable: true,
  },
  {
    flags: '--exclude <glob>',
    description: "skip matching files, such as '_temporary/' (repeatable)",
    repeatable: true,
  },
  { flags: '--min-size <size>', description: 'skip smaller files' },
  { flags: '--max-size <size>', description: 'skip larger files' },
  {
    flags: '--modified-after <time>',
    description: 'skip older files: a date, or an age such as 36h',
  },
  {
    flags: '--modified-before <time>',
    description: 'skip newer files: a date, or an age such as 36h',
  },
  {
    flags: '--priority <priority>',
    description: 'high, medium (default) or low: a higher one runs first and gets more bandwidth',
    choices: JOB_PRIORITIES,
  },
  { flags: '--alias <name>', description: 'another name for the job, for use in other commands' },
];

/** @throws invalid_argument with option, value and rule. */
export function filtersOf(input: CommandInput): Partial<SubmitRequest> {
  const include = globsOf(input, 'include');
  const exclude = globsOf(input, 'exclude');
  const minSize = input.bytes('minSize');
  const maxSize = input.bytes('maxSize');
  const modifiedAfter = timeOf(input, 'modifiedAfter');
  const modifiedBefore = timeOf(input, 'modifiedBefore');
  const priority = input.text('priority')?.toLowerCase();
  const alias = input.text('alias');
  return {
    ...(include && { include }),
    ...(exclude && { exclude }),
    ...(minSize !== undefined && { minSize }),
    ...(maxSize !== undefined && { maxSize }),
    ...(modifiedAfter !== undefined && { modifiedAfter }),
    ...(modifiedBefore !== undefined && { modifiedBefore }),
    ...(priority !== undefined && { priority }),
    ...(alias !== undefined && { alias }),
  };
}

function globsOf(input: CommandInput, name: 'include' | 'exclude'): readonly string[] | undefined {
  const globs = input.list(name);
  if (globs.length === 0) return undefined;
  globs.forEach(globSource);
  return globs;
}

/** Returns a date unchanged. Converts an age to a time, with the clock of this host. */
function timeOf(input: CommandInput, name: string): number | string | undefined {
  const text = input.text(name);
  if (text === undefined || /^\d{4}-/.test(text)) return text;
  const [, year, month, day] = /^((?:19|20)\d\d)(\d\d)(\d\d)$/.exec(text) ?? [];
  if (day !== undefined) return `${String(year)}-${String(month)}-${day}`;
  if (input.text('every') !== undefined) {
    const reason = 'an age would stay what it is at the first run';
    throw invalidArgument(
      `with --every ${flagName(name)} must be a date, not '${text}': ${reason}`,
    );
  }
  try {
    // A number alone may be seconds or milliseconds, since 1970 or ago.
    if (!/^\d+$/.test(text)) return Math.max(0, Date.now() - parseDurationMs(text));
  } catch {
    // The error below names the rule.
  }
  const example = '2026-01-31, 2026-01-31T12:00:00Z or an age such as 36h';
  throw invalidArgument(`${flagName(name)} must be a time such as ${example}, not '${text}'`);
}
