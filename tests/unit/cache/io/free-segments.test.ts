import test from 'ava';
import { jobId } from '../../../../src/base/ids.ts';
import { SeededRandom } from '../../../../src/base/random.ts';
import type { SegmentCache } from '../../../../src/cache/segment-cache.ts';
import { seedOf } from '../../../support/seed.ts';
import { bytesOf, keyOf, openSmallCache, storeBytes } from '../support/fixtures.ts';
import { tempFolder } from '../../../support/temp-folder.ts';

const JOB = jobId('job');
const ROOTS = ['s3://b/0', 's3://b/1'];

async function pathsIn(cache: SegmentCache): Promise<string[]> {
  return (await Array.fromAsync(cache.segments(), ({ key }) => key.path)).sort();
}

test('free of all: it leaves what a free of each key leaves, also after a restart', async (t) => {
  await using one = await tempFolder();
  await using all = await tempFolder();
  const random = new SeededRandom(seedOf(t));
  const below = (count: number): number => Math.floor(random.next() * count);
  const open = () => Promise.all([openSmallCache(one.path), openSmallCache(all.path)]);
  let [byKey, byWalk] = await open();
  for (let round = 0; round < 4; round++) {
    const files = Array.from({ length: 300 }, (_, at) => ({
      key: keyOf(0, `s3://b/${below(3)}/${'é'.repeat(below(9))}${round}.${at}`),
      bytes: bytesOf(at, below(200)),
      job: below(5) === 0 ? JOB : undefined,
      isDropped: below(7) === 0,
    }));
    for (const cache of [byKey, byWalk]) {
      await Promise.all(files.map(({ key, bytes, job }) => storeBytes(cache, key, bytes, job)));
      await Promise.all(files.flatMap(({ key, isDropped }) => (isDropped ? cache.drop(key) : [])));
    }
    const spared = String(below(10));
    const isFreed = (path: string): boolean =>
      ROOTS.some((root) => path.startsWith(root)) && !path.endsWith(spared);
    const meant = (await Array.fromAsync(byKey.segments())).filter(({ key }) => isFreed(key.path));
    const expected = await Promise.all(
      meant.map(async ({ key, lengthBytes }) => [key.path, lengthBytes, await byKey.free(key)]),
    );
    const walked = (await Array.fromAsync(byWalk.freeAll(ROOTS, isFreed)))
      .flat()
      .filter(({ path, leases }) => isFreed(path) || !leases)
      .map(({ path, lengthBytes, leases }) => [path, lengthBytes, leases ? 'leased' : 'freed']);
    t.deepEqual(walked.map(String).sort(), expected.map(String).sort());
    t.is(byWalk.usage().usedBytes, byKey.usage().usedBytes);
    await Promise.all([byKey.close(), byWalk.close()]);
    [byKey, byWalk] = await open();
    t.deepEqual(await pathsIn(byWalk), await pathsIn(byKey));
  }
  await Promise.all([byKey.close(), byWalk.close()]);
});
