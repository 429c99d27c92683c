/** What a small thing reads of the index and of its logs, beside few segments and beside ten times as many. */
import { rm } from 'node:fs/promises';
import { setImmediate as pause } from 'node:timers/promises';
import test, { type ExecutionContext } from 'ava';
import { jobId } from '../../../../src/base/ids.ts';
import { SegmentIndex } from '../../../../src/cache/index/segment-index.ts';
import { SCAN_SLICE_ENTRIES } from '../../../../src/cache/index/segment-table.ts';
import type { FileSegmentCache } from '../../../../src/cache/io/file-segment-cache.ts';
import { nodeDisk, type Disk } from '../../../../src/cache/io/regions/disk.ts';
import { RuleBook } from '../../../../src/cluster/state/rule-book.ts';
import { retentionOf } from '../../../../src/retention/retention-keeper.ts';
import { checksumsOf, keyOf, openSmallCache } from '../support/fixtures.ts';
import { tempFolder, testFolder } from '../../../support/temp-folder.ts';

const SIZE = 64;
const SUMS = checksumsOf(new Uint8Array(SIZE));
const [FEW, MANY] = ['s3://b/set/few', 's3://b/set/many'];
const JOB = jobId('few');

/** A new cache file is full of zeros, so no bytes are written. */
async function fill(cache: FileSegmentCache, root: string, count: number): Promise<void> {
  const commits: Promise<void>[] = [];
  for (let n = 0; n < count; n++)
    commits.push((await cache.reserve(keyOf(0, `${root}/${n}`), SIZE)).commit(SUMS));
  await Promise.all(commits);
}

async function costsBeside(t: ExecutionContext, otherCount: number): Promise<object> {
  const folder = await testFolder(t);
  let cost = { logBytes: 0, entries: 0 };
  const disk: Disk = {
    ...nodeDisk,
    open: async (path, options) => {
      const file = await nodeDisk.open(path, options);
      const read = file.read.bind(file);
      file.read = (target, position) => {
        cost.logBytes += target.length;
        return read(target, position);
      };
      return file;
    },
  };
  const options = {
    disk,
    directories: [{ path: folder.path, capacityBytes: 2 ** 22 }],
    regionSizeBytes: 2 ** 20,
  };
  const before = await openSmallCache(folder.path, options);
  await fill(before, FEW, 10);
  await fill(before, MANY, otherCount);
  await before.close();
  const cache = await openSmallCache(folder.path, options);
  const name = (...added: string[]): void =>
    cache.figures.changeUsagePaths({ added, removed: [], mounts: ['s3://b'] });
  const usage = () => cache.figures.cachedBytes((lease) => lease === JOB);
  const rule = (more: object) =>
    cache.setRetention(retentionOf(new RuleBook([{ path: FEW, ...more }]), 1));
  name();
  t.like(await usage(), [{ path: 's3://b/set', bytes: (otherCount + 10) * SIZE }]);

  const { segments } = cache.readers.shareWithThread();
  const leaseSetOf = Reflect.get(SegmentIndex.prototype, 'leaseSetOf');
  t.teardown(() => void (SegmentIndex.prototype.leaseSetOf = leaseSetOf));
  SegmentIndex.prototype.leaseSetOf = function (id) {
    if (this.shared === segments) cost.entries++;
    return leaseSetOf.call(this, id);
  };
  const steps: Record<string, () => Promise<void>> = {
    search: async () => {
      const paths = [];
      for await (const { key } of cache.segments([`${FEW}/3`, `${MANY}/absent`]))
        paths.push(key.path);
      t.true(paths.includes(`${FEW}/3`));
    },
    pin: async () => {
      await rule({ pinned: true });
      t.is(cache.usage().pinnedBytes, 10 * SIZE);
    },
    load: async () => {
      const demand = { steps: [], typicalBytes: SIZE, isUniform: true };
      await cache.room().trim([FEW], (path) => path.startsWith(FEW), demand, 1);
      cache.lease(keyOf(0, `${FEW}/3`), JOB);
      t.like(await cache.inventory(JOB), { segmentCount: 1, bytes: SIZE });
    },
    usage: async () => {
      name(FEW);
      t.deepEqual(
        (await usage()).sort((a, b) => a.bytes - b.bytes),
        [
          { path: FEW, bytes: 10 * SIZE, snapshotBytes: SIZE },
          { path: 's3://b/set', bytes: otherCount * SIZE, snapshotBytes: 0 },
        ],
      );
    },
    expiry: async () => {
      cache.releaseLease(JOB);
      await rule({ ttlMs: 3_600_000, quotaBytes: 10 * SIZE });
      t.is(await cache.expire(), 0);
    },
    quota: async () => {
      await t.throwsAsync(cache.reserve(keyOf(0, `${FEW}/miss`), SIZE, undefined, 'trial'), {
        code: 'cache_full',
      });
      await fill(cache, `${FEW}/new`, 1);
      t.is(cache.usage().evictedSegmentCount, 1);
    },
  };
  const costs: Record<string, typeof cost> = {};
  for (const [step, run] of Object.entries(steps)) {
    cost = { logBytes: 0, entries: 0 };
    await run();
    costs[step] = { ...cost };
  }
  await cache.close();
  t.true(costs['pin']!.logBytes > 0 && costs['pin']!.entries > 0);
  return costs;
}

test('file store: small things cost the same beside ten times as many segments', async (t) => {
  t.deepEqual(await costsBeside(t, 3000), await costsBeside(t, 300));
});

test('file store: an emptied cache file and a lost directory leave the index in slices', async (t) => {
  await using folder = await tempFolder();
  const count = SCAN_SLICE_ENTRIES + 1024;
  const regionSizeBytes = count * SIZE;
  const directories = [{ path: folder.path, capacityBytes: 3 * regionSizeBytes }];
  const cache = await openSmallCache(folder.path, {
    directories,
    regionSizeBytes,
    placeWaitMs: 60_000,
  });
  await fill(cache, MANY, 2 * count);
  /** Resolves in the first turn of the event loop in which segments have gone. */
  const goneAtOnce = async (): Promise<number> => {
    const before = cache.usage().segmentCount;
    while (cache.usage().segmentCount === before) await pause();
    return before - cache.usage().segmentCount;
  };
  const last = keyOf(0, `${MANY}/${count - 1}`);
  const filling = fill(cache, FEW, 1);
  t.true((await goneAtOnce()) <= SCAN_SLICE_ENTRIES);
  t.true(cache.lease(last, JOB));
  await filling;
  t.is(cache.usage().segmentCount, count + 2);

  await rm(folder.path, { recursive: true });
  const confirming = cache.confirmFiles();
  t.true((await goneAtOnce()) <= SCAN_SLICE_ENTRIES);
  t.true(cache.lacks(keyOf(0, `${FEW}/0`)));
  await confirming;
  t.is(cache.usage().segmentCount, 0);
  await cache.close();
});
