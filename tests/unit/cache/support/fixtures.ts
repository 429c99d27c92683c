/** What the cache's tests share: a real clock, bytes with their checksums. */

import { wallClock } from './wall-clock.ts';
import type { JobId } from '../../../../src/base/ids.ts';
import { silentLogger } from '../../../../src/base/logger.ts';
import { SeededRandom } from '../../../../src/base/random.ts';
import { nativeCrc32c } from '../../../../src/cache/io/checksums/native-crc32c.ts';
import {
  openFileSegmentCache,
  type FileSegmentCacheOptions,
} from '../../../../src/cache/io/open-file-segment-cache.ts';
import type { FileSegmentCache } from '../../../../src/cache/io/file-segment-cache.ts';
import {
  CHECKSUM_BLOCK_BYTES,
  type SegmentChecksums,
  type SegmentKey,
  type SegmentCache,
} from '../../../../src/cache/segment-cache.ts';
import type { ExtentWriter } from '../../../../src/transfer/data-plane.ts';
import { NO_SCAN, NO_USERS } from '../../../support/stand-ins/cache.ts';

export type TestCache = SegmentCache & ExtentWriter;

export const REGION_BYTES = 256 * 1024;

export function openSmallCache(
  path: string,
  options: Partial<FileSegmentCacheOptions> & { regionCount?: number } = {},
): Promise<FileSegmentCache> {
  const { regionCount = 4, ...rest } = options;
  return openFileSegmentCache({
    scan: NO_SCAN,
    users: NO_USERS,
    directories: [{ path, capacityBytes: regionCount * REGION_BYTES }],
    regionSizeBytes: REGION_BYTES,
    clock: wallClock,
    logger: silentLogger,
    placeWaitMs: 2_000,
    ...rest,
  });
}

export function keyOf(index: number, path = 's3://bucket/file', version = 'v1'): SegmentKey {
  return { path, version, segmentSizeBytes: 64 * 1024, index };
}

/** Bytes that differ for every seed, at every position. */
export function bytesOf(seed: number, length: number): Uint8Array {
  const random = new SeededRandom(seed * 2_654_435_761 + length);
  const bytes = new Uint8Array(length);
  const view = new DataView(bytes.buffer);
  let at = 0;
  for (; at + 4 <= length; at += 4) view.setUint32(at, random.next() * 2 ** 32, true);
  for (; at < length; at++) bytes[at] = random.next() * 256;
  return bytes;
}

export function checksumsOf(bytes: Uint8Array): SegmentChecksums {
  const blockCrc32c = new Uint32Array(Math.ceil(bytes.length / CHECKSUM_BLOCK_BYTES));
  for (let block = 0; block < blockCrc32c.length; block++) {
    const start = block * CHECKSUM_BLOCK_BYTES;
    blockCrc32c[block] = nativeCrc32c(bytes.subarray(start, start + CHECKSUM_BLOCK_BYTES));
  }
  return { crc32c: nativeCrc32c(bytes), blockCrc32c };
}

export async function storeBytes(
  cache: TestCache,
  key: SegmentKey,
  bytes: Uint8Array,
  loadedBy?: JobId,
): Promise<void> {
  const reservation = await cache.reserve(key, bytes.length, loadedBy);
  await cache.write(reservation.extent, 0, bytes);
  await reservation.commit(checksumsOf(bytes));
}

/** The whole segment, or undefined when it is not resident. */
export async function loadBytes(
  cache: SegmentCache,
  key: SegmentKey,
): Promise<Uint8Array | undefined> {
  const reader = await cache.open(key);
  if (!reader) return undefined;
  try {
    const chunks: Uint8Array[] = [];
    for await (const chunk of reader.read(0, reader.lengthBytes)) chunks.push(chunk);
    return new Uint8Array(Buffer.concat(chunks));
  } finally {
    reader.close();
  }
}

/** Waits until `condition` holds; fails after a minute. */
export async function eventually(condition: () => boolean | Promise<boolean>): Promise<void> {
  const deadlineMs = wallClock.nowMs() + 60_000;
  while (!(await condition())) {
    if (wallClock.nowMs() > deadlineMs) throw new Error('the condition did not come true');
    await new Promise((resolve) => setTimeout(resolve, 2));
  }
}

/** Files of one segment whose size tells file and version. */
export function pathOf(file: number): string {
  return `s3://bucket/file-${file}`;
}

export function sizeOf(file: number, version: number): number {
  return 1000 + 50_000 * (version % 3) + 10 * file + (version % 10);
}

export function versionedKey(file: number, version: number): SegmentKey {
  return keyOf(0, pathOf(file), String(version));
}
