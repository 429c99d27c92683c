/** Object attributes (content type, user metadata, checksums) of an answer, as header fields. */
import type { GetObjectCommandOutput, HeadObjectCommandOutput } from '@aws-sdk/client-s3';

import {
  fitInRecord,
  attributesAmong,
  type ObjectAttributes,
} from '../../../base/object-attributes.ts';

export function attributesOf(
  output: HeadObjectCommandOutput | GetObjectCommandOutput,
): ObjectAttributes {
  const fields: Readonly<Record<string, string | undefined>> = {
    'content-type': output.ContentType,
    'cache-control': output.CacheControl,
    'content-encoding': output.ContentEncoding,
    'content-disposition': output.ContentDisposition,
    'content-language': output.ContentLanguage,
    expires: output.ExpiresString,
    'x-amz-server-side-encryption': output.ServerSideEncryption,
    'x-amz-server-side-encryption-aws-kms-key-id': output.SSEKMSKeyId,
    'x-amz-version-id': output.VersionId,
    'x-amz-storage-class': output.StorageClass,
    'x-amz-checksum-crc32': output.ChecksumCRC32,
    'x-amz-checksum-crc32c': output.ChecksumCRC32C,
    'x-amz-checksum-crc64nvme': output.ChecksumCRC64NVME,
    'x-amz-checksum-sha1': output.ChecksumSHA1,
    'x-amz-checksum-sha256': output.ChecksumSHA256,
    'x-amz-checksum-type': output.ChecksumType,
  };
  const attributes: [string, string][] = [];
  for (const [name, value] of Object.entries(fields)) {
    if (value !== undefined && value !== '') attributes.push([name, value]);
  }
  for (const [name, value] of Object.entries(output.Metadata ?? {})) {
    attributes.push([`x-amz-meta-${name.toLowerCase()}`, value]);
  }
  return attributesAmong(attributes);
}

/**
 * The attributes to keep of those in the answer to a GET; undefined if they are too large to be stored. The answer
 * to a range gives no checksums, because some stores send the checksum of the range instead of the
 * checksum of the object.
 */
export function attributesOfBody(
  told: ObjectAttributes,
  isWhole: boolean,
): ObjectAttributes | undefined {
  const attributes = isWhole ? told : told.filter(([name]) => !name.startsWith('x-amz-checksum-'));
  return fitInRecord(attributes) ? attributes : undefined;
}
