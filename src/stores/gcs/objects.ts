/** How Google's two APIs describe an object, and what that is in Ringload's terms. */
import { isUtf8 } from 'node:buffer';
import { attributesAmong, type ObjectAttributes } from '../../base/model/object-attributes.ts';
import type { WriteField } from '../store-writer.ts';
import type { ObjectProperties, UfsObject } from '../under-store.ts';
import { MalformedDocument } from '../kit/failures.ts';
import { isObject, isText, jsonOf, memberOf, membersOf } from '../kit/json.ts';
import type { Headers } from '../kit/protocol.ts';

const PROPERTIES = [
  ['cache-control', 'cacheControl'],
  ['content-disposition', 'contentDisposition'],
  ['content-encoding', 'contentEncoding'],
  ['content-language', 'contentLanguage'],
  ['content-type', 'contentType'],
] as const;
/** The field of a write that names its Cloud KMS key. */
export const KMS_KEY = 'x-goog-encryption-kms-key-name';
/** Rules of a bucket's lifecycle can go by it. */
const CUSTOM_TIME = 'x-goog-custom-time';
/** What a description has besides the content headers, and a listing lacks. */
const SETTINGS = ['storageClass', 'kmsKeyName', 'customTime'] as const;
const S3_META = 'x-amz-meta-';
const META = 'x-goog-meta-';
/** What a download says of an object that has no `Cache-Control`. */
const DEFAULT_CACHING = /^(?:private, max-age=0|public, max-age=3600)$/;

/** An object of the JSON API, with a checked form. */
export type Resource = {
  readonly [
    Name in (typeof PROPERTIES)[number][1] | 'name' | 'crc32c' | (typeof SETTINGS)[number]
  ]?: string | undefined;
} & {
  readonly sizeBytes: number;
  readonly generation: string;
  readonly mtimeMs: number;
  readonly metadata?: Readonly<Record<string, string>> | undefined;
};

/** What a listing tells of an object. Numbers of 64 bits are strings. @throws SyntaxError */
export function listedResource(value: unknown): Resource {
  const members = membersOf(value);
  const size = digitsOf(members['size'], 15);
  const generation = digitsOf(members['generation'], 20);
  if (size === undefined || generation === undefined)
    throw new MalformedDocument('an object has no valid size or generation');
  return {
    name: memberOf(members, 'name', isText),
    crc32c: memberOf(members, 'crc32c', isText),
    sizeBytes: Number(size),
    generation,
    mtimeMs: Date.parse(memberOf(members, 'timeCreated', isText) ?? '') || 0,
  };
}

/** A whole description. @throws SyntaxError */
export function resourceIn(response: { readonly text: string }): Resource {
  const members = membersOf(jsonOf(response));
  const names = [...PROPERTIES.map(([, name]) => name), ...SETTINGS];
  const properties = names.map((name) => [name, memberOf(members, name, isText)] as const);
  const metadata = memberOf(members, 'metadata', isMetadata);
  return { ...Object.fromEntries(properties), ...listedResource(members), metadata };
}

function isMetadata(value: unknown): value is Readonly<Record<string, string>> {
  return isObject(value) && Object.values(value).every((each) => each === null || isText(each));
}

function digitsOf(value: unknown, maxLength: number): string | undefined {
  const text = typeof value === 'number' ? String(value) : value;
  return typeof text === 'string' && text.length <= maxLength && /^\d+$/.test(text)
    ? text
    : undefined;
}

/**
 * A version is the generation with a suffix. It is the ETag at the S3 port, and clients take an ETag
 * without a dash for the MD5 of the bytes.
 */
export function versionOf(generation: string): string {
  return `${generation}-1`;
}

/** Undefined for the version of another store. */
export function generationOf(version: string): string | undefined {
  return /^([1-9]\d{0,18})-1$/.exec(version)?.[1];
}

/** Every object has a CRC32C, but a listing leaves it out if the object has a key of Cloud KMS. */
export function objectOf(path: string, resource: Resource): UfsObject {
  const { sizeBytes, generation, mtimeMs } = resource;
  return { path, sizeBytes, version: versionOf(generation), mtimeMs, mayHaveChecksum: true };
}

export function attributesOfResource(resource: Resource): ObjectAttributes {
  const headers: Record<string, string> = {};
  const add = (name: string, value: string | undefined): void => {
    if (value && /^[\w!#$%&'*+.^`|~-]+$/.test(name)) {
      headers[name.toLowerCase()] = Buffer.from(value).toString('latin1');
    }
  };
  for (const [name, property] of PROPERTIES) add(name, resource[property]);
  for (const [name, value] of Object.entries(resource.metadata ?? {})) add(META + name, value);
  return attributesOfHeaders(headers);
}

/** An object names the version of its key, which a write must not. */
export function propertiesOfResource(resource: Resource): ObjectProperties {
  const { storageClass, kmsKeyName, customTime } = resource;
  const fields: WriteField[] = storageClass ? [['x-amz-storage-class', storageClass]] : [];
  if (kmsKeyName) fields.push([KMS_KEY, kmsKeyName.replace(/\/cryptoKeyVersions\/[^/]*$/, '')]);
  if (customTime) fields.push([CUSTOM_TIME, customTime]);
  return { fields };
}

export function attributesOfHeaders(headers: Headers): ObjectAttributes {
  const fields: WriteField[] = [];
  for (const [name] of PROPERTIES) {
    const value = headers[name];
    if (value && !DEFAULT_CACHING.test(value)) fields.push([name, value]);
  }
  for (const name in headers) {
    if (name.startsWith(META))
      fields.push([S3_META + name.slice(META.length), headers[name] ?? '']);
  }
  return attributesAmong(fields);
}

/** The attributes among the fields of a write, for the JSON API. @param kept gives the missing ones */
export function resourceOf(fields: readonly WriteField[], kept?: Resource): object {
  const given = new Map(fields.map(([name, value]) => [name, textOf(value)]));
  const metadata = [...given].flatMap(([name, value]) =>
    name.startsWith(S3_META) ? [[name.slice(S3_META.length), value] as const] : [],
  );
  return {
    ...Object.fromEntries(PROPERTIES.map(([name, own]) => [own, given.get(name) ?? kept?.[own]])),
    metadata: metadata.length > 0 ? Object.fromEntries(metadata) : kept?.metadata,
    storageClass: given.get('x-amz-storage-class'),
    customTime: given.get(CUSTOM_TIME),
    md5Hash: given.get('content-md5'),
    crc32c: given.get('x-amz-checksum-crc32c'),
  };
}

/** JSON has text where a header has bytes. Those that are no UTF-8 count as Latin-1. */
function textOf(value: string): string {
  const bytes = Buffer.from(value, 'latin1');
  return isUtf8(bytes) ? bytes.toString() : value;
}

/** The same for the XML API. */
export function headersOf(fields: readonly WriteField[]): Headers {
  const kept = fields.filter(
    ([name]) =>
      /^(?:x-amz-meta-|x-amz-storage-class$|content-md5$)/.test(name) ||
      name === KMS_KEY ||
      name === CUSTOM_TIME ||
      PROPERTIES.some(([known]) => known === name),
  );
  return Object.fromEntries(kept.map(([name, value]) => [name.replace(/^x-amz/, 'x-goog'), value]));
}
