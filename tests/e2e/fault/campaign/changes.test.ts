/** No peer serves what an acknowledged write has replaced: after restarts, pauses and a lost quorum. */
import test from 'ava';
import { existsSync } from 'node:fs';
import { writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import { Cluster } from '../../../support/cluster.ts';
import { tempFolder, type TempFolder } from '../../../support/temp-folder.ts';
import { sharedByTests } from '../../../support/shared.ts';
import { inTurns } from '../expect.ts';
import { Stage } from '../stage.ts';
import { GONE, oldFiles, textsAt, writableMount, write } from '../written-files.ts';
import { load, roles } from '../writers.ts';

let folder: TempFolder;
let stage: Stage;

sharedByTests(
  async () => {
    folder = await tempFolder('changes');
    stage = await Stage.open({ mountsAt: () => [writableMount(folder.path)] });
  },
  async () => {
    await stage?.[Symbol.asyncDispose]();
    await folder?.[Symbol.asyncDispose]();
  },
);
test.serial.beforeEach(async () => {
  await stage.restore();
});

test.serial('changes: a restart forgets no write that came while loads ran', async (t) => {
  const { writer, other } = await roles(stage);
  const keys = await oldFiles(folder.path, 'raced', 150);
  await load(stage, folder, 'raced', 3);
  const writes = { areDone: false };
  const writing = inTurns(keys, 6, (key) => write(writer, key, 'new')).finally(() => {
    writes.areDone = true;
  });
  while (!writes.areDone) await load(stage, folder, 'raced', 3);
  await writing;
  t.deepEqual(await textsAt(other, keys), ['new']);
  await other.restart();
  await stage.restore();
  for (const peer of stage.cluster.peers) t.deepEqual(await textsAt(peer, keys), ['new']);
});

test.serial(
  'changes: a peer that was away brings nothing back, also without the writer',
  async (t) => {
    const { leader, writer, other } = await roles(stage);
    const keys = await oldFiles(folder.path, 'away', 20);
    const [replaced, deleted] = [keys.slice(0, 10), keys.slice(10)];
    await load(stage, folder, 'away', 2);
    await other.kill();
    await Promise.all(keys.map((key) => write(writer, key, replaced.includes(key) ? 'new' : GONE)));
    await writer.kill();
    await other.start();
    await other.waitReady();
    const expectNew = async (): Promise<void> => {
      for (const peer of [other, leader]) {
        t.deepEqual(await textsAt(peer, replaced), ['new']);
        t.deepEqual(await textsAt(peer, deleted), [GONE]);
      }
    };
    await expectNew();
    await stage.cluster.waitFor(async () => {
      const { repair } = await leader.api.cluster();
      return repair.length === 2 && repair.every(({ idle }) => idle);
    }, 'repair to rest');
    await expectNew();
  },
);

test.serial('changes: a write without a quorum succeeds, and outlives its writer', async (t) => {
  const { leader, writer, other } = await roles(stage);
  const keys = await oldFiles(folder.path, 'alone', 5);
  await load(stage, folder, 'alone', 3);
  await Promise.all([leader.kill(), other.kill()]);
  for (const key of keys) await write(writer, key, 'new');
  t.deepEqual(await textsAt(writer, keys), ['new']);
  await writer.kill();
  await other.start();
  const serves = () => textsAt(other, keys).catch(() => undefined);
  t.deepEqual(await stage.cluster.waitFor(serves, 'the peer to serve alone'), ['new']);
  await stage.restore();
  for (const peer of stage.cluster.peers) t.deepEqual(await textsAt(peer, keys), ['new']);
});

test.serial(
  'changes: a peer whose configuration makes a live store read-only doubts its records',
  async (t) => {
    await using store = await tempFolder('switched');
    const mounts = [writableMount(store.path)];
    await using cluster = await Cluster.start({ peers: 1, mounts });
    const peer = cluster.peers[0]!;
    const keys = await oldFiles(store.path, 'data', 3);
    await cluster.waitForState(
      await cluster.submit({ path: `file://${store.path}/data` }),
      'SUCCEEDED',
    );
    await peer.stop();
    for (const key of keys) await writeFile(join(store.path, key), 'newer');
    // No check of the store mends an immutable file.
    mounts[0] = mounts[0]!.replace('writes=live', 'freshness=immutable');
    await peer.start();
    await peer.waitReady();
    t.deepEqual(await textsAt(peer, keys), ['newer']);
    await cluster.waitFor(
      () => !existsSync(join(peer.dataDir, 'live-stores.json')),
      'the note to go',
    );
  },
);
