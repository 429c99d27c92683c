/** The steps of AWS Signature Version 4 that signing a request and verifying one share. */
import { createHmac, hash } from 'node:crypto';

/** What a signature covers besides the request. */
export interface Signing {
  readonly key: Buffer;
  /** As {@link basicTime} writes it. */
  readonly time: string;
  /** `20260131/us-east-1/s3/aws4_request` */
  readonly scope: string;
}

/** `20260131T120000Z` */
export function basicTime(date: Date): string {
  return date.toISOString().replace(/[-:]|\.\d{3}/g, '');
}

export function signingKey(secret: string, scope: string): Buffer {
  let key = Buffer.from(`AWS4${secret}`);
  for (const part of scope.split('/')) key = createHmac('sha256', key).update(part).digest();
  return key;
}

/** The parts of a request that a signature covers, besides its path. */
interface SignedRequest {
  readonly method: string;
  /** Encoded and sorted. */
  readonly query: string;
  /** Sorted by their lower-case names. */
  readonly fields: readonly (readonly [name: string, value: string])[];
  /** The hash of the body, or the word that stands for it. */
  readonly payload: string;
}

/** Only blanks and tabs are white space: a value has one character for each byte. */
export function canonicalValue(value: string): string {
  return value.replace(/[ \t]+/g, ' ').replace(/^ | $/g, '');
}

/** @returns the canonical request for an encoded path: many requests differ only in that */
export function canonicalRequestFor({
  method,
  query,
  fields,
  payload,
}: SignedRequest): (path: string) => string {
  const lines = fields.map(([name, value]) => `${name}:${value}\n`).join('');
  const rest = `${query}\n${lines}\n${fields.map(([name]) => name).join(';')}\n${payload}`;
  return (path) => `${method}\n${path}\n${rest}`;
}

/** @param canonical the canonical request, one byte per character */
export function stringToSign({ time, scope }: Signing, canonical: string): string {
  const isAscii = Buffer.byteLength(canonical) === canonical.length;
  const digest = hash('sha256', isAscii ? canonical : Buffer.from(canonical, 'latin1'));
  return `AWS4-HMAC-SHA256\n${time}\n${scope}\n${digest}`;
}

const BLOCK_BYTES = 64;
const DIGEST_BYTES = 32;
/** The two inputs of HMAC (RFC 2104) for the last key: its padded block, and room behind that. */
let last: { readonly key: Buffer; readonly inner: Buffer; readonly outer: Buffer } | undefined;

/**
 * In hex digits. Two plain hashes take a third of the time of `createHmac`, which makes an object for
 * each signature.
 */
export function signatureOf({ key }: Signing, toSign: string): string {
  if (last?.key !== key || last.inner.length !== BLOCK_BYTES + toSign.length) {
    last = { key, inner: padded(key, 0x36, toSign.length), outer: padded(key, 0x5c, DIGEST_BYTES) };
  }
  const { inner, outer } = last;
  inner.write(toSign, BLOCK_BYTES, 'latin1');
  outer.write(hash('sha256', inner, 'binary'), BLOCK_BYTES, 'latin1');
  return hash('sha256', outer);
}

/** @param key no longer than a block, as {@link signingKey} makes it */
function padded(key: Buffer, pad: number, roomBytes: number): Buffer {
  const bytes = Buffer.alloc(BLOCK_BYTES + roomBytes, pad);
  key.forEach((byte, at) => (bytes[at] = byte ^ pad));
  return bytes;
}

/** Percent-encodes all bytes except unreserved characters, with upper-case digits. */
export function uriEncode(bytes: Buffer): string {
  return bytes
    .toString('latin1')
    .replace(
      /[^A-Za-z0-9._~-]/g,
      (byte) => `%${byte.charCodeAt(0).toString(16).toUpperCase().padStart(2, '0')}`,
    );
}
