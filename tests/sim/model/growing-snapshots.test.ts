/** Snapshots of a directory that changes during every listing. */
import test from 'ava';
import { ABSENT } from './manual/steps.ts';
import { inScene, ROOT, type SnapshotScene } from './snapshot-scene.ts';
import { ADMIN } from './stage.ts';
import { bytesOf, etagOf } from './shared-bucket.ts';

const FIRST = { a: 1, m: 2, z: 3 };

/** Makes a change every few milliseconds, until the load has ended. */
async function loadDuring(
  scene: SnapshotScene,
  options: object,
  change: (turn: number) => unknown,
) {
  const load = { hasEnded: false };
  const changing = (async () => {
    for (let turn = 0; !load.hasEnded; turn++) await Promise.all([change(turn), scene.sleep(8)]);
  })();
  const job = await scene.publish({ replicas: 1, ...options });
  load.hasEnded = true;
  await changing;
  return job;
}

test.serial(
  'growing snapshots: the failure names the flag, with which only replaced and deleted files count',
  inScene(async (t, scene) => {
    const flag = { ignoreNew: true };
    const add = (prefix: string) => (turn: number) => scene.store({ [`${prefix}${turn}`]: 4 });
    scene.store(FIRST);
    const { failure } = await loadDuring(scene, {}, add('b'));
    t.regex(failure?.message ?? '', /--ignore-new/);

    const before = await scene.listed();
    t.like(await loadDuring(scene, flag, add('n')), { state: 'SUCCEEDED', failure: undefined });
    const published = await scene.listed();
    t.like(published, before);

    const replaced = await loadDuring(scene, flag, (turn) => scene.store({ z: 10 + turn }));
    // With their old time they do not count as new.
    const deleted = await loadDuring(scene, flag, (turn) => {
      scene.bucket.put(`${ROOT}/t${1e6 + turn}`, bytesOf(4), 0, etagOf(4));
      scene.store({ [`t${1e6 + turn - 1}`]: ABSENT });
    });
    for (const job of [replaced, deleted])
      t.regex(job.failure?.message ?? '', /files were replaced or deleted/);
    t.deepEqual(await scene.listed(), published);
  }),
);

test.serial(
  'growing snapshots: a snapshot has the files from before a full second of the store, and those of the future',
  inScene(async (t, scene) => {
    scene.store(FIRST);
    scene.bucket.put(`${ROOT}/future`, bytesOf(4), scene.nowMs() + 60_000, etagOf(4));
    const times = new Map<string, number>();
    const beginMs = scene.nowMs();
    await loadDuring(scene, { ignoreNew: true }, (turn) => {
      times.set(`n${turn}`, Math.round(scene.nowMs()));
      scene.store({ [`n${turn}`]: 4 });
    });
    const listed = await scene.listed();
    const second = Math.ceil(
      Math.max(...Object.keys(listed).map((it) => times.get(it) ?? 0)) / 1000,
    );
    const early = [...times].filter(([, atMs]) => atMs < second * 1000).map(([name]) => name);
    t.deepEqual(Object.keys(listed).sort(), [...Object.keys(FIRST), 'future', ...early].sort());
    t.true(second * 1000 > beginMs && early.length < times.size);
  }),
);

test.serial(
  'growing snapshots: a first one has a file that is replaced meanwhile, and counts the new ones',
  inScene(async (t, scene) => {
    scene.store(FIRST);
    // The first pass begins with the next full second, and meets the replaced file.
    await scene.sleep(1000 - (scene.nowMs() % 1000));
    const endMs = scene.nowMs() + 1200;
    let addedCount = 0;
    const job = await loadDuring(scene, { ignoreNew: true }, (turn) => {
      if (scene.nowMs() < endMs) scene.store({ m: 10 + turn });
      scene.store({ [`n${addedCount++}`]: 4 });
    });
    const names = Object.keys(await scene.listed());
    t.deepEqual(
      names.filter((it) => it in FIRST),
      Object.keys(FIRST),
    );
    const lackedCount = Object.keys(FIRST).length + addedCount - names.length;
    t.true(
      job.newFileCount! > 0 && job.newFileCount! <= lackedCount,
      `${job.newFileCount} of ${lackedCount}`,
    );
  }),
);

test.serial(
  'growing snapshots: a resumed load has the files that were added while it was stopped',
  inScene(async (t, scene) => {
    const slow = { ignoreNew: true, bandwidth: 400 };
    scene.store(FIRST);
    const { jobId: id } = await scene.ask(
      ADMIN,
      'POST /v1/jobs',
      {},
      { path: ROOT, snapshot: true, ...slow },
    );
    const cursorOf = () => [...scene.world.history.state.jobs.values()][0]?.checkpoint?.cursor;
    t.true(await scene.waitFor(cursorOf, 30_000));
    t.like(await scene.ask(ADMIN, 'POST /v1/jobs/:id/stop', { id }), { stopped: true });
    scene.store({ 0: 4 });
    t.like(await scene.publish(slow), { id, state: 'SUCCEEDED' });
    t.deepEqual(await scene.listed(), { ...FIRST, 0: 4 });
  }),
);

test.serial(
  'growing snapshots: the flag needs a snapshot without a marker, and a schedule keeps it',
  inScene(async (t, scene) => {
    scene.store(FIRST);
    await t.throwsAsync(scene.begin({ ignoreNew: true, when: 'a' }), { message: /exclude each/ });
    await t.throwsAsync(scene.begin({ ignoreNew: true, snapshot: false }), {
      message: /needs snapshot/,
    });
    const schedule = { path: ROOT, snapshot: true, ignoreNew: true, every: '1h' };
    await scene.ask(ADMIN, 'POST /v1/schedules', {}, schedule);
    t.regex(JSON.stringify(await scene.ask(ADMIN, 'GET /v1/cluster/setup', {})), /ignore-?new/i);
  }),
);
