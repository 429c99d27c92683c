/** One policy of admission and eviction, for a whole cache and under a quota. */
import { readdir, stat } from 'node:fs/promises';
import { join } from 'node:path';
import { setImmediate as pause } from 'node:timers/promises';
import test, { type ExecutionContext } from 'ava';
import { Ailments } from '../../../../src/base/ailments.ts';
import { jobId, type JobId } from '../../../../src/base/ids.ts';
import { silentLogger } from '../../../../src/base/logger.ts';
import type { Admission } from '../../../../src/cache/index/retention.ts';
import { hashSegmentKey } from '../../../../src/cache/index/key-hash.ts';
import { PROBE_INTERVAL_MS } from '../../../../src/cache/io/disk-watch.ts';
import { RuleBook } from '../../../../src/cluster/state/rule-book.ts';
import { EvictionLog } from '../../../../src/retention/eviction-log.ts';
import { retentionOf } from '../../../../src/retention/retention-keeper.ts';
import { RecordingLogger } from '../../peer/support/fakes.ts';
import { NO_USERS } from '../../../support/stand-ins/cache.ts';
import { ManualClock } from '../../../support/memory/manual-clock.ts';
import { bytesOf, checksumsOf, keyOf, openSmallCache } from '../support/fixtures.ts';
import { tempFolder } from '../../../support/temp-folder.ts';

const SIZE = 16 * 1024;
const BYTES = bytesOf(0, SIZE);
const SUMS = checksumsOf(BYTES);
const HOUR_MS = 3600_000;
/** In segments. */
const [ROOM, REGION] = [48, 4];
const keysOf = (name: string, count: number) =>
  Array.from({ length: count }, (_, at) => keyOf(0, `s3://b/${name}/${at}`));

async function open(
  t: ExecutionContext,
  limit: 'cache' | 'quota',
  users = NO_USERS,
  placeWaitMs = 0,
) {
  const [folder, clock] = [await tempFolder(), new ManualClock()];
  const capacityBytes = (limit === 'cache' ? ROOM + REGION : 8 * ROOM) * SIZE;
  const directories = [{ path: folder.path, capacityBytes }];
  const cache = await openSmallCache(folder.path, {
    users,
    clock,
    directories,
    regionSizeBytes: REGION * SIZE,
    placeWaitMs,
  });
  t.teardown(() => cache.close().then(() => folder[Symbol.asyncDispose]()));
  cache.figures.changeUsagePaths({ added: [], removed: [], mounts: ['s3://b'] });
  const rules = limit === 'quota' ? [{ path: 's3://b', quotaBytes: ROOM * SIZE }] : [];
  await cache.setRetention(retentionOf(new RuleBook(rules), 1));
  /** Resolves with the number of fetches. */
  const pass = async (name: string, count: number, admission: Admission, job?: JobId) => {
    let fetchCount = 0;
    for (const key of keysOf(name, count)) {
      clock.advance(20);
      if (cache.lacks(key)) {
        const reservation = await cache.reserve(key, SIZE, job, admission);
        await cache.write(reservation.extent, 0, BYTES);
        await reservation.commit(SUMS);
        fetchCount++;
      }
      if (job) cache.lease(key, job);
      else (await cache.open(key))!.close();
    }
    if (job) cache.releaseLease(job);
    return fetchCount;
  };
  return {
    ...{ cache, clock, folder, pass },
    load: (name: string, count = 16, job = name) => pass(name, count, 'wanted', jobId(job)),
    read: (name: string, count = 16) => pass(name, count, 'trial'),
    left: (...names: string[]) =>
      names.map((name) => keysOf(name, 99).filter((key) => !cache.lacks(key)).length),
  };
}

test('full cache: a narrowed pin protects neither what was read nor what others have loaded', async (t) => {
  const { cache, load, read, left } = await open(t, 'cache');
  const rule = { path: 's3://b/p', pinned: true };
  const others = { ids: [jobId('theirs')], afterChange: 0 };
  const pins = [{ path: rule.path, owner: 'a', bytes: 1, isNarrowed: true, others } as const];
  await cache.setRetention(retentionOf(new RuleBook([rule]), 1));
  await read('p/read', 8);
  for (const job of ['own', 'theirs']) await load(`p/${job}`, 8, job);
  t.deepEqual(
    cache.figures.ownSpaceByGroup(() => others.ids),
    [[rule.path, 8 * SIZE]],
  );
  await cache.setRetention(
    retentionOf(new RuleBook([rule]), 1, false, {
      pins,
      jobs: new Map(),
      rules: new Map([[rule.path, rule]]),
    }),
  );
  await load('large', ROOM - 8);
  t.deepEqual(left('p/own', 'p/theirs', 'p/read'), [8, 0, 0]);
});

for (const limit of ['cache', 'quota'] as const) {
  test(`full ${limit}: data in use outlasts unread loads, and a new load gets time`, async (t) => {
    const { load, read, left, clock } = await open(t, limit);
    for (const name of ['train', 'a', 'b']) await load(name);
    await read('train', 2);
    await load('c');
    t.deepEqual(left('train', 'a', 'b'), [16, 0, 16], 'a reader has begun with the oldest');
    await read('train');
    for (const name of ['d', 'e']) await load(name);
    clock.advance(2 * HOUR_MS);
    for (const name of ['f', 'g']) await load(name);
    t.deepEqual(left('train', 'd', 'e'), [16, 0, 0], 'later loads were never read');
    await load('h', 8);
    t.deepEqual(left('f', 'g', 'h'), [16, 16, 8], 'nothing was read since these loads');
  });

  for (const [by, expected] of Object.entries({
    path: { roots: ['s3://b/train'], jobs: [] },
    job: { roots: [], jobs: [jobId('train')] },
  })) {
    test(`full ${limit}: a load spares the files of its ${by}, as its plan says`, async (t) => {
      const { cache, load } = await open(t, limit, { ...NO_USERS, expectedBy: () => expected });
      await load('train', 32);
      await load('other', 24);
      const plan = cache.plan(expected);
      let plannedCount = 0;
      for (const key of keysOf('train', 32))
        plannedCount += Number((await plan.take(key, SIZE, false)) === 'stored');
      t.deepEqual([plannedCount, await load('train', 32, 'again')], [8, 8]);
      t.is(await load('train/new', 40), 40, 'they go if nothing else can');
    });
  }

  test(`full ${limit}: epochs hit, and another set takes over`, async (t) => {
    const { read } = await open(t, limit);
    for (const epoch of [1, 2, 3]) t.is((await read('train', 72)) <= 72 - 40, epoch > 1);
    for (let epoch = 0; epoch < 3; epoch++) await read('next');
    t.is(await read('next'), 0);
  });

  test(`full ${limit}: a small miss is declined, unless it is in order or frequent`, async (t) => {
    const { cache, read } = await open(t, limit);
    const declines = (index: number, offset: number) =>
      cache.declines(keyOf(index, 's3://b/big'), 24 * SIZE, { offset, length: 10 });
    t.false(declines(0, 100));
    await read('other', ROOM);
    t.deepEqual([declines(0, 0), declines(0, 10), declines(1, 0)], [true, false, false]);
    t.deepEqual(
      [900, 100, 100].map((at) => declines(2, at)),
      [true, true, false],
    );
  });
}

test('full cache: empty cache files give their space back, and are used again', async (t) => {
  const { cache, clock, folder, load, read, left } = await open(t, 'cache');
  const fileCount = async (): Promise<number> => {
    const files = await Promise.all(
      (await readdir(folder.path)).map((name) =>
        stat(join(folder.path, name)).catch(() => undefined),
      ),
    );
    return files.filter((file) => file?.size === REGION * SIZE).length;
  };
  await load('set', ROOM);
  for (const key of keysOf('set', ROOM).slice(1)) await cache.free(key);
  t.true((await fileCount()) >= 12);
  cache.disks.watch(new Ailments(silentLogger));
  clock.advance(PROBE_INTERVAL_MS);
  while ((await fileCount()) > 4) await pause();
  t.like([cache.usage(), await read('set', 1)], [{ capacityBytes: ROOM * SIZE }, 0]);
  await load('next', 40);
  t.deepEqual(left('set', 'next'), [1, 40]);
});

test('full cache: each eviction has its cause, in the totals, the log and for its segment', async (t) => {
  const { cache, clock, load, read, pass, left } = await open(t, 'cache');
  const logger = new RecordingLogger();
  const log = new EvictionLog({ evictions: cache.evictions, clock, logger });
  const causeOf = (name: string) => cache.evictions.of(hashSegmentKey(keysOf(name, 1)[0]!))?.cause;
  const causes = () =>
    cache.evictions.totals.flatMap((it) => (it.bytes > 0 ? `${it.cause} ${it.isLoaded}` : []));
  for (const name of ['a', 'b', 'c']) await load(name);
  await load('d', 8);
  await pass('e', 16, 'wanted');
  t.deepEqual([causeOf('a'), causeOf('b'), causeOf('c')], ['load', 'repair', undefined]);
  const goneCount = left('a', 'b').reduce((sum, count) => sum - count, 32);
  t.is(cache.usage().evictedSegmentCount, goneCount);
  log.close();
  t.deepEqual(
    logger.lines
      .map(({ message, fields }) => `${message}: ${Object.values(fields!).join(' ')}`)
      .sort(),
    [
      `loaded data evicted: s3://b/a load 8 ${8 * SIZE} s3://b/d/0`,
      `loaded data evicted: s3://b/a repair 8 ${8 * SIZE} s3://b/e/0`,
      `loaded data evicted: s3://b/b repair 8 ${8 * SIZE} s3://b/e/8`,
    ],
  );
  clock.advance(25 * HOUR_MS);
  await read('f');
  const rules = [
    { path: 's3://b/a', quotaBytes: 2 * SIZE },
    { path: 's3://b/f', ttlMs: 1 },
  ];
  await cache.setRetention(retentionOf(new RuleBook(rules), 1));
  await load('a', 1);
  t.is(causeOf('a'), undefined, 'it is back');
  await pass('a', 4, 'wanted');
  clock.advance(HOUR_MS);
  await cache.expire();
  for (const cause of ['read true', 'quota true', 'ttl false'])
    t.true(causes().includes(cause), cause);
});

for (const limit of ['cache', 'quota'] as const) {
  test(`full ${limit}: a load waits for the room of deleted files, but not for ever`, async (t) => {
    let awaitDeleted: () => Promise<void> | undefined = () => undefined;
    const users = { ...NO_USERS, awaitDeleted: () => awaitDeleted() };
    const { cache, clock, load, left } = await open(t, limit, users, 10_000);
    for (const name of ['other', 'more', 'deleted']) await load(name);
    const deleted = keysOf('deleted', 16);
    awaitDeleted = async () => {
      for (const key of deleted.splice(0, REGION)) await cache.retire(key);
    };
    await load('new', 12);
    t.deepEqual(left('other', 'more', 'new'), [16, 16, 12]);
    t.is(cache.usage().evictedSegmentCount, 0);
    awaitDeleted = () => {
      setImmediate(() => clock.advance(10_000));
      return new Promise(() => undefined);
    };
    await load('newer', 4);
    t.true(cache.usage().evictedSegmentCount > 0);
  });
}
