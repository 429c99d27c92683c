/**
 * Parses the raw request target into bucket, key and query.
 *
 * No URL parser is used, because it would turn `/b/a/../c` into `/b/c`. Bucket and key are
 * percent-decoded exactly once. The signature check uses the same parsed target.
 */
import type { Field } from '../../base/http/header-map.ts';
import { S3Error } from './s3-error.ts';

export interface Target {
  /** The part before the question mark, as received. */
  readonly rawPath: string;
  /** Empty if the request is about all buckets. */
  readonly bucket: string;
  /** Empty if the request is about the bucket. */
  readonly key: string;
  /** Decoded, in the order received. */
  readonly query: readonly Field[];
}

/** Printable ASCII without the percent sign: such text needs no decoding. */
const PLAIN = /^[ -$&-~]*$/;
const KEY_MAX_BYTES = 1024;
const UTF8 = new TextDecoder('utf-8', { fatal: true, ignoreBOM: true });

/**
 * @param received one byte per character, as `node:http` hands it out
 * @param named the bucket, if the client has written it into the host name
 * @throws S3Error
 */
export function parseTarget(received: string, named?: string): Target {
  const target = received.startsWith('/') ? received : withoutOrigin(received);
  const mark = target.indexOf('?');
  const rawPath = mark < 0 ? target : target.slice(0, mark);
  if (!rawPath.startsWith('/')) throw new S3Error('InvalidURI');
  const slash = named === undefined ? rawPath.indexOf('/', 1) : 0;
  const bucket = named ?? decodeText(rawPath.slice(1, slash < 0 ? undefined : slash));
  const key = slash < 0 ? '' : decodeText(rawPath.slice(slash + 1));
  if (key.includes('\0')) throw new S3Error('InvalidURI');
  const keyBytes = Buffer.byteLength(key);
  if (keyBytes > KEY_MAX_BYTES) {
    const fields: Field[] = [
      ['Size', String(keyBytes)],
      ['MaxSizeAllowed', String(KEY_MAX_BYTES)],
    ];
    throw new S3Error('KeyTooLongError', undefined, { fields });
  }
  return { rawPath, bucket, key, query: parseQuery(mark < 0 ? '' : target.slice(mark + 1)) };
}

/**
 * The bucket of a virtual-hosted request, `bucket.domain[:port]`. Undefined if the path has it.
 * @param domain empty: all requests have the bucket in the path
 */
export function bucketOfHost(host: string, domain: string): string | undefined {
  if (domain === '') return undefined;
  const name = host.replace(/:\d+$/, '').toLowerCase();
  const end = `.${domain.toLowerCase()}`;
  return name.endsWith(end) && name.length > end.length ? name.slice(0, -end.length) : undefined;
}

/**
 * Some clients, and all that believe to speak to a proxy, name the whole URL (RFC 9112, section
 * 3.2.2).
 */
function withoutOrigin(target: string): string {
  const rest = target.replace(/^https?:\/\/[^/?]+/i, '');
  return rest === '' || rest.startsWith('?') ? `/${rest}` : rest;
}

function parseQuery(text: string): Field[] {
  if (text === '') return [];
  return text
    .split('&')
    .filter((pair) => pair !== '')
    .map((pair) => {
      const equals = pair.indexOf('=');
      const name = equals < 0 ? pair : pair.slice(0, equals);
      const value = equals < 0 ? '' : pair.slice(equals + 1);
      return [decodeQuery(name), decodeQuery(value)];
    });
}

function decodeQuery(text: string): string {
  return decodeText(text.replaceAll('+', ' '));
}

/** Percent-decodes once, then decodes UTF-8. @throws S3Error if either fails */
function decodeText(raw: string): string {
  if (PLAIN.test(raw)) return raw;
  try {
    return UTF8.decode(decodePercent(raw));
  } catch (cause) {
    throw new S3Error('InvalidURI', undefined, { cause });
  }
}

/** @throws RangeError */
export function decodePercent(raw: string): Buffer {
  if (!raw.includes('%')) return Buffer.from(raw, 'latin1');
  const bytes = raw.replace(/%(?:([0-9A-Fa-f]{2})|)/g, (_all, hex: string | undefined) => {
    if (hex === undefined) throw new RangeError('a percent sign without two hex digits');
    return String.fromCharCode(Number.parseInt(hex, 16));
  });
  return Buffer.from(bytes, 'latin1');
}

/** The first value of a query parameter. */
export function queryValue({ query }: Pick<Target, 'query'>, name: string): string | undefined {
  return query.find(([known]) => known === name)?.[1];
}
