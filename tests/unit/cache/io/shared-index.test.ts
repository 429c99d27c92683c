/** Threads that read through shared memory while the main thread changes it. */
import { once } from 'node:events';
import { readFile } from 'node:fs/promises';
import { Worker } from 'node:worker_threads';
import test from 'ava';
import { randomInt, SeededRandom } from '../../../../src/base/random.ts';
import { nativeCrc32c } from '../../../../src/cache/io/checksums/native-crc32c.ts';
import { hashSegmentKey } from '../../../../src/cache/index/key-hash.ts';
import { SharedRecords } from '../../../../src/cache/index/shared-records.ts';
import { SharedSegments } from '../../../../src/cache/index/shared-segments.ts';
import {
  bytesOf,
  eventually,
  loadBytes,
  openSmallCache,
  pathOf,
  sizeOf,
  storeBytes,
  versionedKey,
} from '../support/fixtures.ts';
import type { ReaderThreadData, ReaderThreadReport } from '../support/reader-thread.ts';
import { seedOf } from '../../../support/seed.ts';
import { tempFolder } from '../../../support/temp-folder.ts';

const FILE_COUNT = 12;
const THREAD_COUNT = 2;
const CHANGE_COUNT = 200;

test('shared index: threads see whole records and segments, of no version that was replaced', async (t) => {
  const random = new SeededRandom(seedOf(t));
  await using folder = await tempFolder();
  const cache = await openSmallCache(folder.path, { regionCount: 5 });
  const records = new SharedRecords(2 ** 20);
  const versions = new SharedArrayBuffer(4 * (1 + 2 * FILE_COUNT));
  const words = new Int32Array(versions);
  const threads = Array.from({ length: THREAD_COUNT }, () => {
    const segments = cache.readers.shareWithThread();
    const workerData: ReaderThreadData = {
      ...{ records: records.shared, segments, fileCount: FILE_COUNT, versions },
    };
    const worker = new Worker(new URL('../support/reader-thread.js', import.meta.url), {
      workerData,
    });
    return { worker, report: once(worker, 'message') as Promise<[ReaderThreadReport]> };
  });
  const change = async (file: number): Promise<void> => {
    const path = pathOf(file);
    const before = Atomics.load(words, 1 + 2 * file);
    const version = before + 1;
    Atomics.store(words, 2 + 2 * file, version);
    const sizeBytes = sizeOf(file, version);
    await storeBytes(cache, versionedKey(file, version), bytesOf(version, sizeBytes));
    records.forget(path);
    const cut = { segmentSizeBytes: 64 * 1024, segmented: true, replicaCount: 1 };
    const record = { path, sizeBytes, version: String(version), mtimeMs: 5, ...cut };
    records.put({ ...record, attributes: [['x-amz-meta-a', 'b'.repeat(randomInt(random, 2000))]] });
    Atomics.store(words, 1 + 2 * file, version);
    if (randomInt(random, 4) === 0) await cache.drop(versionedKey(file, before));
  };
  await Promise.all(threads.map(({ worker }) => once(worker, 'online')));
  for (let n = 0; n < CHANGE_COUNT; n++) await change(randomInt(random, FILE_COUNT));
  Atomics.store(words, 0, 1);
  for (const { report } of threads) {
    const [{ wrong, recordCount, segmentCount }] = await report;
    t.is(wrong, undefined);
    t.log(`${recordCount} records, ${segmentCount} segments`);
    t.true(segmentCount > 0);
  }
  t.true(cache.usage().evictedSegmentCount > 0, 'nothing was evicted');
  for (const { worker } of threads) await worker.terminate();
  await cache.close();
});

test('shared index: the bytes of an evicted segment stay until its thread closes it or ends', async (t) => {
  await using folder = await tempFolder();
  const segmentCache = await openSmallCache(folder.path, { regionCount: 4 });
  const shared = segmentCache.readers.shareWithThread();
  const cache = new SharedSegments({
    readLater: () => undefined,
    cache: shared,
    crc32c: nativeCrc32c,
    read: () => 0,
  });
  let file = 0;
  const fill = async (count: number): Promise<void> => {
    for (const end = file + count; file < end; file++)
      await storeBytes(segmentCache, versionedKey(file, 1), bytesOf(file, 60_000));
  };
  for (const letGo of ['close', 'end'] as const) {
    const kept = file;
    await fill(1);
    const held = cache.open(versionedKey(kept, 1));
    if (!held) throw new Error('it is not resident');
    const isKept = async (): Promise<boolean> => {
      const region = await readFile(held.path);
      const bytes = region.subarray(held.offset, held.offset + held.lengthBytes);
      return bytes.equals(bytesOf(kept, 60_000));
    };
    await fill(30);
    t.is(cache.open(versionedKey(kept, 1)), undefined, 'evicted');
    t.true(await isKept(), 'its region was used again');
    if (letGo === 'close') held.close();
    else segmentCache.readers.threadGone(shared);
    await eventually(async () => {
      await fill(4);
      return !(await isKept());
    });
  }
  await segmentCache.close();
});

test('shared index: while a step comes before each open, threads open nothing', async (t) => {
  await using folder = await tempFolder();
  const main = await openSmallCache(folder.path);
  const thread = new SharedSegments({
    readLater: () => undefined,
    cache: main.readers.shareWithThread(),
    crc32c: nativeCrc32c,
    read: () => 0,
  });
  const [kept, outdated] = [versionedKey(0, 1), versionedKey(1, 1)];
  for (const key of [kept, outdated]) await storeBytes(main, key, bytesOf(0, 100));
  const foundByThread = (): boolean[] =>
    [thread.open(kept), thread.locate(kept), thread.openWhole(hashSegmentKey(kept))].map((held) => {
      held?.close();
      return held !== undefined;
    });

  main.beforeOpen(async (key) => {
    if (key.path === outdated.path) await main.drop(key);
  });
  t.deepEqual(foundByThread(), [false, false, false]);
  t.false(thread.lacks(kept), 'so the thread asks the main thread');
  t.is(await loadBytes(main, outdated), undefined);
  t.deepEqual(await loadBytes(main, kept), bytesOf(0, 100));

  main.beforeOpen(undefined);
  t.deepEqual(foundByThread(), [true, true, true]);
  await main.close();
});
