/**
 * Gets one page of a listing by ListObjectsV2, and checks it. `listing-order.ts` continues a listing
 * from page to page.
 */
import {
  type _Object,
  ListObjectsV2Command,
  type ListObjectsV2CommandOutput,
  type S3Client,
} from '@aws-sdk/client-s3';

import { COMBINABLE_SUMS } from '../../../base/checksums/crc-combine.ts';
import type { UfsObject } from '../../under-store.ts';
import { takesContentsOf } from './contents.ts';
import { badListing, type StorePage } from './listing-order.ts';
import { versionFrom } from './version.ts';

export interface KeyRange {
  readonly bucket: string;
  readonly prefix: string;
  /** Only keys that the store lists after this one. Absent: from the start. */
  readonly after?: string;
  /** Continuation token of the page. It goes before `after`. */
  readonly token?: string;
  /** 1 to 1,000. */
  readonly limit: number;
}

/** @throws ufs_bad_response, and the errors of the SDK */
export async function fetchKeys(
  client: S3Client,
  range: KeyRange,
  signal: AbortSignal,
): Promise<StorePage<UfsObject>> {
  const command = new ListObjectsV2Command({
    Bucket: range.bucket,
    Prefix: range.prefix,
    StartAfter: range.after,
    ContinuationToken: range.token,
    MaxKeys: range.limit,
    EncodingType: 'url',
  });
  const taken = takesContentsOf(command);
  const output = await client.send(command, { abortSignal: signal });
  const where = placeOf(range);
  // The request had no delimiter. A group would hide its keys, so they would never be listed.
  if ((output.CommonPrefixes?.length ?? 0) > 0) {
    throw badListing(where, 'it has groups (CommonPrefixes) in place of keys');
  }
  const isLast = isLastPage(output, where);
  const decode = decoderOf(output);
  const entries = (taken() ?? output.Contents ?? []).map((content): UfsObject => {
    const key = content.Key === undefined ? undefined : decode(content.Key);
    if (key === undefined || key === '') {
      throw badListing(where, 'a key is missing or cannot be decoded');
    }
    if (!key.startsWith(range.prefix)) throw badListing(where, 'a key lies outside the prefix');
    const sizeBytes = content.Size;
    if (sizeBytes === undefined || !Number.isSafeInteger(sizeBytes) || sizeBytes < 0) {
      throw badListing(where, 'an object has no valid size');
    }
    const object = {
      path: `s3://${range.bucket}/${key}`,
      sizeBytes,
      version: versionFrom(content.ETag, content.LastModified),
      mtimeMs: content.LastModified?.getTime() ?? 0,
    };
    return isChecked(content) ? { mayHaveChecksum: true, ...object } : object;
  });
  return { entries, isLast, token: output.NextContinuationToken };
}

/** @throws ufs_bad_response */
export function isLastPage(
  { IsTruncated }: Pick<ListObjectsV2CommandOutput, 'IsTruncated'>,
  where: string,
): boolean {
  // Every S3 server sends IsTruncated. An HTML page or an error document with status 200 has none.
  if (IsTruncated !== undefined) return !IsTruncated;
  throw badListing(where, 'the answer is not a listing (no IsTruncated)');
}

/** How the keys of an answer are decoded. Undefined for a key that cannot be decoded. */
export function decoderOf(
  output: Pick<ListObjectsV2CommandOutput, 'EncodingType'>,
): (text: string) => string | undefined {
  return output.EncodingType === 'url' ? decodeUrlEncoded : (text) => text;
}

/** Whether the store has a checksum that can be computed from the checksums of the object's ranges. */
function isChecked({ ChecksumAlgorithm, ChecksumType }: _Object): boolean {
  if (ChecksumType === 'COMPOSITE') return false;
  return (ChecksumAlgorithm ?? []).some((name) =>
    COMBINABLE_SUMS.some((known) => known.toUpperCase() === name),
  );
}

/** Decodes EncodingType `url`. Servers use form encoding for it: a blank is `+` or `%20`. */
export function decodeUrlEncoded(text: string): string | undefined {
  if (!text.includes('%') && !text.includes('+')) return text;
  try {
    return decodeURIComponent(text.replaceAll('+', ' '));
  } catch {
    return undefined;
  }
}

function placeOf({ bucket, prefix, after }: KeyRange): string {
  const where = after === undefined ? '' : ` after ${JSON.stringify(after)}`;
  return `s3://${bucket}/${prefix}${where}`;
}
