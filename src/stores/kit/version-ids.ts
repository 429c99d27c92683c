/**
 * Finds the id under which a bucket with versioning keeps a replaced or deleted version of an object. The
 * bucket is asked only after it has refused a version that a snapshot has, so other reads and loads need
 * neither further requests nor further rights. The request by id still has the condition on the ETag.
 */
import { SharedResults } from '../../base/collections/shared-results.ts';
import { errorFields, toRingloadError } from '../../base/errors.ts';
import { onMainThread, type StoreFunction, type UnderStoreDependencies } from '../dependencies.ts';
import type { UfsObject } from '../under-store.ts';
import { isUnable } from '../write-outcome.ts';
import { TokenChain, type StorePage } from './listing-order.ts';

/** So long the segments of a file share one listing of its versions. */
const ID_KEPT_MS = 60_000;
const ID_MAX_COUNT = 4096;

type FileVersion = Pick<UfsObject, 'path' | 'version'>;

/** Without an id it has no bytes, like a delete marker. */
export type ListedVersion = FileVersion & { readonly id: string | undefined };

/** A page of the versions of all objects whose paths begin with this one, in the order of paths. */
type ListVersions = (path: string, token: string | undefined) => Promise<StorePage<ListedVersion>>;

/** Undefined: no snapshot has the version, or the bucket does not give it. @throws ufs_* that may pass */
export type FindVersionId = StoreFunction<FileVersion, string | undefined>;

export function versionIdFinder(
  dependencies: UnderStoreDependencies,
  list: ListVersions,
): FindVersionId {
  const { clock, logger, loaded } = dependencies;
  const ids = new SharedResults<string | undefined>(clock, ID_MAX_COUNT);
  return onMainThread(dependencies, 'version-id', async ({ path, version }: FileVersion) => {
    if (!(await loaded?.isInSnapshot(path, version))) return undefined;
    return ids.get(`${version}\0${path}`, ID_KEPT_MS, () =>
      search(list, { path, version }).catch((thrown: unknown) => {
        const { code } = toRingloadError(thrown);
        if ((code === 'ufs_unavailable' || code === 'ufs_throttled') && !isUnable(thrown))
          throw thrown;
        logger.warn('cannot list the versions of a file of a snapshot', {
          path,
          ...errorFields(thrown),
        });
        return undefined;
      }),
    );
  });
}

async function search(
  list: ListVersions,
  { path, version }: FileVersion,
): Promise<string | undefined> {
  for (let chain = new TokenChain(); ;) {
    const page = await list(path, chain.token);
    const own = page.entries.filter((entry) => entry.path === path);
    const id = own.find((entry) => entry.version === version && entry.id !== undefined)?.id;
    if (id !== undefined || page.isLast || own.length < page.entries.length) return id;
    chain = chain.follow(path, page);
  }
}
