/**
 * Attributes of an S3 object besides its bytes: content type, user metadata, checksums. They are
 * header fields with lower-case names and one byte per character, and only the names in the lists
 * below are allowed.
 */
export type ObjectAttributes = readonly (readonly [name: string, value: string])[];

const NAMES = new Set([
  'cache-control',
  'content-disposition',
  'content-encoding',
  'content-language',
  'content-type',
  'expires',
  // Clients that compare the ETag with an MD5 need to know that it is none.
  'x-amz-server-side-encryption',
  'x-amz-server-side-encryption-aws-kms-key-id',
  'x-amz-storage-class',
  'x-amz-version-id',
]);
const PREFIXES = /^x-amz-(?:meta|checksum)-/;

/** Characters that a header value can contain. */
const FIELD_VALUE = /^[\t\x20-\x7e\x80-\xff]*$/;
/**
 * Longest attributes that are stored with a record, in bytes. S3 accepts 2 KB of user metadata and
 * 8 KB for all headers of a PUT.
 */
const KEPT_MAX_LENGTH = 4096;

/** The attributes among header fields. */
export function attributesAmong(fields: ObjectAttributes): ObjectAttributes {
  return fields.filter(([name, value]) => isAttribute(name, value));
}

/** The attributes among headers by name. */
export function attributesIn(headers: Readonly<Record<string, string>>): ObjectAttributes {
  const attributes: [string, string][] = [];
  for (const name in headers) {
    const value = headers[name] ?? '';
    if (isAttribute(name, value)) attributes.push([name, value]);
  }
  return attributes;
}

function isAttribute(name: string, value: string): boolean {
  return (NAMES.has(name) || PREFIXES.test(name)) && FIELD_VALUE.test(value);
}

/** Whether the attributes are short enough to be stored with each record of the file. */
export function fitInRecord(attributes: ObjectAttributes): boolean {
  const length = attributes.reduce((sum, [name, value]) => sum + name.length + value.length, 0);
  return length <= KEPT_MAX_LENGTH;
}

/** A copy of `thing` with these attributes in place of its own. */
export function withAttributes<T extends { readonly attributes?: ObjectAttributes }>(
  thing: T,
  attributes: ObjectAttributes,
): T {
  // V8 copies an object many times faster when no field is added behind it or left out.
  const copy = { attributes, ...thing };
  copy.attributes = attributes;
  return copy;
}
