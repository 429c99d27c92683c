/**
 * Checks the text form of a path, and maps different spellings of a job's path to one.
 *
 * A path is `scheme://authority/key`. The key belongs to the store and is kept byte for byte: `..`,
 * `//`, `%41`, `+` and newlines are parts of a name and are never decoded or changed here. The
 * mounts decide which paths may be used. This file only refuses text that cannot be a path: unlike
 * `parsePath` it lets any scheme and a port pass.
 */
import { invalidArgument, type RingloadError } from '../../base/errors.ts';
import { PATH_MAX_BYTES, splitPath, textFault } from '../../ufs/path.ts';

/** Alluxio's wording, which scripts search for. */
const WILDCARD_REFUSAL = 'Load does not support wildcard path';

// User info is not allowed: `s3://bucket@host` must never be read as a host to contact.
const AUTHORITY = /^(?:[A-Za-z0-9._-]+(?::\d{1,5})?)?$/;
const SHOWN_MAX_LENGTH = 200;

/** `text` in quotes, shortened for messages. */
export function quoted(text: string): string {
  return text.length <= SHOWN_MAX_LENGTH ? `'${text}'` : `'${text.slice(0, SHOWN_MAX_LENGTH)}…'`;
}

/**
 * The path that identifies a job: without one trailing `/`. Use it for look-ups only. A path that
 * no load would accept is simply not found.
 * @throws invalid_argument when the path is empty, too long, or not well-formed text.
 */
export function jobPathOf(typed: string): string {
  checkText(typed);
  const path = asS3Path(typed);
  return path.endsWith('/') && path.length > 1 ? path.slice(0, -1) : path;
}

/**
 * The canonical root of a load: {@link jobPathOf}, and a well-formed URI. A `*` in it is an ordinary
 * character.
 * @throws invalid_argument naming the rule.
 */
export function canonicalRoot(path: string): string {
  const canonical = jobPathOf(path);
  checkShape(canonical);
  return canonical;
}

/**
 * {@link canonicalRoot} for commands that Alluxio has too, or that would take a pattern for a name
 * without a word. @throws invalid_argument also for a path with a `*`
 */
export function canonicalLoadPath(path: string): string {
  refuseWildcard(path);
  return canonicalRoot(path);
}

/** @throws invalid_argument for a path with a `*` */
export function refuseWildcard(path: string): void {
  if (path.includes('*')) throw invalidArgument(`${WILDCARD_REFUSAL}: ${quoted(path)}`);
}

/**
 * Checks a line of an index file. A `*` in a key is an ordinary character there. @throws
 * invalid_argument
 */
export function checkRootPath(path: string): void {
  checkText(path);
  checkShape(path);
}

/**
 * Checks the path of a file. A trailing `/` belongs to the key.
 * @throws invalid_argument naming the rule.
 */
export function checkFilePath(typed: string): string {
  checkText(typed);
  const path = asS3Path(typed);
  checkShape(path);
  return path;
}

function checkText(path: string): void {
  if (path === '') throw refused(path, 'must not be empty');
  const fault = textFault(path);
  if (fault === 'nul') throw refused(path.replaceAll('\0', '\\0'), 'must not contain NUL');
  if (fault === 'unicode') throw refused('', 'must be well-formed Unicode');
  if (fault === 'size') throw refused(path, `must be at most ${PATH_MAX_BYTES} bytes of UTF-8`);
}

function checkShape(path: string): void {
  const { scheme, authority = '', key } = splitPath(path) ?? {};
  if (scheme === undefined || /[A-Z]/.test(scheme) || !AUTHORITY.test(authority)) {
    throw refused(path, 'must be a URI such as s3://bucket/key, its scheme in lower case');
  }
  if (scheme !== 'file') {
    if (!authority) throw refused(path, `must name a bucket or host after ${scheme}://`);
    return;
  }
  if (key?.split('/').some((part) => part === '..' || part === '.')) {
    throw refused(path, "must not contain '.' or '..' components");
  }
}

function refused(path: string, rule: string): RingloadError {
  return invalidArgument(`path ${quoted(path)} ${rule}`);
}

const S3_SCHEME = /^s3[an]?:\/\//i;
/** `https://bucket.s3.region.amazonaws.com/key`, also with `s3-region`, `dualstack` and without region. */
const BUCKET_ADDRESS =
  /^https?:\/\/(?:([a-z0-9][a-z0-9.-]*)\.)?s3(?:[.-](?:dualstack\.)?[a-z0-9-]+)?\.amazonaws\.com(?:\.cn)?(?::443)?\/([^?#]*)/i;
/** `https://region.console.aws.amazon.com/s3/buckets/bucket?prefix=key`. */
const CONSOLE_ADDRESS =
  /^https:\/\/[a-z0-9.-]*console\.aws\.amazon\.com\/s3\/(?:buckets|object)\/([^/?#]+)[^?]*\??([^#]*)/i;

/** `arn:aws:s3:::bucket/key`, also of the partitions `aws-cn` and `aws-us-gov`. */
const RESOURCE_NAME = /^arn:aws[a-z-]*:s3:::/i;

/**
 * Other ways to write an S3 path: those of Hadoop, of S3's own addresses, and of AWS's console.
 *
 * The path as `s3://bucket/key`, if it names an S3 object or bucket in another way. Any other text is
 * returned unchanged, and so is an address whose percent-encoding is broken.
 */
export function asS3Path(text: string): string {
  if (text.startsWith('s3://') || !/^(?:s3|http|arn:)/i.test(text)) return text;
  if (RESOURCE_NAME.test(text)) return text.replace(RESOURCE_NAME, 's3://');
  if (S3_SCHEME.test(text)) return text.replace(S3_SCHEME, 's3://');
  try {
    return fromConsole(text) ?? fromAddress(text) ?? text;
  } catch {
    return text;
  }
}

function fromAddress(text: string): string | undefined {
  const [, bucket, path] = BUCKET_ADDRESS.exec(text) ?? [];
  if (path === undefined) return undefined;
  return `s3://${bucket === undefined ? '' : `${bucket}/`}${decodeURIComponent(path)}`;
}

function fromConsole(text: string): string | undefined {
  const [, bucket, query] = CONSOLE_ADDRESS.exec(text) ?? [];
  if (bucket === undefined) return undefined;
  const prefix = new URLSearchParams(query).get('prefix') ?? '';
  return `s3://${decodeURIComponent(bucket)}/${prefix}`;
}
