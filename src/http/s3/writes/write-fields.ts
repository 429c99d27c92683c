/** Selects the header fields of a write that are passed on to the under store. */
import { HeaderMap, type Field } from '../../../base/http/header-map.ts';
import { METADATA } from '../../../stores/copy-object.ts';
import type { UfsObject } from '../../../stores/under-store.ts';
import { S3Error } from '../s3-error.ts';

const NAMES = new Set([
  'cache-control',
  'content-disposition',
  'content-language',
  'content-type',
  'expires',
  'x-amz-acl',
  'x-amz-storage-class',
  'x-amz-tagging',
  'x-amz-website-redirect-location',
]);
const PREFIXES = [
  'x-amz-meta-',
  'x-amz-grant-',
  'x-amz-object-lock-',
  'x-amz-server-side-encryption',
];
/**
 * Headers that are refused: they ask for something that is not implemented, or (with customer keys for
 * encryption) for an object that the peers could not read.
 */
const REFUSED =
  /^x-amz-(?:(?:copy-source-)?server-side-encryption-customer-.*|write-offset-bytes)$/;
/** Headers that change an object which is copied onto itself. */
const CHANGES = /^x-amz-(?:storage-class|website-redirect-location|server-side-encryption.*)$/;
const DEFAULT_TYPE = 'binary/octet-stream';
const MD5 = /^[A-Za-z0-9+/]{22}==$/;

/** @throws S3Error */
export function refuseUnsupported(headers: HeaderMap): void {
  const name = [...headers.names()].find((known) => REFUSED.test(known));
  if (name) throw new S3Error('NotImplemented', `The header ${name} is not implemented.`);
}

/** The attributes of the new object. @throws S3Error */
export function objectFields(headers: HeaderMap): Field[] {
  refuseUnsupported(headers);
  const fields: Field[] = [];
  for (const name of headers.names()) {
    if (!NAMES.has(name) && !PREFIXES.some((prefix) => name.startsWith(prefix))) continue;
    fields.push([name, plain(name, headers.get(name))]);
  }
  const encoding = encodingOf(headers);
  if (encoding !== '') fields.push(['content-encoding', plain('content-encoding', encoding)]);
  if (headers.find('content-type') === undefined) fields.push(['content-type', DEFAULT_TYPE]);
  return fields;
}

/**
 * Attributes and conditions of a copy to `path`: for a store that copies by itself, and for one that gets
 * the bytes. @throws S3Error
 */
export function copyFields(
  headers: HeaderMap,
  source: UfsObject,
  path: string,
): { readonly inStore: Field[]; readonly withBody: () => Field[] } {
  const metadata = directiveOf(headers, 'x-amz-metadata-directive');
  const tagging = directiveOf(headers, 'x-amz-tagging-directive');
  const keepsMetadata = metadata[1] === 'COPY';
  const own = [...objectFields(headers), ...conditionFields(headers)].filter(
    ([name]) =>
      !(keepsMetadata && METADATA.test(name)) &&
      !(tagging[1] === 'COPY' && name === 'x-amz-tagging'),
  );
  if (headers.find('x-amz-copy-source-range') !== undefined) {
    throw new S3Error('InvalidArgument', 'x-amz-copy-source-range is only for parts of an upload.');
  }
  if (source.path === path && keepsMetadata && !own.some(([name]) => CHANGES.test(name))) {
    throw new S3Error(
      'InvalidRequest',
      'A copy of an object onto itself must change its metadata, storage class, redirect or encryption.',
    );
  }
  const kept = new HeaderMap((source.attributes ?? []).filter(([name]) => METADATA.test(name)));
  return {
    inStore: [...own, metadata, tagging],
    withBody: () => (keepsMetadata ? [...own, ...objectFields(kept)] : own),
  };
}

/** @throws S3Error */
function directiveOf(headers: HeaderMap, name: string): Field {
  const value = headers.find(name) ?? 'COPY';
  if (value === 'COPY' || value === 'REPLACE') return [name, value];
  throw new S3Error(
    'InvalidArgument',
    `${name} must be COPY or REPLACE, not ${value.slice(0, 80)}`,
  );
}

/** The conditions of the write. @throws S3Error for conditions that S3 does not support either */
export function conditionFields(headers: HeaderMap): Field[] {
  const isNone = headers.find('if-none-match');
  if (isNone !== undefined && isNone !== '*') {
    throw new S3Error('NotImplemented', 'If-None-Match of a write can only be *.');
  }
  for (const name of ['if-modified-since', 'if-unmodified-since']) {
    if (headers.find(name) === undefined) continue;
    throw new S3Error('NotImplemented', `The header ${name} is not implemented for writes.`);
  }
  const tag = headers.find('if-match');
  return [
    ...(isNone === undefined ? [] : [['if-none-match', '*'] as const]),
    ...(tag === undefined ? [] : [['if-match', plain('if-match', tag)] as const]),
  ];
}

/** @throws S3Error */
export function digestFields(headers: HeaderMap): Field[] {
  const md5 = headers.find('content-md5');
  if (md5 === undefined) return [];
  if (MD5.test(md5)) return [['content-md5', md5]];
  throw new S3Error('InvalidDigest');
}

/** The size that a client expects its completed upload to have. @throws S3Error */
export function sizeFields(headers: HeaderMap): Field[] {
  const name = 'x-amz-mp-object-size';
  const size = headers.find(name);
  return size === undefined ? [] : [[name, plain(name, size)]];
}

/** The content encoding of the object. `aws-chunked` describes only the request, so it is removed. */
function encodingOf(headers: HeaderMap): string {
  const codings = headers.get('content-encoding').split(',');
  return codings
    .map((coding) => coding.trim())
    .filter((coding) => coding !== '' && coding.toLowerCase() !== 'aws-chunked')
    .join(',');
}

/** Accepts only ASCII: stores differ in how they sign other characters, so the write would fail. */
function plain(name: string, value: string): string {
  if (/^[\x20-\x7e\t]*$/.test(value)) return value;
  throw new S3Error('InvalidArgument', `${name} has characters other than those of ASCII`);
}
