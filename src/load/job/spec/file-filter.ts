/**
 * The filters of a job: a pattern that the last path component of a file must match fully, globs
 * for its path, and limits for its size and age.
 *
 * Users write the patterns, and every listed name is matched. So the patterns run on RE2: the time
 * is linear in the length of the name, and look-around and back-references are not supported
 * (https://github.com/google/re2/wiki/Syntax). A dot also matches a newline, because names may
 * contain one.
 */
import { RE2JS, RE2JSException } from 're2js';
import { invalidArgument, type RingloadError } from '../../../base/errors.ts';
import { isOwnFile } from '../../../stores/table.ts';
import { globSource } from './glob.ts';
import { JOB_LIMITS, type JobSpec } from './spec.ts';

/** True when the file is kept. */
export type FileFilter = (file: FilteredFile) => boolean;

export interface FilteredFile {
  readonly path: string;
  readonly sizeBytes: number;
  readonly mtimeMs: number;
}

export type FilterSpec = Pick<
  JobSpec,
  | 'fileFilterRegex'
  | 'include'
  | 'exclude'
  | 'minSizeBytes'
  | 'maxSizeBytes'
  | 'modifiedAfterMs'
  | 'modifiedBeforeMs'
>;

/**
 * Maximum number of compiled instructions of a pattern. The time for a name is also proportional to
 * this number: a pattern of 1,024 characters can have 50,000 instructions, which costs 50 ms per
 * name.
 */
const PROGRAM_MAX_INSTRUCTIONS = 4_000;

/** One condition of a job's filters, with the field of the request that sets it. */
export interface NamedFilter {
  readonly field: string;
  readonly accepts: FileFilter;
}

/** @throws invalid_argument with RE2's reason when a pattern is invalid or too large. */
export function compileFilters(spec: FilterSpec): FileFilter {
  const filters = namedFilters(spec).map(({ accepts }) => accepts);
  return (file) => {
    for (const accepts of filters) if (!accepts(file)) return false;
    return true;
  };
}

/**
 * The conditions that a file has to meet, in the order in which they are tried: the cheap ones first.
 * @throws as {@link compileFilters}
 */
export function namedFilters(spec: FilterSpec): NamedFilter[] {
  const { fileFilterRegex, include, exclude } = spec;
  const { minSizeBytes, maxSizeBytes, modifiedAfterMs, modifiedBeforeMs } = spec;
  const filters: NamedFilter[] = [];
  const add = (field: string, accepts: FileFilter): void => {
    filters.push({ field, accepts: (file) => accepts(file) || isOwnFile(file.path) });
  };
  if (minSizeBytes !== undefined) add('minSize', ({ sizeBytes }) => sizeBytes >= minSizeBytes);
  if (maxSizeBytes !== undefined) add('maxSize', ({ sizeBytes }) => sizeBytes <= maxSizeBytes);
  if (modifiedAfterMs !== undefined)
    add('modifiedAfter', ({ mtimeMs }) => mtimeMs > modifiedAfterMs);
  if (modifiedBeforeMs !== undefined)
    add('modifiedBefore', ({ mtimeMs }) => mtimeMs < modifiedBeforeMs);
  if (fileFilterRegex !== undefined) {
    const isNamed = compileNameFilter(fileFilterRegex);
    add('fileFilterRegex', ({ path }) => isNamed(path));
  }
  if (include) {
    const isIncluded = compileGlobs(include, 'include');
    add('include', ({ path }) => isIncluded(path));
  }
  if (exclude) {
    const isExcluded = compileGlobs(exclude, 'exclude');
    add('exclude', ({ path }) => !isExcluded(path));
  }
  return filters;
}

/** True when the last component of the path matches all of `pattern`. @throws invalid_argument */
export function compileNameFilter(pattern: string): (path: string) => boolean {
  if (pattern.length > JOB_LIMITS.regexMaxLength) {
    const rule = `must be at most ${JOB_LIMITS.regexMaxLength} characters, is ${pattern.length}`;
    throw refused('fileFilterRegex', rule);
  }
  const program = compile('fileFilterRegex', pattern);
  return (path) => program.testExact(lastComponent(path));
}

/** True when the path matches one of `patterns`. @throws invalid_argument */
export function compileGlobs(
  patterns: readonly string[],
  field: 'include' | 'exclude',
): (path: string) => boolean {
  const long = patterns.find(({ length }) => length === 0 || length > JOB_LIMITS.regexMaxLength);
  if (long !== undefined) {
    const rule = `must have globs of 1 to ${JOB_LIMITS.regexMaxLength} characters, has one of ${long.length}`;
    throw refused(field, rule);
  }
  const program = compile(field, patterns.map((glob) => `(?:${globSource(glob)})`).join('|'));
  return (path) => program.testExact(path);
}

/** The part after the last `/`. For a key that ends in `/`, the component before that `/`. */
export function lastComponent(path: string): string {
  const end = path.endsWith('/') ? path.length - 1 : path.length;
  return path.slice(path.lastIndexOf('/', end - 1) + 1, end);
}

function compile(field: string, pattern: string): RE2JS {
  let program: RE2JS;
  try {
    program = RE2JS.compile(pattern, RE2JS.DOTALL);
  } catch (thrown) {
    if (!(thrown instanceof RE2JSException)) throw thrown;
    throw refused(field, `is not an RE2 pattern: ${thrown.message}`, thrown);
  }
  if (program.programSize() > PROGRAM_MAX_INSTRUCTIONS) {
    throw refused(field, 'is too complex: use fewer or smaller repetitions');
  }
  return program;
}

function refused(field: string, rule: string, cause?: unknown): RingloadError {
  return invalidArgument(`${field} ${rule}`, { cause });
}
