/**
 * Parses requests to `/v1/load` in all dialects. Operation, path and options come from the query; a JSON
 * body can add what the query does not contain. Unknown names are ignored, as in Alluxio.
 */
import { invalidArgument } from '../../base/errors.ts';
import { jobPathOf, quoted } from '../../load/job/spec/canonical-path.ts';
import type { JobRef } from '../../cluster/state/records/job-record.ts';
import { canonicalPaths } from '../../load/job/spec/path-list.ts';
import { SPEC_SPELLINGS, specFieldOf } from '../../load/job/spec/spec-fields.ts';
import type { HttpState } from '../rest/context.ts';
import type { Query } from '../rest/query.ts';
import { type JsonObject, isJsonObject } from '../../contract/strict-json.ts';
import { withoutClientPrefix } from './worker/file-id.ts';

type State = Pick<HttpState, 'query' | 'pathOfBucket'>;

export type LoadOperation = 'submit' | 'progress' | 'stop';
export type ReportFormat = 'TEXT' | 'JSON';

const INDEX_SPELLINGS = SPEC_SPELLINGS.filter((spelling) => specFieldOf(spelling) === 'index');

/** @throws invalid_argument if opType is missing or unknown, or differs from optType */
export function operationOf(query: Query): LoadOperation {
  const given = query.get('opType');
  const alias = query.get('optType');
  if (given !== undefined && alias !== undefined && given !== alias) {
    throw invalidArgument('parameters opType and optType differ');
  }
  const text = given ?? alias;
  if (text === undefined || text === '') {
    throw invalidArgument('parameter opType is missing: use submit, progress or stop');
  }
  const operation = text.toLowerCase();
  if (operation === 'submit' || operation === 'progress' || operation === 'stop') return operation;
  throw invalidArgument(
    `parameter opType ${quoted(text)} is unknown: use submit, progress or stop`,
  );
}

/** False also if the operation is unclear: the route refuses such a request. */
export function asksForProgress(query: Query): boolean {
  try {
    const names = [query.get('opType'), query.get('optType')];
    return names.some((name) => name !== undefined) && operationOf(query) === 'progress';
  } catch {
    return false;
  }
}

/** The path as given, but without the prefix of alluxiofs. @throws invalid_argument if missing */
export function rawPathOf(state: State, body: JsonObject | undefined): string {
  const given = state.query.get('path') ?? textMember(body, 'path');
  if (given === undefined || given === '') {
    throw invalidArgument('parameter path is missing');
  }
  return loadPathOf(state, given);
}

/** Identifies a job by what it loads: index file, several paths, or one path. @throws invalid_argument */
export function loadRefOf(state: State, body: JsonObject | undefined): LoadRef {
  const { query } = state;
  for (const spelling of INDEX_SPELLINGS) {
    const index = query.get(spelling) ?? textMember(body, spelling);
    if (index !== undefined && index !== '') return { index: jobPathOf(loadPathOf(state, index)) };
  }
  const paths: unknown = body?.['paths'];
  if (Array.isArray(paths) && query.get('path') === undefined) return pathsRefOf(state, paths);
  return { path: jobPathOf(rawPathOf(state, body)) };
}

/** @throws invalid_argument */
export function pathsRefOf(state: State, given: readonly unknown[]): LoadRef {
  const texts = given.filter((path) => typeof path === 'string' && path !== '') as string[];
  const paths = canonicalPaths(texts.map((path) => loadPathOf(state, path)));
  const [path] = paths;
  if (path === undefined || texts.length < given.length) {
    throw invalidArgument('paths must be a list of paths');
  }
  return paths.length === 1 ? { path } : { paths };
}

/** The name of the load in responses: its path, its paths, or the path of its index file. */
export function loadName(ref: LoadRef): string {
  if ('index' in ref) return ref.index;
  return 'path' in ref ? ref.path : ref.paths.join(',');
}

export type LoadRef = Exclude<JobRef, { readonly id: unknown } | { readonly alias: string }>;

/** The input of `parseJobSpec`: options of the query, then options of the body that it lacks. */
export function specInputOf(state: State, body: JsonObject | undefined): JsonObject {
  const { query } = state;
  const input: Record<string, unknown> = {};
  for (const spelling of SPEC_SPELLINGS) {
    const value = query.get(spelling);
    if (value !== undefined && value !== '') input[spelling] = value;
  }
  const named = new Set(Object.keys(input).map(specFieldOf));
  for (const [spelling, value] of Object.entries(optionsOf(body))) {
    const field = specFieldOf(spelling);
    if (field !== undefined && field !== 'path' && !named.has(field)) input[spelling] = value;
  }
  // Without this, a body with a list of paths would start a load of its member `path` alone.
  for (const spelling of [...INDEX_SPELLINGS, 'paths', 'alias', 'priority']) {
    const value = body?.[spelling];
    const field = specFieldOf(spelling);
    if (value !== undefined && field !== undefined && !named.has(field)) input[spelling] = value;
  }
  if (input['paths'] !== undefined) input['paths'] = pathsWithoutPrefix(state, input['paths']);
  const isNamed = Object.keys(input).some((name) =>
    ['index', 'paths'].includes(specFieldOf(name) ?? ''),
  );
  const path = query.get('path') ?? textMember(body, 'path');
  if (!isNamed || path !== undefined) input['path'] = rawPathOf(state, body);
  return input;
}

export function pathsWithoutPrefix(state: State, paths: unknown): unknown {
  if (!Array.isArray(paths)) return paths;
  return paths.map((path: unknown) => (typeof path === 'string' ? loadPathOf(state, path) : path));
}

/**
 * The path of a load as the client means it. `/bucket/dir` is a path of Alluxio's own name space, in
 * which the buckets of the S3 port are directories.
 */
export function loadPathOf(state: State, given: string): string {
  const path = withoutClientPrefix(given);
  return /^\/[^/]/.test(path) ? (state.pathOfBucket(path) ?? `s3:/${path}`) : path;
}

/** Whether reports are verbose. Any value except the opposite of `fallback` means `fallback`. */
export function verboseOf(query: Query, body: JsonObject | undefined, fallback: boolean): boolean {
  const given = query.get('verbose') ?? scalarMember(body, 'verbose');
  const text = given?.toLowerCase();
  return fallback ? text !== 'false' : text === 'true';
}

/** Undefined if the request names no format. @throws invalid_argument for an unknown format */
export function formatOf(query: Query, body: JsonObject | undefined): ReportFormat | undefined {
  const given = query.get('progressFormat') ?? query.get('format') ?? textMember(body, 'format');
  if (given === undefined || given === '') return undefined;
  const format = given.toUpperCase();
  if (format === 'TEXT' || format === 'JSON') return format;
  throw invalidArgument(`format ${quoted(given)} must be TEXT or JSON`);
}

export function optionsOf(body: JsonObject | undefined): JsonObject {
  const options = body?.['options'];
  return isJsonObject(options) ? options : {};
}

function textMember(body: JsonObject | undefined, name: string): string | undefined {
  const value = body?.[name];
  return typeof value === 'string' ? value : undefined;
}

function scalarMember(body: JsonObject | undefined, name: string): string | undefined {
  const value = body?.[name];
  return typeof value === 'string' || typeof value === 'boolean' ? String(value) : undefined;
}
