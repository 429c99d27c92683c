/** A peer is paused or cut off while others write, and serves nothing old without saying so. */
import test from 'ava';
import type { Peer } from '../support/peer-process.ts';
import { waitFor } from '../support/wait-for.ts';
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

/** Status and header of files, listings and a probe, from serving threads and the main thread: each once. */
async function cutOffFieldsAt({ s3Url, restUrl }: Peer): Promise<string[]> {
  const path = encodeURIComponent(world.pathOf('cut/c'));
  const fields = new Set<string>();
  for (const url of [
    `${s3Url}/dir/cut/c`,
    `${s3Url}/dir?list-type=2&prefix=cut/`,
    `${restUrl}/readyz?check=reads`,
    `${restUrl}/v1/files/content?path=${path}`,
    `${restUrl}/v1/files?path=${path}`,
  ]) {
    const response = await fetch(url);
    await response.arrayBuffer();
    fields.add(`${response.status} ${response.headers.get('x-ringload-cut-off')}`);
  }
  return [...fields];
}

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
  'snapshots: a peer that is cut off keeps its snapshot, and says so in every response',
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
    await world.put(['cut/c'], 'two');
    const reads = ['cut/a', 'cut/b', 'cut/c', `${own}/a`].map((key) => world.read(away, key));
    t.deepEqual(await Promise.all(reads), ['one', 'one', 'one', 'one']);
    t.deepEqual(await cutOffFieldsAt(away), ['200 true']);
    t.deepEqual(await cutOffFieldsAt(leader), ['200 null']);
    t.is(await metricOf(away, 'ringload_cut_off'), 1);
    t.regex(await (await fetch(`${away.restUrl}/readyz?check=reads`)).text(), /is cut off/);
    await world.stage.restore();
    await waitFor(async () => (await metricOf(away, 'ringload_cut_off')) === 0, {
      what: 'a majority',
    });
    t.deepEqual(await cutOffFieldsAt(away), ['200 null']);
    t.deepEqual(await world.readAll(['cut/a', 'cut/b', 'cut/c']), [404, 'one', 'written']);
  },
);
