/**
 * Gives each mount its name at the S3 port. The kind of store derives the name from the path, and
 * `bucket=NAME` replaces it; the keys stay the same.
 *
 * Mounts with the same name and the same base share a bucket, such as two prefixes of one container.
 * Otherwise the name goes to the mount with the better claim, and among equal claims to the earlier one.
 */
import { BUCKET_NAME, type BucketPlace } from './kind.ts';
import { kindOf, STORE_KINDS } from './table.ts';
import type { MountConfig } from './mounts.ts';
import { isAtOrBelow, splitPath } from './path.ts';
import type { NamedMount } from './under-store.ts';

type Environment = Readonly<Record<string, string | undefined>>;

/** @param mounts with canonical paths; the result has their order */
export function nameMounts(mounts: readonly MountConfig[], env: Environment): NamedMount[] {
  const claims = mounts.map((mount) => {
    const kind = kindOf(mount.path);
    const place = kind?.bucketOf?.(mount, env) ?? placeOf(mount.path);
    const { base } = place;
    const name = kind?.isPrivate?.(mount, env) === true ? undefined : (place.name ?? '');
    return { mount, base, name: mount.bucket ?? name, rank: rankOf(mount) };
  });
  const closed = claims.filter(({ name }) => name === undefined).map(({ mount }) => mount.path);
  const bases = new Map<string, string>();
  const named: NamedMount[] = [];
  for (const [at, claim] of [...claims.entries()].sort(([, a], [, b]) => a.rank - b.rank)) {
    const { mount, base, name = '' } = claim;
    const { path } = mount;
    let whyNoBucket: string | undefined;
    if (claim.name === undefined) whyNoBucket = 'it has credentials that S3 clients would share';
    else if (!BUCKET_NAME.test(name)) whyNoBucket = 'its path gives no name of a bucket';
    else if ((bases.get(name) ?? base) !== base) whyNoBucket = `another store has the name ${name}`;
    // A bucket serves the mounts inside its own as well.
    else if (mount.bucket === undefined && closed.some((inner) => isAtOrBelow(path, inner))) {
      whyNoBucket = 'a store inside it has credentials that S3 clients would share';
    } else bases.set(name, base);
    named[at] =
      whyNoBucket === undefined ? { path, base, bucket: name } : { path, base, whyNoBucket };
  }
  return named;
}

/** Named after the last segment of the path, or after its host. */
function placeOf(path: string): BucketPlace {
  const { authority = '', key = '' } = splitPath(path) ?? {};
  const name = key === '' ? authority.replace(/:\d+$/, '') : key.slice(key.lastIndexOf('/') + 1);
  return { name, base: path.endsWith('/') ? path : `${path}/` };
}

/** Lower is better: the names that released versions derive, then those that were set, then the rest. */
function rankOf({ path, bucket }: MountConfig): number {
  const kind = kindOf(path);
  if (bucket !== undefined) return STORE_KINDS.length;
  return kind?.keepsBucketNames ? STORE_KINDS.indexOf(kind) : STORE_KINDS.length + 1;
}
