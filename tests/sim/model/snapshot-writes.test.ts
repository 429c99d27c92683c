/** Which writes through a peer belong to a snapshot, and what becomes of the others. */
import test from 'ava';
import { ABSENT, BUCKET } from './manual/steps.ts';
import { inScene, ROOT } from './snapshot-scene.ts';
import { ADMIN } from './stage.ts';

test.serial(
  'snapshot writes: uploads during the wait for the marker are in the snapshot, and later ones on top',
  inScene(async (t, scene) => {
    scene.store({ old: 1 });
    const ended = await scene.begin({ when: '_SUCCESS' });
    await scene.sleep(3000);
    await scene.write({ a: 2, old: ABSENT, _SUCCESS: 3 });
    t.is((await ended()).state, 'SUCCEEDED');
    await scene.write({ later: 4 });
    scene.store({ a: 5, old: 5, later: 5 });
    await scene.ask(ADMIN, 'POST /v1/jobs', {}, { path: BUCKET });
    await scene.sleep(5000);
    t.deepEqual(await scene.listed(), { _SUCCESS: 3, a: 2, later: 5 });
    t.deepEqual([await scene.got('a'), await scene.got('old')], [2, ABSENT]);
  }),
);

test.serial(
  'snapshot writes: a rollback counts the files that stay, and its versioned path has the old ones',
  inScene(async (t, scene) => {
    const rollBack = () => scene.ask(ADMIN, 'POST /v1/snapshots/rollback', {}, { path: ROOT });
    const good = { a: 1, b: 1, c: 1 };
    await scene.write(good);
    await scene.publish();
    scene.store({ c: 2 });
    await scene.publish();
    t.like(await rollBack(), { written: undefined, warning: undefined });

    await scene.write({ a: 3, added: 3, b: ABSENT });
    await scene.publish();
    const { path, written, warning = '' } = await rollBack();
    const examples = ['a', 'added', 'b'].map((name) => `${ROOT}/${name}`);
    t.deepEqual(written, { count: 3, examples, directories: [] });
    t.true(warning.includes('3 files') && warning.includes(path), warning);
    t.deepEqual(await scene.listed(), { a: 3, added: 3, c: 1 });
    t.deepEqual(await scene.listed(path), good);
  }),
);

test.serial(
  'snapshot writes: doctor asks to publish again, and that ends its note',
  inScene(async (t, scene) => {
    const remedies = async () => {
      const { cluster } = await scene.ask(ADMIN, 'POST /v1/doctor', {});
      return cluster.flatMap(({ subject, remedy }) => (subject === 'snapshot' ? [remedy] : []));
    };
    await scene.write({ a: 1 });
    await scene.publish();
    t.deepEqual(await remedies(), []);
    await scene.write({ a: 2 });
    t.regex((await remedies()).join(), /^publish it again: ringload load s3:\S+ --snapshot$/);
    await scene.publish();
    t.deepEqual(await remedies(), []);
  }),
);

test.serial(
  'snapshot writes: a plan counts no file that readers get already',
  inScene(async (t, scene) => {
    scene.store({ a: 1, b: 1, c: 1 });
    await scene.publish();
    await scene.write({ a: 2, added: 2, b: ABSENT });
    scene.store({ c: 3 });
    const plan = await scene.ask(ADMIN, 'POST /v1/plan', {}, { path: ROOT, snapshot: true });
    t.deepEqual(
      plan.changes?.examples?.map(({ kind, path }) => [kind, path]),
      [['replaced', `${ROOT}/c`]],
    );
  }),
);

test.serial(
  'snapshot writes: without the store, a listing shows what the writes have left',
  inScene(async (t, scene) => {
    scene.store({ a: 1, b: 1, c: 1 });
    await scene.publish();
    await scene.write({ lock: 2, a: 3, added: 3, b: ABSENT, 'tmp/x': 2 });
    await scene.write({ lock: ABSENT, 'tmp/x': ABSENT });
    await scene.sleep(3000);
    scene.bucket.isDead = true;
    for (const when of ['before the peer knows of the outage', 'after that']) {
      t.deepEqual(await scene.listed(), { a: 3, added: 3, c: 1 }, when);
      await scene.sleep(10_000);
    }
    t.deepEqual([await scene.got('lock'), await scene.got('b')], [ABSENT, ABSENT]);
    await t.throwsAsync(scene.write({ unconfirmed: 4 }));
    await t.throwsAsync(scene.listed(), { message: /^ufs_unavailable/ });
  }),
);
