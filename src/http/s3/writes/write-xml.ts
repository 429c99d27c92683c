/** The XML documents of write requests and of their responses. */
import { isUtf8 } from 'node:buffer';
import { CHECKSUM_NAMES, type ChecksumName } from '../../../base/checksums/s3-checksums.ts';
import { parseXml, type XmlElement } from '../../../base/text/xml-text.ts';
import type { PartPage } from '../../../stores/store-writer.ts';
import { partNumberFrom } from '../parameters.ts';
import { S3Error } from '../s3-error.ts';
import { document, element, parent, timeOf } from '../../../contract/s3-xml.ts';
import { PART_ETAG, PART_MAX_NUMBER } from '../../../write/objects/writes.ts';
import type { ListedPart } from '../../../write/objects/writes.ts';

const DELETE_MAX_COUNT = 1_000;
/** The root element, and up to six elements for each part. */
const COMPLETE_ELEMENT_MAX_COUNT = 6 * PART_MAX_NUMBER;
/** The root element, and up to eight elements for each object. */
const DELETE_ELEMENT_MAX_COUNT = 8 * DELETE_MAX_COUNT;

export interface DeleteOrder {
  readonly keys: readonly string[];
  /** True if the response should contain only failed deletes. */
  readonly isQuiet: boolean;
}

interface DeleteOutcome {
  readonly key: string;
  readonly error: S3Error | undefined;
}

interface ObjectName {
  readonly bucket: string;
  readonly key: string;
}

/** @throws S3Error */
export function readDelete(bytes: Uint8Array): DeleteOrder {
  const root = readXml(bytes, DELETE_ELEMENT_MAX_COUNT);
  const objects = root.children.filter(({ name }) => name === 'Object');
  const isCounted = objects.length > 0 && objects.length <= DELETE_MAX_COUNT;
  if (root.name !== 'Delete' || !isCounted) throw new S3Error('MalformedXML');
  const keys = objects.map((object) => {
    const key = childText(object, 'Key') ?? '';
    const version = childText(object, 'VersionId') ?? 'null';
    if (key === '') throw new S3Error('MalformedXML');
    const isPlain = object.children.every(({ name }) => name === 'Key' || name === 'VersionId');
    if (version === 'null' && isPlain) return key;
    throw new S3Error(
      'NotImplemented',
      'Objects can be deleted only by key, without a version id or a condition.',
    );
  });
  return { keys, isQuiet: childText(root, 'Quiet')?.trim().toLowerCase() === 'true' };
}

/** @throws S3Error */
export function readComplete(bytes: Uint8Array): ListedPart[] {
  const root = readXml(bytes, COMPLETE_ELEMENT_MAX_COUNT);
  const parts = root.children.filter(({ name }) => name === 'Part');
  const isCounted = parts.length > 0 && parts.length <= PART_MAX_NUMBER;
  if (root.name !== 'CompleteMultipartUpload' || !isCounted) throw new S3Error('MalformedXML');
  let before = 0;
  return parts.map((part) => {
    const partNumber = partNumberFrom(childText(part, 'PartNumber')?.trim());
    const etag = childText(part, 'ETag')?.trim() ?? '';
    if (!PART_ETAG.test(etag)) throw new S3Error('InvalidPart');
    if (partNumber <= before) throw new S3Error('InvalidPartOrder');
    before = partNumber;
    const checksums: Partial<Record<ChecksumName, string>> = {};
    for (const name of CHECKSUM_NAMES) {
      const sum = childText(part, `Checksum${name.toUpperCase()}`)?.trim() ?? '';
      if (sum !== '') checksums[name] = sum;
    }
    return { partNumber, etag, checksums };
  });
}

export function uploadXml(name: ObjectName, uploadId: string): string {
  return document('InitiateMultipartUploadResult', [
    ...nameOf(name),
    element('UploadId', uploadId),
  ]);
}

export function completeXml(name: ObjectName, etag: string): string {
  const location = element('Location', `/${name.bucket}/${name.key}`);
  return document('CompleteMultipartUploadResult', [
    location,
    ...nameOf(name),
    element('ETag', etag),
  ]);
}

export function copyXml(
  root: 'CopyObjectResult' | 'CopyPartResult',
  etag: string,
  mtimeMs: number,
): string {
  return document(root, [element('LastModified', timeOf(mtimeMs)), element('ETag', etag)]);
}

export function partsXml(
  name: ObjectName,
  asked: { readonly uploadId: string; readonly after: number; readonly limit: number },
  { parts, next }: PartPage,
): string {
  const listed = parts.map(
    ({ partNumber, etag, sizeBytes, mtimeMs }) =>
      `<Part>${element('PartNumber', partNumber)}${element('LastModified', timeOf(mtimeMs))}${element('ETag', etag)}${element('Size', sizeBytes)}</Part>`,
  );
  return document('ListPartsResult', [
    ...nameOf(name),
    element('UploadId', asked.uploadId),
    element('PartNumberMarker', asked.after),
    element('NextPartNumberMarker', next),
    element('MaxParts', asked.limit),
    element('IsTruncated', next !== undefined),
    ...listed,
    element('StorageClass', 'STANDARD'),
  ]);
}

export function deletedXml(outcomes: readonly DeleteOutcome[], isQuiet: boolean): string {
  const reported = outcomes.map(({ key, error }) => {
    if (!error) return isQuiet ? '' : parent('Deleted', element('Key', key));
    const { code, message } = error;
    return parent('Error', element('Key', key), element('Code', code), element('Message', message));
  });
  return document('DeleteResult', reported);
}

function nameOf({ bucket, key }: ObjectName): string[] {
  return [element('Bucket', bucket), element('Key', key)];
}

/** @throws S3Error MalformedXML, also for what {@link parseXml} refuses */
export function readXml(bytes: Uint8Array, elementMaxCount: number): XmlElement {
  const root = isUtf8(bytes) && parseXml(Buffer.from(bytes).toString(), { elementMaxCount });
  if (!root) throw new S3Error('MalformedXML');
  return root;
}

/** The text of the first child with this name. */
function childText({ children }: XmlElement, name: string): string | undefined {
  return children.find((child) => child.name === name)?.text;
}
