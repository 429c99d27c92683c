/** Replaced versions go before live data does, also when no time has passed since their report. */
import test, { type ExecutionContext } from 'ava';
import { silentLogger } from '../../../src/base/logger.ts';
import { jobId } from '../../../src/base/ids.ts';
import { segmentKeysOf } from '../../../src/cache/segment-cache.ts';
import { RuleBook } from '../../../src/cluster/state/rule-book.ts';
import { retentionOf } from '../../../src/retention/retention-keeper.ts';
import {
  DeadVersions,
  type DeadVersionsOptions,
  type ReplacedReport,
} from '../../../src/retention/versions/dead-versions.ts';
import type { Verdict } from '../../../src/retention/versions/version-judge.ts';
import { bytesOf, openSmallCache, storeBytes } from '../cache/support/fixtures.ts';
import { NO_USERS } from '../../support/stand-ins/cache.ts';
import { ManualClock } from '../../support/memory/manual-clock.ts';
import { tempFolder } from '../../support/temp-folder.ts';

const SIZE = 64 * 1024;
/** Two of the cache's eight regions. */
const SEGMENT_COUNT = 8;

/** A cache with a file that nobody changes, and one that is loaded in version after version. */
async function openWorld(t: ExecutionContext, quotaBytes?: number) {
  const folder = await tempFolder();
  const cache = await openSmallCache(folder.path, {
    regionCount: 8,
    users: { ...NO_USERS, beforeEviction: () => dead.beforeEviction() },
  });
  t.teardown(() => cache.close().then(() => folder[Symbol.asyncDispose]()));
  if (quotaBytes)
    await cache.setRetention(retentionOf(new RuleBook([{ path: 's3://b', quotaBytes }]), 1));
  const clock = new ManualClock();
  const judge = { verdict: (): Verdict | Promise<Verdict> => 'dead' };
  let report: (replaced: ReplacedReport) => void = () => undefined;
  const dead: DeadVersions = new DeadVersions({
    calls: { versionsReplaced: { handle: (handler: typeof report) => (report = handler) } },
    judge: {
      verdictsOn: async (versions: readonly unknown[]) => {
        const verdict = await judge.verdict();
        return new Map(versions.map((version) => [version, verdict]));
      },
    },
    ...{ cache, clock, logger: silentLogger, isPinned: () => false },
    placement: () => ({ members: [], isReachable: () => true }),
  } as unknown as DeadVersionsOptions);
  t.teardown(() => void dead.close());
  const store = async (path: string, version: number): Promise<void> => {
    const file = { path, version: String(version), segmentSizeBytes: SIZE };
    for (let index = 0; index < SEGMENT_COUNT; index++)
      await storeBytes(cache, { ...file, index }, bytesOf(index, SIZE));
    report([{ ...file, version: String(version - 1), sizeBytes: SEGMENT_COUNT * SIZE }]);
  };
  await store('s3://b/other', 1);
  const load = (version: number) => store('s3://b/changing', version);
  const keysOf = (version: number) => [
    ...segmentKeysOf({
      path: 's3://b/changing',
      version: String(version),
      segmentSizeBytes: SIZE,
      sizeBytes: SEGMENT_COUNT * SIZE,
    }),
  ];
  return {
    cache,
    keysOf,
    clock,
    judge,
    dead,
    load,
    evictedCount: () => cache.usage().evictedSegmentCount,
  };
}

for (const [limit, quotaBytes] of [['cache'], ['quota', 3 * SEGMENT_COUNT * SIZE]] as const) {
  test(`dead versions: a full ${limit} drops them before it evicts`, async (t) => {
    const { load, evictedCount } = await openWorld(t, quotaBytes);
    for (let version = 1; version <= 6; version++) await load(version);
    t.is(evictedCount(), 0);
  });
}

test('dead versions: one that was still needed goes as soon as it is not', async (t) => {
  const { judge, dead, load, evictedCount } = await openWorld(t);
  judge.verdict = () => 'later';
  for (const version of [1, 2]) await load(version);
  await dead.beforeEviction();
  judge.verdict = () => 'dead';
  await load(3);
  t.is(evictedCount(), 0);
});

test('dead versions: verdicts that do not come hold up one eviction', async (t) => {
  const { clock, judge, load, evictedCount } = await openWorld(t);
  for (const version of [1, 2]) await load(version);
  judge.verdict = () => {
    clock.advance(60_000);
    return new Promise(() => undefined);
  };
  for (const version of [3, 4]) await load(version);
  t.true(evictedCount() > 0);
});

test('dead versions: they stay readable and count for no pin, and the oldest gives its room first', async (t) => {
  const { cache, keysOf, dead, load, evictedCount } = await openWorld(t);
  const pin = (path: string) =>
    cache.setRetention(retentionOf(new RuleBook([{ path, pinned: true }]), 1));
  const countOf = (version: number): number =>
    keysOf(version).filter((key) => !cache.lacks(key)).length;
  await pin('s3://b/changing');
  for (const version of [1, 2]) await load(version);
  await dead.beforeEviction();
  await pin('s3://b');
  const bytes = 2 * SEGMENT_COUNT * SIZE;
  t.like(cache.usage(), { usedBytes: bytes, pinnedBytes: bytes, segmentCount: 2 * SEGMENT_COUNT });
  t.is(countOf(1), SEGMENT_COUNT);

  await load(3);
  await dead.beforeEviction();
  await storeBytes(cache, keysOf(4)[0]!, bytesOf(0, SIZE));
  t.deepEqual([countOf(1), countOf(2), evictedCount()], [0, SEGMENT_COUNT, 0]);

  t.true(cache.lease(keysOf(2)[0]!, jobId('back')));
  t.like(cache.usage(), { usedBytes: bytes + 2 * SIZE, pinnedBytes: bytes + 2 * SIZE });
});
