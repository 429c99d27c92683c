/** Determines which files belong to a job, after the job has run. */
import { isAtOrBelow, comparePaths } from '../../ufs/path.ts';
import { sortedObjects } from '../../ufs/sorted-objects.ts';
import type { UfsObject, UnderStores } from '../../ufs/under-store.ts';
import { RootPages } from './root-pages.ts';
import { hasOneRoot, isWithin, rootsOf, unfitRoot } from './roots.ts';
import type { JobSpec } from '../spec/spec.ts';

export interface JobScope {
  /** Roots to scan in the catalogues, in order; no root is below another one. */
  readonly roots: readonly string[];
  /** Whether a file below the roots belongs to the job. */
  readonly holds: (path: string) => boolean;
}

const PAGE_MAX_COUNT = 1000;

/** @throws ufs_* when the job's index file cannot be read or has changed. */
export async function scopeOf(
  spec: JobSpec,
  stores: UnderStores,
  signal: AbortSignal,
): Promise<JobScope> {
  if (hasOneRoot(spec)) return { roots: [spec.path], holds: () => true };
  const list = await rootsOf(spec, stores, { signal });
  const { mounts } = stores;
  const roots = mounts.filter(
    (mount) => !mounts.some((other) => other !== mount && isAtOrBelow(other, mount)),
  );
  // Sorted by the paths below them: `s3://b-2/` comes before `s3://b/`.
  roots.sort((left, right) => comparePaths(`${left}/`, `${right}/`));
  return { roots, holds: (path) => isWithin(list, path) };
}

/** Lists the job's files that the under store has now, in order of paths. @throws ufs_* */
export async function* objectsOf(
  spec: JobSpec,
  stores: UnderStores,
  signal: AbortSignal,
): AsyncGenerator<UfsObject> {
  const pages = new RootPages({
    list: await rootsOf(spec, stores, { signal }),
    check: (line) => unfitRoot(line, stores),
    isKeyed: () => false,
    listPage: (root, { after, limit }) =>
      stores
        .storeOf(root)
        .list(
          { root, limit, linksWithin: spec.linksWithin, ...(after !== undefined && { after }) },
          signal,
        ),
    rest: () => Promise.resolve(),
  });
  yield* sortedObjects((after) => pages.next(after, PAGE_MAX_COUNT));
}
