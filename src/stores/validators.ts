/**
 * Versions without a validator: the web server has sent neither an ETag nor `Last-Modified`, so the
 * version is nothing but the size. It does not show that two responses have the same content.
 */
import { RingloadError } from '../base/errors.ts';

export function lacksValidator(version: string): boolean {
  return /^mtime:0-\d+$/.test(version);
}

export function hasLostValidator(known: string, found: string): boolean {
  return lacksValidator(found) && !lacksValidator(known);
}

/**
 * What a program sends in a file's place has no validator, whatever its type and text are.
 * @param known the version that the file is known to have, if any
 * @throws ufs_forbidden if that has a validator, and `found` has none
 */
export function checkValidatorKept(path: string, known: string | undefined, found: string): void {
  if (known === undefined || !hasLostValidator(known, found)) return;
  const message = `the server sends neither an ETag nor Last-Modified for ${path}, which had one: the response may be a stand-in, as for signing in or during maintenance; if it is the file, run 'ringload cache free' for this path and load it again`;
  throw new RingloadError('ufs_forbidden', message);
}
