import test from 'ava';

import { retentionSuite } from '../retention-suite.ts';
import { segmentCacheSuite } from '../segment-cache-suite.ts';
import { flipStoredByte } from '../support/damage.ts';
import { openSmallCache, REGION_BYTES } from '../support/fixtures.ts';
import { tempFolder } from '../../../support/temp-folder.ts';

segmentCacheSuite(test, 'file store', async () => {
  const folder = await tempFolder();
  const cache = await openSmallCache(folder.path);
  return {
    cache,
    corrupt: (key, position) => flipStoredByte({ cache, folder: folder.path, key, position }),
    [Symbol.asyncDispose]: async () => {
      await cache.close();
      await folder[Symbol.asyncDispose]();
    },
  };
});

retentionSuite(test, 'file store', async (clock) => {
  const folder = await tempFolder();
  const cache = await openSmallCache(folder.path, { clock, placeWaitMs: 0 });
  return {
    cache,
    [Symbol.asyncDispose]: async () => {
      await cache.close();
      await folder[Symbol.asyncDispose]();
    },
  };
});

test('file store: a cache may have more regions than a call has arguments', async (t) => {
  await using folder = await tempFolder();
  const regionCount = 200_000;
  const cache = await openSmallCache(folder.path, { regionCount });
  t.is(cache.figures.configuredBytes, (regionCount - 1) * REGION_BYTES, 'one region is kept free');
  await cache.close();
});
