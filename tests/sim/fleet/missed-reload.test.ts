/** A member returns after a `--reload` that has brought other bytes of the same version. */
import test, { type ExecutionContext } from 'ava';
import { readAsThread } from '../cluster/thread-reads.ts';
import type { FleetPeer } from './fleet-peer.ts';
import { FILE_COUNT, open, POOL, ROOT, SEGMENT_COUNT, type Scene } from './guest-scene.ts';

const NEW = [2];

/** The different bytes in all segments of all files. */
function bytesAt(scene: Scene, { services }: FleetPeer): Promise<number[]> {
  const read = async () => {
    const bytes = new Set<number>();
    for (let at = 0; at < FILE_COUNT; at++)
      for await (const chunk of (await readAsThread(services!, `${ROOT}/${at}`)).body)
        for (const byte of chunk) bytes.add(byte);
    return [...bytes];
  };
  return scene.settle('the reads', read());
}

/** A member and a guest are down, and have the old bytes. */
async function afterReload(t: ExecutionContext, replicaCount: number) {
  const scene = await open(t);
  const [away, other] = scene.peers.filter((peer) => peer !== scene.leader);
  const guest = await scene.guest();
  await scene.load({ replicaCount, on: POOL });
  await scene.until('the copy', () => guest.cache.usage().segmentCount === SEGMENT_COUNT);
  await scene.kill(guest);
  await scene.kill(away!);
  for (let at = 0; at < FILE_COUNT; at++) scene.world.ufs.current(`${ROOT}/${at}`)!.bytes.fill(2);
  await scene.load({ replicaCount, on: POOL, reload: true, skipIfExists: false });
  return { scene, away: away!, other: other!, guest };
}

for (const replicaCount of [1, 2]) {
  test.serial(
    `missed reload: new bytes during the member's check, ${replicaCount} of each`,
    async (t) => {
      const { scene, away, other, guest } = await afterReload(t, replicaCount);
      // In a large cache the check takes minutes.
      const { promise: gate, resolve: goOn } = Promise.withResolvers<void>();
      const segments = away.cache.segments.bind(away.cache);
      away.cache.segments = async function* (...wanted) {
        await gate;
        yield* segments(...wanted);
      };
      await scene.restart(away);
      await scene.restart(guest);
      const readers = [guest, other, scene.leader!, away];
      for (const peer of readers) t.deepEqual(await bytesAt(scene, peer), NEW, peer.address);
      const markCount = () => scene.ring.cluster.state.current.loadMarks.length;
      t.is(markCount(), 1);

      goOn();
      await scene.until('the end of the check', () => markCount() === 0);
      for (const peer of readers) t.deepEqual(await bytesAt(scene, peer), NEW, peer.address);
    },
  );

  test.serial(
    `missed reload: new bytes before the member knows of it, ${replicaCount} of each`,
    async (t) => {
      const { scene, away, other } = await afterReload(t, replicaCount);
      scene.cutOff = { address: away.address, but: other.address };
      await scene.restart(away);
      await scene.until('the link', () =>
        other.services!.cluster.ring.readPlacement().isReachable(away.id),
      );
      t.deepEqual(await bytesAt(scene, other), NEW);
      t.deepEqual(away.services!.cluster.state.current.loadMarks, []);
    },
  );
}

test.serial('missed reload: the store decides if the new bytes are in no cache', async (t) => {
  const { scene, away, other } = await afterReload(t, 2);
  for (const { cache } of [other, scene.leader!])
    for (const { key } of await Array.fromAsync(cache.segments())) await cache.drop(key);
  // The reload has not changed this file.
  scene.world.ufs.current(`${ROOT}/0`)!.bytes.fill(1);
  const before = await Array.fromAsync(away.cache.segments());
  const markCount = () => scene.ring.cluster.state.current.loadMarks.length;
  scene.world.ufs.isDead = true;
  await scene.restart(away);
  await scene.pass(30_000);
  t.is(markCount(), 1, 'it waits for the store');
  const reader = await scene.settle('an open', away.cache.open(before[0]!.key));
  t.truthy(reader, 'and serves its copies meanwhile');
  reader?.close();

  scene.world.ufs.isDead = false;
  await scene.until('the check', () => markCount() === 0);
  for (const { key, crc32c } of before) {
    const isKept = (await away.cache.lookup(key))?.crc32c === crc32c;
    t.is(isKept, key.path === `${ROOT}/0`, key.path);
  }
  t.true(new Set(before.map(({ key }) => key.path === `${ROOT}/0`)).size === 2, 'both cases');
});
