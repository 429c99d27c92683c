import { join } from 'node:path';

import test from 'ava';

import { jobId } from '../../../../src/base/ids.ts';
import { silentLogger } from '../../../../src/base/logger.ts';
import { openFileSegmentCache } from '../../../../src/cache/io/open-file-segment-cache.ts';
import type { FileSegmentCache } from '../../../../src/cache/io/file-segment-cache.ts';
import {
  REGION_BYTES,
  bytesOf,
  checksumsOf,
  keyOf,
  loadBytes,
  openSmallCache,
  storeBytes,
} from '../support/fixtures.ts';
import { wallClock } from '../support/wall-clock.ts';
import { sameBytes } from '../../../support/same-bytes.ts';
import { NO_SCAN, NO_USERS } from '../../../support/stand-ins/cache.ts';
import { tempFolder } from '../../../support/temp-folder.ts';

const BLOCK = 64 * 1024;
const jobA = jobId('00000000-0000-4000-8000-00000000000a');
const jobB = jobId('00000000-0000-4000-8000-00000000000b');

/** Opens, lets `work` use the store, closes. */
async function during<T>(
  path: string,
  work: (cache: FileSegmentCache) => Promise<T>,
  regionCount = 4,
): Promise<T> {
  const cache = await openSmallCache(path, { regionCount });
  try {
    return await work(cache);
  } finally {
    await cache.close();
  }
}

test('recovery: segments, leases and usage are the same after a restart', async (t) => {
  await using folder = await tempFolder();
  const before = await during(folder.path, async (cache) => {
    for (let index = 0; index < 8; index++) {
      const size = index % 2 === 0 ? BLOCK : 700;
      await storeBytes(cache, keyOf(index), bytesOf(index, size), index < 5 ? jobA : undefined);
    }
    cache.lease(keyOf(6), jobB);
    cache.lease(keyOf(0), jobB);
    return { usage: cache.usage(), a: await cache.inventory(jobA), b: await cache.inventory(jobB) };
  });
  await during(folder.path, async (cache) => {
    t.deepEqual(cache.usage(), before.usage);
    t.deepEqual(await cache.inventory(jobA), before.a);
    t.deepEqual(await cache.inventory(jobB), before.b);
    t.deepEqual([...cache.leaseHolders()].sort(), [jobA, jobB]);
    for (let index = 0; index < 8; index++) {
      const size = index % 2 === 0 ? BLOCK : 700;
      t.true(sameBytes(await loadBytes(cache, keyOf(index)), bytesOf(index, size)));
      t.is((await cache.lookup(keyOf(index)))?.loadedBy, index < 5 ? jobA : undefined);
    }
  });
});

test('recovery: what was dropped or replaced stays so', async (t) => {
  await using folder = await tempFolder();
  await during(folder.path, async (cache) => {
    for (let index = 0; index < 4; index++) await storeBytes(cache, keyOf(index), bytesOf(1, 100));
    await cache.drop(keyOf(1));
    await storeBytes(cache, keyOf(2), bytesOf(2, 100));
  });
  await during(folder.path, async (cache) => {
    t.is(await cache.lookup(keyOf(1)), undefined);
    t.true(sameBytes(await loadBytes(cache, keyOf(2)), bytesOf(2, 100)));
    t.is(cache.usage().segmentCount, 3);
  });
});

test('recovery: the region being filled is filled further, not over', async (t) => {
  await using folder = await tempFolder();
  for (let index = 0; index < 11; index++) {
    await during(folder.path, (cache) => storeBytes(cache, keyOf(index), bytesOf(index, BLOCK)));
  }
  await during(folder.path, async (cache) => {
    t.is(cache.usage().segmentCount, 11, 'eleven restarts wasted no region');
    for (let index = 0; index < 11; index++) {
      t.true(sameBytes(await loadBytes(cache, keyOf(index)), bytesOf(index, BLOCK)));
    }
  });
});

test('recovery: eviction and leases go on after a restart', async (t) => {
  await using folder = await tempFolder();
  for (let round = 0; round < 6; round++) {
    await during(folder.path, async (cache) => {
      if (round === 0) await storeBytes(cache, keyOf(0), bytesOf(0, BLOCK), jobA);
      for (let index = 1; index < 9; index++) {
        const number = round * 10 + index;
        await storeBytes(cache, keyOf(number), bytesOf(number, BLOCK));
        t.true(cache.usage().usedBytes <= cache.usage().capacityBytes);
      }
      t.true(sameBytes(await loadBytes(cache, keyOf(0)), bytesOf(0, BLOCK)), `round ${round}`);
    });
  }
});

test('recovery: a copy that was committed late into an older region counts', async (t) => {
  await using folder = await tempFolder();
  await during(folder.path, async (cache) => {
    const bytes = bytesOf(0, BLOCK);
    const late = await cache.reserve(keyOf(0), BLOCK, jobA);
    await cache.write(late.extent, 0, bytes);
    for (let index = 1; index < 4; index++) {
      await storeBytes(cache, keyOf(index), bytesOf(index, BLOCK));
    }
    await storeBytes(cache, keyOf(0), bytes, jobB);
    await late.commit(checksumsOf(bytes));
  });
  await during(folder.path, async (cache) => {
    t.true(sameBytes(await loadBytes(cache, keyOf(0)), bytesOf(0, BLOCK)));
    t.is((await cache.inventory(jobA)).segmentCount, 1);
    t.is((await cache.inventory(jobB)).segmentCount, 1);
    t.is(cache.usage().segmentCount, 4);
  });
});

test('recovery: copies in two directories count once, and stay dropped', async (t) => {
  await using folder = await tempFolder();
  const open = () =>
    openFileSegmentCache({
      scan: NO_SCAN,
      users: NO_USERS,
      directories: ['a', 'b'].map((name) => ({
        path: join(folder.path, name),
        capacityBytes: 2 * REGION_BYTES,
      })),
      regionSizeBytes: REGION_BYTES,
      clock: wallClock,
      logger: silentLogger,
    });
  const first = await open();
  for (const job of [jobA, jobB, jobA]) {
    for (const index of [1, 2, 3]) await storeBytes(first, keyOf(index), bytesOf(index, 500), job);
  }
  await first.drop(keyOf(3));
  await first.close();
  const second = await open();
  t.is(second.usage().segmentCount, 2);
  for (const index of [1, 2]) {
    t.true(sameBytes(await loadBytes(second, keyOf(index)), bytesOf(index, 500)));
  }
  for (const job of [jobA, jobB]) t.is((await second.inventory(job)).segmentCount, 2);
  t.is(await second.lookup(keyOf(3)), undefined);
  await second.close();
});
