/** Which files of a snapshot the serving threads find before any read, among members and guests on virtual time. */
import test from 'ava';
import { snapshotPathOf } from '../../../../src/base/model/snapshots/snapshot-path.ts';
import type { FleetPeer } from '../../../sim/fleet/fleet-peer.ts';
import { FILE_COUNT, open, POOL, ROOT, type Scene } from '../../../sim/fleet/guest-scene.ts';

const NAMES = Array.from({ length: FILE_COUNT }, (_, at) => `/${at}`);
const SNAPSHOT = { snapshot: true, keepSnapshots: 2, on: POOL, hasOneCopy: true } as const;
/** For a lease, and for a walk that a lookup has asked for. */
const REST_MS = 2500;

async function publish(scene: Scene): Promise<string> {
  const expect = { kind: 'guests.expect', selectors: POOL } as const;
  await scene.settle('a label', scene.ring.cluster.proposer.commit(expect));
  await scene.load(SNAPSHOT);
  return scene.ring.cluster.state.current.snapshots.at(ROOT)!.current;
}

/**
 * The snapshot that the threads of each of the peers give for each file below the directory, or `-`. A member that
 * lacks the record asks the threads of the file's home. The main thread looks no file up.
 */
async function inThreads(scene: Scene, directory: string, peers = scene.running) {
  const foundAt = ({ services }: FleetPeer, name: string): string => {
    const { records, cluster, guest } = services!;
    const file = { path: ROOT + name, index: 0, segmented: true };
    const [id] = cluster.ring.readPlacement().ownersOf(file, 1);
    const home = guest ? undefined : scene.peers.find((peer) => peer.id === id)?.services;
    const path = directory + name;
    const found = records.findWhole(path) ?? home?.records.findWhole(path, records.view);
    return found?.record.snapshot ?? '-';
  };
  const look = () => peers.flatMap((peer) => NAMES.map((name) => foundAt(peer, name)));
  for (let round = 0; round < 3; round++) {
    look();
    await scene.pass(REST_MS / 3);
  }
  return [...new Set(look())].sort();
}

const own = (id: string): string => snapshotPathOf(ROOT, id);

test.serial('served snapshots: threads follow switches and rollbacks', async (t) => {
  const scene = await open(t);
  await scene.guest();
  await scene.settleLeases();
  const first = await publish(scene);
  t.deepEqual(await inThreads(scene, ROOT), [first]);
  t.deepEqual(await inThreads(scene, own(first)), [first]);
  scene.put(2);
  await scene.load({ path: 's3://b' });
  t.deepEqual(await inThreads(scene, ROOT), [first], 'a plain load takes no record away');
  const second = await publish(scene);
  t.deepEqual(await inThreads(scene, ROOT), [second]);
  t.deepEqual(await inThreads(scene, own(first)), [first], 'each home walks an earlier snapshot');

  await scene.settle('a rollback', scene.ring.snapshots.rollBack(ROOT, first));
  t.deepEqual(await inThreads(scene, ROOT), [first]);
  t.deepEqual(await inThreads(scene, own(second)), [second]);
  for (const peer of scene.running) t.is(await scene.readAll(peer), '111111');
});

test.serial('served snapshots: a late guest, a new member and a restart have them', async (t) => {
  const scene = await open(t);
  const id = await publish(scene);
  const guest = await scene.guest();
  await scene.pass(5000);
  t.deepEqual(await inThreads(scene, ROOT, [guest]), [id]);
  const member = scene.add();
  await scene.restart(member);
  await scene.pass(20_000);
  t.deepEqual(await inThreads(scene, ROOT), [id], 'repair has handed records over');
  for (const peer of [guest, scene.home]) {
    await scene.kill(peer);
    await scene.restart(peer);
  }
  await scene.pass(10_000);
  for (const directory of [ROOT, own(id)]) t.deepEqual(await inThreads(scene, directory), [id]);
});

test.serial('served snapshots: an id of a series is served until its files go', async (t) => {
  const scene = await open(t);
  const [first, second] = [await publish(scene), await publish(scene), await publish(scene)];
  t.deepEqual(await inThreads(scene, own(first)), [second]);
  for (const fill of [2, 3]) {
    scene.put(fill);
    await publish(scene);
  }
  t.deepEqual(await inThreads(scene, own(first)), ['-']);
});
