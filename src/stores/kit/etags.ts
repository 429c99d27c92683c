/**
 * Versions that come from the headers of HTTP, and the conditions that ask for them.
 *
 * A version is one string. Normally it is the ETag without its quotes: `9b2c…`, `9b2c…-12`. A weak ETag
 * stays as it is: `W/"…"`. If the store sends no ETag, the version is `mtime:<seconds>`. Then a second
 * write within the same second is not noticed unless it changes the size.
 */
import { storeVersionOf } from '../../base/model/timed-version.ts';

const MTIME_PREFIX = 'mtime:';

export function versionFrom(etag: string | undefined, mtimeMs: number): string {
  const bare = etag === undefined ? '' : bareEtag(etag);
  if (bare !== '') return bare;
  return `${MTIME_PREFIX}${Math.floor(mtimeMs / 1000)}`;
}

/** Whether the version is a time, because the store sends no ETag. */
export function isTimeVersion(version: string): boolean {
  return version.startsWith(MTIME_PREFIX);
}

/** The condition with which the store refuses (412) to read any other version. */
export function conditionHeader(given: string): Record<string, string> {
  const version = storeVersionOf(given);
  if (isTimeVersion(version)) {
    const time = new Date(Number(version.slice(MTIME_PREFIX.length)) * 1000);
    return { 'if-unmodified-since': time.toUTCString() };
  }
  return { 'if-match': version.startsWith('W/"') ? version : `"${version}"` };
}

export function bareEtag(etag: string): string {
  return etag.length > 1 && etag.startsWith('"') && etag.endsWith('"') ? etag.slice(1, -1) : etag;
}
