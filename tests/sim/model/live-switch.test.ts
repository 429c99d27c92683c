/** What readers get of a store that was live for a while. */
import test from 'ava';
import { ABSENT, BUCKET } from './manual/steps.ts';
import { inScene, ROOT } from './snapshot-scene.ts';
import { bytesOf } from './shared-bucket.ts';
import { ADMIN } from './stage.ts';

test.serial(
  'live switch: a published directory serves only what was published',
  inScene(async (t, scene) => {
    const expect = async (files: Record<string, number>): Promise<void> => {
      t.deepEqual(await scene.listed(), files);
      for (const name of ['a', 'b', 'added']) t.is(await scene.got(name), files[name] ?? ABSENT);
    };
    scene.store({ a: 1, b: 1 });
    await scene.publish();
    await scene.write({ a: 2, added: 2, b: ABSENT });
    scene.store({ a: 3 });
    await expect({ a: 1, b: 1 });
    await scene.publish();
    await expect({ a: 3, added: 2 });
    await scene.ask(ADMIN, 'POST /v1/snapshots/rollback', {}, { path: ROOT });
    await expect({ a: 1, b: 1 });
  }),
);

test.serial(
  'live switch: no peer goes back behind a write that the log has never had',
  inScene(async (t, scene) => {
    const { network } = scene.world;
    const expectWritten = async (): Promise<void> => {
      for (const at of scene.peers.keys()) {
        const reads = ['a', 'b', 'c'].map((name) => scene.read(at, `${ROOT}/${name}`));
        const got = (await Promise.all(reads)).map((it) =>
          typeof it === 'string' ? it : it.value,
        );
        t.deepEqual(got, [2, ABSENT, 1]);
      }
    };
    // No check of the store mends an immutable file.
    await scene.ask(ADMIN, 'PATCH /v1/mounts', {}, { path: BUCKET, freshness: 'immutable' });
    scene.store({ a: 1, b: 1, c: 1 });
    await scene.publish({ snapshot: undefined, replicas: 3 });
    await scene.switchTo('live');
    const writer = scene.peers.findLast((it) => it !== scene.leader())!;
    const caller = { ...ADMIN, at: scene.peers.indexOf(writer) };
    const setLinks = (change: 'cut' | 'mend'): void => {
      for (const { address } of scene.peers.filter((it) => it !== writer)) {
        network[change](writer.address, address);
        network[change](address, writer.address);
      }
    };
    setLinks('cut');
    await scene.ask(caller, 'PUT /v1/writes', { path: `${ROOT}/a` }, bytesOf(2));
    await scene.ask(caller, 'DELETE /v1/writes', { path: `${ROOT}/b` });
    await expectWritten();
    writer.crash(false);
    setLinks('mend');
    writer.start();
    await scene.sleep(10_000);
    t.false(scene.leader()!.services!.cluster.changes.doubts({ path: `${ROOT}/a` }));
    await scene.switchTo('refused');
    await expectWritten();
    await scene.sleep(5000);
    scene.bucket.isDead = true;
    t.is(await scene.got('c'), 1, 'an unchanged file stays loaded');
  }, 3),
);
