/** Deletes and conditional writes of files that the cluster has loaded, or that lie beside such files. */
import test, { type ExecutionContext } from 'ava';
import { ANYONE } from '../../../src/read/rights/principal.ts';
import { remedyOf } from './commands.ts';
import { ABSENT, BUCKET, type Content } from './manual/steps.ts';
import { bytesOf, etagOf } from './shared-bucket.ts';
import { inScene, ROOT, type SnapshotScene } from './snapshot-scene.ts';
import { ADMIN, type Refusal } from './stage.ts';

/** Enough for each host to be the home of some. */
const filesOf = (directory: string, content: Content): Record<string, Content> =>
  Object.fromEntries(Array.from({ length: 20 }, (_, at) => [`${directory}/${at}`, content]));

const load = (scene: SnapshotScene, options: object = {}) =>
  scene.publish({ snapshot: false, ...options });

/** The messages of those that are refused, by name. */
async function refusedDeletes(scene: SnapshotScene, files: object): Promise<Map<string, string>> {
  const refused = new Map<string, string>();
  for (const name of Object.keys(files))
    await scene
      .write({ [name]: ABSENT })
      .catch((thrown: unknown) => refused.set(name, (thrown as Refusal).message));
  return refused;
}

async function followRemedy(t: ExecutionContext, scene: SnapshotScene, message = '') {
  const step = remedyOf({ level: '', subject: '', text: '', remedy: /`(.*)`/.exec(message)?.[1] });
  if (step?.kind !== 'load') return t.fail(`no load is named: ${message}`);
  t.is((await load(scene, step.load)).state, 'SUCCEEDED');
}

function loseHost(scene: SnapshotScene, at: number): void {
  scene.peers[at]!.crash(true);
  scene.peers[at]!.isRetired = true;
}

for (const snapshot of [false, true]) {
  test.serial(
    `hidden versions: a lost host refuses only deletes of files with an older version${snapshot ? ', in a snapshot' : ''}`,
    inScene(async (t, scene) => {
      const hidden = filesOf('old', 2);
      scene.store(filesOf('old', 1));
      await scene.sleep(10_000);
      await load(scene, { snapshot });
      await scene.sleep(3000);
      const [early, late, written] = [filesOf('early', 2), filesOf('late', 2), filesOf('put', 2)];
      scene.store({ ...hidden, ...early, ...late });
      await scene.write(written);
      if (!snapshot) await load(scene, { include: ['*.json'] });
      t.is(await scene.got('old/0'), 1);
      loseHost(scene, 2);
      await scene.sleep(1000);
      t.deepEqual(await refusedDeletes(scene, early), new Map(), 'before it is down');
      t.is((await refusedDeletes(scene, hidden)).size, 20);
      await scene.sleep(60_000);
      t.deepEqual(await refusedDeletes(scene, { ...late, ...written }), new Map(), 'after that');
      const refused = await refusedDeletes(scene, hidden);
      t.is(refused.size, 20);
      for (const [name, message] of [...refused].slice(0, snapshot ? 1 : undefined)) {
        await followRemedy(t, scene, message);
        await scene.write({ [name]: ABSENT });
      }
    }, 3),
  );
}

test.serial(
  'hidden versions: without two hosts, a refusal says that the cluster cannot tell',
  inScene(async (t, scene) => {
    scene.store(filesOf('old', 1));
    await scene.sleep(20_000);
    await load(scene);
    await scene.sleep(3000);
    scene.store(filesOf('new', 2));
    for (const at of [3, 4]) loseHost(scene, at);
    await scene.sleep(3000);
    const refused = await refusedDeletes(scene, filesOf('new', 2));
    t.not(refused.size, 0);
    for (const [name, message] of refused) {
      t.regex(message, /is not deleted: the cluster cannot tell whether/);
      await followRemedy(t, scene, message);
      await scene.write({ [name]: ABSENT });
    }
  }, 5),
);

test.serial(
  'hidden versions: after a rollback, a refusal names a load, and that it would undo the rollback',
  inScene(async (t, scene) => {
    for (const content of [1, 2]) {
      scene.store({ a: content });
      await scene.publish({ exclude: ['*.tmp'] });
    }
    await scene.ask(ADMIN, 'POST /v1/snapshots/rollback', {}, { path: ROOT });
    t.is(await scene.got('a'), 1);
    const message = (await refusedDeletes(scene, { a: ABSENT })).get('a');
    t.regex(message!, /a rollback is in force, which a load would undo.*--exclude/);
    await followRemedy(t, scene, message);
    t.deepEqual(await refusedDeletes(scene, { a: ABSENT }), new Map());
  }),
);

test.serial(
  'hidden versions: beyond the written paths that a snapshot remembers, deletes follow what readers get',
  inScene(async (t, scene) => {
    scene.store({ a: 1 });
    await scene.publish();
    await scene.write({ a: 2, added: 2 });
    const paths = Array.from({ length: 1000 }, (_, at) => `${'x'.repeat(990)}${at}`);
    for (let part = 0; part < 16; part++) {
      const many = paths.map((name) => `${ROOT}/${part}/${name}`);
      const { writes } = scene.peers[0]!.services!.order;
      await writes.order(many.map((path) => ({ kind: 'delete', path })));
    }
    t.like(scene.world.history.state.changes.laterTrees, [[ROOT]]);
    t.is(await scene.got('a'), 2);
    await scene.changeMetadata(ADMIN, `${ROOT}/added`);
    t.deepEqual(await refusedDeletes(scene, { a: ABSENT }), new Map());
  }, 1),
);

test.serial(
  'hidden versions: a delete looks at a loaded file once, and at no other, also afterwards',
  inScene(async (t, scene) => {
    const [loaded, read] = [filesOf('loaded', 3), filesOf('read', 3)];
    scene.store({ ...loaded, ...read });
    await load(scene, { path: `${ROOT}/loaded`, replicas: 2 });
    for (const name of Object.keys(read)) await scene.got(name);
    await scene.sleep(5000);
    const before = scene.bucket.statCount;
    await scene.write(filesOf('read', ABSENT));
    const paths = Object.keys(loaded).map((name) => `${ROOT}/${name}`);
    const writes = scene.peers[0]!.services!.http.write(paths, true);
    await writes.deleteAll(paths, { principal: ANYONE });
    await scene.sleep(30_000);
    t.is(scene.bucket.statCount - before, paths.length);
    for (const { running } of scene.peers)
      for await (const { key, isRetired } of running!.cache!.segments())
        t.true(isRetired, key.path);
  }, 3),
);

test.serial(
  'hidden versions: after a refused condition, readers get the version of the store',
  inScene(async (t, scene) => {
    scene.store({ put: 1, parts: 1, deleted: 1, gone: 1, same: 1, 'kept/put': 1 });
    await scene.ask(
      ADMIN,
      'POST /v1/cache/rules',
      {},
      { path: `${ROOT}/kept`, freshness: 'immutable' },
    );
    await load(scene, { exclude: ['kept/'] });
    await scene.got('kept/put');
    scene.store({ put: 2, parts: 2, deleted: 2, gone: ABSENT, 'kept/put': 2 });
    const old = { 'if-match': `"${etagOf(1)}"` };
    const put = (path: string, headers: Record<string, string> = old) =>
      scene.ask(ADMIN, 'PUT /v1/writes', { path }, bytesOf(3), headers);
    const inParts = async (path: string) => {
      const { upload = '' } = await scene.ask(ADMIN, 'POST /v1/writes/begin', { path });
      const part = { path, upload, part: '1' };
      const { etag } = await scene.ask(ADMIN, 'PUT /v1/writes', part, bytesOf(3));
      return scene.ask(ADMIN, 'POST /v1/writes/complete', { path, upload }, { etags: [etag] }, old);
    };
    const remove = (path: string) =>
      scene.ask(ADMIN, 'DELETE /v1/writes', { path }, undefined, old);
    for (const [name, change, stored] of [
      ['put', put, 2],
      ['kept/put', put, 2],
      ['parts', inParts, 2],
      ['deleted', remove, 2],
      ['gone', put, ABSENT],
    ] as const) {
      t.is(await scene.got(name), 1, name);
      await t.throwsAsync(change(`${ROOT}/${name}`), { code: 'ufs_changed' }, name);
      t.is(await scene.got(name), stored, name);
    }
    // A writer that loses the race for a name unloads nothing.
    await t.throwsAsync(put(`${ROOT}/same`, { 'if-none-match': '*' }), { code: 'ufs_changed' });
    await scene.sleep(3000);
    scene.bucket.isDead = true;
    t.is(await scene.got('same'), 1);
  }),
);

test.serial(
  'hidden versions: a load of directories warns once, unless the store is live',
  inScene(async (t, scene) => {
    const warningCountOf = async (body: object) => {
      const { warnings = [], jobId: id } = await scene.ask(ADMIN, 'POST /v1/jobs', {}, body);
      const status = await scene.ask(ADMIN, 'GET /v1/jobs/:id', { id, wait: '60s' });
      return JSON.stringify([warnings, status]).split('writes=live').length - 1;
    };
    scene.showsWriterWarning = true;
    scene.store({ 'a/file': 1, 'b/file': 1 });
    t.is(await warningCountOf({ path: ROOT }), 1);
    t.is(await warningCountOf({ paths: [`${ROOT}/a`, `${ROOT}/b`] }), 1);
    t.is(await warningCountOf({ path: `${ROOT}/a/file` }), 0);
    await scene.ask(ADMIN, 'PATCH /v1/mounts', {}, { path: BUCKET, writes: 'live' });
    await scene.sleep(3000);
    t.is(await warningCountOf({ path: ROOT }), 0);
  }, 1),
);
