/** The roots that a job loads: its path, its paths, or the lines of its index file. */
import { RingloadError, toRingloadError, toWireError, type WireError } from '../../base/errors.ts';
import { pathsUpwards } from '../../cluster/rule-book.ts';
import { isAtOrBelow } from '../../ufs/path.ts';
import type { UnderStores } from '../../ufs/under-store.ts';
import { checkRootPath } from '../spec/canonical-path.ts';
import { type IndexReading, readIndex } from './index-file.ts';
import { PathList } from '../spec/path-list.ts';
import { JOB_LIMITS, type JobSpec } from '../spec/spec.ts';

/** Whether the job has one root, which is its path. */
export function hasOneRoot({ paths, index }: JobSpec): boolean {
  return paths === undefined && index === undefined;
}

/** @throws ufs_*, path_not_mounted: the index file cannot be read, or has another version now. */
export async function rootsOf(
  { path, paths, index }: JobSpec,
  stores: UnderStores,
  reading: IndexReading,
): Promise<PathList> {
  if (index === undefined) return PathList.of(paths ?? [path]);
  try {
    return await readIndex(stores.storeOf(path), path, index, reading);
  } catch (thrown) {
    const error = toRingloadError(thrown);
    if (error.code !== 'ufs_changed') throw error;
    const message = `index file ${path} has changed since the job was submitted: submit the job again`;
    throw new RingloadError('ufs_changed', message, { cause: error });
  }
}

/**
 * The reason why nothing can be listed at `root`, as far as it is known without a request.
 * Undefined if there is none.
 */
export function unfitRoot(root: string, stores: UnderStores): WireError | undefined {
  try {
    checkRootPath(root);
    stores.storeOf(root);
    return undefined;
  } catch (thrown) {
    return toWireError(toRingloadError(thrown));
  }
}

/** Whether a free of `path` may cover anything that the roots cover. */
export function touches(roots: PathList, path: string): boolean {
  if (isWithin(roots, path) || roots.has(`${path}/`)) return true;
  for (const next of roots.after(`${path}/`)) return isAtOrBelow(path, next);
  return false;
}

/** Whether the path is one of the roots, or lies below one. */
export function isWithin(roots: PathList, path: string): boolean {
  return rootOf(roots, path) !== undefined;
}

/** The outermost root that is the path, or lies above it. */
export function rootOf(roots: PathList, path: string): string | undefined {
  return pathsUpwards(path).findLast((above) => roots.has(above));
}

/**
 * Paths that contain all roots, none below another: the roots themselves, or, for a long list, their
 * common directory in each bucket.
 */
export function directoriesOf(roots: PathList, stores: UnderStores): string[] {
  const few: string[] = [];
  for (const root of roots.after()) if (few.push(root) > JOB_LIMITS.pathsMaxCount) break;
  if (few.length <= JOB_LIMITS.pathsMaxCount) {
    return few.filter((root) => !unfitRoot(root, stores) && rootOf(roots, root) === root);
  }
  const buckets = new Set(stores.mounts.flatMap((mount) => pathsUpwards(mount).slice(-1)));
  return [...buckets].flatMap((bucket) => {
    if (roots.has(bucket)) return bucket;
    const [first] = roots.after(`${bucket}/`);
    if (first === undefined || !isAtOrBelow(bucket, first)) return [];
    const isCommon = (directory: string): boolean => {
      const [next] = roots.after(`${directory}/\u{10ffff}`);
      return next === undefined || !isAtOrBelow(bucket, next);
    };
    return pathsUpwards(first).slice(1).find(isCommon) ?? bucket;
  });
}
