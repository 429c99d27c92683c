/** Which writes of an earlier release belong to a snapshot, and what becomes of the others. */
import test from 'ava';
import { Compat } from '../../../src/compat/compat.ts';
import type { ChangeDraft } from '../../../src/cluster/state/records/changes.ts';
import { replaced } from '../../sim/cluster/planted-bugs.ts';
import { SmallFiles } from '../../sim/cluster/small-files.ts';
import { ABSENT, BUCKET, type Content } from '../../sim/model/manual/steps.ts';
import { inScene, ROOT, type SnapshotScene } from '../../sim/model/snapshot-scene.ts';
import { ADMIN } from '../../sim/model/stage.ts';

const NO_FILES = { notes: [], unsent: [], journal: [], removeUnsent: async () => undefined };

/** Simulated peers run without `compat`. These get its readers. */
const plantCompat = replaced(SmallFiles.prototype, 'accessOf', (original) => {
  return function (this: SmallFiles, life) {
    return {
      ...original.call(this, life),
      openEarlierData: (parts) => new Compat({ ...parts, files: NO_FILES }),
    };
  };
});

const withCompat: typeof inScene = (story) => (t) => {
  t.teardown(plantCompat());
  return inScene(story)(t);
};

/** The changes get `afterSnapshot` here, because the states of these peers have none of the old rules. */
async function enter(scene: SnapshotScene, drafts: readonly ChangeDraft[]): Promise<void> {
  const { order, cluster } = scene.leader()!.services!;
  const afterSnapshot = cluster.state.current.lastSnapshot;
  await order.queue.add(drafts.map((draft) => ({ ...draft, afterSnapshot })));
}

/** Changes the bucket, and tells the log as a peer of 0.9.0 does. */
async function writeAsBefore(
  scene: SnapshotScene,
  contents: Record<string, Content>,
): Promise<void> {
  const afterChange = scene.leader()!.services!.cluster.changes.log.last;
  scene.store(contents);
  const drafts = Object.keys(contents).map((name): ChangeDraft => {
    const path = `${ROOT}/${name}`;
    const stored = scene.bucket.current(path);
    const file = stored && {
      sizeBytes: stored.bytes.length,
      version: stored.version,
      mtimeMs: stored.mtimeMs,
    };
    return { kind: file ? 'write' : 'delete', path, result: { afterChange, file: file ?? null } };
  });
  await enter(scene, drafts);
}

test.serial(
  'snapshot writes: uploads during the wait for the marker are in the snapshot, and later ones on top',
  withCompat(async (t, scene) => {
    scene.store({ old: 1 });
    const ended = await scene.begin({ when: '_SUCCESS' });
    await scene.sleep(3000);
    await writeAsBefore(scene, { a: 2, old: ABSENT, _SUCCESS: 3 });
    t.is((await ended()).state, 'SUCCEEDED');
    await writeAsBefore(scene, { later: 4 });
    scene.store({ a: 5, old: 5, later: 5 });
    await scene.ask(ADMIN, 'POST /v1/jobs', {}, { path: BUCKET });
    await scene.sleep(5000);
    t.deepEqual(await scene.listed(), { _SUCCESS: 3, a: 2, later: 5 });
    t.deepEqual([await scene.got('a'), await scene.got('old')], [2, ABSENT]);
  }),
);

test.serial(
  'snapshot writes: a rollback counts the files that stay, and its versioned path has the old ones',
  withCompat(async (t, scene) => {
    const rollBack = () => scene.ask(ADMIN, 'POST /v1/snapshots/rollback', {}, { path: ROOT });
    const good = { a: 1, b: 1, c: 1 };
    await writeAsBefore(scene, good);
    await scene.publish();
    scene.store({ c: 2 });
    await scene.publish();
    t.like(await rollBack(), { written: undefined, warning: undefined });

    await writeAsBefore(scene, { a: 3, added: 3, b: ABSENT });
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
  withCompat(async (t, scene) => {
    const remedies = async () => {
      const { cluster } = await scene.ask(ADMIN, 'POST /v1/doctor', {});
      return cluster.flatMap(({ subject, remedy }) => (subject === 'snapshot' ? [remedy] : []));
    };
    await writeAsBefore(scene, { a: 1 });
    await scene.publish();
    t.deepEqual(await remedies(), []);
    await writeAsBefore(scene, { a: 2 });
    t.regex((await remedies()).join(), /^publish it again: ringload load s3:\S+ --snapshot$/);
    await scene.publish();
    t.deepEqual(await remedies(), []);
  }),
);

test.serial(
  'snapshot writes: a plan counts no file that readers get already',
  withCompat(async (t, scene) => {
    scene.store({ a: 1, b: 1, c: 1 });
    await scene.publish();
    await writeAsBefore(scene, { a: 2, added: 2, b: ABSENT });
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
  withCompat(async (t, scene) => {
    scene.store({ a: 1, b: 1, c: 1 });
    await scene.publish();
    await writeAsBefore(scene, { lock: 2, a: 3, added: 3, b: ABSENT, 'tmp/x': 2 });
    await writeAsBefore(scene, { lock: ABSENT, 'tmp/x': ABSENT });
    await scene.sleep(3000);
    scene.bucket.isDead = true;
    for (const when of ['before the peer knows of the outage', 'after that']) {
      t.deepEqual(await scene.listed(), { a: 3, added: 3, c: 1 }, when);
      await scene.sleep(10_000);
    }
    t.deepEqual([await scene.got('lock'), await scene.got('b')], [ABSENT, ABSENT]);
    await enter(scene, [{ kind: 'write', path: `${ROOT}/unconfirmed` }]);
    await t.throwsAsync(scene.listed(), { message: /^ufs_unavailable/ });
  }),
);
