/**
 * Reads a lock file (`lock-file.ts`) in bounded memory, and refuses it at the first line that is wrong.
 *
 * It takes what editors, shells and git make of a text: UTF-8 or UTF-16 with a byte order mark, any line ends, and empty lines.
 * A refusal repeats no more of a line than a name, because others may see the failure of a job.
 */
import { invalidArgument, toRingloadError, type RingloadError } from '../../../base/errors.ts';
import { encodingOf } from '../../../base/text/saved-text.ts';
import { comparePaths, textFault } from '../../../stores/path.ts';
import { lacksValidator } from '../../../stores/validators.ts';
import { leadsOutside, LOCK_FORMAT, LOCK_FORMAT_VERSION, LockSum, suffixOf } from './lock-file.ts';
import { SENT_LOCK_LIMITS, shownName, tooLarge, type LockEntry } from './lock-file.ts';

/** Anybody can write it, so it only serves as a hint. */
export interface LockHeader {
  /** Where the file was exported. */
  readonly path: string | undefined;
  readonly snapshot: string | undefined;
  readonly isPartial: boolean;
  /** How the files of the snapshot were cut. */
  readonly segmentSizeBytes: number | undefined;
  readonly segmented: boolean;
  /** Each entry has the hash of its bytes. */
  readonly hasHashes: boolean;
}

type Fields = Readonly<Record<string, unknown>>;

const LINE_MAX_LENGTH = 64 * 1024;
const DATE_MAX_MS = 8.64e15;
const EMPTY_LINE_MAX_COUNT = 1000;
/** A thread reads so much without a pause. */
const SLICE_BYTES = 256 * 1024;
/** It goes into a header of HTTP. */
const VERSION = /^[\x20-\x7e\x80-\xff]{1,1024}$/;
const RESTORE = 'restore the file, or export it again';
const CONFLICT_MARKER = /^(?:<{7}|={7}|>{7}|\|{7})/;
const CONFLICT =
  "it is the marker of a merge conflict; take one side's whole file, as 'git checkout --ours' or '--theirs' does";

export class LockReader {
  /** Undefined until the first line is read. */
  header: LockHeader | undefined;
  readonly #name: string;
  readonly #isSent: boolean;
  readonly #sum = new LockSum();
  #decoder: InstanceType<typeof TextDecoder> | undefined;
  #rest = '';
  #line = 0;
  #emptyCount = 0;
  #bytes = 0;
  #last: string | undefined;
  #hasEnded = false;

  /** @param name for messages @param isSent the limits of a local file apply */
  constructor(name: string, isSent = false) {
    this.#name = name;
    this.#isSent = isSent;
  }

  /**
   * The entries, in groups that may be empty. Only the end proves that they were all, and unchanged.
   * @param chunks without compression; the first one has at least two bytes
   * @throws invalid_argument with the line; payload_too_large; the errors of `chunks`
   */
  async *read(chunks: AsyncIterable<Uint8Array>): AsyncGenerator<readonly LockEntry[], undefined> {
    try {
      for await (const chunk of chunks) {
        this.#decoder ??= new TextDecoder(encodingOf(chunk));
        for (let at = 0; at < chunk.length; at += SLICE_BYTES) {
          const slice = chunk.subarray(at, at + SLICE_BYTES);
          this.#bytes += slice.length;
          yield this.#take(this.#decoder.decode(slice, { stream: true }));
        }
      }
    } catch (thrown) {
      const { details, message } = toRingloadError(thrown);
      if (details['isGzipFault'] !== true) throw thrown;
      throw this.#refused(`its gzip is cut or damaged (${message}); ${RESTORE}`, this.#line + 1);
    }
    const last = (this.#rest + (this.#decoder?.decode() ?? '')).trimEnd();
    const isCut =
      this.header !== undefined &&
      last !== '' &&
      !last.endsWith('}') &&
      !CONFLICT_MARKER.test(last);
    if (isCut && !this.#hasEnded)
      throw this.#refused(`the file is cut within this line; ${RESTORE}`, this.#line + 1);
    if (last !== '') yield this.#takeLines([last]);
    if (!this.header) throw this.#refused('the file is empty, so its export may have failed', 1);
    if (!this.#hasEnded)
      throw this.#refused(`the file is cut after this line, and lacks its totals; ${RESTORE}`);
  }

  #take(text: string): LockEntry[] {
    // A carriage return at the end may be half of a line end.
    const lines = (this.#rest + text).split(/\r\n|\n|\r(?!$)/);
    this.#rest = lines.pop() ?? '';
    const entries = this.#takeLines(lines);
    if (this.#rest.length > LINE_MAX_LENGTH) this.#takeLines([this.#rest]);
    const { maxCount, textMaxBytes } = SENT_LOCK_LIMITS;
    if (this.#isSent && (this.#sum.count > maxCount || this.#bytes > textMaxBytes))
      throw tooLarge(this.#name);
    return entries;
  }

  #takeLines(lines: readonly string[]): LockEntry[] {
    const entries: LockEntry[] = [];
    for (const line of lines) {
      this.#line += 1;
      const isEmpty = line.length <= LINE_MAX_LENGTH && line.trim() === '';
      this.#emptyCount = isEmpty ? this.#emptyCount + 1 : 0;
      if (isEmpty && this.#emptyCount <= EMPTY_LINE_MAX_COUNT) continue;
      const fields = line.length <= LINE_MAX_LENGTH ? objectIn(line) : undefined;
      if (!fields && CONFLICT_MARKER.test(line)) throw this.#refused(CONFLICT);
      if (!this.header) this.header = this.#headerIn(fields, line);
      else if (this.#hasEnded) throw this.#refused(`text follows the totals; ${RESTORE}`);
      else if (!fields) throw this.#refused(`it is no JSON object; ${RESTORE}`);
      else if ('name' in fields) entries.push(this.#entryIn(fields));
      else this.#end(fields);
    }
    return entries;
  }

  #headerIn(fields: Fields | undefined, line: string): LockHeader {
    if (line.startsWith('version https://git-lfs'))
      throw this.#refused("it is a pointer of Git LFS: 'git lfs pull' fetches the file");
    if (fields?.['format'] !== LOCK_FORMAT)
      throw this.#refused(
        "it is not the header of a lock file, as 'ringload snapshot export' writes it",
      );
    const { formatVersion, path, snapshot, partial, segmentSize, segmented } = fields;
    if (isCount(formatVersion) && formatVersion > LOCK_FORMAT_VERSION)
      throw this.#refused(
        `its formatVersion is ${formatVersion}, so it needs a newer version of Ringload`,
      );
    if (formatVersion !== LOCK_FORMAT_VERSION)
      throw this.#refused(`formatVersion must be the number ${LOCK_FORMAT_VERSION}; ${RESTORE}`);
    const isSize = isCount(segmentSize) && segmentSize > 0;
    if (!isSize && segmentSize !== undefined)
      throw this.#refused('segmentSize must be a whole number above 0');
    return {
      path: typeof path === 'string' ? path : undefined,
      snapshot: typeof snapshot === 'string' ? snapshot : undefined,
      isPartial: partial === true,
      segmentSizeBytes: segmentSize,
      segmented: segmented !== false,
      hasHashes: fields['hash'] === 'sha256',
    };
  }

  #entryIn({ name, size, version, mtimeMs = 0, check, sha256 }: Fields): LockEntry {
    if (typeof name !== 'string' || name === '' || textFault(name))
      throw this.#refused('name must be the text of a path');
    if (leadsOutside(name)) throw this.#refused(`${shownName(name)} lies outside the directory`);
    if (!isCount(size))
      throw this.#refused(`the size of ${shownName(name)} must be a whole number`);
    if (typeof version !== 'string' || !VERSION.test(version) || lacksValidator(version))
      throw this.#refused(`the version of ${shownName(name)} must be an ETag, or a store's own`);
    if (typeof mtimeMs !== 'number' || Math.abs(mtimeMs) > DATE_MAX_MS)
      throw this.#refused(`mtimeMs of ${shownName(name)} must be milliseconds since 1970`);
    const isHash = typeof sha256 === 'string' && /^[0-9a-f]{64}$/.test(sha256);
    if (this.header?.hasHashes && !isHash)
      throw this.#refused(`sha256 of ${shownName(name)} must be 64 hex digits; ${RESTORE}`);
    if (this.#sum.add(name, size, version) !== check && check !== undefined)
      throw this.#refused(`the entry of ${shownName(name)} was edited; ${RESTORE}`);
    const suffix = suffixOf(name);
    if (this.#last !== undefined && comparePaths(this.#last, suffix) >= 0)
      throw this.#refused(
        `${shownName(name)} is ${this.#last === suffix ? 'named twice' : 'out of order'}; ${RESTORE}`,
      );
    this.#last = suffix;
    return { suffix, sizeBytes: size, version, mtimeMs, ...(isHash && { sha256 }) };
  }

  #end({ count, digest, error }: Fields): void {
    if (error !== undefined) throw this.#refused('the export has failed here; export it again');
    if (!isCount(count) || typeof digest !== 'string')
      throw this.#refused(`it has neither a name, nor the totals; ${RESTORE}`);
    const own = this.#sum.totals();
    if (own.count !== count)
      throw this.#refused(`it counts ${count} entries, but the file has ${own.count}; ${RESTORE}`);
    if (own.digest !== digest)
      throw this.#refused(`its digest is not that of the entries, so one was edited; ${RESTORE}`);
    if (count === 0) throw this.#refused('the file has no entry');
    this.#hasEnded = true;
  }

  #refused(rule: string, line = this.#line): RingloadError {
    return invalidArgument(`${this.#name} line ${line}: ${rule}`);
  }
}

function objectIn(line: string): Fields | undefined {
  try {
    const value: unknown = JSON.parse(line);
    return typeof value === 'object' && value !== null ? (value as Fields) : undefined;
  } catch {
    return undefined;
  }
}

function isCount(value: unknown): value is number {
  return Number.isSafeInteger(value) && (value as number) >= 0;
}
