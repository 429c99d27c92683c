/** Without tokens, a client may write at the REST port only if it could at the S3 port without signing. */
import type { AccessList } from '../../../auth/access-list.ts';
import { RingloadError } from '../../../base/errors.ts';
import { isInBucket } from '../../../contract/buckets.ts';
import type { UnderStores } from '../../../stores/under-store.ts';
import type { Writes } from '../../../write/objects/writes.ts';
import type { Authenticator } from '../../s3/authenticator.ts';
import type { WriteService } from '../services.ts';

interface RestWritesOptions {
  readonly writes: Writes;
  readonly stores: UnderStores;
  readonly access: { readonly list: AccessList | undefined };
  readonly authenticator: Pick<Authenticator, 'allowsUnsignedWrites'>;
  /** Other hosts reach the S3 port. */
  readonly isS3Public: boolean;
}

export function restWrites({
  writes,
  stores,
  access,
  authenticator,
  isS3Public,
}: RestWritesOptions): WriteService {
  return (paths, isOverLoopback) => {
    const reachesS3 = isS3Public || isOverLoopback;
    if (!access.list && !(reachesS3 && authenticator.allowsUnsignedWrites)) {
      const message =
        'this client may not write at the S3 port without a key pair, so it needs a token here: make one with `ringload access token`';
      throw new RingloadError('forbidden', message);
    }
    const outside = paths.find((path) => !isInBucket(stores, path));
    if (outside === undefined) return writes;
    const message = `${outside.slice(0, 200)} is not in a store that is a bucket of the S3 port`;
    throw new RingloadError('path_not_mounted', message);
  };
}
