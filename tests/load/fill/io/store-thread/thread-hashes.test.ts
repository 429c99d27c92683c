/** Both halves of the hash of a file whose segments this peer holds, with a real cache. */
import { createHash } from 'node:crypto';
import { open, rm } from 'node:fs/promises';
import { MessageChannel } from 'node:worker_threads';
import test, { type ExecutionContext } from 'ava';
import { KIB, MIB } from '../../../../../src/base/units.ts';
import { PortCalls } from '../../../../../src/load/fill/io/store-thread/thread-calls.ts';
import {
  handleHashes,
  hashInThread,
} from '../../../../../src/load/fill/io/store-thread/thread-hashes.ts';
import {
  bytesOf,
  checksumsOf,
  openSmallCache,
  storeBytes,
  temporaryFolder,
} from '../../../../cache/support/fixtures.ts';

const SEGMENT_BYTES = 2 * MIB + 64 * KIB;

async function stage(t: ExecutionContext, sizeBytes: number, isDirect: boolean) {
  const folder = await temporaryFolder();
  const cache = await openSmallCache(folder.path, { regionSizeBytes: 8 * MIB, regionCount: 128 });
  const { port1, port2 } = new MessageChannel();
  t.teardown(async () => {
    port1.close();
    await cache.close();
    await folder[Symbol.asyncDispose]();
  });
  const peers = { headTimeoutMs: 60_000, stallTimeoutMs: 60_000, socketMaxCount: 1 };
  handleHashes(new PortCalls(port2), peers, () => false);
  const thread = new PortCalls(port1);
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
  return { cache, bytes, parts, keyOf, add, place };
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
