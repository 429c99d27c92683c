/** What `job verify` finds after the plain records of a load have changed. */
import test from 'ava';
import { inScene, ROOT, type SnapshotScene } from './snapshot-scene.ts';
import { ADMIN } from './stage.ts';

const WHOLE = { equal: true, checked: { fileCount: 2, differenceCount: 0 } };

async function verify(scene: SnapshotScene, id: string, repair = false) {
  const last = await scene.ask(ADMIN, 'POST /v1/jobs/:id/verify', { id, repair: String(repair) });
  return 'report' in last ? last.report : undefined;
}

const free = (scene: SnapshotScene) => scene.ask(ADMIN, 'POST /v1/cache/free', {}, { path: ROOT });

test.serial(
  'verifications: a snapshot is whole after a free, and after a later load',
  inScene(async (t, scene) => {
    scene.store({ a: 1, b: 3 });
    const { id } = await scene.publish();
    await free(scene);
    t.like(await verify(scene, id), WHOLE);
    scene.store({ a: 2, c: 1 });
    await scene.publish();
    t.like(await verify(scene, id), WHOLE);
  }),
);

test.serial(
  'verifications: a repair does not claim the files of a plain load that were freed',
  inScene(async (t, scene) => {
    scene.store({ a: 1, b: 3 });
    await scene.sleep(2000);
    const { id } = await scene.publish({ snapshot: false });
    await free(scene);
    const { equal } = (await verify(scene, id, true))!;
    t.deepEqual([equal, (await verify(scene, id))?.equal], [false, false]);
  }),
);
