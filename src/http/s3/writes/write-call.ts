/** What all kinds of requests that write share: the path of their key, and the fields of their responses. */
import { toRingloadError } from '../../../base/errors.ts';
import type { Field } from '../../../base/http/header-map.ts';
import type { Principal } from '../../../read/rights/principal.ts';
import type { UnderStores } from '../../../stores/under-store.ts';
import type { Writes, Written } from '../../../write/objects/writes.ts';
import { pathOf, type Bucket } from '../../../contract/buckets.ts';
import type { Call } from '../authenticator.ts';
import { xmlResponse, type S3Response } from '../message.ts';
import { S3Error, toWriteError } from '../s3-error.ts';

export interface WriteParts {
  readonly writes: Writes;
  readonly stores: UnderStores;
}

/** A request, and the object that it writes. */
export interface WriteCall extends WriteParts, Call {
  readonly principal: Principal;
  readonly path: string;
}

/** @throws S3Error if the key is outside the mounts */
export function writtenPath(bucket: Bucket, key: string): string {
  if (bucket.mounts.some(({ keyPrefix }) => key.startsWith(keyPrefix))) return pathOf(bucket, key);
  throw new S3Error('AccessDenied', `The key is outside the stores of ${bucket.name}.`);
}

/**
 * For `catch` after a write that makes an object. S3 says that there is no object for `If-Match` to compare, where
 * other stores only say that the condition does not hold.
 */
export function orNoSuchKey({
  stores,
  path,
  headers,
}: WriteCall): (thrown: unknown) => Promise<never> {
  return async (thrown) => {
    const isUnmet = toWriteError(thrown).code === 'PreconditionFailed';
    if (!isUnmet || headers.find('if-match') === undefined) throw thrown;
    const { signal } = new AbortController();
    const isMissing = await stores
      .storeOf(path)
      .stat(path, signal)
      .then(
        () => false,
        (refusal: unknown) => toRingloadError(refusal).code === 'ufs_not_found',
      );
    throw isMissing ? new S3Error('NoSuchKey') : thrown;
  };
}

/** The response to a write whose ETag comes in a document. */
export async function resultOf(
  writing: Promise<Written>,
  xmlOf: (written: Written) => string,
  more: readonly Field[] = [],
): Promise<S3Response> {
  const written = await writing.catch((thrown: unknown) => {
    throw toWriteError(thrown);
  });
  const document = xmlResponse(200, xmlOf(written));
  const fields = [...more, ...withoutEtag(written.fields)];
  return { ...document, headers: [...fields, ...document.headers] };
}

export function withoutEtag(fields: readonly Field[]): Field[] {
  return fields.filter(([name]) => name !== 'etag');
}
