/** What the starts of jobs and their publisher are told, and that neither publishes by following it. */
import test from 'ava';
import { BUCKET } from './manual/steps.ts';
import { inScene, ROOT, type SnapshotScene } from './snapshot-scene.ts';
import { ADMIN, READER } from './stage.ts';

const START = { path: ROOT, snapshot: true, ifMissing: true };

const start = (scene: SnapshotScene, options: object = {}, token: string = ADMIN.by) =>
  scene.ask(
    ADMIN,
    'POST /v1/jobs',
    {},
    { ...START, ...options },
    { authorization: `Bearer ${token}` },
  );

const refusalOf = (answer: Promise<unknown>): Promise<string> =>
  answer.then(
    () => 'no refusal',
    (thrown: unknown) => (thrown as Error).message,
  );

test.serial(
  'starts: a remedy has the marker and the filters, and is no load under a schedule or a rollback',
  inScene(async (t, scene) => {
    const usual = { when: '_SUCCESS', exclude: ['*.tmp'], keepSnapshots: 5 };
    const adviceOf = async () => {
      const { warning = '' } = await scene.publish({ path: BUCKET, snapshot: false });
      const texts = [await refusalOf(start(scene, { path: `${ROOT}/new` })), warning];
      return [...new Set(texts.map((it) => it.replace(/.*; /, '')))].join();
    };
    const schedule = async (options: object) => {
      const body = { path: ROOT, snapshot: true, replicas: 2, every: '10m', ...options };
      const { jobId: id, warnings } = await scene.ask(ADMIN, 'POST /v1/schedules', {}, body);
      await scene.ask(ADMIN, 'GET /v1/jobs/:id', { id, wait: '60s' });
      return warnings;
    };
    const ids = async () =>
      (await scene.ask(ADMIN, 'GET /v1/snapshots', { path: ROOT })).snapshots.map(({ id }) => id);
    for (const a of [1, 2]) {
      scene.store({ a, _SUCCESS: 1 });
      await scene.publish(usual);
    }
    const load = `ringload load ${ROOT} --exclude '*.tmp' --snapshot`;
    t.is(await adviceOf(), `its publisher makes the next one with: ${load} --when _SUCCESS`);
    scene.store({ a: 3 });
    t.is(await schedule(usual), undefined);
    t.is(await adviceOf(), 'its schedule has not published the next snapshot yet');
    await scene.ask(ADMIN, 'POST /v1/snapshots/rollback', {}, { path: ROOT });
    t.is(await adviceOf(), 'a rollback is in force, which a load would undo');
    const { schedules } = await scene.ask(ADMIN, 'GET /v1/schedules', {});
    const command = `${load} --replicas 2 --when _SUCCESS --keep-snapshots 5 --segment-size 1KiB --every 10m`;
    t.is(schedules[0]?.command, command);

    scene.store({ a: 5 });
    const { warning } = await scene.publish(usual);
    t.regex(warning ?? '', /^the schedule of \S+ stays paused by the rollback: .* --every$/);

    const before = await ids();
    scene.store({ a: 4 });
    t.is(await schedule({ ...usual, keepSnapshots: undefined }), undefined);
    t.deepEqual((await ids()).slice(0, -1), before);
    scene.store({ a: 5 });
    t.regex(String(await schedule({ ...usual, keepSnapshots: 2 })), /lowers .* from 5 to 2, so/);
    t.like(await ids(), { length: 2 });
  }),
);

test.serial(
  'starts: the marker of a stopped load still holds, and no option is ignored in silence',
  inScene(async (t, scene) => {
    scene.store({ 'a/x.bin': 1, b: 1 });
    const { jobId: id } = await start(scene, { when: '_SUCCESS', priority: 'low' });
    t.regex(
      await refusalOf(start(scene, { path: `${ROOT}/a`, when: 'READY', priority: 'high' })),
      /^pending.* although it does not wait for READY, and its priority is low$/,
    );
    await scene.ask(ADMIN, 'POST /v1/jobs/:id/stop', { id });
    const { warnings } = await start(scene, { include: ['*.bin'], ignoreNew: true });
    t.deepEqual(warnings, [
      `job ${id} is STOPPED and had the marker _SUCCESS, so this load waits for that marker too`,
      `this load makes the first snapshot of ${ROOT}, so all its readers get only the files that pass include '*.bin'`,
    ]);
    const ended = () => scene.ask(ADMIN, 'GET /v1/jobs/:id', { id, wait: '20s' });
    t.like(await ended(), { state: 'RUNNING', snapshotId: undefined });
    scene.store({ _SUCCESS: 1 });
    const { snapshotId } = await ended();
    t.like(await start(scene, { include: ['*.bin'] }), {
      snapshot: snapshotId,
      warnings: undefined,
    });
    t.like(await start(scene, { include: ['*.bin'], when: 'READY', keepSnapshots: 7 }), {
      warnings: [
        `snapshot ${snapshotId} is used, although it does not wait for READY, and its number of snapshots is 2`,
      ],
    });
    t.regex(
      await refusalOf(start(scene, { path: `${ROOT}/b` })),
      /, which has only the files that/,
    );
    t.regex(
      await refusalOf(scene.begin({ path: `${ROOT}/a` })),
      new RegExp(
        `their maker or an admin removes them with: ringload snapshot remove ${ROOT} --all$`,
      ),
    );
    const versioned = start(scene, { path: `${ROOT}/.snapshot/${snapshotId}` });
    t.regex(await refusalOf(versioned), new RegExp(`path of a snapshot.*; name ${ROOT} in`));
  }),
);

test.serial(
  'starts: the role read gets the snapshot and loads nothing, and no reader is shown as its owner',
  inScene(async (t, scene) => {
    scene.store({ 'a/x': 1 });
    const refused = /^forbidden.*has the role read.*needs the role load$/;
    t.regex(await refusalOf(start(scene, {}, READER)), refused);
    const { snapshotId } = await scene.publish();
    t.like(await start(scene, { keep: '1d' }, READER), {
      outcome: 'present',
      snapshot: snapshotId,
    });
    for (const body of [
      { ifMissing: false },
      { snapshot: false, path: undefined, paths: [ROOT, `${ROOT}2`] },
    ])
      t.regex(await refusalOf(start(scene, body, READER)), refused);
    t.is((await scene.ask(ADMIN, 'GET /v1/jobs', {})).jobs.length, 1);

    // Of all principals, only `speech` has `a` as a path of its own.
    const { paths } = await scene.ask(ADMIN, 'GET /v1/cache/usage', {});
    t.like(paths, { length: 1, 0: { path: `${ROOT}/a`, owner: 'admin', pins: [] } });
  }),
);

test.serial(
  'starts: a job on a path that was loaded with fit loads nothing, and needs only the role read',
  inScene(async (t, scene) => {
    scene.store({ 'a/x': 1, b: 1, c: 1 });
    const { id: jobId } = await scene.publish({ snapshot: false, fit: '1KiB' });
    for (const path of [ROOT, `${ROOT}/a`]) {
      const answer = await start(scene, { path }, READER);
      t.like(answer, { jobId, outcome: 'present', snapshot: undefined });
      t.regex(String(answer.warnings), /gets no snapshot, because it is loaded with --fit/);
    }
    t.like(await start(scene, { snapshot: false }), { outcome: 'present', warnings: undefined });
  }),
);
