/**
 * The checksum that comes with CompleteMultipartUpload. It is that of the object: either of all its
 * bytes (FULL_OBJECT), or of the checksums of its parts (COMPOSITE).
 *
 * An upload is begun in the store without an algorithm, so a store may ignore the checksum. But each
 * part was checked against its own checksum when it passed a peer, and clients list those checksums in
 * the request. The checksum of the object is computed from them. Where that cannot be done, it is passed
 * on to the store.
 *
 * Peers do not remember the checksums of parts. Those of the request are compared with the ones that the
 * store lists, and are trusted where it lists none.
 */
import {
  carrySum,
  COMBINABLE_SUMS,
  type CombinableSum,
} from '../../../base/checksums/crc-combine.ts';
import type { Field, HeaderMap } from '../../../base/http/header-map.ts';
import type { PartPage } from '../../../stores/store-writer.ts';
import { S3Error } from '../s3-error.ts';
import { checksumOf, type PayloadParts } from './payload.ts';
import type { ListedPart } from './write-xml.ts';

export type StoredPart = PartPage['parts'][number];

export interface Completion {
  readonly headers: HeaderMap;
  readonly parts: readonly ListedPart[];
  /** Empty if the store does not list the parts. */
  readonly stored: () => Promise<readonly StoredPart[]>;
  readonly newSum: PayloadParts['newSum'];
}

/** Returns the header fields that are left for the store to check. @throws S3Error */
export async function checkObjectChecksum(completion: Completion): Promise<Field[]> {
  const { headers, parts, newSum } = completion;
  const { name, expected } = checksumOf(headers, []) ?? {};
  const stored = await compareParts(completion);
  if (name === undefined || expected === undefined) return [];
  const field = `x-amz-checksum-${name}`;
  const [, value, count] = /^([A-Za-z0-9+/]+={0,2})(?:-(\d+))?$/.exec(expected) ?? [];
  if (value === undefined) {
    throw new S3Error('InvalidRequest', `The value of ${field} is not a checksum in base64.`);
  }
  const type = headers.find('x-amz-checksum-type')?.toUpperCase();
  const sums = parts.flatMap(({ checksums }) => checksums[name] ?? []);
  const isEachListed = sums.length === parts.length;
  if (isEachListed && type !== 'FULL_OBJECT' && Number(count ?? parts.length) === parts.length) {
    const composite = newSum(name);
    for (const sum of sums) composite.update(Buffer.from(sum, 'base64'));
    if (composite.result() === value) return [];
  }
  const crc = COMBINABLE_SUMS.find((each) => each === name);
  if (crc !== undefined && type !== 'COMPOSITE' && count === undefined) {
    const whole = isEachListed ? combined(crc, sums, stored) : undefined;
    if (whole === undefined) return [[field, expected]];
    if (whole === numberOf(value)) return [];
  } else if (!isEachListed) {
    throw new S3Error('InvalidRequest', `A composite ${name} needs the ${name} of every part.`);
  }
  throw new S3Error('BadDigest', `The ${name} you specified did not match that of the parts.`);
}

/**
 * What the store has of each part of the request. A store may list every upload of a part number, so the
 * ETag decides. Empty if the request lists no checksum. @throws S3Error if a checksum differs
 */
async function compareParts({ parts, stored }: Completion): Promise<(StoredPart | undefined)[]> {
  if (parts.every(({ checksums }) => Object.keys(checksums).length === 0)) return [];
  const keyOf = ({ partNumber, etag }: ListedPart | StoredPart): string =>
    `${partNumber} ${etag.replaceAll('"', '')}`;
  const byKey = new Map((await stored()).map((part) => [keyOf(part), part]));
  return parts.map((part) => {
    const found = byKey.get(keyOf(part));
    for (const [name, sum] of Object.entries(part.checksums)) {
      const actual = found?.checksums?.[name] ?? '';
      if (actual === '' || actual === sum) continue;
      throw new S3Error(
        'InvalidPart',
        `Part ${part.partNumber} has the ${name} ${actual}, not ${sum}.`,
      );
    }
    return found;
  });
}

/** The CRC of all parts in a row. Undefined if the size of one is unknown. */
function combined(
  crc: CombinableSum,
  sums: readonly string[],
  stored: readonly (StoredPart | undefined)[],
): bigint | undefined {
  let whole = 0n;
  for (const [index, sum] of sums.entries()) {
    const sizeBytes = index === 0 ? 0 : stored[index]?.sizeBytes;
    if (sizeBytes === undefined) return undefined;
    whole = carrySum(crc, whole, sizeBytes) ^ numberOf(sum);
  }
  return whole;
}

function numberOf(base64: string): bigint {
  return BigInt(`0x0${Buffer.from(base64, 'base64').toString('hex')}`);
}
