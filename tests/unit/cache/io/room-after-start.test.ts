/** After a start, a cache tells its room only once the snapshots have their leases again. */
import { setImmediate as pause } from 'node:timers/promises';
import test from 'ava';
import { jobId } from '../../../../src/base/ids.ts';
import type { FileSegmentCache } from '../../../../src/cache/io/file-segment-cache.ts';
import { bytesOf, keyOf, openSmallCache, REGION_BYTES, storeBytes } from '../support/fixtures.ts';
import { testFolder } from '../../../support/temp-folder.ts';

const SIZE = REGION_BYTES / 4;
const COUNT = 16;
const NEW = 's3://bucket/new';
const numbers = Array.from({ length: COUNT }, (_, at) => at);

const QUESTIONS: Record<string, (cache: FileSegmentCache) => Promise<unknown>> = {
  'the limit of a load': (cache) =>
    cache.room().limit(
      [NEW],
      () => false,
      () => true,
    ),
  'the part that fits': (cache) =>
    cache.room().largestParts([NEW], () => false, {
      steps: numbers.map((step) => [step, SIZE]),
      typicalBytes: SIZE,
      isUniform: true,
    }),
  'a plan': (cache) => {
    const plan = cache.plan();
    return numbers.reduce<Promise<unknown[]>>(
      async (taken, at) => [...(await taken), await plan.take(keyOf(at, NEW), SIZE, false)],
      Promise.resolve([]),
    );
  },
};

for (const [name, ask] of Object.entries(QUESTIONS)) {
  test(`room after a start: ${name} counts the leases that are still being taken`, async (t) => {
    const folder = await testFolder(t);
    const cache = await openSmallCache(folder.path, { regionCount: 7 });
    t.teardown(() => cache.close());
    for (const at of numbers) await storeBytes(cache, keyOf(at), bytesOf(at, SIZE));
    const withoutLeases = await ask(cache);

    const { promise: gate, resolve: goOn } = Promise.withResolvers<void>();
    cache.awaitProtection(async () => {
      await gate;
      for (const at of numbers) cache.lease(keyOf(at), jobId('snapshot'));
    });
    const asking = ask(cache);
    for (let turn = 0; turn < 200; turn++) await pause();
    goOn();
    const early = await asking;
    await pause();

    t.deepEqual(early, await ask(cache));
    t.notDeepEqual(early, withoutLeases);
  });
}
