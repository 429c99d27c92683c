import { readdir, rm, stat, truncate } from 'node:fs/promises';
import { join } from 'node:path';
import test, { type ExecutionContext } from 'ava';
import { Ailments } from '../../../../src/base/ailments.ts';
import { toRingloadError } from '../../../../src/base/errors.ts';
import { jobId } from '../../../../src/base/ids.ts';
import { silentLogger } from '../../../../src/base/logger.ts';
import { isDiskFull } from '../../../../src/base/model/reports/disk-shortage.ts';
import { PROBE_INTERVAL_MS } from '../../../../src/cache/io/disk-watch.ts';
import { ManualClock } from '../../../support/memory/manual-clock.ts';
import { sameBytes } from '../../../support/same-bytes.ts';
import { newFaultyDisk } from '../support/faulty-disk.ts';
import {
  bytesOf,
  eventually,
  keyOf,
  loadBytes,
  openSmallCache,
  storeBytes,
} from '../support/fixtures.ts';
import { unsyncedDisk } from '../support/unsynced-disk.ts';
import { tempFolder } from '../../../support/temp-folder.ts';

const BLOCK = 64 * 1024;
const JOB = jobId('job');
const ALL = [0, 1, 2, 3, 4, 5, 6, 7];
const key = (file: number) => keyOf(0, `s3://bucket/${file}`);

/** A cache that starts with two full regions. */
async function open(t: ExecutionContext, codeAtStart?: string) {
  const folder = await tempFolder();
  const [disk, clock, ailments] = [
    newFaultyDisk(unsyncedDisk),
    new ManualClock(),
    new Ailments(silentLogger),
  ];
  disk.devicesOf = async () => [2, 1];
  disk.stat = (path) => stat(path);
  const first = await openSmallCache(folder.path, { disk });
  for (const file of ALL) await storeBytes(first, key(file), bytesOf(file, BLOCK), JOB);
  await first.close();
  disk.fault = (operation) => (operation === 'read' ? codeAtStart : undefined);
  const cache = await openSmallCache(folder.path, { disk, clock });
  cache.disks.watch(ailments);
  t.teardown(() => cache.close().then(() => folder[Symbol.asyncDispose]()));
  const kinds = () =>
    ailments
      .list()
      .map(({ kind }) => kind)
      .join();
  const until = (holds: () => boolean) =>
    eventually(() => {
      if (!holds()) clock.advance(PROBE_INTERVAL_MS);
      return holds();
    });
  const strike = (code: string | undefined): Promise<void> => {
    disk.fault = () => code;
    return until(() => (kinds() === '') === (code === undefined));
  };
  const served = async (): Promise<number[]> => {
    const found = await Promise.all(ALL.map((file) => loadBytes(cache, key(file))));
    return ALL.filter((file) => found[file] && sameBytes(found[file], bytesOf(file, BLOCK)));
  };
  return { path: folder.path, disk, clock, cache, kinds, until, strike, served };
}

for (const [code, kind] of [
  ['EIO', 'disk_failed'],
  ['EHUNG', 'disk_hangs'],
] as const) {
  test(`disks: an idle disk with ${code} refuses as a full one, and returns with its segments`, async (t) => {
    const { cache, kinds, strike, served } = await open(t);
    const counts: number[] = [];
    cache.disks.onChange(() => counts.push(cache.usage().segmentCount));
    await strike(code);
    t.is(kinds(), kind);
    t.true(isDiskFull(toRingloadError(await t.throwsAsync(cache.reserve(key(9), 1)))));
    await strike(undefined);
    t.deepEqual(await served(), ALL);
    t.deepEqual(counts, [0, 8]);
    t.like(cache.usage(), { corruptSegmentCount: 0, leasedBytes: 0 });
    for (let file = 10; file < 40; file++) await storeBytes(cache, key(file), bytesOf(file, BLOCK));
  });
}

test('disks: a disk that hangs at the start loses nothing', async (t) => {
  const { kinds, strike, served } = await open(t, 'EHUNG');
  t.is(kinds(), 'disk_hangs');
  await strike(undefined);
  t.deepEqual(await served(), ALL);
});

test('disks: what was dropped or freed meanwhile stays away, unless a snapshot leases it', async (t) => {
  const { cache, strike, served } = await open(t);
  cache.awaitProtection(async () =>
    [0, 2, 4].map((file) => cache.lease(key(file), jobId('snapshot'))),
  );
  await strike('EHUNG');
  await cache.drop(key(0));
  for (const file of [1, 2]) await cache.free(key(file));
  for await (const _ of cache.segments([''], (path) => /[34]$/.test(path))) t.fail();
  for await (const _ of cache.freeAll([''], (path) => /[45]$/.test(path))) t.fail();
  await strike(undefined);
  t.deepEqual(await served(), [2, 4, 6, 7]);
  await strike('EHUNG');
  await strike(undefined);
  t.deepEqual(await served(), [2, 4, 6, 7], 'the drops are on the disk');
});

test('disks: a disk that takes writes stays out while its reads fail', async (t) => {
  const { cache, disk, kinds, until, strike } = await open(t);
  disk.fault = (operation, path) =>
    operation === 'read' && path.endsWith('.dat') ? 'EIO' : undefined;
  for (const file of ALL) await loadBytes(cache, key(file)).catch(() => undefined);
  disk.counts.clear();
  await until(() => kinds() === '' || (disk.counts.get('prepare') ?? 0) > 3);
  t.is(kinds(), 'disk_failed');
  await strike(undefined);
});

test('disks: the file system beneath an unmounted disk is not filled', async (t) => {
  const { path, disk, kinds, until } = await open(t);
  disk.devicesOf = async () => [1, 1];
  await rm(path, { recursive: true });
  await until(() => kinds() === 'disk_failed');
  await t.throwsAsync(readdir(path), { code: 'ENOENT' });
  disk.devicesOf = async () => [3, 1];
  await t.notThrowsAsync(until(() => kinds() === ''));
});

test('disks: a deleted cache file counts for no inventory, and the others stay', async (t) => {
  const { path, cache, kinds, until, served } = await open(t);
  t.deepEqual(await served(), ALL);
  await rm(join(path, 'region-00000.dat'));
  t.not((await cache.inventory(JOB)).segmentCount, 8);
  await storeBytes(cache, key(0), bytesOf(0, BLOCK));
  t.deepEqual(await served(), [0, 4, 5, 6, 7]);
  t.is(kinds(), 'disk_emptied');
  await until(() => kinds() === '');
});

for (const name of ['region-00000.dat', 'region-00000.idx'])
  test(`disks: nothing counts as cached in a truncated ${name}`, async (t) => {
    const { path, cache, kinds, until, served } = await open(t);
    t.is((await cache.inventory(JOB)).segmentCount, 8);
    await truncate(join(path, name));
    await cache.confirmFiles();
    t.is(kinds(), 'disk_emptied');
    await until(() => kinds() === '');
    t.is(cache.usage().segmentCount, 4);
    t.deepEqual(await served(), [4, 5, 6, 7]);
  });

test('disks: another file system with the same names is read anew', async (t) => {
  const { cache, disk, kinds, until, served } = await open(t);
  disk.stat = async (path) => ({ size: (await stat(path)).size, dev: -1 });
  await cache.confirmFiles();
  t.is(kinds(), 'disk_emptied');
  await until(() => kinds() === '');
  t.deepEqual(await served(), ALL);
});

test('disks: after a wipe nothing is written into the deleted files', async (t) => {
  const { path, cache, served } = await open(t);
  await served();
  for (const name of await readdir(path)) await rm(join(path, name));
  await cache.confirmFiles();
  t.deepEqual(await served(), []);
  await storeBytes(cache, key(1), bytesOf(1, BLOCK));
  await cache.close();
  const again = await openSmallCache(path);
  t.true(sameBytes(await loadBytes(again, key(1)), bytesOf(1, BLOCK)));
  await again.close();
});
