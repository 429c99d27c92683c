/**
 * The buckets of the S3 endpoint: they are the mounts.
 *
 * A mount of S3 has the same bucket and keys as in the store, so that a client has to change only its
 * endpoint. Only keys below a mounted prefix are served. `stores/bucket-names.ts` gives the names.
 */
import { partsOf, type Principal } from '../read/rights/principal.ts';
import { comparePaths } from '../stores/path.ts';
import { nameMounts } from '../stores/bucket-names.ts';
import type { NamedMount, UnderStores } from '../stores/under-store.ts';

export interface BucketMount {
  /** The canonical path of the mount. */
  readonly path: string;
  /** The part of a path before the key: `s3://bucket/`, `file:///some/data/`. */
  readonly base: string;
  /** All keys of the mount begin with this: `prefix/`, or empty. */
  readonly keyPrefix: string;
}

export interface Bucket {
  readonly name: string;
  /** In the order of their keys. No mount is inside another one. */
  readonly mounts: readonly BucketMount[];
}

type Mounts = Pick<UnderStores, 'mounts' | 'named'>;

const known = new WeakMap<readonly unknown[], ReadonlyMap<string, Bucket>>();

/** The buckets are kept as long as the arrays, which must not change. */
export function bucketsOf({ mounts, named }: Mounts): ReadonlyMap<string, Bucket> {
  let buckets = known.get(named ?? mounts);
  if (!buckets) {
    buckets = findBuckets(
      named ??
        nameMounts(
          mounts.map((path) => ({ path })),
          {},
        ),
    );
    known.set(named ?? mounts, buckets);
  }
  return buckets;
}

function findBuckets(named: readonly NamedMount[]): ReadonlyMap<string, Bucket> {
  const byName = new Map<string, BucketMount[]>();
  for (const { path, base, bucket } of named) {
    if (bucket === undefined) continue;
    const prefix = path.slice(base.length);
    const mount = { path, base, keyPrefix: prefix === '' ? '' : `${prefix}/` };
    byName.set(bucket, [...(byName.get(bucket) ?? []), mount]);
  }
  const names = [...byName.keys()].sort(comparePaths);
  return new Map(
    names.map((name) => [name, { name, mounts: outermost(byName.get(name) ?? []) }] as const),
  );
}

/** Removes mounts that are inside other mounts: listings of the outer mount include their keys. */
function outermost(mounts: readonly BucketMount[]): BucketMount[] {
  return mounts
    .filter((mount) => !mounts.some((other) => other !== mount && contains(other, mount)))
    .sort((a, b) => comparePaths(a.keyPrefix, b.keyPrefix));
}

function contains(outer: BucketMount, inner: BucketMount): boolean {
  return inner.keyPrefix.startsWith(outer.keyPrefix);
}

/** The bucket as a principal sees it: only the keys below its own paths. */
export function bucketFor(principal: Principal, bucket: Bucket): Bucket {
  if (principal.paths === undefined) return bucket;
  const mounts = bucket.mounts.flatMap((mount) =>
    partsOf(principal, mount.path).map((path) =>
      path === mount.path ? mount : { ...mount, keyPrefix: `${path.slice(mount.base.length)}/` },
    ),
  );
  return { name: bucket.name, mounts };
}

/** Whether the path is a key of some bucket. */
export function isInBucket(stores: Mounts, path: string): boolean {
  return [...bucketsOf(stores).values()].some(({ mounts }) =>
    mounts.some(({ base, keyPrefix }) => path.startsWith(base + keyPrefix) && path !== base),
  );
}

/** The path of a key. It may be outside the mounts or invalid: reading it reports that. */
export function pathOf(bucket: Bucket, key: string): string {
  return `${bucket.mounts[0]?.base ?? ''}${key}`;
}

/** Converts between paths of under stores and `/bucket/key`, as Alluxio names them. */
export function pathsOf(
  stores: Mounts,
): Record<'alluxioPathOf' | 'pathOf', (path: string) => string | undefined> {
  const buckets = (): Bucket[] => [...bucketsOf(stores).values()];
  return {
    alluxioPathOf: (path) => {
      for (const { name, mounts } of buckets()) {
        for (const { base } of mounts) {
          if (path === base.slice(0, -1)) return `/${name}`;
          if (path.startsWith(base)) return `/${name}/${path.slice(base.length)}`;
        }
      }
      return undefined;
    },
    pathOf: (alluxioPath) => {
      const [, name = '', key = ''] = /^\/([^/]*)(?:\/([\s\S]*))?$/.exec(alluxioPath) ?? [];
      const base = buckets().find((bucket) => bucket.name === name)?.mounts[0]?.base;
      if (base === undefined) return undefined;
      return key === '' ? base.slice(0, -1) : `${base}${key}`;
    },
  };
}
