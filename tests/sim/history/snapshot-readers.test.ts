/** What a peer serves of a snapshot directory while it does not know the newest state. */
import test from 'ava';
import { LEASE_MS } from '../../../src/versions/leases/read-lease.ts';
import { SEED } from '../../support/seed.ts';
import { SimScene } from './sim-scene.ts';

/** An election timeout of 25 s. */
const ELECTION_TICKS = 250;

async function play<T>(scene: SimScene, story: () => Promise<T>): Promise<T | 'no end'> {
  let isOver = false;
  const result = story().finally(() => (isOver = true));
  const hasEnded = await scene.until(() => isOver, 600_000, 'the story');
  for (const peer of scene.peers) peer.running?.life.end();
  return hasEnded ? result : 'no end';
}

test.serial(
  `snapshots: a slow election shows nobody unpublished bytes (seed ${SEED})`,
  async (t) => {
    const scene = new SimScene(SEED, { isReadOnly: true, electionTicks: ELECTION_TICKS });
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
    t.is(await play(scene, story), 'published');
  },
);

test.serial(
  `snapshots: a peer that has missed a removal takes no file for absent (seed ${SEED})`,
  async (t) => {
    const scene = new SimScene(SEED, { isReadOnly: true });
    await scene.formed();
    const keys = Array.from({ length: 12 }, (_, at) => `set/f${at}`);
    const publish = async (text: string): Promise<void> => {
      for (const key of keys) scene.store(key, Buffer.from(text));
      await scene.publish('set', 2);
    };
    const story = async (): Promise<string[]> => {
      await publish('first');
      const peer = ((await scene.leadingPeer()) + 1) % scene.peerCount;
      const mend = scene.strike('cut', peer);
      await scene.sleep(10_000);
      for (let count = 0; count < 5; count++) await publish(`later ${count}`);
      // The other members are heard again before the leader is.
      const leader = scene.peers[await scene.leadingPeer()]!;
      scene.world.network.slow(leader.address, scene.peers[peer]!.address, 300);
      mend();
      const seen = new Set<string>();
      const note = (isWhole: boolean, what: string) => seen.add(`${what}: ${isWhole}`);
      for (let ms = 0; ms < 8000; ms += 20) {
        void Promise.allSettled([
          scene.list(peer, 'set').then(({ files }) => note(files.size === keys.length, 'listed')),
          scene
            .read(peer, keys[(ms / 20) % keys.length]!)
            .then(({ bytes }) => note(!!bytes, 'read')),
        ]);
        await scene.sleep(20);
      }
      return [...seen].sort();
    };
    t.deepEqual(await play(scene, story), ['listed: true', 'read: true']);
  },
);
