/** Ringload's own headers of writes, at the S3 port and at the REST port. */
import { invalidArgument } from '../errors.ts';

/** Of a request. With `true`, the peer keeps the bytes for a load of the object. */
export const KEEP_HEADER = 'x-ringload-keep';
/**
 * Of the request that begins an upload at the REST port: the percent-encoded path of the file that is being
 * renamed.
 */
export const LIKE_HEADER = 'x-ringload-like';
/** Of a write at the REST port. With `true`, the object keeps what a rename of the one that it replaces keeps. */
export const INHERIT_HEADER = 'x-ringload-inherit';
/** Of a part at the REST port. With `true`, its ETag need not be its MD5. */
export const ANY_ETAG_HEADER = 'x-ringload-any-etag';
/** Of a request for a change that the log decides: the same text in all its attempts. */
export const KEY_HEADER = 'Idempotency-Key';

/** The value of a header that is true or false. @throws invalid_argument */
export function flagIn(name: string, value = 'false'): boolean {
  if (value === 'true' || value === 'false') return value === 'true';
  throw invalidArgument(`${name} must be true or false, not ${value.slice(0, 80)}`);
}
