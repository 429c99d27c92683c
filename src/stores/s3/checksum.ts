/**
 * Reads the checksums in the store's responses.
 *
 * Composite multipart checksums (`…-N`) are ignored, because they are not checksums of the whole
 * object's bytes. CPU time per GB on one core: CRC32C 0.13 s, CRC32 0.45 s, CRC64-NVME 0.9 s, MD5 1.4 s.
 * So MD5 is checked only if the mount asks for it.
 */
import { COMBINABLE_SUMS } from '../../base/checksums/crc-combine.ts';
import type { ObjectChecksum, ObjectSum } from '../object-sums.ts';
import { sumOf, type Headers, type StoreProtocol } from '../kit/protocol.ts';

const HEADERS = {
  crc32c: 'x-amz-checksum-crc32c',
  crc32: 'x-amz-checksum-crc32',
  crc64nvme: 'x-amz-checksum-crc64nvme',
  sha256: 'x-amz-checksum-sha256',
  sha1: 'x-amz-checksum-sha1',
} as const;
/** The first that a response has is compared. */
const ALGORITHMS = Object.keys(HEADERS) as (keyof typeof HEADERS)[];

/** What a lane has to compute so that {@link sumIn} can be compared. */
export function sumHeadersOf(isMd5Wanted: boolean): NonNullable<StoreProtocol['sumHeaders']> {
  const named = ALGORITHMS.map((algorithm) => [HEADERS[algorithm], algorithm] as const);
  return { ...Object.fromEntries(named), ...(isMd5Wanted && { etag: 'md5' }) };
}

/** Undefined if the response for a whole object has nothing that its bytes can be compared with. */
export function sumIn(headers: Headers, isMd5Wanted: boolean): ObjectSum | undefined {
  const sum = firstOf(ALGORITHMS, headers);
  // The ETag of an object that is encrypted with a key of KMS is no MD5.
  if (sum || !isMd5Wanted || headers['x-amz-server-side-encryption']?.startsWith('aws:kms'))
    return sum;
  const value = /^"([0-9a-f]{32})"$/.exec(headers['etag'] ?? '')?.[1];
  return value === undefined ? undefined : { algorithm: 'md5', value };
}

/** Undefined if there is none that can be computed from the checksums of the object's ranges. */
export function objectChecksumIn(headers: Headers): ObjectChecksum | undefined {
  return firstOf(COMBINABLE_SUMS, headers);
}

function firstOf<Algorithm extends (typeof ALGORITHMS)[number]>(
  algorithms: readonly Algorithm[],
  headers: Headers,
): ReturnType<typeof sumOf<Algorithm>> {
  if (headers['x-amz-checksum-type'] === 'COMPOSITE') return undefined;
  for (const algorithm of algorithms) {
    const sum = sumOf(algorithm, headers[HEADERS[algorithm]]);
    if (sum) return sum;
  }
  return undefined;
}
