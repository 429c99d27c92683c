/** A peer is paused or cut off while others write, and serves nothing old. */
import test from 'ava';
import { sharedByTests } from '../support/shared.ts';
import { type TempFolder, tempFolder } from '../support/temp-folder.ts';
import { SnapshotStage } from './snapshot-stage.ts';
import type { Stage } from './stage.ts';
import { writableMount, oldFiles, textsAt, write } from './written-files.ts';
import { metricOf } from './expect.ts';
import { load, roles } from './writers.ts';
import { followerOf } from './members.ts';

let folder: TempFolder;
let stage: Stage;
let world: SnapshotStage;

sharedByTests(
  async () => {
    folder = await tempFolder('silent');
    world = await SnapshotStage.open({
      proxied: true,
      mountsAt: () => [writableMount(folder.path)],
      env: { RINGLOAD_LIVENESS_DOWN_AFTER_MS: 600_000 },
    });
    ({ stage } = world);
  },
  async () => {
    await world[Symbol.asyncDispose]();
    await folder[Symbol.asyncDispose]();
  },
);

test.serial.beforeEach(async () => {
  await stage.restore();
});

test.serial(
  'changes: the serving threads of a paused peer serve nothing old when it goes on',
  async (t) => {
    const { writer, other } = await roles(stage);
    const keys = await oldFiles(folder.path, 'paused', 20);
    await load(stage, folder, 'paused', 3);
    t.deepEqual(await textsAt(other, keys), ['old']);
    other.pause();
    await Promise.all(keys.map((key) => write(writer, key, 'new')));
    // The requests wait in open connections, ahead of what the leader has sent.
    const reading = textsAt(other, keys);
    await write(writer, 'paused/more', 'new');
    other.resume();
    t.deepEqual(await reading, ['new']);
    t.is(await metricOf(writer, 'ringload_writes_unordered_total'), 0);
  },
);

test.serial(
  'snapshots: a peer that is cut off misses no write, and keeps the own path',
  async (t) => {
    const { cluster } = world.stage;
    const root = world.pathOf('cut');
    await world.put(['cut/a', 'cut/b', 'cut/c'], 'one');
    const own = world.keyOf(await world.publish(root, { replicas: 'all' }));
    const [away, leader] = [await followerOf(world.stage), await cluster.waitForLeader()];
    t.deepEqual(await world.readAll(['cut/a', 'cut/b']), ['one']);
    cluster.partition(
      [away],
      world.peers.filter((peer) => peer !== away),
    );
    t.is(await world.write(leader, 'cut/a', 'written'), 200);
    t.is(await world.write(leader, 'cut/b'), 204);
    const reads = ['cut/a', 'cut/b', `${own}/a`].map((key) => world.read(away, key));
    t.deepEqual(await Promise.all(reads), ['written', 404, 'one']);
    await world.stage.restore();
    await world.put(['cut/c'], 'two');
    t.deepEqual(await world.readAll(['cut/a', 'cut/b', 'cut/c']), [404, 'one', 'written']);
  },
);
