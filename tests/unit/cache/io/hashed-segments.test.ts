import test from 'ava';
import { bytesOf, keyOf, openSmallCache, storeBytes } from '../support/fixtures.ts';
import type { JobId } from '../../../../src/base/ids.ts';
import { SeededRandom } from '../../../../src/base/random.ts';
import { hashSegmentKey } from '../../../../src/cache/index/key-hash.ts';
import { segmentKeyOf } from '../../../../src/cache/segment-cache.ts';
import { kindOf, ShelfSum } from '../../../../src/versions/sums/shelf-sum.ts';
import { seedOf } from '../../../support/seed.ts';
import { recordOf } from '../file-catalog-suite.ts';
import { tempFolder } from '../../../support/temp-folder.ts';

test('hashed segments: a kept shelf counts the lacks of a new one, and a load elsewhere costs it nothing', async (t) => {
  await using folder = await tempFolder();
  const cache = await openSmallCache(folder.path);
  const random = new SeededRandom(seedOf(t));
  const below = (count: number): number => Math.floor(random.next() * count);
  const job = 'job' as JobId;
  const records = ['s3://b/0', 's3://b/1'].map((path) => ({ ...recordOf(path), sizeBytes: 10 }));
  const keys = records.map((record) => segmentKeyOf(record, 0));
  const shelfOf = () =>
    new ShelfSum(records, { kindOf: (it) => kindOf(it, true), homesOf: () => [] });
  const load = (key = keyOf(0)) => storeBytes(cache, key, bytesOf(0, 10), job);
  const kept = shelfOf();
  for (let step = 0; step < 80; step++) {
    const key = keys[below(2)]!;
    const steps = [
      () => load(key),
      () => load(key),
      () => cache.lease(key, job),
      () => cache.retire(key),
      () => cache.drop(key),
    ];
    await steps[below(steps.length)]!();
    cache.releaseLease(job);
    const segments = await cache.hashed();
    t.is(kept.lackCountIn(segments), shelfOf().lackCountIn(segments), `step ${step}`);
  }
  for (const key of keys) await load(key);
  kept.lackCountIn(await cache.hashed());
  await load();
  t.is(kept.lackCountIn({ ...(await cache.hashed()), has: () => t.fail() }), 0);
  await cache.close();
});

test('hashed segments: their count of changes follows each segment and lease', async (t) => {
  await using folder = await tempFolder();
  const cache = await openSmallCache(folder.path);
  const [key, holder] = [keyOf(0), '@1' as JobId];
  await storeBytes(cache, key, bytesOf(0, 10));
  const lease = () => cache.lease(key, holder);
  const steps: (() => unknown)[] = [
    lease,
    () => cache.endLease(key, holder),
    lease,
    () => cache.releaseLease(holder),
    lease,
    () => cache.drop(key),
  ];
  for (const step of steps) {
    const before = await cache.hashed();
    await step();
    const after = await cache.hashed();
    t.is(after.has(hashSegmentKey(key), holder), step === lease);
    t.not(after.changeCount, before.changeCount);
  }
  await cache.close();
});
