/**
 * Some gateways keep an ETag when the bytes change, and report only another time. Cached bytes are named by their
 * version, so such a file needs a version that has its time too. There are two kinds:
 *
 * - `timed`: its store is known to keep ETags (`stores/timed-versions.ts`).
 * - `unchecked`: the file is later than its record, and no load has compared the bytes yet. If the ETag has
 *   the form of a hash, the bytes are most likely the same, so S3 clients get the store's own.
 *
 * The `-` keeps S3 clients from taking the version for an MD5.
 */
import { isLaterTime } from './file-time.ts';

interface Versioned {
  readonly version: string;
  readonly sizeBytes: number;
  readonly mtimeMs: number;
}

type Kind = 'timed' | 'unchecked';

const SUFFIX = /-@(timed|unchecked):(\d+)$/;
/** Some gateways give zeros for every file that they have not written themselves. */
const HASH = /^(?!0{32})[\da-f]{32}(?:-\d+)?$/i;
/** A store's listings and lookups may differ by so much. */
const TIME_SLACK_MS = 1000;

export function withTimedVersion<File extends Versioned>(file: File, kind: Kind): File {
  return { ...file, version: `${file.version}-@${kind}:${Math.floor(file.mtimeMs / 1000)}` };
}

/** The version as the store knows it. */
export function storeVersionOf(version: string): string {
  return version.replace(SUFFIX, '');
}

/** The ETags of a write's condition as the store knows them. */
export function storeTagsOf(tags: string): string {
  return tags.replaceAll(/-@unchecked:\d+/g, '');
}

/** The file as an S3 client gets it. */
export function asAtStore<File extends Pick<Versioned, 'version'>>(file: File): File {
  const { version } = file;
  const found = version.includes('-@unchecked:') && storeVersionOf(version);
  return found && HASH.test(found) ? { ...file, version: found } : file;
}

/** Whether an object with the ETag of the version and with this time is that version. 0: the store tells none. */
export function isTimeOf(version: string, mtimeMs: number): boolean {
  const seconds = SUFFIX.exec(version)?.[2];
  if (seconds === undefined || mtimeMs === 0) return true;
  return Math.abs(Math.floor(mtimeMs / 1000) - Number(seconds)) * 1000 <= TIME_SLACK_MS;
}

/**
 * Whether a later time has to count as other bytes, because nothing is left to compare them with. The same bytes
 * keep their ETag in a new upload only if that is a hash.
 */
export function isRewrite(version: string, knownMs: number, mtimeMs: number): boolean {
  return isLaterUpload(mtimeMs, knownMs) && !HASH.test(storeVersionOf(version));
}

function isLaterUpload(mtimeMs: number, knownMs: number): boolean {
  return knownMs > 0 && isLaterTime(mtimeMs, knownMs + TIME_SLACK_MS);
}

/** Whether the bytes of the record may be others than the object's, although their versions are equal. */
export function mayBeRewritten(record: Versioned, object: Versioned): boolean {
  if (record.version !== object.version || object.sizeBytes === 0) return false;
  return record.sizeBytes !== object.sizeBytes || isLaterUpload(object.mtimeMs, record.mtimeMs);
}

/** The object under a version that cannot find the record's bytes by mistake. */
export function besideRecord<File extends Versioned>(object: File, record: Versioned): File {
  if (mayBeRewritten(record, object)) return withTimedVersion(object, 'unchecked');
  // This peer has yet to learn what the record's load knew about the store.
  const isBehind =
    record.version !== object.version && storeVersionOf(record.version) === object.version;
  return isBehind ? withTimedVersion(object, 'timed') : object;
}
