/** A cache that is opened with less room, or with cache files of another size. */
import { readdirSync, statSync } from 'node:fs';
import { join } from 'node:path';
import test, { type ExecutionContext } from 'ava';
import { Ailments } from '../../../../src/base/ailments.ts';
import { jobId } from '../../../../src/base/ids.ts';
import { silentLogger } from '../../../../src/base/logger.ts';
import { NO_RETENTION, RANK_MEDIUM, RANK_PINNED } from '../../../../src/cache/index/retention.ts';
import { ManualClock } from '../../../support/memory/manual-clock.ts';
import { sameBytes } from '../../../support/same-bytes.ts';
import { newFaultyDisk } from '../support/faulty-disk.ts';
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
import { tempFolder } from '../../../support/temp-folder.ts';

const SEGMENT_BYTES = REGION_BYTES / 4;
const JOB = jobId('job');
/** They fill 11 regions. The last 6 have a pinned and a leased segment each. */
const KEYS = Array.from({ length: 44 }, (_, at) =>
  keyOf(at, at < 20 ? 'other' : (['pinned', 'leased'][at % 4] ?? 'other')),
);

/** Sizes are in `REGION_BYTES`. */
async function open(
  path: string,
  regionCount: number,
  regionSize = 1,
  disk = newFaultyDisk(unsyncedDisk),
) {
  const [clock, ailments] = [new ManualClock(), new Ailments(silentLogger)];
  const regionSizeBytes = regionSize * REGION_BYTES;
  const cache = await openSmallCache(path, { regionCount, regionSizeBytes, disk, clock });
  cache.disks.watch(ailments);
  const sizes = (): number[] =>
    readdirSync(path)
      .filter((name) => name.endsWith('.dat'))
      .map((name) => statSync(join(path, name)).size / REGION_BYTES)
      .filter((size) => size > 0);
  const until = (condition: () => boolean): Promise<void> =>
    eventually(() => {
      clock.advance(1000);
      return condition();
    });
  return {
    cache,
    disk,
    until,
    ailments: () =>
      ailments
        .list()
        .map(({ kind, text }) => `${kind}: ${text}`)
        .join(),
    fits: () =>
      sizes().every((size) => size === regionSize) && sizes().length * regionSize <= regionCount,
    async shrinkUntil(condition: () => boolean): Promise<void> {
      await cache.setRetention({
        ...NO_RETENTION,
        groupsKey: 'pinned',
        groupPaths: ['pinned'],
        groupOf: (file) => (file === 'pinned' ? file : ''),
        policyOf: (group) => ({ rank: group ? RANK_PINNED : RANK_MEDIUM, quotas: [] }),
      });
      cache.disks.allowShrinking();
      await until(condition);
    },
    async expectProtected(t: ExecutionContext): Promise<void> {
      for (const key of KEYS.filter((each) => each.path !== 'other'))
        t.true(sameBytes(await loadBytes(cache, key), bytesOf(key.index, SEGMENT_BYTES)));
    },
    [Symbol.asyncDispose]: () => cache.close(),
  };
}

async function filledFolder() {
  const folder = await tempFolder();
  await using peer = await open(folder.path, 12);
  for (const key of KEYS)
    await storeBytes(
      peer.cache,
      key,
      bytesOf(key.index, SEGMENT_BYTES),
      key.path === 'leased' ? JOB : undefined,
    );
  return folder;
}

for (const regionSize of [1, 0.25, 2]) {
  test(`smaller cache: with cache files of size ${regionSize}, it evicts only what it may`, async (t) => {
    await using folder = await filledFolder();
    await using peer = await open(folder.path, 6, regionSize);
    t.is(peer.cache.usage().segmentCount, KEYS.length, 'it does not know the pins yet');
    await peer.shrinkUntil(() => peer.fits() && peer.cache.usage().segmentCount <= 20);
    if (regionSize === 1) t.is(peer.cache.usage().segmentCount, 20, 'no more than necessary');
    for (let at = 100; at < 130; at++)
      await storeBytes(peer.cache, keyOf(at), bytesOf(at, SEGMENT_BYTES));
    await peer.expectProtected(t);
    t.deepEqual([peer.fits(), peer.ailments()], [true, '']);
  });
}

for (const regionSize of [1, 0.25]) {
  test(`smaller cache: what does not fit stays and is reported, at size ${regionSize}`, async (t) => {
    await using folder = await filledFolder();
    await using peer = await open(folder.path, 3, regionSize);
    await peer.shrinkUntil(() => peer.ailments() !== '');
    t.regex(peer.ailments(), /^disk_oversize: .* keeps 256(\.0+)? ?KiB /);
    await peer.expectProtected(t);
    peer.cache.releaseLease(JOB);
    await peer.until(() => peer.fits() && peer.ailments() === '');
  });

  test(`smaller cache: it goes on after deaths in the middle, at size ${regionSize}`, async (t) => {
    await using folder = await filledFolder();
    let deathCount = 0;
    for (let isDone = false; !isDone; deathCount++) {
      await using peer = await open(folder.path, 5, regionSize);
      await peer.expectProtected(t);
      let leftCount = deathCount;
      peer.disk.fault = (operation, path) => {
        if (path.includes('region-') && ['write', 'truncate'].includes(operation)) leftCount--;
        return leftCount < 0 && operation !== 'close' ? 'EIO' : undefined;
      };
      await peer.shrinkUntil(() => leftCount < 0 || peer.fits());
      isDone = leftCount >= 0;
      if (isDone) await peer.expectProtected(t);
    }
    t.true(deathCount > 5);
  });
}

test('smaller cache: a disk that fails at the start loses nothing when it returns', async (t) => {
  await using folder = await filledFolder();
  {
    const disk = newFaultyDisk(unsyncedDisk);
    disk.fault = () => 'EIO';
    await using peer = await open(folder.path, 6, 1, disk);
    disk.fault = undefined;
    await peer.shrinkUntil(() => peer.ailments().includes('restart the peer'));
  }
  await using peer = await open(folder.path, 6);
  await peer.expectProtected(t);
});
