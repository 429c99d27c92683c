/** Staged snapshots, their promotion, and tags that move, on simulated peers. */
import test from 'ava';
import { LABEL, hasLabel, sizeOf, type Person } from './manual/steps.ts';
import { inScene, ROOT, type SnapshotScene } from './snapshot-scene.ts';
import { ADMIN } from './stage.ts';

const staging = (tag: string, more = {}) => ({ tag, stage: true, ...more });

/** @returns the id of the snapshot */
async function load(scene: SnapshotScene, a: number, options = {}): Promise<string> {
  scene.store({ a });
  const { snapshotId, failure, warning } = await scene.publish(options);
  if (snapshotId === undefined) throw new Error(failure?.message ?? warning);
  return snapshotId;
}

const post = (
  scene: SnapshotScene,
  route: 'promote' | 'rollback' | 'tag' | 'untag' | 'remove' | 'hold',
  body: object = {},
  by: Person = 'admin',
) => scene.ask({ by, at: 1 }, `POST /v1/snapshots/${route}`, {}, { path: ROOT, ...body });

/** The content of `a` in each snapshot, with what marks that snapshot. */
async function kept(scene: SnapshotScene): Promise<string[]> {
  const { snapshots } = await scene.ask(ADMIN, 'GET /v1/snapshots', { path: ROOT });
  return Promise.all(
    snapshots.map(async ({ path, current, staged, tags = [], formerTags = [] }) =>
      [
        (await scene.listed(path))['a'],
        current ? 'current' : [],
        staged ? 'staged' : [],
        tags.map(({ name }) => name),
        formerTags.map(({ name }) => `was ${name}`),
      ]
        .flat()
        .join(' '),
    ),
  );
}

test.serial(
  'staging: readers and later loads leave a staged snapshot alone, until it is promoted',
  inScene(async (t, scene) => {
    for (const a of [1, 2]) await load(scene, a);
    scene.store({ b: 9 });
    const id = await load(scene, 3, staging('v3'));
    t.deepEqual(await kept(scene), ['1', '2 current', '3 staged v3']);
    t.deepEqual([await scene.got('a'), await scene.listed()], [2, { a: 2 }]);
    t.is(await scene.got(`.snapshot/${id}/a`), 3);

    const reason = `the store has exactly the files of the staged snapshot ${id}; to publish them, run: ringload snapshot promote ${ROOT} ${id}`;
    const plan = await scene.ask(ADMIN, 'POST /v1/plan', {}, { path: ROOT, snapshot: true });
    t.true(plan.warnings.includes(`the load would publish nothing: ${reason}`));
    const warning = `the load has published nothing: ${reason}`;
    t.like(await scene.publish(), {
      state: 'SUCCEEDED',
      stagedId: id,
      snapshotId: undefined,
      warning,
    });
    t.is(await load(scene, 3, staging('v3')), id);
    await post(scene, 'tag', { tag: 'prod' });
    t.regex((await scene.publish({ tag: 'prod', moveTag: true })).warning!, /not set the tag prod/);
    t.deepEqual(await kept(scene), ['1', '2 current prod', '3 staged v3']);
    await post(scene, 'untag', { tag: 'prod' });
    await t.throwsAsync(post(scene, 'rollback', { id: 'v3' }), { message: /is staged.*promote/ });

    for (const _ of [1, 2])
      t.like(await post(scene, 'promote', { id: 'v3' }), { id, current: true });
    t.deepEqual(await kept(scene), ['2', '3 current v3']);
    t.deepEqual([await scene.got('a'), await scene.listed()], [3, { a: 3, b: 9 }]);
  }),
);

test.serial(
  'staging: a rollback undoes a promotion and rejects its files, also if later files were published before it',
  inScene(async (t, scene) => {
    await load(scene, 1);
    const id = await load(scene, 2, staging('v2'));
    await load(scene, 3);
    await post(scene, 'rollback');
    t.deepEqual(await kept(scene), ['1 current', '2 staged v2', '3']);
    await load(scene, 4);
    await post(scene, 'promote', { id });
    await post(scene, 'rollback');
    t.is(await scene.got('a'), 4);

    scene.store({ a: 2 });
    t.like(await scene.publish(), { failure: { code: 'files_rejected' } });
    await t.throwsAsync(post(scene, 'promote', { id }), {
      code: 'files_rejected',
      message: new RegExp(`promote ${ROOT} ${id} --republish ${id}$`),
    });
    const again = await load(scene, 2, staging('again'));
    await t.throwsAsync(post(scene, 'promote', { id: again }), { code: 'files_rejected' });
    await post(scene, 'promote', { id: again, republish: id });
    t.is(await scene.got('a'), 2);
  }),
);

test.serial(
  'staging: a promotion lets a running load go on, and a rollback then rejects that load',
  inScene(async (t, scene) => {
    await load(scene, 1);
    await load(scene, 2, staging('v2'));
    scene.store({ a: 3 });
    const ended = await scene.begin({ when: 'done' });
    await post(scene, 'promote', { id: 'v2' });
    scene.store({ done: 5 });
    t.like(await ended(), { state: 'SUCCEEDED' });
    await post(scene, 'rollback');
    t.is(await scene.got('a'), 2);
    t.like(await scene.publish({ when: 'done' }), { failure: { code: 'files_rejected' } });
  }),
);

test.serial(
  'staging: a schedule publishes nothing of staged files, and goes on after their promotion or removal',
  inScene(async (t, scene) => {
    await load(scene, 1);
    const id = await load(scene, 2, staging('v2'));
    await scene.ask(ADMIN, 'POST /v1/schedules', {}, { path: ROOT, snapshot: true, every: '10s' });
    const schedule = async () => (await scene.ask(ADMIN, 'GET /v1/schedules', {})).schedules[0]!;
    await scene.sleep(5000);
    const first = await schedule();
    await scene.sleep(25_000);
    const later = await schedule();
    t.like(later, { stagedId: id, failure: undefined, jobId: first.jobId });
    t.true(later.lastSuccessAtMs! > first.lastSuccessAtMs!);
    t.is(await scene.got('a'), 1);

    await post(scene, 'promote', { id });
    t.like(await schedule(), { paused: undefined, stagedId: undefined });
    await scene.waitFor(async () => (await schedule()).jobId !== first.jobId, 30_000);
    await scene.sleep(3000);
    await load(scene, 3, staging('v3'));
    await scene.sleep(15_000);
    t.deepEqual(await kept(scene), ['1', '2 current v2', '3 staged v3']);
    t.like(await post(scene, 'untag', { tag: 'v3' }), { removed: true });
    t.true(await scene.waitFor(async () => (await scene.got('a')) === 3, 30_000));
  }),
);

test.serial(
  'staging: the filters of a staged snapshot count only from its promotion on',
  inScene(async (t, scene) => {
    scene.store({ 'x.tmp': 7 });
    await load(scene, 1);
    await load(scene, 2, staging('v2', { reset: true, exclude: ['*.tmp'] }));
    await load(scene, 3);
    t.deepEqual(await scene.listed(), { a: 3, 'x.tmp': 7 });
    await scene.ask(ADMIN, 'POST /v1/schedules', {}, { path: ROOT, snapshot: true, every: '10s' });
    await scene.sleep(3000);
    await post(scene, 'promote', { id: 'v2' });
    await scene.sleep(15_000);
    t.deepEqual(await scene.listed(), { a: 3 });
  }),
);

test.serial(
  'staging: a load that stages does not join one that publishes, nor the other way round',
  inScene(async (t, scene) => {
    await load(scene, 1, { when: 'a' });
    scene.store({ a: 2 });
    const submit = (more: object) =>
      scene.ask(ADMIN, 'POST /v1/jobs', {}, { path: ROOT, snapshot: true, ...more });
    await submit(staging('v2'));
    const { followUpJobId: id = '' } = await submit({});
    const followed = await scene.ask(ADMIN, 'GET /v1/jobs/:id', { id, wait: '60s' });
    t.regex(followed.warning ?? '', /published nothing/);
    t.deepEqual(await kept(scene), ['1 current', '2 staged v2']);
  }),
);

test.serial(
  'staging: the first snapshot of a directory can be staged, and makes its maker the owner',
  inScene(async (t, scene) => {
    const path = `${ROOT}/a`;
    const end = async (by: Person, more = {}) => {
      const body = { path, snapshot: true, ...more };
      const { jobId: id } = await scene.ask({ by, at: 0 }, 'POST /v1/jobs', {}, body);
      return scene.ask(ADMIN, 'GET /v1/jobs/:id', { id, wait: '60s' });
    };
    scene.store({ 'a/f': 1, 'a/x.tmp': 5 });
    const { snapshotId: id } = await end('vision', staging('v1', { exclude: ['*.tmp'] }));
    t.like(await end('vision'), { state: 'SUCCEEDED', stagedId: id });
    t.like(await end('vision', { ifMissing: true }), { spec: { snapshot: undefined } });
    await t.throwsAsync(end('speech'), { code: 'forbidden' });
    await t.throwsAsync(post(scene, 'promote', { path, id }, 'speech'), { code: 'forbidden' });
    await t.throwsAsync(scene.begin(), { message: /must not be below another/ });
    await t.throwsAsync(post(scene, 'rollback', { path }), { message: /only staged.*promote/ });

    scene.store({ 'a/f': 2 });
    t.true(await scene.waitFor(async () => (await scene.got('a/f')) === 2, 120_000, 5000));
    t.is(await scene.got(`a/.snapshot/${id}/f`), 1);
    t.like(await post(scene, 'promote', { path, id }, 'vision'), {
      owner: 'vision',
      replicaCount: 2,
    });
    t.deepEqual([await scene.got('a/f'), await scene.listed(path)], [1, { f: 1 }]);
  }),
);

test.serial(
  'staging: repair keeps a staged snapshot whole, and one that has lost files is not promoted',
  inScene(async (t, scene) => {
    const files = (version: number) =>
      Object.fromEntries(Array.from({ length: 8 }, (_, at) => [at, 4 * (100 * version + at) + 3]));
    scene.store(files(1));
    const { snapshotId: id } = await scene.publish(staging('v1'));
    scene.store(files(2));
    await scene.publish(staging('v2', { replicas: 1 }));
    scene.store(files(3));
    for (const host of scene.peers.slice(3)) {
      host.crash(true);
      await scene.sleep(60_000);
    }
    await t.throwsAsync(post(scene, 'promote', { id: 'v2' }), { code: 'snapshot_lost' });
    await post(scene, 'promote', { id });
    for (const [name, content] of Object.entries(files(1))) t.is(await scene.got(name), content);
  }, 5),
);

test.serial(
  'staging: a staged snapshot counts toward the limit beside those that it would push out',
  inScene(async (t, scene) => {
    const path = `${ROOT}/a`;
    const end = async (version: number, more = {}) => {
      // With two copies, `speech` may keep 102 such files.
      for (let at = 0; at < 60; at++) scene.store({ [`a/${at}`]: 4 * (1000 * version + at) + 3 });
      const body = { path, snapshot: true, keepSnapshots: 1, ...more };
      const { jobId: id } = await scene.ask({ by: 'speech', at: 0 }, 'POST /v1/jobs', {}, body);
      return scene.ask(ADMIN, 'GET /v1/jobs/:id', { id, wait: '60s' });
    };
    t.like(await end(1), { state: 'SUCCEEDED', counters: { listedBytes: 60 * sizeOf(3) } });
    t.like(await end(2, staging('v2')), { failure: { code: 'limit_exceeded' } });
    t.like(await end(2), { state: 'SUCCEEDED' });
  }),
);

test.serial(
  'tags: one moves only on request, and keeps the snapshot that it has left last',
  inScene(async (t, scene) => {
    const one = { keepSnapshots: 1 };
    await load(scene, 1, { ...one, tag: 'prod' });
    scene.store({ a: 2 });
    const refused = await scene.publish({ ...one, tag: 'prod' });
    t.like(refused, { state: 'FAILED', failure: { code: 'conflict' } });
    t.regex(refused.failure?.message ?? '', /has the tag prod already.*--move-tag/);
    await load(scene, 2, staging('v2', one));
    await t.throwsAsync(post(scene, 'tag', { tag: 'prod', id: 'v2' }), { message: /with --move$/ });
    t.deepEqual(await kept(scene), ['1 current prod', '2 staged v2']);

    await post(scene, 'tag', { tag: 'prod', id: 'v2', move: true });
    t.deepEqual(await kept(scene), ['1 current was prod', '2 staged v2 prod']);
    await post(scene, 'tag', { tag: 'prod', id: 'current', move: true });
    await post(scene, 'untag', { tag: 'v2' });
    t.deepEqual(await kept(scene), ['1 current prod', '2 staged was prod']);

    // No move has rejected these files, and a load of the same files is no further move.
    for (const _ of [1, 2]) await load(scene, 3, { ...one, tag: 'prod', moveTag: true });
    t.deepEqual(await kept(scene), ['1 was prod', '3 prod', '3 current']);
    await load(scene, 2, one);
    await post(scene, 'untag', { tag: 'prod' });
    t.deepEqual(await kept(scene), ['2 current']);
  }),
);

test.serial(
  'tags: a hold and a named job stay on their snapshot when the tag moves on',
  inScene(async (t, scene) => {
    const moving = { keepSnapshots: 1, tag: 'prod', moveTag: true };
    const start = (name: string, own: string) => {
      const body = { path: ROOT, name, id: 'prod', start: own };
      return scene.ask(ADMIN, 'POST /v1/snapshots/jobs/start', {}, body);
    };
    await load(scene, 1, moving);
    await post(scene, 'hold', { id: 'prod', holder: 'server' });
    const id = await load(scene, 2, moving);
    await start('job', 'first');
    await load(scene, 3, moving);
    await load(scene, 4, moving);
    const last = await load(scene, 5, moving);
    t.deepEqual(await kept(scene), ['1', '2', '4 was prod', '5 current prod']);
    t.like(await start('job', 'second'), { id, resumed: true });
    t.like(await start('new', 'third'), { id: last });
  }),
);

test.serial(
  'tags: only its maker or an admin moves one, and it keeps its maker',
  inScene(async (t, scene) => {
    const path = `${ROOT}/a`;
    const end = async (by: Person, f: number, more = {}) => {
      scene.store({ 'a/f': f });
      const body = { path, snapshot: true, ...more };
      const { jobId: id } = await scene.ask({ by, at: 0 }, 'POST /v1/jobs', {}, body);
      return (await scene.ask(ADMIN, 'GET /v1/jobs/:id', { id, wait: '60s' })).snapshotId;
    };
    const first = await end('vision', 1);
    await post(scene, 'tag', { path, tag: 'prod' }, 'speech');
    const moving = { tag: 'prod', moveTag: true };
    await t.throwsAsync(end('vision', 2, moving), { message: /speech has made it/ });
    const second = await end('admin', 2, moving);
    const back = { path, tag: 'prod', id: first, move: true };
    await t.throwsAsync(post(scene, 'tag', back, 'vision'), { code: 'forbidden' });
    const tags = [{ name: 'prod', by: 'speech' }];
    t.like(await post(scene, 'tag', back), { id: first, tags });
    t.like(await post(scene, 'tag', { ...back, id: second }, 'speech'), { id: second, tags });
  }),
);

test.serial(
  'tags: every peer finds one throughout its moves, and where the last move has put it',
  inScene(async (t, scene) => {
    const ids = [await load(scene, 1, { tag: 'prod' }), await load(scene, 2, staging('v2'))];
    const meant = () =>
      scene.responding.map((it) => it.services!.http.snapshots.named(ROOT, 'prod')?.id);
    let isOver = false;
    const wasMissing = scene.waitFor(() => isOver || meant().includes(undefined), 60_000, 1);
    for (const id of [ids[1], ids[0], ids[1]]) {
      await post(scene, 'tag', { tag: 'prod', id, move: true });
      t.deepEqual(meant(), [id, id, id]);
    }
    t.is(await Promise.race([wasMissing, scene.sleep(10)]), undefined);
    isOver = true;
  }, 3),
);

test.serial(
  'tags: members with its label keep the snapshot of a placed one, and the one that it has left',
  inScene(async (t, scene) => {
    const path = `${ROOT}/a`;
    const host = scene.peers.find((_, at) => hasLabel(at))!;
    const ids: string[] = [];
    for (const version of [1, 2, 3]) {
      for (let at = 0; at < 8; at++) scene.store({ [`a/${at}`]: 4 * (100 * version + at) + 3 });
      const options = { path, replicas: 1, keepSnapshots: 3 };
      ids.push((await scene.publish(options)).snapshotId!);
    }
    const leasedBytes = () => host.running!.cache!.usage().leasedBytes;
    const has = async (): Promise<boolean[]> => {
      await scene.sleep(3000);
      const lacks = ids.map((id) => host.services!.readiness.lackOf(path, id));
      return (await Promise.all(lacks)).map((lack) => lack === undefined);
    };
    const frees = async (): Promise<number> => {
      const { snapshots } = await scene.ask(ADMIN, 'GET /v1/snapshots', { path, frees: 'true' });
      return snapshots[0]!.frees!.bytes;
    };
    t.deepEqual(await has(), [false, false, false]);
    const [ownBytes, freedBytes] = [leasedBytes(), await frees()];
    await post(scene, 'tag', { path, tag: 'prod', id: ids[0], on: [LABEL] });
    t.deepEqual(await has(), [true, false, false]);
    t.true((await frees()) > freedBytes);
    await post(scene, 'tag', { path, tag: 'prod', id: ids[1], move: true });
    t.deepEqual(await has(), [true, true, false]);
    const placedBytes = leasedBytes();
    t.true(placedBytes > ownBytes);

    host.crash(false);
    host.start();
    await scene.waitFor(() => host.services, 60_000);
    t.deepEqual([await has(), leasedBytes()], [[true, true, false], placedBytes]);
    await post(scene, 'tag', { path, tag: 'prod', on: [] });
    await scene.sleep(1000);
    t.is(leasedBytes(), ownBytes);
  }, 3),
);

test.serial(
  'staging: flags that do not go together are refused by name',
  inScene(async (t, scene) => {
    const refusals = [
      [{ stage: true }, /stage.* needs tag/],
      [{ moveTag: true }, /moveTag.* needs tag/],
      [{ tag: 'v1', snapshot: false }, /tag.* needs snapshot/],
      [{ tag: '1.0' }, /'1.0' must begin with a letter/],
      [{ tag: 'v1', ifMissing: true }, /ifMissing and tag exclude/],
      [staging('v1', { republish: '3' }), /stage and republish exclude/],
    ] as const;
    for (const [fields, message] of refusals) await t.throwsAsync(scene.begin(fields), { message });
    const schedule = { path: ROOT, snapshot: true, every: '10s', tag: 'v1' };
    await t.throwsAsync(scene.ask(ADMIN, 'POST /v1/schedules', {}, schedule), {
      message: /tag and every exclude/,
    });
  }),
);
