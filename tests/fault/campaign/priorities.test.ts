/** Loads of different priorities on real peers: which runs, and which gets the bandwidth. */
import test from 'ava';
import { KIB, MIB } from '../../../src/base/units.ts';
import { expectFewFetches, expectLoaded, replacedCountOf } from '../expect.ts';
import { SEGMENT_BYTES, Stage } from '../stage.ts';

test.serial(
  'priorities: a load gives way, also under the next leader, and reads nothing twice',
  async (t) => {
    await using stage = await Stage.open({ env: { RINGLOAD_LOAD_MAX_RUNNING_JOBS: 1 } });
    const { cluster } = stage;
    const leader = await cluster.waitForLeader();
    const releaseLow = stage.holdReadsAfter(16);
    const low = await stage.load(stage.addFiles({ count: 16 }), { priority: 'low' });
    await low.isUnderWay();
    const releaseHigh = stage.holdReadsAfter(0);
    const high = await stage.load(stage.addFiles({ count: 1 }), { priority: 'high' });
    const expectTurns = async (): Promise<void> => {
      await high.reaches(({ state }) => state === 'RUNNING', 'a place');
      for (const { api } of cluster.peers) {
        t.like(await api.job(low.id), { state: 'WAITING', queuePlace: 1 });
        t.regex(await api.metrics(), /load_jobs\{state="WAITING"\} [12]\n/);
      }
    };
    await expectTurns();
    const next = cluster.peers.find((peer) => peer !== leader) ?? leader;
    await leader.api.transferLeadership((await next.api.self()).id);
    await cluster.waitForLeader({ other: leader });
    await expectTurns();
    releaseLow();
    releaseHigh();
    await high.succeeds();
    await low.succeeds();
    expectFewFetches(t, low, { repeatedMaxCount: await replacedCountOf(stage) });
    const { pass, counters } = await expectLoaded(t, low);
    t.deepEqual([pass, counters.skippedFiles, counters.ufsBytes], [1, 0, counters.listedBytes]);
  },
);

test.serial('priorities: a small urgent load passes one that uses up the bandwidth', async (t) => {
  await using stage = await Stage.open({
    peers: 1,
    env: { RINGLOAD_UFS_BANDWIDTH_BPS: 256 * KIB, RINGLOAD_LOAD_CONCURRENCY: 16 },
  });
  const low = await stage.load(stage.addFiles({ count: 64 }), { priority: 'low' });
  await low.reaches(({ bottleneck }) => bottleneck === 'setting', 'the limit as its bottleneck');
  const few = stage.addFiles({ count: 4, sizeBytes: 16 * KIB });
  const high = await stage.load(few, { priority: 'high' });
  const before = stage.origin.getsBelow('').length;
  await high.succeeds();
  const since = stage.origin.getsBelow('').slice(before);
  const last = since.findLastIndex(({ key }) => key.startsWith(few.prefix));
  const passed = since.slice(0, last + 1).filter(({ key }) => key.startsWith(low.files.prefix));
  // In the order of arrival, the many MiB that the owner has begun would come first.
  t.true(passed.length * SEGMENT_BYTES < 2 * MIB, `behind ${passed.length} segments`);
  t.is((await low.status()).state, 'RUNNING');
});
