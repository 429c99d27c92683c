/** Cache directories on disks that other programs fill. */
import { readdirSync, statSync } from 'node:fs';
import { chmod, chown, mkdir, readdir, rm, symlink, writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import test from 'ava';
import { requires } from '../../../support/requires.ts';
import { ManualClock } from '../../../support/memory/manual-clock.ts';
import { jobId } from '../../../../src/base/ids.ts';
import { NO_RETENTION, RANK_MEDIUM, RANK_PINNED } from '../../../../src/cache/index/retention.ts';
import {
  makeOwnDirectory,
  ownDirectoryOf,
} from '../../../../src/cache/io/regions/own-directory.ts';
import { newFaultyDisk, type FaultyDisk } from '../support/faulty-disk.ts';
import {
  REGION_BYTES,
  bytesOf,
  eventually,
  keyOf,
  loadBytes,
  openSmallCache,
  storeBytes,
} from '../support/fixtures.ts';
import { unsyncedDisk } from '../support/unsynced-disk.ts';
import { sameBytes } from '../../../support/same-bytes.ts';
import { tempFolder } from '../../../support/temp-folder.ts';

const SEGMENT_BYTES = 64 * 1024;
const JOB = jobId('job');

/** A disk with room for so many more region files. */
function diskFor(regionCount: number): FaultyDisk & { regionCount: number } {
  const disk = Object.assign(newFaultyDisk(unsyncedDisk), { regionCount });
  const { preallocate } = disk;
  disk.freeBytes = () => Promise.resolve((disk.regionCount + 0.5) * REGION_BYTES);
  disk.preallocate = async (path, lengthBytes) => {
    const complaint = await preallocate(path, lengthBytes);
    disk.regionCount--;
    return complaint;
  };
  return disk;
}

test('disk room: a disk with too little room is told with both numbers, until it has room', async (t) => {
  await using folder = await tempFolder();
  const clock = new ManualClock();
  const disk = diskFor(3);
  const cache = await openSmallCache(folder.path, { disk, clock, regionCount: 9 });
  const shortage = () => cache.usage().directories[0]?.shortage;
  t.like(shortage(), { freeBytes: 3.5 * REGION_BYTES, neededBytes: 9.125 * REGION_BYTES });
  t.is(cache.usage().capacityBytes, 2 * REGION_BYTES);
  t.is(cache.figures.configuredBytes, 8 * REGION_BYTES);
  for (let index = 0; index < 8; index++) {
    await storeBytes(cache, keyOf(index), bytesOf(index, SEGMENT_BYTES), JOB);
  }
  const error = await t.throwsAsync(cache.reserve(keyOf(8), SEGMENT_BYTES, JOB));
  t.like(error, { code: 'cache_full', details: { directory: folder.path, ...shortage() } });
  t.regex(error.message, /the disk of .* is too full: .* free, .* needed/);
  disk.regionCount = 20;
  clock.advance(1000);
  await eventually(() => shortage() === undefined);
  t.is(cache.usage().capacityBytes, 8 * REGION_BYTES);
  for (let index = 8; index < 32; index++) {
    await storeBytes(cache, keyOf(index), bytesOf(index, SEGMENT_BYTES), JOB);
  }
  for (let index = 0; index < 32; index++) {
    t.true(sameBytes(await loadBytes(cache, keyOf(index)), bytesOf(index, SEGMENT_BYTES)));
  }
  await cache.close();
});

test('disk room: with room for a single region, that one is used again and again', async (t) => {
  await using folder = await tempFolder();
  const cache = await openSmallCache(folder.path, { disk: diskFor(1), clock: new ManualClock() });
  t.is(cache.usage().capacityBytes, REGION_BYTES);
  for (let index = 0; index < 10; index++) {
    await storeBytes(cache, keyOf(index), bytesOf(index, SEGMENT_BYTES));
    t.true(sameBytes(await loadBytes(cache, keyOf(index)), bytesOf(index, SEGMENT_BYTES)));
  }
  await cache.close();
});

test('disk room: memory is allocated ahead only where the cache could fill it', async (t) => {
  const storeIn = async (roomCount: number) => {
    await using folder = await tempFolder();
    const disk = Object.assign(diskFor(roomCount), { isMemory: () => true });
    const clock = new ManualClock();
    const cache = await openSmallCache(folder.path, { disk, clock, regionCount: 9 });
    for (let index = 0; index < 6; index++) {
      await storeBytes(cache, keyOf(index), bytesOf(index, SEGMENT_BYTES), JOB);
      t.true(sameBytes(await loadBytes(cache, keyOf(index)), bytesOf(index, SEGMENT_BYTES)));
    }
    // Another program takes all that is left.
    disk.regionCount = -0.5;
    disk.fault = (operation) => (operation === 'write' ? 'ENOSPC' : undefined);
    const store = () => storeBytes(cache, keyOf(6), bytesOf(6, SEGMENT_BYTES), JOB);
    await t.throwsAsync(store(), { code: 'cache_io' });
    await t.throwsAsync(store(), { code: 'cache_full' });
    disk.fault = undefined;
    await cache.close();
    return disk.counts.has('preallocate');
  };
  t.deepEqual([await storeIn(20), await storeIn(9)], [false, true]);
});

test('disk room: where blocks cannot be reserved, one refused write is enough to stop', async (t) => {
  await using folder = await tempFolder();
  const disk = diskFor(2);
  const { preallocate } = disk;
  disk.preallocate = async (path, lengthBytes) => {
    await preallocate(path, lengthBytes);
    return 'not supported';
  };
  const cache = await openSmallCache(folder.path, { disk, clock: new ManualClock() });
  await storeBytes(cache, keyOf(0), bytesOf(0, SEGMENT_BYTES), JOB);
  // Another program takes all that is left.
  disk.regionCount = -0.5;
  let writeCount = 0;
  disk.fault = (operation, path) => {
    if (operation !== 'write' || !path.endsWith('.dat')) return undefined;
    writeCount++;
    return 'ENOSPC';
  };
  const reservation = await cache.reserve(keyOf(1), SEGMENT_BYTES, JOB);
  await t.throwsAsync(cache.write(reservation.extent, 0, bytesOf(1, SEGMENT_BYTES)), {
    code: 'cache_io',
  });
  reservation.abort();
  for (const index of [1, 2, 3]) {
    const error = await t.throwsAsync(cache.reserve(keyOf(index), SEGMENT_BYTES, JOB));
    t.like(error, { code: 'cache_full', details: { freeBytes: 0 } });
  }
  t.is(writeCount, 1, 'no byte is read for a disk that has no room');
  await cache.close();
});

test('disk room: a disk that refuses writes although it has room is left alone for a while', async (t) => {
  await using folder = await tempFolder();
  const clock = new ManualClock();
  const disk = newFaultyDisk(unsyncedDisk);
  const cache = await openSmallCache(folder.path, { disk, clock });
  // So does a quota that is used up.
  disk.fault = (operation, path) =>
    operation === 'write' && path.endsWith('.idx') ? 'EDQUOT' : undefined;
  await storeBytes(cache, keyOf(0), bytesOf(0, 100)).catch(() => undefined);
  const codes: unknown[] = [];
  for (let count = 0; count < 40; count++) {
    const error = await t.throwsAsync(storeBytes(cache, keyOf(1), bytesOf(1, 100)));
    codes.push((error as { code?: unknown } | undefined)?.code);
  }
  t.is(codes.at(-1), 'cache_full', 'nothing is read for it any more');
  disk.fault = undefined;
  clock.advance(1000);
  await eventually(() => cache.usage().directories[0]?.shortage === undefined);
  await storeBytes(cache, keyOf(1), bytesOf(1, 100));
  await cache.close();
});

test('disk room: what a region file without records keeps of the disk is given back', async (t) => {
  await using folder = await tempFolder();
  // So ends a version that could not allocate the whole file.
  const path = join(folder.path, 'region-00003.dat');
  await writeFile(path, Buffer.alloc(REGION_BYTES / 2));
  const cache = await openSmallCache(folder.path);
  t.deepEqual(await readdir(folder.path), []);
  await cache.close();
});

test('disk room: nothing is stored while there is no room for records', async (t) => {
  await using folder = await tempFolder();
  const clock = new ManualClock();
  const disk = diskFor(10);
  const cache = await openSmallCache(folder.path, { disk, clock });
  await storeBytes(cache, keyOf(0), bytesOf(0, SEGMENT_BYTES));
  disk.regionCount = -0.5;
  disk.fault = (operation, path) =>
    operation === 'write' && path.endsWith('.idx') ? 'ENOSPC' : undefined;
  await t.throwsAsync(storeBytes(cache, keyOf(1), bytesOf(1, SEGMENT_BYTES)), {
    code: 'cache_io',
  });
  const error = await t.throwsAsync(cache.reserve(keyOf(1), SEGMENT_BYTES));
  t.like(error, { code: 'cache_full', details: { freeBytes: 0 } });
  t.true(sameBytes(await loadBytes(cache, keyOf(0)), bytesOf(0, SEGMENT_BYTES)));
  disk.regionCount = 10;
  disk.fault = undefined;
  clock.advance(1000);
  await eventually(() => cache.usage().directories[0]?.shortage === undefined);
  await storeBytes(cache, keyOf(1), bytesOf(1, SEGMENT_BYTES));
  await cache.close();
});

test('disk room: regions leave the room that is kept for the data directory', async (t) => {
  await using folder = await tempFolder();
  const directories = [
    { path: folder.path, capacityBytes: 9 * REGION_BYTES, keptFreeBytes: 2 * REGION_BYTES },
  ];
  const cache = await openSmallCache(folder.path, {
    disk: diskFor(5),
    clock: new ManualClock(),
    directories,
  });
  t.is(cache.usage().capacityBytes, 2 * REGION_BYTES);
  t.like(cache.usage().directories[0]?.shortage, { neededBytes: 11 * REGION_BYTES });
  await cache.close();
});

/** A guest's cache of 16 regions on a disk of 20.5, of which 4 stay free. All counts are of regions. */
function sharedDisk(path: string) {
  const clock = new ManualClock();
  const ownCount = (): number =>
    readdirSync(path).filter((name) => statSync(join(path, name)).size === REGION_BYTES).length;
  let checkCount = 0;
  const world = {
    othersCount: 0,
    hasAllLeases: true,
    ownCount,
    async open() {
      const freeBytes = (): Promise<number> => {
        checkCount++;
        return Promise.resolve((20.5 - world.othersCount - ownCount()) * REGION_BYTES);
      };
      const share = { bytes: () => Promise.resolve(4 * REGION_BYTES), isSizeOptional: true };
      const directories = [{ path, capacityBytes: 16 * REGION_BYTES, share }];
      const disk = { ...unsyncedDisk, freeBytes };
      const cache = await openSmallCache(path, { directories, disk, clock });
      await cache.setRetention({
        ...NO_RETENTION,
        groupsKey: 'pinned',
        groupPaths: ['pinned'],
        groupOf: (file) => (file === 'pinned' ? file : ''),
        policyOf: (group) => ({ rank: group ? RANK_PINNED : RANK_MEDIUM, quotas: [] }),
      });
      cache.disks.allowShrinking({ hasAllLeases: () => world.hasAllLeases });
      return cache;
    },
    /** Resolves when the cache has looked at the disk several times. */
    async fill(othersCount: number): Promise<void> {
      [world.othersCount, checkCount] = [othersCount, 0];
      await eventually(() => {
        clock.advance(1000);
        return checkCount > 5;
      });
    },
  };
  return world;
}

test('free share: the cache shrinks to what is pinned or leased, and grows again', async (t) => {
  await using folder = await tempFolder();
  const world = sharedDisk(folder.path);
  let cache = await world.open();
  const shortage = () => cache.usage().directories[0]?.shortage;
  // Three quarters of every region have to stay, and the free region has no file yet.
  const keys = Array.from({ length: 48 }, (_, at) => keyOf(at, at % 4 < 2 ? 'pinned' : 'other'));
  for (const key of keys) {
    const job = key.index % 4 === 2 ? JOB : undefined;
    await storeBytes(cache, key, bytesOf(key.index, SEGMENT_BYTES), job);
  }
  world.hasAllLeases = false;
  await world.fill(5);
  t.is(cache.usage().segmentCount, 48, 'any of them may be selected');
  world.hasAllLeases = true;
  await world.fill(5);
  t.deepEqual([world.ownCount(), cache.usage().segmentCount, shortage()], [11, 40, undefined]);
  await world.fill(9);
  t.is(world.ownCount(), 10);
  t.like(shortage(), { freeBytes: 1.5 * REGION_BYTES });
  await cache.close();

  cache = await world.open();
  t.is(cache.usage().capacityBytes, 9 * REGION_BYTES);
  await world.fill(3);
  t.is(shortage(), undefined);
  for (let at = 100; at < 130; at++) await storeBytes(cache, keyOf(at), bytesOf(at, SEGMENT_BYTES));
  t.is(world.ownCount(), 13);
  for (const key of keys.filter(({ index }) => index % 4 < 3))
    t.true(sameBytes(await loadBytes(cache, key), bytesOf(key.index, SEGMENT_BYTES)));
  await cache.close();
});

test('free share: an open segment stays readable, and then all room goes back', async (t) => {
  await using folder = await tempFolder();
  const world = sharedDisk(folder.path);
  const cache = await world.open();
  for (let at = 0; at < 10; at++) await storeBytes(cache, keyOf(at), bytesOf(at, SEGMENT_BYTES));
  const reader = await cache.open(keyOf(0));
  await world.fill(16.25);
  t.true(sameBytes(await loadBytes(cache, keyOf(0)), bytesOf(0, SEGMENT_BYTES)));
  reader?.close();
  await world.fill(16.25);
  t.is(world.ownCount(), 0);
  await t.throwsAsync(cache.reserve(keyOf(0), SEGMENT_BYTES), { code: 'cache_full' });
  await world.fill(0);
  await storeBytes(cache, keyOf(0), bytesOf(0, SEGMENT_BYTES));
  await cache.close();
});

test('scratch disk: a new cache gets a private directory, and an existing one stays', async (t) => {
  await using folder = await tempFolder();
  const { path } = folder;
  const own = join(path, `ringload-${process.geteuid!()}`);
  t.is(await ownDirectoryOf(path), path);
  await chmod(path, 0o1777);
  t.is(await ownDirectoryOf(path), own);
  await symlink('.', own);
  await t.throwsAsync(makeOwnDirectory(own), { message: /has to be a directory of the user/ });
  await rm(own);
  await makeOwnDirectory(own);
  t.deepEqual(
    [path, own].map((each) => statSync(each).mode & 0o7777),
    [0o1777, 0o700],
  );
  await chmod(path, 0o700);
  t.is(await ownDirectoryOf(path), own);
  await t.throwsAsync(makeOwnDirectory(path), { message: /restart the peer/ });
  await rm(own, { recursive: true });
  await chmod(path, 0o2770);
  await mkdir(join(path, 'lock'));
  await writeFile(join(path, 'region-00003.idx'), '');
  t.is(await ownDirectoryOf(path), path);
});

requires(process.geteuid!() === 0 ? undefined : 'root')(
  'a scratch disk: files of a third user keep the names of cache files',
  async (t) => {
    await using folder = await tempFolder();
    await writeFile(join(folder.path, 'region-00000.dat'), 'theirs');
    t.is(await ownDirectoryOf(folder.path), folder.path);
    await chown(join(folder.path, 'region-00000.dat'), 65534, 65534);
    t.is(await ownDirectoryOf(folder.path), join(folder.path, 'ringload-0'));
  },
);
