/** The attributes and conditions of a write, as the writer of a store takes them. */
import { checksumHeader } from '../../base/checksums/s3-checksums.ts';
import { invalidArgument } from '../../base/errors.ts';
import { SAFE_IN_HEAD } from '../../base/http/header-map.ts';
import { storeTagsOf } from '../../base/model/timed-version.ts';
import type { WriteField } from '../../stores/store-writer.ts';
import { refusal } from './refusals.ts';
import type { Checksum, Conditions } from './writes.ts';

const DEFAULT_TYPE: WriteField = ['content-type', 'binary/octet-stream'];

/** @throws invalid_argument */
export function attributeFields(attributes: readonly WriteField[] = []): WriteField[] {
  const fields = attributes
    .map(([name, value]) =>
      attributeField(name, name === 'content-encoding' ? codings(value) : value),
    )
    .filter(([name, value]) => name !== 'content-encoding' || value !== '');
  return fields.some(([name]) => name === DEFAULT_TYPE[0]) ? fields : [...fields, DEFAULT_TYPE];
}

/** @throws for conditions that S3 does not support either */
export function conditionFields({ ifMatch, ifNoneMatch }: Conditions): WriteField[] {
  if (ifNoneMatch !== undefined && ifNoneMatch !== '*') {
    throw refusal('unsupported', 'If-None-Match of a write can only be *.');
  }
  const tags = ifMatch && storeTagsOf(ifMatch);
  return [...optionalField('if-none-match', ifNoneMatch), ...optionalField('if-match', tags)];
}

export function checksumField({ name, value }: Checksum): WriteField {
  return [checksumHeader(name), value];
}

/** @throws invalid_argument */
export function optionalField(name: string, value: string | undefined): WriteField[] {
  return value === undefined ? [] : [asciiField(name, value)];
}

/** A value has one character for each byte, and the store gets these bytes. */
function attributeField(name: string, value: string): WriteField {
  if (SAFE_IN_HEAD.test(value)) return [name, value];
  throw invalidArgument(`${name} has a character that no header can have`);
}

function asciiField(name: string, value: string): WriteField {
  if (/^[\x20-\x7e\t]*$/.test(value)) return [name, value];
  throw invalidArgument(`${name} has characters other than those of ASCII`);
}

/** `aws-chunked` describes a request, and no object. */
function codings(value: string): string {
  return value
    .split(',')
    .filter((coding) => !/^[ \t]*(?:aws-chunked[ \t]*)?$/i.test(coding))
    .join(',')
    .replace(/^[ \t]+/, '');
}
