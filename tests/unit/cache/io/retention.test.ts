/** Rules of retention in the file store: over a restart, and while segments are told of them. */
import { cpSync } from 'node:fs';
import { join } from 'node:path';
import { setTimeout as delay } from 'node:timers/promises';
import test from 'ava';
import { RingloadError } from '../../../../src/base/errors.ts';
import { jobId } from '../../../../src/base/ids.ts';
import { MessageCalls } from '../../../../src/transfer/io/store-thread/thread-calls.ts';
import type { LoadRequest } from '../../../../src/transfer/load-request.ts';
import {
  fillAtMain,
  handleSources,
  type MainSources,
} from '../../../../src/peer/ports/source-calls.ts';
import { retentionOf } from '../../../../src/retention/retention-keeper.ts';
import { RuleBook } from '../../../../src/cluster/state/rule-book.ts';
import { newFaultyDisk } from '../support/faulty-disk.ts';
import {
  bytesOf,
  checksumsOf,
  loadBytes,
  openSmallCache,
  storeBytes,
  type TestCache,
} from '../support/fixtures.ts';
import { ManualClock } from '../../../support/memory/manual-clock.ts';
import { sameBytes } from '../../../support/same-bytes.ts';
import { waitFor } from '../../../support/wait-for.ts';
import { tempFolder } from '../../../support/temp-folder.ts';

const SIZE = 16 * 1024;
const keyAt = (path: string) => ({ path, version: 'v1', segmentSizeBytes: SIZE, index: 0 });
const PINNED = retentionOf(new RuleBook([{ path: 's3://b/keep', pinned: true }]), 1);

test('file store: what is pinned outlives a restart, and nothing goes before rules are known', async (t) => {
  await using folder = await tempFolder();
  const before = await openSmallCache(folder.path);
  await before.setRetention(PINNED);
  for (let n = 0; n < 8; n += 1)
    await storeBytes(before, keyAt(`s3://b/keep/${n}`), bytesOf(n, SIZE));
  for (let n = 0; n < 40; n += 1)
    await storeBytes(before, keyAt(`s3://b/x/${n}`), bytesOf(n, SIZE));
  await before.close();
  const cache = await openSmallCache(folder.path, { awaitsRetention: true, placeWaitMs: 0 });
  const error = await t.throwsAsync(
    async () => {
      for (let n = 0; n < 60; n += 1)
        await storeBytes(cache, keyAt(`s3://b/y/${n}`), bytesOf(n, SIZE));
    },
    { instanceOf: RingloadError },
  );
  t.is(error.code, 'cache_full');
  t.is(cache.usage().evictedSegmentCount, 0);
  await cache.setRetention(PINNED);
  for (let n = 0; n < 150; n += 1)
    await storeBytes(cache, keyAt(`s3://b/z/${n}`), bytesOf(n, SIZE));
  for (let n = 0; n < 8; n += 1)
    t.true(sameBytes(await loadBytes(cache, keyAt(`s3://b/keep/${n}`)), bytesOf(n, SIZE)));
  t.is(cache.usage().pinnedBytes, 8 * SIZE);
  await cache.close();
});

test('file store: which data was loaded outlives a restart, and idle data gives way', async (t) => {
  await using folder = await tempFolder();
  const clock = new ManualClock();
  const open = () => openSmallCache(folder.path, { clock, idleMs: 60_000, placeWaitMs: 0 });
  const job = jobId('00000000-0000-4000-8000-00000000000a');
  const readThrough = async (cache: TestCache, root: string, count: number): Promise<void> => {
    for (let n = 0; n < count; n += 1) {
      const reservation = await cache.reserve(keyAt(`${root}/${n}`), SIZE, undefined, 'trial');
      await cache.write(reservation.extent, 0, bytesOf(n, SIZE));
      await reservation.commit(checksumsOf(bytesOf(n, SIZE)));
    }
  };
  const leftOf = async (cache: TestCache): Promise<string[]> => {
    const names = new Set<string>();
    for await (const { key } of cache.segments()) names.add(key.path.split('/')[0] ?? '');
    return [...names].sort();
  };
  const before = await open();
  await storeBytes(before, keyAt('copied/0'), bytesOf(0, SIZE));
  await readThrough(before, 'used', 1);
  before.lease(keyAt('used/0'), job);
  await readThrough(before, 'read', 30);
  await before.close();
  const cache = await open();
  cache.releaseLease(job);
  const sparing = async (): Promise<void> => {
    for (let n = 0; n < 60; n += 1) {
      const reservation = await cache.reserve(keyAt(`part/${n}`), SIZE, undefined, 'sparing');
      await cache.write(reservation.extent, 0, bytesOf(n, SIZE));
      await reservation.commit(checksumsOf(bytesOf(n, SIZE)));
    }
  };
  t.like(await t.throwsAsync(sparing), { code: 'cache_full' });
  t.deepEqual(await leftOf(cache), ['copied', 'part', 'used']);
  clock.advance(59_000);
  t.like(await t.throwsAsync(readThrough(cache, 'new', 5)), { code: 'cache_full' });
  await loadBytes(cache, keyAt('used/0'));
  clock.advance(5000);
  await readThrough(cache, 'new', 100);
  t.deepEqual(await leftOf(cache), ['new', 'used']);

  await using guestFolder = await tempFolder();
  const guest = await openSmallCache(guestFolder.path);
  const takeRead = guest.readers.distantReads().collect();
  await storeBytes(guest, keyAt('used/0'), bytesOf(0, SIZE));
  await loadBytes(guest, keyAt('used/0'));
  // The guest's one read holds for one idle time.
  for (const root of ['kept', 'gone']) {
    clock.advance(64_000);
    cache.readers.distantReads().count(takeRead(10));
    await readThrough(cache, root, 100);
    t.is((await leftOf(cache)).includes('used'), root === 'kept');
  }
  await guest.close();
  await cache.close();
});

test('file store: a fill that needs room waits until all segments know their rules', async (t) => {
  await using folder = await tempFolder();
  const cache = await openSmallCache(folder.path);
  for (let n = 0; n < 8; n += 1)
    await storeBytes(cache, keyAt(`s3://b/keep/${n}`), bytesOf(n, SIZE));
  for (let n = 0; n < 38; n += 1) await storeBytes(cache, keyAt(`s3://b/x/${n}`), bytesOf(n, SIZE));
  const fills = Array.from({ length: 60 }, (_, n) => n);
  // Neither waits for the other: the rule comes while room is being made.
  const setting = cache.setRetention(PINNED);
  await Promise.all(fills.map((n) => storeBytes(cache, keyAt(`s3://b/y/${n}`), bytesOf(n, SIZE))));
  await setting;
  for (let n = 0; n < 8; n += 1) t.truthy(await cache.lookup(keyAt(`s3://b/keep/${n}`)), `${n}`);
  await cache.close();
});

test('file store: a rule that comes while a region is emptied costs no room', async (t) => {
  await using folder = await tempFolder();
  const disk = newFaultyDisk();
  const cache = await openSmallCache(folder.path, { disk, placeWaitMs: 60_000 });
  const fill = (n: number, isLeased: boolean): Promise<void> =>
    storeBytes(cache, keyAt(`s3://b/x/${n}`), bytesOf(n, SIZE), isLeased ? jobId('j') : undefined);
  // Three regions are full, and half of each is leased.
  for (let n = 0; n < 48; n += 1) await fill(n, n % 2 === 0);
  t.is(cache.usage().leasedBytes, 24 * SIZE);

  // The next region is opened for the leased segments of the oldest one. Rules change meanwhile.
  const changes: Promise<void>[] = [];
  disk.fault = (operation) => {
    if (operation !== 'write' && operation !== 'datasync') return undefined;
    const rules = new RuleBook([{ path: `s3://b/keep-${changes.length}`, pinned: true }]);
    if (changes.length < 4) changes.push(cache.setRetention(retentionOf(rules, 1)));
    return undefined;
  };
  for (let n = 48; n < 68; n += 1) await fill(n, true);
  await Promise.all(changes);
  t.is(cache.usage().leasedBytes, 44 * SIZE);
  await cache.close();
});

test('file store: a kill while a region is emptied costs no room', async (t) => {
  await using folder = await tempFolder();
  const disk = newFaultyDisk();
  const fill = (cache: TestCache, n: number, isLeased = true): Promise<void> =>
    storeBytes(cache, keyAt(`s3://b/x/${n}`), bytesOf(n, SIZE), isLeased ? jobId('j') : undefined);
  const running = join(folder.path, 'running');
  const killed = await openSmallCache(running, { disk });
  // Three regions are full, and half of each is leased.
  for (let n = 0; n < 48; n += 1) await fill(killed, n, n % 2 === 0);

  // A copy of the files is what a kill leaves. One is made at each sync of the next fill.
  const leftFolders: string[] = [];
  disk.fault = (operation) => {
    if (operation !== 'datasync') return undefined;
    leftFolders.push(join(folder.path, `left-${leftFolders.length}`));
    cpSync(running, leftFolders.at(-1)!, { recursive: true });
    return undefined;
  };
  await fill(killed, 48);
  disk.fault = undefined;
  await killed.close();

  t.true(leftFolders.length > 1);
  for (const left of leftFolders) {
    const cache = await openSmallCache(left, { placeWaitMs: 60_000 });
    for (let n = 48; n < 68; n += 1) await fill(cache, n);
    t.is(cache.usage().leasedBytes, 44 * SIZE);
    await cache.close();
  }
});

test('file store: slow misses that fill the window do not wear away the stable part', async (t) => {
  await using folder = await tempFolder();
  const clock = new ManualClock();
  const options = { clock, regionCount: 17, idleMs: 3_600_000, placeWaitMs: 0 };
  const cache = await openSmallCache(folder.path, options);
  const bytes = bytesOf(0, 8 * SIZE);
  let missCount = 0;
  /** All have their places before the first one ends. A region takes two. */
  const miss = async (count: number): Promise<void> => {
    const reservations = [];
    while (reservations.length < count) {
      const key = { ...keyAt(`${missCount++}`), segmentSizeBytes: bytes.length };
      reservations.push(await cache.reserve(key, bytes.length, undefined, 'trial'));
    }
    for (const reservation of reservations) {
      await cache.write(reservation.extent, 0, bytes);
      await reservation.commit(checksumsOf(bytes));
    }
    clock.advance(100);
  };
  const countBelow = async (end: number): Promise<number> => {
    let count = 0;
    for await (const { key } of cache.segments()) if (Number(key.path) < end) count += 1;
    return count;
  };
  while (missCount < 40) await miss(1);
  t.is(await countBelow(28), 28);
  await miss(8);
  const leftCount = await countBelow(28);
  t.true(leftCount >= 22, `${leftCount}`);
  for (let round = 0; round < 6; round += 1) await miss(8);
  t.is(await countBelow(28), leftCount);

  clock.advance(options.idleMs / 16);
  for (let count = 0; count < 12; count += 1) await miss(1);
  const end = missCount;
  for (let count = 0; count < 12; count += 1) await miss(1);
  t.is(await countBelow(end), 28, 'the stable part gets its room back');
  await cache.close();
});

test('file store: a search by path finds all of it in regions that are used again, and passes over the rest', async (t) => {
  await using folder = await tempFolder();
  const cache = await openSmallCache(folder.path);
  const pathsOf = async (roots?: string[]): Promise<string[]> => {
    const paths: string[] = [];
    for await (const { key } of cache.segments(roots)) paths.push(key.path);
    return paths;
  };
  for (let n = 0; n < 150; n += 1) {
    const root = `s3://b/${Math.floor(n / 3) % 7}`;
    await storeBytes(cache, keyAt(`${root}/${n}`), bytesOf(n, SIZE));
    const below = (paths: string[]): string[] => paths.filter((path) => path.startsWith(root));
    t.deepEqual(below(await pathsOf([root])), below(await pathsOf()));
  }
  t.true(cache.usage().evictedSegmentCount > 0);
  t.deepEqual(await pathsOf(['s3://b/other']), []);
  t.deepEqual(await pathsOf(['s3://']), await pathsOf());
  await cache.setRetention(retentionOf(new RuleBook([{ path: 's3://b/0/149', pinned: true }]), 1));
  t.is(cache.usage().pinnedBytes, SIZE);
  await cache.close();
});

test('file store: no miss overwrites a segment that its reader has yet to open', async (t) => {
  await using folder = await tempFolder();
  const store = await openSmallCache(folder.path, { clock: new ManualClock(), regionCount: 17 });
  const bytes = bytesOf(0, 8 * SIZE);
  const [main, serving]: [MessageCalls, MessageCalls] = [
    new MessageCalls((message) => void busy.then(() => serving.receive(message))),
    new MessageCalls((message) => main.receive(message)),
  ];
  let busy = Promise.resolve();
  const keyOf = (name: string) => ({ ...keyAt(name), segmentSizeBytes: bytes.length });
  const fill = async ({ key, beforeCommit }: Pick<LoadRequest, 'key' | 'beforeCommit'>) => {
    const reservation = await store.reserve(key, bytes.length, undefined, 'trial');
    await store.write(reservation.extent, 0, bytes);
    beforeCommit?.(reservation);
    await reservation.commit(checksumsOf(bytes));
  };
  handleSources(main, {
    cache: store,
    loader: { load: fill },
    watch: {},
  } as unknown as MainSources);
  for (let count = 0; count < 40; count++) await fill({ key: keyOf(`early ${count}`) });

  const turn = Promise.withResolvers<void>();
  busy = turn.promise;
  const key = keyOf('awaited');
  const filled = fillAtMain(serving, { key, lengthBytes: bytes.length, fileSizeBytes: 0 });
  const isThere = async () => (await store.lookup(key)) !== undefined;
  await waitFor(isThere, { what: 'the fill' });
  // Twice the window.
  const later = (async () => {
    for (let count = 0; count < 8; count++) await fill({ key: keyOf(`late ${count}`) });
  })();
  await Promise.race([later, delay(200)]);
  t.true(await isThere());
  turn.resolve();
  await Promise.all([filled, later]);
  t.false(await isThere(), 'then it is a segment like any other');
  await store.close();
});
