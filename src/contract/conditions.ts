/** Evaluates conditional headers (RFC 9110 §13), and makes the headers that they compare with. */

/** The part of a file's record that conditions are about. */
interface FileRecord {
  readonly version: string;
  readonly mtimeMs: number;
}

/** The last time that `Date` knows. */
const LAST_DATE_MS = 8.64e15;

/** The entity tag of a version: the ETag of the under store, with quotes added if they are missing. */
export function entityTagOf(record: Pick<FileRecord, 'version'>): string {
  const { version } = record;
  if (version.startsWith('W/') && /^W\/"[!#-~]*"$/.test(version)) return version;
  const bare = version.startsWith('"') ? versionOfTag(version) : version;
  return /^[!#-~]*$/.test(bare) ? `"${bare}"` : `"${encodeURIComponent(bare)}"`;
}

/** The version that a strong entity tag of a store names. */
export function versionOfTag(etag: string): string {
  return etag.replace(/^"(.*)"$/, '$1');
}

/** Undefined if the under store has no modification time. */
export function lastModifiedOf(record: FileRecord): string | undefined {
  const { mtimeMs } = record;
  return mtimeMs > 0 && mtimeMs <= LAST_DATE_MS ? httpDate(mtimeMs) : undefined;
}

export interface Preconditions {
  readonly ifMatch: string;
  readonly ifNoneMatch: string;
  readonly ifUnmodifiedSince: string;
  readonly ifModifiedSince: string;
}

/** Evaluates conditions in the order of RFC 9110 §13.2.2. An empty text means that there is none. */
export function checkPreconditions(
  record: FileRecord,
  conditions: Preconditions,
): 'go-on' | 'not-modified' | 'failed' {
  const { ifMatch, ifNoneMatch, ifUnmodifiedSince, ifModifiedSince } = conditions;
  // Most requests have no conditions, and parsing dates is slow.
  if (`${ifMatch}${ifNoneMatch}${ifUnmodifiedSince}${ifModifiedSince}` === '') return 'go-on';
  const tag = entityTagOf(record);
  // HTTP dates have only whole seconds.
  const modifiedMs = Math.floor(record.mtimeMs / 1000) * 1000;
  if (ifMatch !== '') {
    if (!listsTag(ifMatch, tag, false)) return 'failed';
  } else if (record.mtimeMs > 0 && modifiedMs > Date.parse(ifUnmodifiedSince)) {
    return 'failed';
  }
  if (ifNoneMatch !== '') {
    return listsTag(ifNoneMatch, tag, true) ? 'not-modified' : 'go-on';
  }
  return record.mtimeMs > 0 && modifiedMs <= Date.parse(ifModifiedSince) ? 'not-modified' : 'go-on';
}

/** Whether the Range header applies: there is no If-Range header, or it names this version. */
export function ifRangeHolds(record: FileRecord, ifRange: string): boolean {
  return ifRange === '' || ifRange === entityTagOf(record) || ifRange === lastModifiedOf(record);
}

function listsTag(header: string, tag: string, weak: boolean): boolean {
  if (header.trim() === '*') return true;
  const candidates = header.match(/(?:W\/)?"[^"]*"/g) ?? [];
  return candidates.some((given) => given === tag || (weak && given === `W/${tag}`));
}

const DAY_MS = 86_400_000;
const TWO_DIGITS = Array.from({ length: 60 }, (_, number) => String(number).padStart(2, '0'));

/** Most dates that follow one another are of the same day. */
let last = { day: Number.NaN, text: '' };

/**
 * The same as `Date.toUTCString`, which takes longer than all else that is done for a short response.
 * @param ms since 1970, a valid time
 */
export function httpDate(ms: number): string {
  const day = Math.floor(ms / DAY_MS);
  if (day !== last.day) {
    const text = new Date(day * DAY_MS).toUTCString().slice(0, -'00:00:00 GMT'.length);
    last = { day, text };
  }
  const seconds = Math.floor((ms - day * DAY_MS) / 1000);
  const minutes = Math.floor(seconds / 60);
  const [hour, minute] = [TWO_DIGITS[Math.floor(minutes / 60)], TWO_DIGITS[minutes % 60]];
  return `${last.text}${hour}:${minute}:${TWO_DIGITS[seconds % 60]} GMT`;
}
