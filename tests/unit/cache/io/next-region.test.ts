/** Files of the region that is filled next, made while the one before it is being filled. */
import test from 'ava';
import { nodeDisk } from '../../../../src/cache/io/regions/disk.ts';
import { waitFor } from '../../../support/wait-for.ts';
import { bytesOf, keyOf, loadBytes, openSmallCache, storeBytes } from '../support/fixtures.ts';
import { sameBytes } from '../../../support/same-bytes.ts';
import { tempFolder } from '../../../support/temp-folder.ts';

const SEGMENT_BYTES = 64 * 1024;

/** A store whose preallocations are told, and fail as often as is said. */
async function stageOf(failures: { count: number }, regionCount = 4) {
  const folder = await tempFolder();
  const preallocated: string[] = [];
  const cache = await openSmallCache(folder.path, {
    regionCount,
    disk: {
      ...nodeDisk,
      preallocate: async (path, lengthBytes) => {
        preallocated.push(path.slice(-'00000.dat'.length));
        if (preallocated.length > 1 && failures.count-- > 0) throw new Error('no');
        return nodeDisk.preallocate(path, lengthBytes);
      },
    },
  });
  return {
    ...{ cache, preallocated },
    put: (index: number) => storeBytes(cache, keyOf(index), bytesOf(index, SEGMENT_BYTES)),
    [Symbol.asyncDispose]: async () => {
      await cache.close();
      await folder[Symbol.asyncDispose]();
    },
  };
}

test('next region: its files are made when half of the one before it is used', async (t) => {
  await using stage = await stageOf({ count: 0 });
  const { put, preallocated } = stage;
  await put(0);
  await put(1);
  t.deepEqual(preallocated, ['00000.dat']);
  await put(2);
  await waitFor(() => preallocated.length === 2, { what: 'the next one' });
  await put(3);
  await put(4);
  t.deepEqual(preallocated, ['00000.dat', '00001.dat']);
});

test('next region: what failed ahead is tried again when it is opened', async (t) => {
  await using stage = await stageOf({ count: 1 });
  const { put, cache, preallocated } = stage;
  for (let index = 0; index < 6; index++) await put(index);
  t.deepEqual(preallocated.slice(0, 3), ['00000.dat', '00001.dat', '00001.dat']);
  for (let index = 0; index < 6; index++) {
    t.true(sameBytes(await loadBytes(cache, keyOf(index)), bytesOf(index, SEGMENT_BYTES)));
  }
});

test('next region: none is made while the last one has to stay free', async (t) => {
  await using stage = await stageOf({ count: 0 }, 2);
  for (let index = 0; index < 4; index++) await stage.put(index);
  t.deepEqual(stage.preallocated, ['00000.dat']);
});

test('next region: large segments go to all disks before the first region is full', async (t) => {
  await using folder = await tempFolder();
  const [lengthBytes, regionSizeBytes] = [256 * 1024, 4 * 1024 * 1024];
  const directories = ['a', 'b', 'c'].map((name) => ({
    path: `${folder.path}/${name}`,
    capacityBytes: 3 * regionSizeBytes,
  }));
  const cache = await openSmallCache(folder.path, { directories, regionSizeBytes });
  const used = new Set<number>();
  const hasUsedAll = async (): Promise<boolean> => {
    const reservation = await cache.reserve(keyOf(0), lengthBytes);
    // Its space is free again, so no region fills up.
    reservation.abort();
    return used.add(reservation.extent.directoryIndex).size === directories.length;
  };
  await t.notThrowsAsync(waitFor(hasUsedAll, { what: 'a place on each disk' }));
  await cache.close();
});
