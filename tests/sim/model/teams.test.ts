/** Two teams and one data set, on simulated peers: who publishes it, what counts, and what they are told. */
import test from 'ava';
import { BUCKET, sizeOf, type Person } from './manual/steps.ts';
import { inScene, type SnapshotScene } from './snapshot-scene.ts';
import { ADMIN, type Refusal } from './stage.ts';

const path = `${BUCKET}/d/a`;
const as = (by: Person) => ({ by, at: 1 });
/** `speech` may keep 204 such files. */
const FILE_BYTES = sizeOf(3);

/** @param version of each of these files */
function put(scene: SnapshotScene, from: number, to: number, version = 0): void {
  for (let at = from; at < to; at++) scene.store({ [`a/${at}`]: 4 * (1000 * version + at) + 3 });
}

/** The state of the job, or the code of its failure or refusal. */
async function publish(scene: SnapshotScene, by: Person, more: object = {}): Promise<string> {
  try {
    const { jobId: id } = await scene.ask(
      as(by),
      'POST /v1/jobs',
      {},
      { path, snapshot: true, ...more },
    );
    const { state, failure } = await scene.ask(ADMIN, 'GET /v1/jobs/:id', { id, wait: '60s' });
    return failure?.code ?? state;
  } catch (thrown) {
    return (thrown as Refusal).code;
  }
}

test.serial(
  'teams: a principal reads and copies from a path with the role read, and changes nothing there',
  inScene(async (t, scene) => {
    scene.store({ 'b/data': 3 });
    const [source, own, speech] = [`${BUCKET}/d/b/data`, `${path}/copy`, as('speech')];
    await t.throwsAsync(scene.ask(speech, 'PUT /v1/writes', { path: source }, new Uint8Array(1)), {
      message: /refuses writes\. (?!.*mount add)/,
    });
    await scene.switchTo('live');
    await scene.ask(speech, 'POST /v1/writes/copy', { source, path: own });
    const start = () =>
      scene.ask(speech, 'POST /v1/jobs', {}, { paths: [own, source], ifMissing: true });
    const refusals = [
      start,
      () => scene.ask(speech, 'PUT /v1/writes', { path: source }, new Uint8Array(1)),
      () => scene.ask(speech, 'DELETE /v1/writes', { path: source }),
      () => scene.ask(speech, 'POST /v1/writes/copy', { source: own, path: source }),
      () => scene.ask(speech, 'POST /v1/writes/rename', { source, path: own, id: 'one' }),
    ];
    for (const ask of refusals)
      await t.throwsAsync(ask, { message: /^forbidden: speech has the role read/ });
    const { jobId: id } = await scene.ask(ADMIN, 'POST /v1/jobs', {}, { path: source });
    await scene.ask(ADMIN, 'GET /v1/jobs/:id', { id, wait: '60s' });
    await t.notThrowsAsync(start);
  }),
);

test.serial(
  'teams: only its owner or an admin publishes a directory, until an admin hands it over',
  inScene(async (t, scene) => {
    put(scene, 0, 4);
    const body = { path, snapshot: true, every: '1h' };
    const { jobId: id } = await scene.ask(as('vision'), 'POST /v1/schedules', {}, body);
    t.is(
      await publish(scene, 'speech', { include: ['0'] }),
      'forbidden',
      'before the first snapshot',
    );
    await scene.ask(ADMIN, 'GET /v1/jobs/:id', { id, wait: '60s' });
    await t.throwsAsync(scene.ask(as('speech'), 'POST /v1/schedules', {}, body), {
      message:
        /speech may not publish .* owner vision .* 'ringload snapshot hand-over s3:\/\/b\/d\/a speech'/,
    });
    const plan = await scene.ask(as('speech'), 'POST /v1/plan', {}, { path, snapshot: true });
    t.regex(plan.warnings.join(), /speech may not publish/);
    t.is(await publish(scene, 'admin'), 'SUCCEEDED');
    t.is(await publish(scene, 'speech'), 'forbidden');

    const waiting = { path, snapshot: true, when: 'never' };
    const { jobId } = await scene.ask(as('vision'), 'POST /v1/jobs', {}, waiting);
    const handOver = (to: string, by: Person = 'admin') =>
      scene.ask(as(by), 'POST /v1/snapshots/hand-over', {}, { path, to });
    await t.throwsAsync(handOver('speech', 'vision'), { code: 'forbidden' });
    await t.throwsAsync(handOver('speach'), { message: /knows no principal .speach/ });
    await t.throwsAsync(handOver('reader'), { message: /reader lacks the role load/ });
    t.like(await handOver('speech'), { owner: 'speech' });
    t.like(await scene.ask(ADMIN, 'GET /v1/jobs/:id', { id: jobId }), { state: 'STOPPED' });
    await t.throwsAsync(scene.ask(as('vision'), 'POST /v1/jobs/:id/retry', { id: jobId }), {
      code: 'forbidden',
    });
    const { snapshots } = await scene.ask(ADMIN, 'GET /v1/snapshots', { path });
    t.deepEqual(
      snapshots.map(({ madeBy }) => madeBy),
      ['speech', 'admin'],
    );
    t.like((await scene.ask(ADMIN, 'GET /v1/schedules', {})).schedules, [
      { spec: { owner: 'speech' } },
    ]);
    t.deepEqual(
      [await publish(scene, 'vision'), await publish(scene, 'speech')],
      ['forbidden', 'SUCCEEDED'],
    );
  }),
);

test.serial(
  'teams: bytes that snapshots share count once, and a list says what each removal frees',
  inScene(async (t, scene) => {
    const keptCount = async (): Promise<number> => {
      const { owners } = await scene.ask(as('speech'), 'GET /v1/cache/usage', {});
      return (owners[0]?.keptBytes ?? 0) / FILE_BYTES;
    };
    put(scene, 0, 120);
    t.is(await publish(scene, 'speech', { replicas: 1 }), 'SUCCEEDED');
    await scene.ask(as('speech'), 'POST /v1/snapshots/tag', {}, { path, tag: 'paper' });
    for (const day of [1, 2, 3]) {
      put(scene, 110 + 10 * day, 120 + 10 * day);
      put(scene, 0, 5, day);
      t.is(await publish(scene, 'speech'), 'SUCCEEDED');
    }
    t.is(await keptCount(), 150 + 5 + 5);
    const { snapshots } = await scene.ask(as('speech'), 'GET /v1/snapshots', {
      path,
      frees: 'true',
    });
    t.deepEqual(
      snapshots.map(({ frees }) => (frees?.bytes ?? NaN) / FILE_BYTES),
      [5, 5, 160],
    );
    t.is(snapshots.at(-1)?.frees?.earlierBytes, 10 * FILE_BYTES);

    // The listing alone would fit. What is cached already is not fetched, and still counts.
    put(scene, 0, 60, 4);
    for (let at = 0; at < 60; at++) await scene.got(`a/${at}`);
    t.deepEqual(
      [await publish(scene, 'speech'), await publish(scene, 'speech')],
      ['limit_exceeded', 'limit_exceeded'],
    );
    t.is(await keptCount(), 160);
  }),
);

test.serial(
  'teams: the leader measures what the snapshots of another publisher share',
  inScene(async (t, scene) => {
    for (const count of [100, 110, 120]) {
      put(scene, 0, count);
      t.is(await publish(scene, 'vision', { keepSnapshots: 3, replicas: 1 }), 'SUCCEEDED');
    }
    await scene.ask(ADMIN, 'POST /v1/snapshots/hand-over', {}, { path, to: 'speech' });
    const usage = (by: Person) => scene.ask(as(by), 'GET /v1/cache/usage', {});
    const isMeasured = async () =>
      (await usage('speech')).owners[0]?.keptBytes === 120 * FILE_BYTES;
    t.true(await scene.waitFor(isMeasured, 30_000));

    t.like((await usage('vision')).unread, [{ path, isOfOthers: true }]);
    await scene.got('a/1');
    const { paths, readsOf, unread } = await usage('speech');
    t.deepEqual([readsOf, unread], ['speech', []]);
    t.like(paths[0], { path, hits: 0 });
    t.truthy(paths[0]?.lastReadAtMs, "a colleague's read");
  }),
);
