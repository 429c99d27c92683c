/** Peers with the default timeouts stand still again and again, as on a crowded host. */
import { setTimeout as delay } from 'node:timers/promises';
import test from 'ava';
import { expectLoaded } from './expect.ts';
import { currentView, waitForRoles } from './members.ts';
import { Stage } from './stage.ts';

const DEFAULT_TIMERS = {
  RINGLOAD_RAFT_TICK_MS: 100,
  RINGLOAD_LIVENESS_PING_INTERVAL_MS: 500,
  RINGLOAD_LIVENESS_LINK_TIMEOUT_MS: 2_500,
  RINGLOAD_LIVENESS_SUSPECT_AFTER_MS: 3_000,
  RINGLOAD_LIVENESS_DOWN_AFTER_MS: 30_000,
};
/** The first ones are a warning; each of the last ones is longer than any election timeout. */
const WARNINGS_MS = [700, 1_500];
const STALLS_MS = [2_200, 2_500, 2_500, 2_500];

test('busy host: a leader that stalls again and again leads a load to its end', async (t) => {
  await using stage = await Stage.open({ env: DEFAULT_TIMERS });
  await waitForRoles(stage, ['voter', 'voter', 'voter']);
  const stallLeader = async (stallsMs: readonly number[]): Promise<void> => {
    for (const stallMs of stallsMs) {
      const leader = await stage.cluster.waitForLeader();
      leader.pause();
      await delay(stallMs);
      leader.resume();
      await delay(300);
    }
  };
  await stallLeader(WARNINGS_MS);
  const { term } = await currentView(stage);
  const data = stage.addFiles({ count: 12 });
  const release = stage.holdReadsAfter(30);
  const load = await stage.load(data, { replicas: 2 });
  await stallLeader(STALLS_MS);
  release();
  await load.succeeds();
  t.is((await currentView(stage)).term, term, stage.cluster.logs());
  await expectLoaded(t, load);
});
