/** `cluster plan-restart`, on real peers with a snapshot. */
import test from 'ava';
import { inCampaign } from '../../support/campaign.ts';
import type { Peer } from '../../support/peer-process.ts';
import { TIMERS } from '../../support/timers.ts';
import { cli, somePeer } from './commands.ts';
import { expectBytesFromCache } from './expect.ts';
import { SEGMENT_BYTES, Stage } from './stage.ts';
import { put, segmentCount } from './versions.ts';

async function published(peers: number, replicas = '2') {
  const stage = await Stage.open({ peers });
  const files = put(stage, 'set', 30, SEGMENT_BYTES);
  await cli(stage, 'load', files.path, '--snapshot', '--replicas', replicas);
  return { stage, files };
}

const addressOf = ({ restUrl }: Peer): string => new URL(restUrl).host;

const comesTo = (stage: Stage, peer: Peer, state: string) =>
  stage.cluster.waitFor(async () => {
    const { members, stale } = await somePeer(stage).api.cluster();
    return !stale && members.find(({ address }) => address === addressOf(peer))?.state === state;
  }, `a member that is ${state}`);

inCampaign(
  'planned restarts: a rolling restart copies nothing, also with a load in between',
  async (t) => {
    const { stage: opened, files } = await published(3);
    await using stage = opened;
    const { cluster } = stage;
    const { epoch } = await somePeer(stage).api.cluster();
    t.is((await cli(stage, 'cluster', 'plan-restart')).exitCode, 0);
    for (const [at, peer] of cluster.peers.entries()) {
      await peer.stop();
      const keptCount = await segmentCount(stage);
      await comesTo(stage, peer, 'suspect');
      if (at === 0) {
        await cli(stage, 'load', files.path, '--snapshot', '-d');
        await new Promise((resolve) =>
          setTimeout(resolve, TIMERS.steady.RINGLOAD_LIVENESS_DOWN_AFTER_MS),
        );
        t.regex((await cli(stage, 'job', 'status', files.path)).stdout, /planned restart/);
      }
      t.regex((await cli(stage, 'cluster', 'status')).stdout, /is away for a planned restart/);
      await expectBytesFromCache(t, stage, files.keys);
      t.is(await segmentCount(stage), keptCount);
      await peer.start();
      await peer.waitReady();
      await comesTo(stage, peer, 'up');
      if (at === 0) t.is((await cli(stage, 'load', files.path, '--snapshot')).exitCode, 0);
    }
    const view = await somePeer(stage).api.cluster();
    t.is(view.epoch, epoch);
    t.false(view.members.some((member) => 'restartUntilMs' in member));
    t.is(await segmentCount(stage), 2 * files.keys.length);
    t.notRegex(cluster.peers.map((peer) => peer.logs()).join(), /last copies/);
  },
);

test('planned restarts: none is planned if a snapshot has its only copy on the host, or for too long', async (t) => {
  const { stage: opened } = await published(2, '1');
  await using stage = opened;
  const plan = (...args: string[]) => cli(stage, 'cluster', 'plan-restart', ...args);
  t.regex((await plan()).stderr, /snapshot 1-\w+ of s3:\S+ cannot be read without 127/);
  t.regex((await plan('--within', '5h')).stderr, /5h.*at most 4h/);
  t.regex((await plan('--within', '5')).stderr, /needs a unit/);
  t.like(await plan('--if-possible', '--json'), { exitCode: 0 });
  t.false((await somePeer(stage).api.cluster()).members.some((it) => 'restartUntilMs' in it));
});
