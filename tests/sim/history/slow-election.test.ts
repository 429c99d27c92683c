/** A reader of a snapshot directory outwaits an election, however long the settings make it. */
import test from 'ava';
import { LEASE_MS } from '../../../src/versions/leases/read-lease.ts';
import { SEED } from '../../support/seed.ts';
import { SimScene } from './sim-scene.ts';

/** An election timeout of 25 s. */
const ELECTION_TICKS = 250;

test(`snapshots: a slow election shows nobody unpublished bytes (seed ${SEED})`, async (t) => {
  const scene = new SimScene(SEED, { electionTicks: ELECTION_TICKS });
  await scene.formed();
  const story = async (): Promise<string> => {
    scene.store('slow/a', Buffer.from('published'));
    await scene.publish('slow', scene.peerCount);
    scene.store('slow/a', Buffer.from('unpublished'));
    await scene.sleep(LEASE_MS);
    const leader = await scene.leadingPeer();
    scene.strike('pause', leader);
    await scene.sleep(LEASE_MS);
    return String((await scene.read((leader + 1) % scene.peerCount, 'slow/a')).bytes);
  };
  let isOver = false;
  const read = story().finally(() => (isOver = true));
  t.true(await scene.until(() => isOver, 600_000, 'the read'));
  t.is(await read, 'published');
  for (const peer of scene.peers) peer.running?.life.end();
});
