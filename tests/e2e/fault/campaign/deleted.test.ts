/** A load removes deleted and replaced files, also if peers die meanwhile. */
import test from 'ava';
import type { Peer } from '../../../support/peer-process.ts';
import { tempFolder, type TempFolder } from '../../../support/temp-folder.ts';
import { sharedByTests } from '../../../support/shared.ts';
import { Stage } from '../stage.ts';
import { ORIGIN, put, remove, load, makeImmutable, cached, statusesOf } from '../deleted-files.ts';

let stage: Stage;
let folder: TempFolder;

sharedByTests(
  async () => {
    folder = await tempFolder('deleted');
    stage = await Stage.open({
      mountsAt: () => [`file://${folder.path}`],
      env: { RINGLOAD_UFS_RETRY_MAX_COUNT: 0 },
    });
  },
  async () => {
    await stage[Symbol.asyncDispose]();
    await folder[Symbol.asyncDispose]();
  },
);
test.serial.beforeEach(async () => {
  await stage.restore();
});

test.serial('deleted: a peer that was down removes what only it knew', async (t) => {
  const { cluster } = stage;
  const path = `${ORIGIN}away`;
  const keys = Array.from({ length: 30 }, (_, n) => `away/${String(n)}`);
  put(stage, ...keys, 'away/stays');
  await load(stage, path, { replicas: 1 });
  const leader = await cluster.waitForLeader();
  const absent = cluster.peers.find((peer) => peer !== leader) as Peer;
  await absent.kill();
  remove(stage, ...keys);
  const { counters, warning = '' } = await load(stage, path, { replicas: 1 });
  t.true(counters.removedFiles < keys.length, 'some records are on the absent peer alone');
  t.true(warning.includes(`${absent.advertisedAddress} was unreachable`), warning);
  await stage.restore();
  await cluster.waitFor(async () => (await cached(stage, path)).length === 1, 'the removal');
  t.deepEqual(await cached(stage, path), ['stays']);
});

for (const keepDeleted of [false, true]) {
  test.serial(
    `replaced: no peer serves what only a returning peer still knows${keepDeleted ? ', also with keepDeleted' : ''}`,
    async (t) => {
      const { cluster, origin } = stage;
      const root = `replaced-${String(keepDeleted)}`;
      const keys = Array.from({ length: 60 }, (_, n) => `${root}/${String(n)}`);
      const loadAll = async (sizeBytes: number): Promise<void> => {
        for (const key of keys) origin.objects.put(key, sizeBytes);
        await load(stage, ORIGIN + root, { replicas: 1, keepDeleted });
      };
      if (keepDeleted) await makeImmutable(stage, ORIGIN + root);
      await loadAll(1);
      const leader = await cluster.waitForLeader();
      const absent = cluster.peers.find((peer) => peer !== leader) as Peer;
      const others = cluster.peers.filter((peer) => peer !== absent);
      await absent.kill();
      await loadAll(2);
      const sizes = new Set<number>();
      const readAt = async ({ s3Url }: Peer): Promise<void> => {
        for (const key of keys)
          sizes.add((await (await fetch(`${s3Url}/origin/${key}`)).arrayBuffer()).byteLength);
      };
      let isBack = false;
      const reading = others.map(async (peer) => {
        while (!isBack) await readAt(peer);
      });
      await absent.start();
      await absent.waitReady();
      await Promise.all(cluster.peers.map(readAt));
      await stage.restore();
      isBack = true;
      await Promise.all([...reading, readAt(absent)]);
      t.deepEqual([...sizes], [2]);
    },
  );
}

test.serial('deleted: a new leader finishes the removal', async (t) => {
  const path = `${ORIGIN}leader`;
  put(stage, 'leader/a', 'leader/b');
  await load(stage, path);
  remove(stage, 'leader/a');
  let isAsked = false;
  stage.script({
    when: ({ query }) => query.get('prefix') === 'leader/a' && (isAsked = true),
    times: 1,
    action: { kind: 'stall', at: -1 },
  });
  const id = await stage.cluster.submit({ path, replicas: 2 });
  await stage.cluster.waitFor(() => Promise.resolve(isAsked), 'the question about the file');
  await (await stage.cluster.waitForLeader()).kill();
  t.is((await stage.cluster.waitForState(id, 'SUCCEEDED')).counters.removedFiles, 1);
  t.deepEqual(await statusesOf(stage, 'leader/a'), [404]);
});
