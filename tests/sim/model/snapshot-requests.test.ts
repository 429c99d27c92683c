/** What repeated loads, and loads with other options, do to the snapshots of a directory. */
import test from 'ava';
import { inScene, ROOT, type SnapshotScene } from './snapshot-scene.ts';
import { ADMIN } from './stage.ts';

const submit = (scene: SnapshotScene, options: object) =>
  scene.ask({ ...ADMIN, at: 1 }, 'POST /v1/jobs', {}, { path: ROOT, snapshot: true, ...options });

test.serial(
  'snapshot requests: the id of a repeated snapshot serves reads, holds and rollbacks until it is removed',
  inScene(async (t, scene) => {
    const path = ROOT;
    const gotIn = (id = '') => scene.got(`.snapshot/${id}/a`);
    scene.store({ a: 1 });
    const [first, second] = [await scene.publish(), await scene.publish()];
    const [id = '', other = ''] = [first.snapshotId, second.snapshotId];
    for (let count = 0; count < 3; count++) await scene.publish();
    const { snapshots } = await scene.ask(ADMIN, 'GET /v1/snapshots', { path });
    t.false(snapshots.some((it) => it.id === id || it.id === other));
    t.deepEqual([await gotIn(id), await gotIn(other)], [1, 1]);
    t.deepEqual(await scene.listed(`${ROOT}/.snapshot/${id}`), { a: 1 });
    t.like(await scene.ask(ADMIN, 'GET /v1/jobs/:id', { id: first.id }), { snapshotId: id });
    t.like(await scene.ask(ADMIN, 'GET /v1/snapshots', { path, id }), {
      snapshots: { length: 1, 0: { id: snapshots[0]?.id } },
    });

    const removal = await scene.ask(ADMIN, 'POST /v1/snapshots/remove', {}, { path, id: '2' });
    t.deepEqual(removal.removed, [other]);
    await scene.sleep(100);
    t.regex(String(await gotIn(other)), /^snapshot_lost/);

    const hold = { path, id, holder: 'job' };
    await scene.ask(ADMIN, 'POST /v1/snapshots/hold', {}, hold);
    for (const a of [2, 3]) {
      scene.store({ a });
      await scene.publish();
    }
    t.is(await gotIn(id), 1);
    await scene.ask(ADMIN, 'POST /v1/snapshots/rollback', {}, { path, id: '1' });
    t.is(await scene.got('a'), 1);
    t.like(await scene.ask(ADMIN, 'POST /v1/snapshots/release', {}, hold), { released: true });
    scene.store({ a: 4 });
    await scene.publish({ keepSnapshots: 1 });
    await scene.sleep(100);
    t.regex(String(await gotIn(id)), /^snapshot_lost/);
  }),
);

test.serial(
  'snapshot requests: a load inherits the number, the marker and the filters, and is told what a reset changes',
  inScene(async (t, scene) => {
    const usual = { when: '_SUCCESS', exclude: ['*.tmp', '*.log'] };
    scene.store({ a: 1, _SUCCESS: 1 });
    await scene.publish({ ...usual, keepSnapshots: 5 });
    t.like(await scene.publish({ ...usual, exclude: usual.exclude.toReversed() }), {
      spec: { keepSnapshots: 5 },
      warning: undefined,
    });

    t.like(await scene.publish(), {
      spec: { when: '_SUCCESS', exclude: usual.exclude.toReversed(), replicaCount: 2 },
      warning: undefined,
    });

    const other = { path: ROOT, snapshot: true, reset: true, include: ['a'] };
    const setup = { schedules: [{ ...other, every: '1h' }] };
    const plan = await scene.ask(ADMIN, 'POST /v1/plan', {}, other);
    const { changes } = await scene.ask(ADMIN, 'POST /v1/cluster/setup', { dryRun: 'true' }, setup);
    const { jobId: id, warnings = [] } = await submit(scene, other);
    t.regex(
      warnings.join('\n'),
      /exclude '\*\.log'.* has include 'a'.* lose .*\n.*--when _SUCCESS$/,
    );
    const ofSetup = changes[0]?.warnings ?? [];
    t.deepEqual([plan.warnings.slice(0, 2), ofSetup.slice(0, 2)], [warnings, warnings]);
    t.deepEqual(ofSetup.slice(2), []);
    t.like(await scene.ask(ADMIN, 'GET /v1/jobs/:id', { id, wait: '60s' }), {
      state: 'SUCCEEDED',
      warning: warnings.join('; '),
    });

    const schedule = { path: ROOT, snapshot: true, every: '1h' };
    const scheduled = await scene.ask(ADMIN, 'POST /v1/schedules', {}, schedule);
    t.is(scheduled.schedule.spec.keepSnapshots, 5);
    t.like(scheduled.schedule.spec, { include: ['a'], exclude: undefined, when: undefined });
  }),
);

test.serial(
  'snapshot requests: a time to live, a pin for a time and its removal say what ends a snapshot',
  inScene(async (t, scene) => {
    const said = new RegExp(`ends no snapshot.*'ringload snapshot remove ${ROOT} --all'`);
    const warningOf = async (path: string, change: object) =>
      (await scene.ask(ADMIN, 'POST /v1/cache/rules', {}, { path, ...change })).warning ?? '';
    scene.store({ a: 1 });
    t.is(await warningOf(ROOT, { ttl: '1d' }), '');
    const { jobId: id, warnings } = await submit(scene, { keep: '1d' });
    t.regex(warnings?.join() ?? '', said);
    await scene.ask(ADMIN, 'GET /v1/jobs/:id', { id, wait: '60s' });
    for (const change of [{ ttl: '2d' }, { keep: '1d' }, { pinned: null }])
      for (const path of [ROOT, `${ROOT}/a`, 's3://b'])
        t.regex(await warningOf(path, change), said);
    t.is(await warningOf(ROOT, { pinned: true, ttl: null }), '');
    t.is(await warningOf(`${ROOT}2`, { ttl: '1d' }), '');
    const setup = { rules: [{ path: ROOT, ttl: '3d' }] };
    const { changes } = await scene.ask(ADMIN, 'POST /v1/cluster/setup', {}, setup);
    t.regex(changes[0]?.warnings?.join() ?? '', said);
  }),
);

test.serial(
  'a schedule keeps the number of snapshots that a later load of its owner has raised',
  inScene(async (t, scene) => {
    const ids = async () =>
      (await scene.ask(ADMIN, 'GET /v1/snapshots', { path: ROOT })).snapshots.map(({ id }) => id);
    scene.store({ a: 1 });
    const schedule = { path: ROOT, snapshot: true, every: '30s' };
    const { jobId: id } = await scene.ask(ADMIN, 'POST /v1/schedules', {}, schedule);
    await scene.ask(ADMIN, 'GET /v1/jobs/:id', { id, wait: '60s' });
    for (const a of [2, 3]) {
      scene.store({ a });
      await scene.publish({ keepSnapshots: 5 });
    }
    const before = await ids();
    t.is(before.length, 3);
    scene.store({ a: 4 });
    await scene.sleep(70_000);
    t.deepEqual((await ids()).slice(0, -1), before);
  }),
);
