/** The XML documents of S3 responses: errors, buckets and listings. Only this file escapes text. */
import type { Field } from '../base/http/header-map.ts';

export interface ListedObject {
  readonly key: string;
  readonly sizeBytes: number;
  /** Includes the quotes. */
  readonly etag: string;
  readonly mtimeMs: number;
  readonly checksums?: { readonly algorithm: string; readonly type: string } | undefined;
  readonly storageClass?: string | undefined;
  readonly owner?: Owner | undefined;
}

export interface Owner {
  readonly id: string;
  readonly displayName?: string | undefined;
}

export interface ListingDocument {
  readonly bucket: string;
  readonly apiVersion: 1 | 2;
  readonly prefix: string;
  readonly delimiter: string;
  readonly limit: number;
  readonly isUrlEncoded: boolean;
  /** How a blank is encoded: `%20` (default), or `+` as AWS does. */
  readonly encodedBlank?: string;
  readonly contents: readonly ListedObject[];
  readonly commonPrefixes: readonly string[];
  /** Parameters of the request that the response repeats, such as StartAfter. */
  readonly echoed: readonly Field[];
  /** Continuation token or marker of the next page. */
  readonly next?: string | undefined;
  /** Default: true if `next` is set. */
  readonly isTruncated?: boolean;
}

export interface BucketsDocument {
  readonly owner: Owner;
  readonly buckets: readonly { readonly name: string; readonly createdMs: number }[];
  readonly prefix?: string | undefined;
  readonly next?: string | undefined;
}

export const XML_HEAD = '<?xml version="1.0" encoding="UTF-8"?>\n';
const XML_NAMESPACE = 'xmlns="http://s3.amazonaws.com/doc/2006-03-01/"';
/** Repeated parameters that contain keys. EncodingType `url` encodes them too. */
const KEY_LIKE = new Set(['StartAfter', 'Marker']);

export function errorXml(code: string, message: string, fields: readonly Field[]): string {
  const rest = fields.map(([name, value]) => element(name, value));
  return XML_HEAD + parent('Error', element('Code', code), element('Message', message), ...rest);
}

/** S3 responds with an empty element for us-east-1. */
export function locationXml(region: string): string {
  return document('LocationConstraint', [region === 'us-east-1' ? '' : escapeXml(region)]);
}

export function taggingXml(tags: readonly Field[]): string {
  const listed = tags.map(([key, value]) =>
    parent('Tag', element('Key', key), element('Value', value)),
  );
  return document('Tagging', [parent('TagSet', listed.join(''))]);
}

export function bucketsXml({ owner, buckets, prefix, next }: BucketsDocument): string {
  const listed = buckets.map(({ name, createdMs }) =>
    parent('Bucket', element('Name', name), element('CreationDate', timeOf(createdMs))),
  );
  return document('ListAllMyBucketsResult', [
    ownerXml(owner),
    parent('Buckets', listed.join('')),
    element('Prefix', prefix),
    element('ContinuationToken', next),
  ]);
}

export function listingXml(listing: ListingDocument): string {
  const text = listing.isUrlEncoded
    ? (raw: string) => formEncode(raw, listing.encodedBlank ?? '%20')
    : (raw: string) => raw;
  const { apiVersion, contents, commonPrefixes, next } = listing;
  return document('ListBucketResult', [
    element('Name', listing.bucket),
    element('Prefix', text(listing.prefix)),
    listing.delimiter === '' ? '' : element('Delimiter', text(listing.delimiter)),
    element('MaxKeys', listing.limit),
    listing.isUrlEncoded ? element('EncodingType', 'url') : '',
    ...listing.echoed.map(([name, value]) =>
      element(name, KEY_LIKE.has(name) ? text(value) : value),
    ),
    element('IsTruncated', listing.isTruncated ?? next !== undefined),
    apiVersion === 2 ? element('KeyCount', contents.length + commonPrefixes.length) : '',
    apiVersion === 2
      ? element('NextContinuationToken', next)
      : element('NextMarker', next && text(next)),
    ...contents.map((object) => contentsXml(object, text)),
    ...commonPrefixes.map((prefix) => parent('CommonPrefixes', element('Prefix', text(prefix)))),
  ]);
}

function contentsXml(object: ListedObject, text: (raw: string) => string): string {
  const { checksums, owner } = object;
  return parent(
    'Contents',
    element('Key', text(object.key)),
    element('LastModified', timeOf(object.mtimeMs)),
    element('ETag', object.etag),
    element('Size', object.sizeBytes),
    owner ? ownerXml(owner) : '',
    element('ChecksumAlgorithm', checksums?.algorithm.toUpperCase()),
    element('ChecksumType', checksums?.type),
    element('StorageClass', object.storageClass ?? 'STANDARD'),
  );
}

function ownerXml({ id, displayName }: Owner): string {
  return parent('Owner', element('ID', id), element('DisplayName', displayName));
}

export function timeOf(ms: number): string {
  return new Date(ms).toISOString();
}

/** Encodes a key for EncodingType `url` as AWS does, except for blanks: all clients decode `%20`. */
function formEncode(text: string, blank: string): string {
  return encodeURIComponent(text)
    .replace(/[!'()~]/g, (character) => `%${character.charCodeAt(0).toString(16).toUpperCase()}`)
    .replaceAll('%2F', '/')
    .replaceAll('%20', blank);
}

/** Empty if there is no value. */
export function element(name: string, value: string | number | boolean | undefined): string {
  return value === undefined ? '' : `<${name}>${escapeXml(String(value))}</${name}>`;
}

export function parent(name: string, ...children: string[]): string {
  return `<${name}>${children.join('')}</${name}>`;
}

export function document(name: string, content: readonly string[]): string {
  return `${XML_HEAD}<${name} ${XML_NAMESPACE}>${content.join('')}</${name}>`;
}

const NAMED: Readonly<Record<string, string>> = {
  '&': '&amp;',
  '<': '&lt;',
  '>': '&gt;',
  '"': '&quot;',
};

/** Writes control characters as references, as S3 does, although XML 1.0 forbids most of them. */
function escapeXml(text: string): string {
  return text.replace(
    /[&<>"\u0000-\u001f\u007f]/g,
    (character) => NAMED[character] ?? `&#x${character.charCodeAt(0).toString(16)};`,
  );
}
