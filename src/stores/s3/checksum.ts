/**
 * Reads the checksums in the store's answers, and compares whole objects with them.
 *
 * The checks of the SDK are not used: they do not cover a body that is resumed after an error, they
 * may hang, and they hide the socket behind a second stream. Composite multipart checksums (`…-N`) are
 * ignored, because they are not checksums of the whole object's bytes. CPU time per GB on one core:
 * CRC32C 0.13 s, CRC32 0.45 s, CRC64-NVME 0.9 s, MD5 1.4 s. So MD5 is checked only if the mount asks
 * for it.
 *
 * The attributes of an object, which include its checksums, are read here too.
 */
import type { GetObjectCommandOutput, HeadObjectCommandOutput } from '@aws-sdk/client-s3';
import { COMBINABLE_SUMS, type CombinableSum } from '../../base/checksums/crc-combine.ts';
import {
  fitInRecord,
  attributesAmong,
  type ObjectAttributes,
} from '../../base/object-attributes.ts';
import type { ObjectChecksum } from '../../ufs/under-store.ts';
import { verifierFor, type BodyVerifier } from '../kit/store-calls.ts';

export interface ResponseChecksums {
  readonly ChecksumCRC32C?: string | undefined;
  readonly ChecksumCRC32?: string | undefined;
  readonly ChecksumCRC64NVME?: string | undefined;
  readonly ChecksumSHA256?: string | undefined;
  readonly ChecksumSHA1?: string | undefined;
  readonly ChecksumType?: string | undefined;
  readonly ETag?: string | undefined;
  readonly ServerSideEncryption?: string | undefined;
}

/** Undefined if the answer has no checksum that can be compared. */
export function verifierOf(
  answer: ResponseChecksums,
  options: { readonly md5: boolean } = { md5: false },
): BodyVerifier | undefined {
  if (answer.ChecksumType !== 'COMPOSITE') {
    for (const name of ['CRC32C', 'CRC32', 'CRC64NVME', 'SHA256', 'SHA1'] as const) {
      const value = answer[`Checksum${name}`];
      if (!isWhole(value)) continue;
      const algorithm = name.toLowerCase() as Lowercase<typeof name>;
      return verifierFor({ algorithm, value: Buffer.from(value, 'base64').toString('hex') }, 0);
    }
  }
  // The ETag of an object that is encrypted with a key of KMS is no MD5.
  const isMd5 = options.md5 && answer.ServerSideEncryption?.startsWith('aws:kms') !== true;
  const md5 = isMd5 ? /^"([0-9a-f]{32})"$/.exec(answer.ETag ?? '')?.[1] : undefined;
  if (md5 === undefined) return undefined;
  return verifierFor({ algorithm: 'md5', value: md5 }, 0);
}

/**
 * The checksum of the whole object in an answer. Undefined if there is none that can be computed from
 * the checksums of the object's ranges.
 */
export function objectChecksumOf(answer: ResponseChecksums): ObjectChecksum | undefined {
  if (answer.ChecksumType === 'COMPOSITE') return undefined;
  const values: Readonly<Record<CombinableSum, string | undefined>> = {
    crc32c: answer.ChecksumCRC32C,
    crc32: answer.ChecksumCRC32,
    crc64nvme: answer.ChecksumCRC64NVME,
  };
  for (const algorithm of COMBINABLE_SUMS) {
    const value = values[algorithm];
    if (!isWhole(value)) continue;
    const bytes = Buffer.from(value, 'base64');
    if (bytes.length === (algorithm === 'crc64nvme' ? 8 : 4)) {
      return { algorithm, value: bytes.toString('hex') };
    }
  }
  return undefined;
}

function isWhole(value: string | undefined): value is string {
  return value !== undefined && /^[A-Za-z0-9+/]+=*$/.test(value);
}

/** Object attributes (content type, user metadata, checksums) of an answer, as header fields. */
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
