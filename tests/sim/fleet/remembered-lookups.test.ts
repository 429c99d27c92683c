/** What peers remember of files that they have read without a load. */
import test from 'ava';
import { CONFIG } from './fleet-peer.ts';
import { FILE, FILE_BYTES, open } from './guest-scene.ts';

const LONG_MEMORY = { ...CONFIG, ufs: { ...CONFIG.ufs, metadataMaxAgeMs: 3_600_000 } };

for (const isSeenAgain of [false, true])
  test.serial(
    `lookups: a load ends those of a deleted file that is written again, ${isSeenAgain ? 'also if a peer has the new version' : 'after its listing'}`,
    async (t) => {
      const scene = await open(t, LONG_MEMORY);
      const { ufs } = scene.world;
      const [first, ...others] = scene.peers;
      for (const peer of others) t.is(await scene.read(peer), 1);
      ufs.delete(FILE);
      t.is(await scene.read(others[0]!), 1, 'the lookup is remembered');

      // The load fetches only after it has listed.
      const noteGet = ufs.gets.push.bind(ufs.gets);
      ufs.gets.push = (...gets) => {
        ufs.gets.push = noteGet;
        ufs.put(FILE, Buffer.alloc(FILE_BYTES, 2));
        if (isSeenAgain) void first!.services!.reader.stat(FILE);
        return noteGet(...gets);
      };
      t.like(await scene.load(), { state: 'SUCCEEDED', counters: { listedFiles: 5 } });
      for (const peer of scene.peers) t.is(await scene.read(peer), 2, peer.address);
    },
  );

test.serial(
  'lookups: an immutable file has its loaded version again when its holder is back',
  async (t) => {
    const scene = await open(t);
    await scene.turnChecksOff();
    const { home } = scene;
    const others = scene.peers.filter((peer) => peer !== home);
    await scene.kill(home);
    await scene.until('a leader', () => others.includes(scene.leader!));
    await scene.load({ replicaCount: 1, hasOneCopy: true });
    const records = await Promise.all(others.map(({ catalog }) => catalog.get(FILE)));
    const holder = others[records.findIndex(Boolean)]!;
    await scene.kill(holder);
    scene.put(2);
    await scene.restart(home);
    await scene.pass(10_000);
    for (const peer of scene.running)
      t.is(await scene.read(peer), 2, 'nobody knows the loaded one');

    await scene.restart(holder);
    await scene.pass(500);
    for (const peer of scene.peers) t.is(await scene.read(peer), 1, peer.address);
  },
);
