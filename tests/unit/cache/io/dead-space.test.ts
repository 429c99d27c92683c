/** Space that no segment uses any more is used again before any resident segment is evicted. */
import { join } from 'node:path';
import test from 'ava';
import { jobId } from '../../../../src/base/ids.ts';
import { silentLogger } from '../../../../src/base/logger.ts';
import type { FileSegmentCache } from '../../../../src/cache/io/file-segment-cache.ts';
import { openFileSegmentCache } from '../../../../src/cache/io/open-file-segment-cache.ts';
import { REGION_BYTES, keyOf, loadBytes, openSmallCache, storeBytes } from '../support/fixtures.ts';
import { unsyncedDisk as disk } from '../support/unsynced-disk.ts';
import { wallClock } from '../support/wall-clock.ts';
import { sameBytes } from '../../../support/same-bytes.ts';
import { NO_SCAN, NO_USERS } from '../../../support/stand-ins/cache.ts';
import { tempFolder } from '../../../support/temp-folder.ts';

const SEGMENT_BYTES = 64 * 1024;
const KEPT = 's3://bucket/kept';
const RELOADED = 's3://bucket/reloaded';

const bytesOf = (index: number): Uint8Array => new Uint8Array(SEGMENT_BYTES).fill(index + 1);

/** Stores segments, some at the same time as loads do. */
async function put(cache: FileSegmentCache, path: string, count: number): Promise<void> {
  for (let first = 0; first < count; first += 5) {
    const indexes = Array.from({ length: 5 }, (_, step) => first + step);
    await Promise.all(
      indexes.map((index) => storeBytes(cache, keyOf(index, path), bytesOf(index))),
    );
  }
}

/** Numbers of the segments that are resident with the right bytes. */
async function resident(cache: FileSegmentCache, path: string, count: number): Promise<number[]> {
  const found: number[] = [];
  for (let index = 0; index < count; index++) {
    const bytes = await loadBytes(cache, keyOf(index, path));
    if (sameBytes(bytes, bytesOf(index))) found.push(index);
  }
  return found;
}

test('dead space: reloads of one data set evict nothing of another', async (t) => {
  await using folder = await tempFolder();
  const cache = await openSmallCache(folder.path, { disk, regionCount: 33 });
  await put(cache, KEPT, 50);
  for (let round = 0; round < 4; round++) await put(cache, RELOADED, 40);
  t.is((await resident(cache, KEPT, 50)).length, 50);
  t.is((await resident(cache, RELOADED, 40)).length, 40);
  t.is(cache.usage().evictedSegmentCount, 0);
  await cache.close();
});

test('dead space: what lives between holes is moved, not evicted', async (t) => {
  await using folder = await tempFolder();
  const cache = await openSmallCache(folder.path, { disk, regionCount: 17 });
  await put(cache, KEPT, 60);
  // Every region is half dead then, and none of them is empty.
  const odd = Array.from({ length: 30 }, (_, step) => 2 * step + 1);
  for (const index of odd) t.true(await cache.drop(keyOf(index - 1, KEPT)));
  await put(cache, RELOADED, 25);
  t.deepEqual(await resident(cache, KEPT, 60), odd);
  t.is((await resident(cache, RELOADED, 25)).length, 25);
  t.is(cache.usage().evictedSegmentCount, 0);
  await cache.close();
});

test('dead space: that of one directory is used before another one evicts', async (t) => {
  await using folder = await tempFolder();
  const cache = await openFileSegmentCache({
    scan: NO_SCAN,
    users: NO_USERS,
    directories: ['a', 'b'].map((name) => ({
      path: join(folder.path, name),
      capacityBytes: 9 * REGION_BYTES,
    })),
    regionSizeBytes: REGION_BYTES,
    clock: wallClock,
    logger: silentLogger,
    disk,
  });
  await put(cache, KEPT, 60);
  // All segments of one directory go.
  const gone: number[] = [];
  for (let index = 0; index < 60; index++) {
    const reader = await cache.open(keyOf(index, KEPT));
    const path = reader?.placed?.place().path ?? '';
    reader?.close();
    if (path.startsWith(join(folder.path, 'b'))) gone.push(index);
  }
  for (const index of gone) await cache.drop(keyOf(index, KEPT));
  await put(cache, RELOADED, 20);
  t.is((await resident(cache, KEPT, 60)).length, 60 - gone.length);
  t.is((await resident(cache, RELOADED, 20)).length, 20);
  t.is(cache.usage().evictedSegmentCount, 0);
  await cache.close();
});

test('dead space: a full cache says so when only gaps are left', async (t) => {
  await using folder = await tempFolder();
  const cache = await openSmallCache(folder.path, { disk });
  const store = (index: number) =>
    storeBytes(cache, keyOf(index), new Uint8Array(2.5 * SEGMENT_BYTES), jobId('load'));
  for (const index of [0, 1, 2]) await store(index);
  await t.throwsAsync(store(3), {
    message:
      /hold 480 KiB, and the rest consists of gaps that are too small for a segment of 160 KiB: .*--segment-size/,
  });
  await cache.close();
});

for (const perRegion of [2, 4]) {
  test(`dead space: a load gets every place between its leases, with ${perRegion} segments in a region`, async (t) => {
    await using folder = await tempFolder();
    const regionCount = 1 + 20 / perRegion;
    const regionSizeBytes = perRegion * SEGMENT_BYTES;
    const directories = [{ path: folder.path, capacityBytes: regionCount * regionSizeBytes }];
    const cache = await openSmallCache(folder.path, { disk, directories, regionSizeBytes });
    const load = async (index: number, path: string): Promise<void> => {
      await storeBytes(cache, keyOf(index, path), bytesOf(index));
      if (path === KEPT) cache.lease(keyOf(index, path), jobId('load'));
    };
    const all = Array.from({ length: 20 }, (_, index) => index);
    // Each region has one segment that may go.
    for (const index of all) await load(index, index % perRegion === 0 ? RELOADED : KEPT);
    for (const index of all) if (index % perRegion === 0) await load(index, KEPT);
    t.deepEqual(await resident(cache, KEPT, 20), all);
    await cache.close();
  });
}
