/** The checksums that S3 keeps with an object. It also has three kinds of xxHash, which Node cannot compute. */
import type { ObjectAttributes } from '../model/object-attributes.ts';

export const CHECKSUM_NAMES = [
  'crc32',
  'crc32c',
  'crc64nvme',
  'md5',
  'sha1',
  'sha256',
  'sha512',
] as const;
export type ChecksumName = (typeof CHECKSUM_NAMES)[number];

/** A checksum that the store is to keep with a new object, and that need not be known before the last byte. */
export interface LateChecksum {
  readonly name: ChecksumName;
  /** In base64, once the body has ended. Absent: the writer computes it. */
  readonly value?: () => string;
  /**
   * The request names its framing in Content-Encoding, as AWS and MinIO ask. SeaweedFS would keep that as the encoding of
   * the object.
   */
  readonly namesFraming?: boolean;
}

export function checksumHeader(name: ChecksumName): string {
  return `x-amz-checksum-${name}`;
}

/** The checksum of an object for its copy. That of an upload in parts (`…-N`) is none of the bytes. */
export function checksumAmong(attributes: ObjectAttributes = []): LateChecksum | undefined {
  const fields = new Map(attributes);
  if (fields.get('x-amz-checksum-type') === 'COMPOSITE') return undefined;
  for (const name of CHECKSUM_NAMES) {
    const value = fields.get(checksumHeader(name)) ?? '';
    if (/^[A-Za-z0-9+/]+=*$/.test(value)) return { name, value: () => value };
  }
  return undefined;
}
