/**
 * Canonical UFS paths: `scheme://authority/key`.
 *
 * The key is exactly the key in the store. Nothing here decodes or normalises it, and no URL parser
 * is used, because `a/../b`, `//` and `%41` are valid and different S3 keys. A kind of store
 * may refuse more, such as segments that a file system would interpret. `mounts.ts` decides whether
 * a path is mounted. Wildcards are not part of a path: requests that allow them parse them.
 */
import { compareUtf8 } from '../base/text/utf8-order.ts';
import { RingloadError } from '../base/errors.ts';
import type { PathParts } from './kind.ts';
import { kindOf, refusalOf, STORE_KINDS } from './table.ts';

/** Paths are ordered by their UTF-8 bytes, as in S3 listings. */
export { compareUtf8 as comparePaths };

/** Longest path in UTF-8 bytes. */
export const PATH_MAX_BYTES = 2048;

const UNPAIRED_SURROGATE = /\p{Surrogate}/u;
const SHOWN_MAX_LENGTH = 200;
const encoder = new TextEncoder();
/** The most UTF-8 bytes that one UTF-16 code unit becomes (a surrogate pair becomes four). */
const UTF8_MAX_BYTES = 3;

/**
 * Parses a path without changing it: a trailing slash is part of the key.
 * @throws invalid_argument naming the value and the rule that it breaks.
 */
export function parsePath(text: string): PathParts {
  const parts = splitPath(text);
  if (!parts)
    throw refused(text, `has no scheme: write ${STORE_KINDS.map(({ form }) => form).join(', ')}`);
  const kind = kindOf(text);
  if (!kind) {
    const known = STORE_KINDS.flatMap(({ schemes }) => schemes).join(', ');
    const unknown = `has the unknown scheme '${parts.scheme}': known are ${known}`;
    throw refused(text, refusalOf(text) ?? unknown);
  }
  const fault = textFault(text);
  if (fault === 'nul') throw refused(text, 'contains a NUL character');
  if (fault === 'unicode') throw refused(text, 'is not valid Unicode');
  if (fault === 'size') {
    throw refused(text, `has ${utf8Length(text)} bytes, the limit is ${PATH_MAX_BYTES}`);
  }
  const rule = kind.pathFault(parts);
  if (rule !== undefined) throw refused(text, rule);
  return parts;
}

/** The parts of any text of the form `scheme://authority/key`, unchecked. */
export function splitPath(text: string): PathParts | undefined {
  const scheme = /^([A-Za-z][A-Za-z0-9+.-]*):\/\//.exec(text)?.[1];
  if (scheme === undefined) return undefined;
  const begin = scheme.length + 3;
  const slash = text.indexOf('/', begin);
  if (slash < 0) return { scheme, authority: text.slice(begin), key: '' };
  return { scheme, authority: text.slice(begin, slash), key: text.slice(slash + 1) };
}

/** Why the text can be no path of any store. It runs several times for each loaded object. */
export function textFault(text: string): 'nul' | 'unicode' | 'size' | undefined {
  if (text.includes('\0')) return 'nul';
  if (UNPAIRED_SURROGATE.test(text)) return 'unicode';
  // Only a text that is neither short nor huge has to be encoded.
  if (text.length * UTF8_MAX_BYTES <= PATH_MAX_BYTES) return undefined;
  return text.length > PATH_MAX_BYTES || utf8Length(text) > PATH_MAX_BYTES ? 'size' : undefined;
}

export function utf8Length(text: string): number {
  return encoder.encode(text).length;
}

/**
 * The canonical text of a path. It is the inverse of {@link parsePath}, except that a bucket has no
 * slash at its end.
 */
export function formatPath(path: PathParts): string {
  const head = `${path.scheme}://${path.authority}`;
  return path.key === '' ? head : `${head}/${path.key}`;
}

/**
 * The canonical form of a file or directory path that a user typed: one trailing slash is removed.
 * @throws invalid_argument as {@link parsePath} does.
 */
export function canonicalRoot(text: string): string {
  const trimmed = text.endsWith('/') && !text.endsWith('://') ? text.slice(0, -1) : text;
  return formatPath(parsePath(trimmed));
}

/**
 * Whether `path` is `root` itself or below `root`. Whole segments are compared: `s3://b/ab` is not
 * below `s3://b/a`.
 */
export function isAtOrBelow(root: string, path: string): boolean {
  if (!path.startsWith(root)) return false;
  return (
    path.length === root.length || path.charCodeAt(root.length) === SLASH || root.endsWith('://')
  );
}

/** The longest of the mounts that contains the path. */
export function mountOf(path: string, mounts: readonly string[]): string | undefined {
  const around = mounts.filter((mount) => isAtOrBelow(mount, path));
  return around.sort((a, b) => b.length - a.length)[0];
}

const SLASH = 0x2f;

function refused(text: string, rule: string): RingloadError {
  const shown = text.length > SHOWN_MAX_LENGTH ? `${text.slice(0, SHOWN_MAX_LENGTH)}…` : text;
  return new RingloadError('invalid_argument', `path ${JSON.stringify(shown)} ${rule}`);
}

/** Whether a path is at or below one of the roots. */
export function isAmong(roots: readonly string[], path: string): boolean {
  return roots.some((root) => isAtOrBelow(root, path));
}

/** The one of two paths that sorts last. */
export function lastOf(left: string | undefined, right: string | undefined): string | undefined {
  if (left === undefined || right === undefined) return left ?? right;
  return compareUtf8(left, right) > 0 ? left : right;
}
