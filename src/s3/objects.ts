/**
 * GetObject and HeadObject with conditions, ranges and parts. Conditions are checked in the order of
 * RFC 9110.
 */
import { toRingloadError } from '../base/errors.ts';
import type { Field, HeaderMap } from '../base/http/header-map.ts';
import type { ObjectAttributes } from '../base/object-attributes.ts';
import type { DescribedFile, FileRecord } from '../cache/file-catalog.ts';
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
} from '../base/http/conditions.ts';
import { openResponse, type FileResponse, type FileSource, type ReadCall } from '../files/door.ts';
import type { FoundFile, MarkedFile } from '../files/file-finder.ts';
import type { ObjectPart } from '../ufs/under-store.ts';
import { tellsChecksums } from './attribute-book.ts';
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
  const fields: Field[] = [['etag', entityTagOf(record)]];
  const modified = lastModifiedOf(record);
  if (modified !== undefined) fields.push(['last-modified', modified]);
  return fields;
}
