/** Both halves of the hash of a file whose segments this peer holds, with a real cache. */
import { createHash } from 'node:crypto';
import { open, rm } from 'node:fs/promises';
import { MessageChannel } from 'node:worker_threads';
import test, { type ExecutionContext } from 'ava';
import { KIB, MIB } from '../../../../../src/base/units.ts';
import { PageBuffers } from '../../../../../src/transfer/io/lanes/page-buffers.ts';
import { TargetFiles } from '../../../../../src/transfer/io/lanes/target-files.ts';
import {
  handleScans,
  RegionReads,
  scansOver,
} from '../../../../../src/transfer/io/store-thread/region-reads.ts';
import { PortCalls } from '../../../../../src/transfer/io/store-thread/thread-calls.ts';
import {
  handleHashes,
  hashInThread,
} from '../../../../../src/transfer/io/store-thread/thread-hashes.ts';
import {
  bytesOf,
  checksumsOf,
  loadBytes,
  openSmallCache,
  storeBytes,
} from '../../../cache/support/fixtures.ts';
import { tempFolder } from '../../../../support/temp-folder.ts';

const SEGMENT_BYTES = 2 * MIB + 64 * KIB;

async function stage(t: ExecutionContext, sizeBytes: number, isDirect: boolean) {
  const folder = await tempFolder();
  const { port1, port2 } = new MessageChannel();
  const [thread, main] = [new PortCalls(port1), new PortCalls(port2)];
  /** For each scan, whether the thread has found the segment sound. */
  const scans: boolean[] = [];
  const cache = await openSmallCache(folder.path, {
    regionSizeBytes: 8 * MIB,
    regionCount: 128,
    scan: async (order) => {
      const result = await scansOver(thread, () => isDirect)(order);
      scans.push(result !== undefined);
      return result;
    },
  });
  t.teardown(async () => {
    await cache.close();
    port1.close();
    await folder[Symbol.asyncDispose]();
  });
  const peers = { headTimeoutMs: 60_000, stallTimeoutMs: 60_000, socketMaxCount: 1 };
  const buffers = new PageBuffers();
  const regions = new RegionReads(buffers, () => false);
  handleHashes(main, peers, regions, buffers);
  handleScans(main, regions, new TargetFiles('auto', 0));
  const options = { thread, cache, token: () => undefined, isDirect: () => isDirect };
  const bytes = bytesOf(1, sizeBytes);
  const keyOf = (index: number) => {
    return { path: 'hf://o/n/f', version: 'v', segmentSizeBytes: SEGMENT_BYTES, index };
  };
  const parts: Uint8Array[] = [];
  for (let at = 0; at < sizeBytes; at += SEGMENT_BYTES) {
    parts.push(bytes.subarray(at, at + SEGMENT_BYTES));
    await storeBytes(cache, keyOf(parts.length - 1), parts.at(-1)!);
  }
  const add = (index: number) => {
    const file = { id: 'a', algorithm: 'sha256', fileSizeBytes: sizeBytes, endpoint: '' } as const;
    return hashInThread(options, { ...file, key: keyOf(index) }, true);
  };
  const reader = (await cache.open(keyOf(0)))!;
  const place = reader.place();
  reader.close();
  return { cache, bytes, parts, keyOf, add, place, scans };
}

for (const isDirect of [true, false]) {
  test(`own hashes: segments of any length, direct I/O ${isDirect ? 'on' : 'off'}`, async (t) => {
    for (const sizeBytes of [17, SEGMENT_BYTES + 17, SEGMENT_BYTES + MIB + 70_001]) {
      const { bytes, parts, add } = await stage(t, sizeBytes, isDirect);
      const value = createHash('sha256').update(bytes).digest('hex');
      for (const [index, part] of parts.entries()) {
        const { crc32c } = checksumsOf(part);
        t.deepEqual(await add(index), index + 1 < parts.length ? { crc32c } : { crc32c, value });
      }
    }
  });
}

test('own hashes: a damaged copy is dropped', async (t) => {
  const { cache, bytes, keyOf, add, place } = await stage(t, SEGMENT_BYTES, true);
  const file = await open(place.path, 'r+');
  await file.write(Uint8Array.of(bytes[MIB]! ^ 1), 0, 1, place.offset + MIB);
  await file.close();
  await t.throwsAsync(add(0), { code: 'segment_corrupt' });
  t.is(await cache.lookup(keyOf(0)), undefined);
  t.is(cache.usage().corruptSegmentCount, 1);
  await t.throwsAsync(add(0), { code: 'not_found' });
});

test('own hashes: a region that cannot be read is a failure of the cache', async (t) => {
  const { cache, keyOf, add, place } = await stage(t, SEGMENT_BYTES, true);
  await rm(place.path);
  await t.throwsAsync(add(0), { code: 'cache_io' });
  t.is(await cache.lookup(keyOf(0)), undefined);
});

test('scans: the thread checks a segment, and a damaged one is dropped', async (t) => {
  const { cache, bytes, keyOf, place, scans } = await stage(t, SEGMENT_BYTES - 17, true);
  t.like(await cache.check(keyOf(0)), { state: 'sound' });
  const file = await open(place.path, 'r+');
  await file.write(Uint8Array.of(bytes.at(-1)! ^ 1), 0, 1, place.offset + bytes.length - 1);
  await file.close();
  t.like(await cache.check(keyOf(0)), { state: 'damaged' });
  t.deepEqual([scans, await cache.lookup(keyOf(0))], [[true, false], undefined]);
});

test('scans: the thread moves what lives between holes', async (t) => {
  const { cache, bytes, keyOf, scans } = await stage(t, 2 * MIB - 17, true);
  const bytesAt = (index: number) => bytes.subarray(index);
  for (let index = 1; index < 12; index++) await storeBytes(cache, keyOf(index), bytesAt(index));
  for (let index = 0; index < 12; index++) if (index % 4 !== 1) await cache.drop(keyOf(index));
  for (let index = 12; index < 17; index++) await storeBytes(cache, keyOf(index), bytesAt(index));
  t.deepEqual(new Set(scans), new Set([true]));
  for (const index of [1, 5, 9])
    t.is(Buffer.compare((await loadBytes(cache, keyOf(index)))!, bytesAt(index)), 0);
});
