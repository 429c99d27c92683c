/**
 * GetObject and HeadObject with conditions, ranges and parts. Conditions are checked in the order of
 * RFC 9110.
 */
import { asAtStore, storeTagsOf, storeVersionOf } from '../../base/model/timed-version.ts';
import { toRingloadError } from '../../base/errors.ts';
import { resolveRange, type ByteRange, type RangeSpec } from '../../base/http/byte-range.ts';
import {
  checkPreconditions,
  entityTagOf,
  ifRangeHolds,
  lastModifiedOf,
} from '../../contract/conditions.ts';
import { linesOfFields, type Field, type HeaderMap } from '../../base/http/header-map.ts';
import type { ObjectAttributes } from '../../base/model/object-attributes.ts';
import type { DescribedFile, FileRecord } from '../../cache/file-catalog.ts';
import type { FileResponse, StoreFacts } from '../../read/engine/door.ts';
import type { FoundFile } from '../../read/engine/records/store-lookups.ts';
import type { FixedFields } from '../../read/read-plan.ts';
import { S3Error } from './s3-error.ts';

export interface ObjectCall {
  readonly isHead: boolean;
  readonly headers: HeaderMap;
  /** Of the Range header. */
  readonly range: RangeSpec | undefined;
  /** Headers that the client asked for in place of the object's own headers. */
  readonly overrides: readonly Field[];
  /** The requested part. It cannot be combined with a range. */
  readonly partNumber?: number | undefined;
  /** The requested version. Only the newest one can be read. */
  readonly versionId?: string | undefined;
}

/** The response for an object of which the store may have to tell more. @throws S3Error */
export async function headOfFound(
  found: FoundFile,
  call: ObjectCall,
  store: StoreFacts,
): Promise<FileResponse> {
  const refused = refusalOf(found, call.headers);
  if (refused) return refused;
  const part = await partOf(store, call, found);
  const own = found.attributes;
  const isEnough = own && (!asksChecksums(call) || tellsChecksums(found, own));
  const known = isEnough ? own : ((await store.attributesAtStore(found)) ?? own);
  if (call.versionId !== undefined) checkVersionId(call.versionId, known);
  return headOf(
    found,
    call,
    fieldsOf(found, call.overrides, known ?? [], asksChecksums(call)),
    part,
  );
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

/** The header lines of an object for a client that asks for no checksums and no other fields. */
export function usualLinesOf(record: DescribedFile): string | undefined {
  return linesOfFields(fieldsOf(record, [], record.attributes, false));
}

/**
 * The response for an object whose record and attributes are known. Not for parts. @throws S3Error
 * @param lines as {@link usualLinesOf} gives them, or empty
 */
export function headOfKnown(record: DescribedFile, call: ObjectCall, lines: string): FileResponse {
  const refused = refusalOf(record, call.headers);
  if (refused) return refused;
  const { attributes, lacksAttributes } = record;
  if (lacksAttributes === true) {
    throw new S3Error('NotImplemented', 'The attributes of the object are not known here.');
  }
  const isTelling = asksChecksums(call);
  if (isTelling && !tellsChecksums(record, attributes)) {
    throw new S3Error('NotImplemented', 'The checksums of the object are not known here.');
  }
  const isUsual = call.overrides.length === 0 && !(isTelling && attributes.some(isChecksum));
  const fixed =
    isUsual && lines !== '' ? lines : fieldsOf(record, call.overrides, attributes, isTelling);
  return headOf(record, call, fixed, undefined);
}

function headOf(
  record: FileRecord,
  call: ObjectCall,
  fixed: FixedFields,
  part: (ByteRange & { readonly partCount?: number }) | undefined,
): FileResponse {
  const { sizeBytes } = record;
  const within = part ?? rangeWithin(record, call);
  const range = within ?? { offset: 0, length: sizeBytes };
  const { offset, length } = range;
  const headers: Field[] = [['content-length', String(length)]];
  if (within && length > 0) {
    headers.push(['content-range', `bytes ${offset}-${offset + length - 1}/${sizeBytes}`]);
  }
  if (part?.partCount !== undefined) headers.push(['x-amz-mp-parts-count', String(part.partCount)]);
  return { status: within ? 206 : 200, headers, fixed, range: call.isHead ? undefined : range };
}

/** Checks the four conditions of a read. @param prefix of the names of their headers */
export function verdictOf(
  record: Parameters<typeof checkPreconditions>[0],
  headers: HeaderMap,
  prefix = '',
): ReturnType<typeof checkPreconditions> {
  const match = headers.get(`${prefix}if-match`);
  return checkPreconditions(asAtStore(record), {
    // The source of a copy is the store's object.
    ifMatch: withQuotes(prefix === '' ? match : storeTagsOf(match)),
    ifNoneMatch: withQuotes(headers.get(`${prefix}if-none-match`)),
    ifUnmodifiedSince: headers.get(`${prefix}if-unmodified-since`),
    ifModifiedSince: headers.get(`${prefix}if-modified-since`),
  });
}

/** The response 304 if a condition asks for it. @throws S3Error (412) if a condition is not met */
function refusalOf(record: FileRecord, headers: HeaderMap): FileResponse | undefined {
  if (!headers.hasConditions) return undefined;
  const verdict = verdictOf(record, headers);
  if (verdict === 'go-on') return undefined;
  if (verdict === 'failed') {
    const name = headers.get('if-match') === '' ? 'If-Unmodified-Since' : 'If-Match';
    throw new S3Error('PreconditionFailed', undefined, { fields: [['Condition', name]] });
  }
  return { status: 304, headers: identityOf(record) };
}

/** Adds missing quotes to entity tags, because S3 accepts tags without quotes. */
export function withQuotes(header: string): string {
  if (header === '') return header;
  const tags = header.split(',').map((part) => part.trim());
  return tags.map((tag) => (/^(?:W\/)?"|^\*$/.test(tag) ? tag : `"${tag}"`)).join(', ');
}

/** Undefined: the whole object. @throws S3Error if the range is outside the object */
function rangeWithin(record: FileRecord, { range, headers }: ObjectCall): ByteRange | undefined {
  const { sizeBytes } = record;
  if (!range || !ifRangeHolds(asAtStore(record), headers.get('if-range'))) return undefined;
  const within = resolveRange(range, sizeBytes);
  if (within) return within;
  throw new S3Error('InvalidRange', undefined, {
    fields: [
      ['RangeRequested', headers.get('range')],
      ['ActualObjectSize', String(sizeBytes)],
    ],
    headers: [['content-range', `bytes */${sizeBytes}`]],
  });
}

/** @param isTelling includes checksums */
function fieldsOf(
  record: FileRecord,
  overrides: readonly Field[],
  attributes: ObjectAttributes,
  isTelling: boolean,
): Field[] {
  const fields = identityOf(record);
  fields.push(RANGES_FIELD);
  if (!attributes.some(isType) && !overrides.some(isType)) fields.push(DEFAULT_TYPE_FIELD);
  for (const field of attributes) {
    const isHidden =
      (!isTelling && isChecksum(field)) ||
      (field[0] === 'x-amz-storage-class' && field[1] === 'STANDARD') ||
      overrides.some(([name]) => name === field[0]);
    if (!isHidden) fields.push(field);
  }
  fields.push(...overrides);
  return fields;
}

const RANGES_FIELD: Field = ['accept-ranges', 'bytes'];
const DEFAULT_TYPE_FIELD: Field = ['content-type', 'binary/octet-stream'];

function isType(field: Field): boolean {
  return field[0] === 'content-type';
}

function isChecksum(field: Field): boolean {
  return field[0].startsWith('x-amz-checksum-');
}

/** As in S3, checksums are sent only for whole objects and only if the client asks for them. */
function asksChecksums({ headers, partNumber }: ObjectCall): boolean {
  const isWhole = partNumber === undefined && headers.get('range') === '';
  return isWhole && headers.get('x-amz-checksum-mode').toUpperCase() === 'ENABLED';
}

/** @throws S3Error if the part does not exist, or the under store does not say where it is */
async function partOf(
  store: StoreFacts,
  { partNumber }: ObjectCall,
  found: FoundFile,
): Promise<(ByteRange & { readonly partCount?: number }) | undefined> {
  if (partNumber === undefined) return undefined;
  // An object that was not written by a multipart upload has one part: the whole object.
  // So has an empty one: the AWS CRT asks for its first part, which no store can place.
  const hasParts = found.sizeBytes > 0 && /-\d+$/.test(storeVersionOf(found.version));
  const part = hasParts
    ? await store.partAtStore(found, partNumber).catch((thrown: unknown) => {
        const { code } = toRingloadError(thrown);
        throw code === 'range_not_satisfiable' ? new S3Error('InvalidPartNumber') : thrown;
      })
    : 'whole';
  if (part === 'whole') {
    if (partNumber > 1) throw new S3Error('InvalidPartNumber');
    return { offset: 0, length: found.sizeBytes };
  }
  if (part) return part;
  throw new S3Error('NotImplemented', 'The under store does not say where the parts are.');
}

function identityOf(record: FileRecord): Field[] {
  // The AWS CLI fails without a date. A store that has none gets 1970, as in listings.
  const modified = lastModifiedOf(record) ?? 'Thu, 01 Jan 1970 00:00:00 GMT';
  return [
    ['etag', entityTagOf(asAtStore(record))],
    ['last-modified', modified],
  ];
}

/** Whether the attributes contain all checksums that the object has. */
function tellsChecksums(
  found: Pick<FoundFile, 'sizeBytes' | 'segmentSizeBytes'> & Partial<Pick<FoundFile, 'source'>>,
  attributes: ObjectAttributes,
): boolean {
  const { source, sizeBytes, segmentSizeBytes } = found;
  // An object of several segments is fetched in ranges, and responses to ranges give no checksums.
  if (source === 'ufs' || sizeBytes <= segmentSizeBytes) return true;
  return attributes.some(isChecksum);
}
