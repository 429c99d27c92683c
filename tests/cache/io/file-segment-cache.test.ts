import test from 'ava';

import { retentionSuite } from '../retention-suite.ts';
import { segmentCacheSuite } from '../segment-cache-suite.ts';
import { flipStoredByte } from '../support/damage.ts';
import { openSmallCache, temporaryFolder } from '../support/fixtures.ts';

segmentCacheSuite(test, 'file store', async () => {
  const folder = await temporaryFolder();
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
  const folder = await temporaryFolder();
  const cache = await openSmallCache(folder.path, { clock, placeWaitMs: 0 });
  return {
    cache,
    [Symbol.asyncDispose]: async () => {
      await cache.close();
      await folder[Symbol.asyncDispose]();
    },
  };
});
