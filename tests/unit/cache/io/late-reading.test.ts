/** A cache that is used while it still reads the index logs of most of its regions. */
import { copyFile, rm } from 'node:fs/promises';
import { join } from 'node:path';
import test from 'ava';

import { jobId } from '../../../../src/base/ids.ts';
import type { FileSegmentCache } from '../../../../src/cache/io/file-segment-cache.ts';
import { nodeDisk, type Disk } from '../../../../src/cache/io/regions/disk.ts';
import {
  RECORD_READ_BYTES,
  SIDECAR_HEADER_BYTES,
} from '../../../../src/cache/regions/sidecar-format.ts';
import { sameBytes } from '../../../support/same-bytes.ts';
import { flipByte } from '../support/damage.ts';
import {
  bytesOf,
  eventually,
  keyOf,
  loadBytes,
  openSmallCache,
  storeBytes,
} from '../support/fixtures.ts';
import { tempFolder } from '../../../support/temp-folder.ts';

const BLOCK = 64 * 1024;
/** Four of them fill a region. */
const SEGMENT_COUNT = 22;
const REGION_COUNT = 8;
const jobA = jobId('00000000-0000-4000-8000-00000000000a');
const jobB = jobId('00000000-0000-4000-8000-00000000000b');

interface HeldDisk extends Disk {
  /** Whole index logs are read from now on. */
  readonly release: () => void;
}

/** Only headers, single records, and the log of the newest region can be read before the release. */
function heldDisk(newest: string): HeldDisk {
  const { promise: released, resolve: release } = Promise.withResolvers<void>();
  return {
    ...nodeDisk,
    release: () => {
      release();
    },
    open: async (path, options) => {
      const file = await nodeDisk.open(path, options);
      const isHeld = path.endsWith('.idx') && !path.endsWith(newest);
      return {
        read: async (target, position) => {
          const isWhole = position === SIDECAR_HEADER_BYTES && target.length !== RECORD_READ_BYTES;
          if (isHeld && isWhole) await released;
          return file.read(target, position);
        },
        write: (bytes, position) => file.write(bytes, position),
        datasync: () => file.datasync(),
        truncate: (length) => file.truncate(length),
        size: () => file.size(),
        allocatedSize: () => file.allocatedSize(),
        close: () => file.close(),
      };
    },
  };
}

/** A cache with segments 0 to 21 in six regions; jobs A and B lease the even ones. */
async function fill(path: string): Promise<void> {
  const cache = await openSmallCache(path, { regionCount: REGION_COUNT });
  for (let index = 0; index < SEGMENT_COUNT; index++) {
    await storeBytes(cache, keyOf(index), bytesOf(index, BLOCK), index % 2 ? undefined : jobA);
    if (index % 2 === 0) cache.lease(keyOf(index), jobB);
  }
  await cache.close();
}

async function isPending(work: Promise<unknown>): Promise<boolean> {
  for (let turn = 0; turn < 50; turn++) await new Promise((resolve) => setImmediate(resolve));
  return Promise.race([work.then(() => false), Promise.resolve(true)]);
}

const open = (path: string, disk?: Disk): Promise<FileSegmentCache> =>
  openSmallCache(path, { regionCount: REGION_COUNT, isReadLate: true, ...(disk && { disk }) });

test('late reading: segments are found on the disk, and every change of them stays', async (t) => {
  await using folder = await tempFolder();
  await fill(folder.path);
  const disk = heldDisk('region-00005.idx');
  const cache = await open(folder.path, disk);

  const last = SEGMENT_COUNT - 1;
  for (const index of [last, 3, 0, 12]) {
    t.true(sameBytes(await loadBytes(cache, keyOf(index)), bytesOf(index, BLOCK)), `${index}`);
  }
  t.is(await cache.lookup(keyOf(99)), undefined);
  t.true(await cache.drop(keyOf(5)));
  t.is(await cache.lookup(keyOf(5)), undefined);
  await storeBytes(cache, keyOf(7), bytesOf(70, BLOCK));
  t.true(sameBytes(await loadBytes(cache, keyOf(7)), bytesOf(70, BLOCK)), 'loaded again');
  await storeBytes(cache, keyOf(9), bytesOf(9, BLOCK));
  t.true(await cache.drop(keyOf(9)), 'loaded again and dropped');
  t.is((await cache.check(keyOf(1))).state, 'sound');
  cache.releaseLease(jobA);
  const free = cache.free(keyOf(6));
  const inventory = cache.inventory(jobB);
  for (const work of [free, inventory, cache.readRest()]) t.true(await isPending(work));

  disk.release();
  t.is(await free, 'leased', 'job B holds it');
  t.is((await inventory).segmentCount, SEGMENT_COUNT / 2);
  await cache.readRest();
  t.is((await cache.inventory(jobA)).segmentCount, 0, 'what was released stays so');
  await checkRest(cache, 'in this life');
  await cache.close();

  const again = await openSmallCache(folder.path, { regionCount: REGION_COUNT });
  await checkRest(again, 'after a restart');
  t.is((await again.inventory(jobB)).segmentCount, SEGMENT_COUNT / 2);
  await again.close();

  async function checkRest(opened: FileSegmentCache, when: string): Promise<void> {
    t.is(opened.usage().segmentCount, SEGMENT_COUNT - 2, when);
    for (const index of [5, 9]) t.is(await opened.lookup(keyOf(index)), undefined, when);
    t.true(sameBytes(await loadBytes(opened, keyOf(7)), bytesOf(70, BLOCK)), when);
    t.true(sameBytes(await loadBytes(opened, keyOf(8)), bytesOf(8, BLOCK)), when);
  }
});

test('late reading: what was written after a summary counts', async (t) => {
  await using folder = await tempFolder();
  await fill(folder.path);
  const cache = await open(folder.path);
  await cache.readRest();
  await cache.drop(keyOf(2));
  await cache.close();
  const disk = heldDisk('region-00005.idx');
  const again = await open(folder.path, disk);
  t.is(await again.lookup(keyOf(2)), undefined);
  t.true(sameBytes(await loadBytes(again, keyOf(1)), bytesOf(1, BLOCK)));
  disk.release();
  await again.close();
});

for (const spoil of ['missing', 'damaged', 'of another content']) {
  test(`late reading: a region whose summary is ${spoil} is waited for`, async (t) => {
    await using folder = await tempFolder();
    await fill(folder.path);
    const [own, other] = [0, 3].map((id) => join(folder.path, `region-0000${id}.sum`)) as [
      string,
      string,
    ];
    if (spoil === 'missing') await rm(own);
    else if (spoil === 'damaged') await flipByte(own, 70);
    else await copyFile(other, own);
    const disk = heldDisk('region-00005.idx');
    const cache = await open(folder.path, disk);
    t.true(sameBytes(await loadBytes(cache, keyOf(9)), bytesOf(9, BLOCK)), 'has a summary');
    const [found, missing] = [loadBytes(cache, keyOf(1)), cache.lookup(keyOf(99))];
    for (const work of [found, missing]) t.true(await isPending(work));
    disk.release();
    t.true(sameBytes(await found, bytesOf(1, BLOCK)));
    t.is(await missing, undefined);
    await cache.readRest();
    await cache.close();
    const again = heldDisk('region-00005.idx');
    const repaired = await open(folder.path, again);
    t.true(sameBytes(await loadBytes(repaired, keyOf(1)), bytesOf(1, BLOCK)), 'written again');
    again.release();
    await repaired.close();
  });
}

test('late reading: a load that needs space waits, and evicts only afterwards', async (t) => {
  await using folder = await tempFolder();
  await fill(folder.path);
  const disk = heldDisk('region-00005.idx');
  const cache = await open(folder.path, disk);
  cache.releaseLease(jobA);
  cache.releaseLease(jobB);
  const loads = Array.from({ length: 12 }, (_, position) =>
    storeBytes(cache, keyOf(100 + position), bytesOf(position, BLOCK)),
  );
  const all = Promise.all(loads);
  void cache.readRest();
  t.true(await isPending(all));
  t.is(cache.usage().evictedSegmentCount, 0);
  disk.release();
  await all;
  t.true(cache.usage().evictedSegmentCount > 0);
  for (let position = 0; position < 12; position++) {
    t.true(sameBytes(await loadBytes(cache, keyOf(100 + position)), bytesOf(position, BLOCK)));
  }
  await cache.close();
});

test('late reading: a cache that is closed meanwhile calls nothing missing', async (t) => {
  await using folder = await tempFolder();
  await fill(folder.path);
  await rm(join(folder.path, 'region-00000.sum'));
  const disk = heldDisk('region-00005.idx');
  const cache = await open(folder.path, disk);
  const read = t.throwsAsync(cache.lookup(keyOf(3)), { message: /closed/ });
  t.true(await isPending(read));
  const closed = cache.close();
  disk.release();
  await Promise.all([read, closed]);
  const again = await open(folder.path);
  for (let index = 0; index < SEGMENT_COUNT; index++) {
    t.true(sameBytes(await loadBytes(again, keyOf(index)), bytesOf(index, BLOCK)), `${index}`);
  }
  await again.close();
});

test('late reading: an unreadable region costs its own segments only', async (t) => {
  await using folder = await tempFolder();
  await fill(folder.path);
  const disk = heldDisk('region-00005.idx');
  const broken: Disk = {
    ...disk,
    open: async (path, options) => {
      const file = await disk.open(path, options);
      if (!path.endsWith('region-00002.idx')) return file;
      return {
        ...file,
        read: (target, position) =>
          position === 0
            ? file.read(target, position)
            : Promise.reject(Object.assign(new Error('EIO'), { code: 'EIO' })),
      };
    },
  };
  const cache = await open(folder.path, broken);
  disk.release();
  await cache.readRest();
  const { segmentCount } = cache.usage();
  t.true(segmentCount >= SEGMENT_COUNT - 4 && segmentCount < SEGMENT_COUNT, `${segmentCount}`);
  t.true(sameBytes(await loadBytes(cache, keyOf(1)), bytesOf(1, BLOCK)));
  await eventually(() => cache.usage().directories.every(({ state }) => state === 'ok'));
  await cache.close();
});
