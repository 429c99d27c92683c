/** Limits a request with several paths, and brings them into the form that identifies the job. */
import { invalidArgument } from '../../base/errors.ts';
import { utf8Length } from '../../ufs/path.ts';
import { canonicalRoot, refuseWildcard } from './canonical-path.ts';
import { PathList } from './path-list.ts';
import { itemsAfter } from './root-items.ts';
import { JOB_LIMITS, type JobSpec } from './spec.ts';
import { refused, texts, type Given, type SpecDialect } from './spec-values.ts';

export function pathsFrom(given: Given, dialect: SpecDialect): Pick<JobSpec, 'path' | 'paths'> {
  const { pathsMaxCount, pathsMaxBytes } = JOB_LIMITS;
  const listed = texts(given);
  const hint = 'put a longer list into the under store and name it as index';
  if (listed.length > pathsMaxCount) {
    const rule = `${given.name} has ${listed.length} paths: at most ${pathsMaxCount} are taken; ${hint}`;
    throw invalidArgument(rule);
  }
  if (dialect === 'alluxio') listed.forEach(refuseWildcard);
  const paths = canonicalPaths(listed);
  const byteCount = paths.reduce((sum, path) => sum + utf8Length(path), 0);
  if (byteCount > pathsMaxBytes) {
    const rule = `${given.name} has ${byteCount} bytes of paths: at most ${pathsMaxBytes} are taken; ${hint}`;
    throw invalidArgument(rule);
  }
  const [path] = paths;
  if (path === undefined) throw refused(given, 'must name a path');
  return paths.length === 1 ? { path } : { path, paths };
}

/**
 * The paths in the form that identifies the job: canonical, sorted, without duplicates, and without
 * paths below another one.
 * @throws invalid_argument
 */
export function canonicalPaths(paths: readonly string[]): readonly string[] {
  const list = PathList.of(paths.map(canonicalRoot));
  const roots = new Set<string>();
  for (const item of itemsAfter(list, undefined, () => undefined)) {
    if (item.kind !== 'pause') roots.add(item.root);
  }
  return [...roots];
}
