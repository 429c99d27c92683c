/**
 * GetObject and HeadObject with conditions, ranges and parts. Conditions are checked in the order of
 * RFC 9110.
 */
import { BoundedMap } from '../base/bounded-map.ts';
import { withTimeout, type Clock } from '../base/clock.ts';
import { toRingloadError } from '../base/errors.ts';
import {
  parseRange,
  resolveRange,
  type ByteRange,
  type RangeSpec,
} from '../base/http/byte-range.ts';
import {
  checkPreconditions,
  entityTagOf,
  ifRangeHolds,
  lastModifiedOf,
} from '../http/conditions.ts';
import type { Field, HeaderMap } from '../base/http/header-map.ts';
import type { ObjectAttributes } from '../base/object-attributes.ts';
import type { DescribedFile, FileRecord } from '../cache/file-catalog.ts';
import { openResponse, type FileResponse, type FileSource, type ReadCall } from '../files/door.ts';
import type { FoundFile, MarkedFile } from '../files/file-finder.ts';
import type { ObjectPart, UfsObject } from '../ufs/under-store.ts';
import type { S3Answer } from './message.ts';
import { S3Error } from './s3-error.ts';

/** Reads objects, their attributes and the places of their parts. */
export interface ObjectSource extends FileSource {
  /** Content type, user metadata and so on; undefined if unknown. */
  attributesOf(found: MarkedFile, wantsChecksums: boolean): Promise<ObjectAttributes | undefined>;
  /** Whether the under store of a path has multipart objects. */
  hasParts(path: string): boolean;
  /** Where a part of a multipart object is; undefined if the under store does not say. */
  part(found: FoundFile, partNumber: number): Promise<ObjectPart | undefined>;
}

export interface ObjectCall extends ReadCall {
  readonly method: 'GET' | 'HEAD';
  readonly headers: HeaderMap;
  /** Headers that the client asked for in place of the object's own headers. */
  readonly overrides: readonly Field[];
  /** The requested part. It cannot be combined with a range. */
  readonly partNumber?: number | undefined;
  /** The requested version. Only the newest one can be read. */
  readonly versionId?: string | undefined;
}

export async function answerObject(source: ObjectSource, call: ObjectCall): Promise<S3Answer> {
  if (call.partNumber !== undefined && call.headers.get('range') !== '') {
    throw new S3Error('InvalidRequest', 'Cannot specify both Range header and partNumber');
  }
  const { status, headers, opened } = await openResponse(source, call, async (found) => {
    const refused = refusalOf(found, call.headers);
    if (refused) return refused;
    const part = await partOf(source, call, found);
    const known = await source.attributesOf(found, asksChecksums(call));
    if (call.versionId !== undefined) checkVersionId(call.versionId, known);
    return headOf(found, call, known ?? [], part);
  });
  return { status, headers, ...(opened && { body: opened }) };
}

/** @throws S3Error unless the object that is read has this version id */
export function checkVersionId(asked: string, attributes: ObjectAttributes = []): void {
  const [, id] = attributes.find(([name]) => name === 'x-amz-version-id') ?? [];
  if (id === asked) return;
  const why =
    id === undefined
      ? 'The version id of the object is not known here.'
      : `Only the version ${id} can be read here.`;
  throw new S3Error('NoSuchVersion', why, { fields: [['VersionId', asked]] });
}

/** The first headers of a usual answer, which are the same for every range. */
export function usualFieldsOf(record: DescribedFile): readonly Field[] {
  return fieldsOf(record, [], record.attributes, false);
}

/**
 * The answer for an object whose record and attributes are known. Not for parts.
 * @param usualFields gives {@link usualFieldsOf} the record
 * @throws S3Error
 */
export function headOfKnown(
  record: DescribedFile,
  call: ObjectCall,
  usualFields: () => readonly Field[],
): FileResponse {
  const refused = refusalOf(record, call.headers);
  if (refused) return refused;
  const { attributes } = record;
  if (asksChecksums(call) && !tellsChecksums(record, attributes)) {
    throw new S3Error('NotImplemented', 'The checksums of the object are not known here.');
  }
  if (asksChecksums(call) || call.overrides.length > 0) return headOf(record, call, attributes);
  const within = rangeWithin(record, call.headers, parseRange(call.headers.get('range')));
  const headers = [...usualFields(), ...lengthFields(record, within)];
  return responseOf(record, call, headers, within);
}

function headOf(
  found: FileRecord,
  call: ObjectCall,
  attributes: ObjectAttributes,
  part?: ByteRange & { readonly partCount?: number },
): FileResponse {
  const within = part ?? rangeWithin(found, call.headers, parseRange(call.headers.get('range')));
  const partCount = part?.partCount;
  const facts = { within, attributes, ...(partCount !== undefined && { partCount }) };
  return responseOf(found, call, headersOf(found, call, facts), within);
}

/** @param within undefined: the whole object */
function responseOf(
  { sizeBytes }: FileRecord,
  { method }: ObjectCall,
  headers: readonly Field[],
  within: ByteRange | undefined,
): FileResponse {
  const range = method === 'HEAD' ? undefined : (within ?? { offset: 0, length: sizeBytes });
  return { status: within ? 206 : 200, headers, range };
}

/** Checks the four conditions of a read. @param prefix of the names of their headers */
export function verdictOf(
  record: Parameters<typeof checkPreconditions>[0],
  headers: HeaderMap,
  prefix = '',
): ReturnType<typeof checkPreconditions> {
  return checkPreconditions(record, {
    ifMatch: withQuotes(headers.get(`${prefix}if-match`)),
    ifNoneMatch: withQuotes(headers.get(`${prefix}if-none-match`)),
    ifUnmodifiedSince: headers.get(`${prefix}if-unmodified-since`),
    ifModifiedSince: headers.get(`${prefix}if-modified-since`),
  });
}

/** The answer 304 if a condition asks for it. @throws S3Error (412) if a condition is not met */
function refusalOf(record: FileRecord, headers: HeaderMap): FileResponse | undefined {
  const verdict = verdictOf(record, headers);
  if (verdict === 'go-on') return undefined;
  if (verdict === 'failed') {
    const name = headers.get('if-match') === '' ? 'If-Unmodified-Since' : 'If-Match';
    throw new S3Error('PreconditionFailed', undefined, { fields: [['Condition', name]] });
  }
  return { status: 304, headers: identityOf(record) };
}

/** Adds missing quotes to entity tags, because S3 accepts tags without quotes. */
function withQuotes(header: string): string {
  if (header === '') return header;
  const tags = header.split(',').map((part) => part.trim());
  return tags.map((tag) => (/^(?:W\/)?"|^\*$/.test(tag) ? tag : `"${tag}"`)).join(', ');
}

/** Undefined: the whole object. @throws S3Error if the range is outside the object */
function rangeWithin(
  record: FileRecord,
  headers: HeaderMap,
  range: RangeSpec | undefined,
): ByteRange | undefined {
  if (!range || !ifRangeHolds(record, headers.get('if-range'))) return undefined;
  const within = resolveRange(range, record.sizeBytes);
  if (!within) throw notSatisfiable(headers, record.sizeBytes);
  return within;
}

function notSatisfiable(headers: HeaderMap, sizeBytes: number): S3Error {
  return new S3Error('InvalidRange', undefined, {
    fields: [
      ['RangeRequested', headers.get('range')],
      ['ActualObjectSize', String(sizeBytes)],
    ],
    headers: [['content-range', `bytes */${sizeBytes}`]],
  });
}

/** What the headers of an answer depend on, beside the record and the request. */
interface Facts {
  readonly within: ByteRange | undefined;
  readonly attributes: ObjectAttributes;
  readonly partCount?: number;
}

function headersOf(
  record: FileRecord,
  call: ObjectCall,
  { within, attributes, partCount }: Facts,
): Field[] {
  const fields = fieldsOf(record, call.overrides, attributes, !within && asksChecksums(call));
  fields.push(...lengthFields(record, within));
  if (partCount !== undefined) fields.push(['x-amz-mp-parts-count', String(partCount)]);
  return fields;
}

function lengthFields({ sizeBytes }: FileRecord, within: ByteRange | undefined): Field[] {
  const { offset, length } = within ?? { offset: 0, length: sizeBytes };
  const fields: Field[] = [['content-length', String(length)]];
  if (within && length > 0)
    fields.push(['content-range', `bytes ${offset}-${offset + length - 1}/${sizeBytes}`]);
  return fields;
}

/** @param isTelling includes checksums */
function fieldsOf(
  record: FileRecord,
  overrides: readonly Field[],
  attributes: ObjectAttributes,
  isTelling: boolean,
): Field[] {
  const isOverridden = (name: string): boolean => overrides.some(([known]) => known === name);
  const own = attributes.filter(
    ([name, value]) =>
      (isTelling || !name.startsWith('x-amz-checksum-')) &&
      !(name === 'x-amz-storage-class' && value === 'STANDARD') &&
      !isOverridden(name),
  );
  const fields = identityOf(record);
  fields.push(RANGES_FIELD);
  if (!own.some(isType) && !overrides.some(isType)) fields.push(DEFAULT_TYPE_FIELD);
  fields.push(...own, ...overrides);
  return fields;
}

const RANGES_FIELD: Field = ['accept-ranges', 'bytes'];
const DEFAULT_TYPE_FIELD: Field = ['content-type', 'binary/octet-stream'];

function isType([name]: Field): boolean {
  return name === 'content-type';
}

/** As in S3, checksums are sent only for whole objects and only if the client asks for them. */
function asksChecksums({ headers, partNumber }: ObjectCall): boolean {
  const isWhole = partNumber === undefined && headers.get('range') === '';
  return isWhole && headers.get('x-amz-checksum-mode').toUpperCase() === 'ENABLED';
}

/** @throws S3Error if the part does not exist, or the under store does not say where it is */
async function partOf(
  source: ObjectSource,
  { partNumber }: ObjectCall,
  found: FoundFile,
): Promise<(ByteRange & { readonly partCount?: number }) | undefined> {
  if (partNumber === undefined) return undefined;
  // An object that was not written by a multipart upload has one part: the whole object.
  // So has an empty one: the AWS CRT asks for its first part, which no store can place.
  if (found.sizeBytes === 0 || !/-\d+$/.test(found.version) || !source.hasParts(found.path)) {
    if (partNumber > 1) throw new S3Error('InvalidPartNumber');
    return { offset: 0, length: found.sizeBytes };
  }
  const part = await source.part(found, partNumber).catch((thrown: unknown) => {
    const { code } = toRingloadError(thrown);
    if (code === 'range_not_satisfiable') throw new S3Error('InvalidPartNumber');
    throw thrown;
  });
  if (part) return part;
  throw new S3Error('NotImplemented', 'The under store does not say where the parts are.');
}

function identityOf(record: FileRecord): Field[] {
  // The AWS CLI fails without a date. A store that has none gets 1970, as in listings.
  const modified = lastModifiedOf(record) ?? 'Thu, 01 Jan 1970 00:00:00 GMT';
  return [
    ['etag', entityTagOf(record)],
    ['last-modified', modified],
  ];
}

export interface AttributeBookOptions {
  readonly stat: (path: string, signal: AbortSignal) => Promise<UfsObject>;
  /** Whether the under store of a path keeps attributes. If not, it is never asked for them. */
  readonly hasAttributes: (path: string) => boolean;
  readonly clock: Clock;
}

interface Entry {
  readonly version: string;
  readonly attributes: ObjectAttributes;
}

/** An entry needs about 1 KB. */
const ENTRY_MAX_COUNT = 20_000;
const ASK_TIMEOUT_MS = 2_000;
/** After a failed request the under store is not asked again for this time. */
const REST_MS = 10_000;

/**
 * Attributes of objects (content type, user metadata, checksums), by path and version.
 *
 * Usually they need no extra request: a stat of the under store returns them, and so does the fetch of
 * an object's first byte, which stores them in the file's record. Otherwise the under store is asked
 * once. If it does not answer, the object is served without its attributes, so that cached bytes never
 * depend on the under store.
 */
export class AttributeBook {
  readonly #options: AttributeBookOptions;
  /** By path. */
  readonly #entries = new BoundedMap<string, Entry>(ENTRY_MAX_COUNT);
  readonly #asked = new Map<string, Promise<void>>();
  #restsUntilMs = -Infinity;

  constructor(options: AttributeBookOptions) {
    this.#options = options;
  }

  /** Undefined if the attributes are unknown and the under store does not answer. */
  async of(found: FoundFile, wantsChecksums = false): Promise<ObjectAttributes | undefined> {
    const { path, version, attributes } = found;
    if (attributes && (!wantsChecksums || tellsChecksums(found, attributes))) {
      if (found.source === 'ufs') this.#entries.set(path, { version, attributes });
      return attributes;
    }
    if (!this.#options.hasAttributes(path)) return attributes ?? [];
    if (this.#entries.get(path)?.version !== version) await this.#askOnce(path);
    const entry = this.#entries.get(path);
    if (entry?.version !== version) return attributes;
    this.#entries.set(path, entry);
    return entry.attributes;
  }

  /** Call it after a write to the path: equal bytes may have new attributes. */
  forget(path: string): void {
    this.#entries.delete(path);
  }

  #askOnce(path: string): Promise<void> {
    if (this.#options.clock.nowMs() < this.#restsUntilMs) return Promise.resolve();
    const before = this.#asked.get(path);
    if (before) return before;
    const asking = this.#ask(path).finally(() => this.#asked.delete(path));
    this.#asked.set(path, asking);
    return asking;
  }

  async #ask(path: string): Promise<void> {
    const { stat, clock } = this.#options;
    try {
      const asking = (signal: AbortSignal): Promise<UfsObject> => stat(path, signal);
      const { version, attributes = [] } = await withTimeout(clock, ASK_TIMEOUT_MS, asking);
      this.#entries.set(path, { version, attributes });
    } catch {
      this.#restsUntilMs = clock.nowMs() + REST_MS;
    }
  }
}

/** Whether the attributes contain all checksums that the object has. */
function tellsChecksums(
  found: Pick<FoundFile, 'sizeBytes' | 'segmentSizeBytes'> & Partial<Pick<FoundFile, 'source'>>,
  attributes: ObjectAttributes,
): boolean {
  const { source, sizeBytes, segmentSizeBytes } = found;
  // An object of several segments is fetched in ranges, and answers to ranges give no checksums.
  if (source === 'ufs' || sizeBytes <= segmentSizeBytes) return true;
  return attributes.some(([name]) => name.startsWith('x-amz-checksum-'));
}
