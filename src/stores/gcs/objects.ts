/** How Google's two APIs describe an object, and what that is in Ringload's terms. */
import { attributesAmong, type ObjectAttributes } from '../../base/object-attributes.ts';
import type { WriteField } from '../store-writer.ts';
import type { UfsObject } from '../under-store.ts';
import { badResponse } from '../kit/failures.ts';
import type { Headers } from '../kit/protocol.ts';

const PROPERTIES = [
  ['cache-control', 'cacheControl'],
  ['content-disposition', 'contentDisposition'],
  ['content-encoding', 'contentEncoding'],
  ['content-language', 'contentLanguage'],
  ['content-type', 'contentType'],
] as const;
const S3_META = 'x-amz-meta-';
const META = 'x-goog-meta-';
/** What a download says of an object that has no `Cache-Control`. */
const DEFAULT_CACHING = /^(?:private, max-age=0|public, max-age=3600)$/;

/** An object of the JSON API. Numbers of 64 bits are strings. */
export type Resource = { readonly [Name in (typeof PROPERTIES)[number][1]]?: string } & {
  readonly name?: string;
  readonly size?: string;
  readonly generation?: string;
  readonly timeCreated?: string;
  readonly crc32c?: string;
  readonly metadata?: Readonly<Record<string, string>>;
};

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

/** @throws ufs_bad_response */
export function objectOf(path: string, resource: Resource): UfsObject {
  const { size, generation, timeCreated = '', crc32c } = resource;
  const sizeBytes = Number(size);
  if (!Number.isSafeInteger(sizeBytes) || sizeBytes < 0 || generation === undefined) {
    throw badResponse(`use the description of ${path}`, 'it has no valid size or generation');
  }
  const mtimeMs = Date.parse(timeCreated) || 0;
  return { path, sizeBytes, version: versionOf(generation), mtimeMs, mayHaveChecksum: !!crc32c };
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
export function resourceOf(fields: readonly WriteField[], kept: Resource = {}): object {
  const given = new Map(fields);
  const metadata = fields.flatMap(([name, value]) =>
    name.startsWith(S3_META) ? [[name.slice(S3_META.length), value] as const] : [],
  );
  return {
    ...Object.fromEntries(PROPERTIES.map(([name, own]) => [own, given.get(name) ?? kept[own]])),
    metadata: metadata.length > 0 ? Object.fromEntries(metadata) : kept.metadata,
    storageClass: given.get('x-amz-storage-class'),
    md5Hash: given.get('content-md5'),
    crc32c: given.get('x-amz-checksum-crc32c'),
  };
}

/** The same for the XML API. */
export function headersOf(fields: readonly WriteField[]): Headers {
  const kept = fields.filter(
    ([name]) =>
      /^(?:x-amz-meta-|x-amz-storage-class$|content-md5$)/.test(name) ||
      PROPERTIES.some(([known]) => known === name),
  );
  return Object.fromEntries(kept.map(([name, value]) => [name.replace(/^x-amz/, 'x-goog'), value]));
}
