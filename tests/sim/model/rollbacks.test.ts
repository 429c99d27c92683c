/** What a rollback means for the loads and schedules after it. */
import test from 'ava';
import { inScene, ROOT, type SnapshotScene } from './snapshot-scene.ts';
import { ADMIN } from './stage.ts';

const REJECTED = { state: 'FAILED', failure: { code: 'files_rejected' } };

const rollBack = (scene: SnapshotScene, id?: string) =>
  scene.ask(ADMIN, 'POST /v1/snapshots/rollback', {}, { path: ROOT, id });

/** @returns the id of the snapshot */
async function publish(scene: SnapshotScene, a: number, options = {}): Promise<string> {
  scene.store({ a });
  const { snapshotId, failure } = await scene.publish(options);
  if (snapshotId === undefined) throw new Error(failure?.message);
  return snapshotId;
}

test.serial(
  'rollbacks: a load of the rejected files fails, also without their snapshot, until it names them',
  inScene(async (t, scene) => {
    await publish(scene, 1, { exclude: ['*.tmp'] });
    const bad = await publish(scene, 2);
    await rollBack(scene);
    const command = `ringload load ${ROOT} --exclude '*.tmp' --snapshot --republish ${bad}`;
    const plan = await scene.ask(ADMIN, 'POST /v1/plan', {}, { path: ROOT, snapshot: true });
    const failed = await scene.publish();
    t.like(failed, { ...REJECTED, spec: { replicaCount: 2 } });
    t.true(failed.failure?.message.endsWith(command), failed.failure?.message);
    t.true(plan.warnings.includes(`the load would fail: ${failed.failure?.message}`));
    t.is(await scene.got('a'), 1);

    await scene.ask(ADMIN, 'POST /v1/snapshots/remove', {}, { path: ROOT, id: bad });
    for (const a of [3, 4]) await publish(scene, a);
    scene.store({ a: 2 });
    t.like(await scene.publish({ republish: '1' }), REJECTED);
    t.is(await scene.got('a'), 4);

    await publish(scene, 2, { republish: bad });
    await publish(scene, 2);
    t.is(await scene.got('a'), 2);
  }),
);

test.serial(
  'rollbacks: one rejects all that it passes, and a step forward takes back only its own files',
  inScene(async (t, scene) => {
    const ids = [];
    for (const a of [1, 2, 3]) ids.push(await publish(scene, a, { keepSnapshots: 9 }));
    await rollBack(scene, ids[0]);
    scene.store({ a: 2 });
    t.like(await scene.publish(), REJECTED);
    await rollBack(scene, ids[1]);
    for (const a of [2, 1]) await publish(scene, a);
    scene.store({ a: 3 });
    t.like(await scene.publish(), REJECTED);
    await scene.ask(ADMIN, 'POST /v1/snapshots/remove', {}, { path: ROOT, all: true });
    await publish(scene, 3);
  }),
);

test.serial(
  'rollbacks: a schedule that is set again fails until the store has other files',
  inScene(async (t, scene) => {
    for (const a of [1, 2]) await publish(scene, a);
    await rollBack(scene);
    const schedule = { path: ROOT, snapshot: true, every: '10s' };
    await scene.ask(ADMIN, 'POST /v1/schedules', {}, schedule);
    await scene.sleep(25_000);
    const { schedules } = await scene.ask(ADMIN, 'GET /v1/schedules', {});
    t.like(schedules, [{ failure: REJECTED.failure }]);
    t.is(await scene.got('a'), 1);
    scene.store({ a: 3 });
    t.true(await scene.waitFor(async () => (await scene.got('a')) === 3, 30_000));

    await t.throwsAsync(
      scene.ask(ADMIN, 'POST /v1/schedules', {}, { ...schedule, republish: '2' }),
      {
        message: /republish and every exclude/,
      },
    );
    await t.throwsAsync(scene.begin({ republish: 'yes' }), { message: /'yes' must be the id/ });
  }),
);
