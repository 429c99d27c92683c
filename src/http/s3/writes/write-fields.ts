/** Reads the options of a write from the header fields of its request. */
import { type Field, HeaderMap, SAFE_IN_HEAD } from '../../../base/http/header-map.ts';
import { flagIn, KEEP_HEADER } from '../../../base/http/write-headers.ts';
import type { Conditions, CopyOptions } from '../../../write/objects/writes.ts';
import type { Call } from '../authenticator.ts';
import { S3Error } from '../s3-error.ts';

const NAMES = new Set([
  'cache-control',
  'content-disposition',
  'content-encoding',
  'content-language',
  'content-type',
  'expires',
  'x-amz-acl',
  'x-amz-storage-class',
  'x-amz-tagging',
  'x-amz-website-redirect-location',
]);
const PREFIXES = /^x-amz-(?:meta-|grant-|object-lock-|server-side-encryption)/;
/**
 * Headers that are refused: they ask for something that is not implemented, or (with customer keys for
 * encryption) for an object that the peers could not read.
 */
const REFUSED =
  /^x-amz-(?:(?:copy-source-)?server-side-encryption-customer-.*|write-offset-bytes)$/;
const FIELD_NAME = /^[\w!#$%&'*+.^`|~-]+$/;

/**
 * With the options that a presigned URL has as parameters. Its checksums are left out: SDKs put in that of an
 * empty body. @throws S3Error
 */
export function headersOf({ headers, target }: Call): HeaderMap {
  const moved: Field[] = [];
  for (const [parameter, text] of target.query) {
    const [name, value] = [parameter.toLowerCase(), Buffer.from(text).toString('latin1')];
    const isOption = isAttribute(name) || REFUSED.test(name) || name.endsWith('-directive');
    if (!isOption || !name.startsWith('x-amz-') || headers.find(name) !== undefined) continue;
    if (!FIELD_NAME.test(name) || !SAFE_IN_HEAD.test(value))
      throw new S3Error(
        'InvalidArgument',
        `The parameter ${name.slice(0, 80)} is not a valid header.`,
      );
    moved.push([name, value]);
  }
  if (moved.length === 0) return headers;
  const own = [...headers.names()].map((name): Field => [name, headers.get(name)]);
  return new HeaderMap([...own, ...moved]);
}

function isAttribute(name: string): boolean {
  return NAMES.has(name) || PREFIXES.test(name);
}

/** @throws S3Error */
export function refuseUnsupported(headers: HeaderMap): void {
  const name = [...headers.names()].find((known) => REFUSED.test(known));
  if (name) throw new S3Error('NotImplemented', `The header ${name} is not implemented.`);
}

/** The attributes of the new object. @throws S3Error */
export function attributesOf(headers: HeaderMap): Field[] {
  refuseUnsupported(headers);
  return [...headers.names()].filter(isAttribute).map((name) => [name, headers.get(name)]);
}

export function conditionsOf(headers: HeaderMap): Conditions {
  return { ifMatch: headers.find('if-match'), ifNoneMatch: headers.find('if-none-match') };
}

export function keepOf(headers: HeaderMap): boolean {
  return flagIn(KEEP_HEADER, headers.find(KEEP_HEADER));
}

/** What a copy does not take from its source. @throws S3Error */
export function replacedOf(headers: HeaderMap): NonNullable<CopyOptions['replaces']> {
  const replaces = (name: string): boolean => {
    const value = headers.find(name) ?? 'COPY';
    if (value === 'COPY' || value === 'REPLACE') return value === 'REPLACE';
    const message = `${name} must be COPY or REPLACE, not ${value.slice(0, 80)}`;
    throw new S3Error('InvalidArgument', message);
  };
  return {
    metadata: replaces('x-amz-metadata-directive'),
    tags: replaces('x-amz-tagging-directive'),
  };
}
