/**
 * Finds the id under which a bucket with versioning keeps a replaced or deleted version of an object. The
 * bucket is asked only after it has refused a version that a snapshot or an import has, or the version on which an
 * overwritten loaded file stays. So other reads and loads need neither further requests nor further rights.
 * The request by id still has the condition on the ETag.
 *
 * A bucket that has shown no versions for many files in a row is searched only now and then, except for
 * snapshots. One file proves nothing: it may be older than the versioning, or outside the granted prefixes.
 */
import { SharedResults } from '../../base/collections/shared-results.ts';
import { errorFields, toRingloadError } from '../../base/errors.ts';
import type { StoreFunction, UnderStoreDependencies } from '../dependencies.ts';
import type { UfsObject } from '../under-store.ts';
import { isUnable } from '../write-outcome.ts';
import { TokenChain, type StorePage } from './listing-order.ts';

/** So long the segments of a file share one listing of its versions. */
const ID_KEPT_MS = 60_000;
const ID_MAX_COUNT = 4096;
/** After so many searches without any version id, there is only one in each `ID_KEPT_MS`. */
const BARREN_MAX_COUNT = 16;
/** The id of an object that S3 has stored without versioning. */
const NO_ID = 'null';

type FileVersion = Pick<UfsObject, 'path' | 'version'>;

/** Without an id it has no bytes, like a delete marker. */
export type ListedVersion = FileVersion & { readonly id: string | undefined };

/** A page of the versions of all objects whose paths begin with this one, in the order of paths. */
type ListVersions = (path: string, token: string | undefined) => Promise<StorePage<ListedVersion>>;

interface RefusedVersion extends FileVersion {
  /** False: only a snapshot is a reason to search. */
  readonly mayBeLoaded: boolean;
  /** See `RangeRequest`. */
  readonly isLoaded?: boolean | undefined;
  /** A lock file names it, and its importer may have old versions. */
  readonly isImported?: boolean;
}

interface Found {
  /** Absent: the cluster does not keep the version, or the bucket does not give it. */
  readonly id?: string | undefined;
  /** The credentials may not list versions. */
  readonly isForbidden?: true;
}

/** @throws ufs_* that may pass */
export type FindVersionId = StoreFunction<RefusedVersion, Found>;

export function versionIdFinder(
  dependencies: Pick<UnderStoreDependencies, 'clock' | 'logger' | 'loaded' | 'onMainThread'>,
  list: ListVersions,
): FindVersionId {
  const { clock, logger, loaded } = dependencies;
  const ids = new SharedResults<Found>(clock, ID_MAX_COUNT);
  let [barrenCount, searchedMs] = [0, -Infinity];
  const isWorthSearching = (): boolean =>
    barrenCount < BARREN_MAX_COUNT || clock.nowMs() - searchedMs >= ID_KEPT_MS;
  const find = async (file: FileVersion): Promise<Found> => {
    const { hasVersions, ...found } = await search(list, file).catch((thrown: unknown) => {
      if (mayPass(thrown)) throw thrown;
      logger.warn('cannot list the versions of a file', {
        path: file.path,
        ...errorFields(thrown),
      });
      return { hasVersions: false, ...(isForbidden(thrown) && { isForbidden: true as const }) };
    });
    searchedMs = clock.nowMs();
    barrenCount = hasVersions ? 0 : barrenCount + 1;
    return found;
  };
  return dependencies.onMainThread('version-id', async (file: RefusedVersion) => {
    const { path, version, mayBeLoaded, isLoaded } = file;
    const isWanted =
      file.isImported === true ||
      (await loaded?.isInSnapshot(path, version)) === true ||
      (mayBeLoaded && isWorthSearching() && (isLoaded ?? (await loaded?.staysOn(path, version))));
    return isWanted ? ids.get(`${version}\0${path}`, ID_KEPT_MS, () => find(file)) : {};
  });
}

/** Whether a right is missing. An archived version is refused with the same status. */
export function isForbidden(thrown: unknown): boolean {
  const { code, details } = toRingloadError(thrown);
  return code === 'ufs_forbidden' && details['s3Code'] !== 'InvalidObjectState';
}

/** Whether the failure says nothing about the versions that the store gives. */
export function mayPass(thrown: unknown): boolean {
  const { code } = toRingloadError(thrown);
  return (
    ['ufs_unavailable', 'ufs_throttled', 'overloaded', 'cancelled'].includes(code) &&
    !isUnable(thrown)
  );
}

async function search(
  list: ListVersions,
  { path, version }: FileVersion,
): Promise<{ readonly id: string | undefined; readonly hasVersions: boolean }> {
  for (let chain = new TokenChain(), hasVersions = false; ;) {
    const page = await list(path, chain.token);
    hasVersions ||= page.entries.some(({ id = NO_ID }) => id !== NO_ID);
    const own = page.entries.filter((entry) => entry.path === path);
    const id = own.find((entry) => entry.version === version && entry.id !== undefined)?.id;
    if (id !== undefined || page.isLast || own.length < page.entries.length)
      return { id, hasVersions };
    chain = chain.follow(path, page);
  }
}
