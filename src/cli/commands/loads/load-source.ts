/**
 * Determines what a load command loads: paths, an index file in the under store, or a list of paths
 * in a local file or on stdin. The paths of a local list are sent in the request.
 */
import { createReadStream } from 'node:fs';
import { invalidArgument, RingloadError, toRingloadError } from '../../../base/errors.ts';
import { formatExactSize } from '../../../base/units.ts';
import { canonicalRoot } from '../../../load/job/spec/canonical-path.ts';
import { PathLines } from '../../../load/job/spec/path-lines.ts';
import { JOB_LIMITS } from '../../../load/job/spec/spec.ts';
import { canonicalPaths } from '../../../load/job/spec/path-list.ts';
import type { LoadSource } from '../../../client/client.ts';
import { systemWords } from '../../text/format.ts';
import { type CommandInput, withoutSlash } from '../../input.ts';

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
    `${nameOf(file)} is too long: at most ${pathsMaxCount} paths with ${formatExactSize(pathsMaxBytes)} in total can be sent; put the list into the store and use it there, such as --index-file s3://bucket/list`,
  );
}

function nameOf(file: string): string {
  return file === STDIN ? 'the list on stdin' : `the list ${file}`;
}
