/** The two copies of a published directory, on simulated peers: what a plan counts, and what a lack leaves behind. */
import test from 'ava';
import { planReportLines } from '../../../src/cli/text/plan-report.ts';
import { inScene, ROOT, type SnapshotScene } from './snapshot-scene.ts';
import { ADMIN } from './stage.ts';

const plan = (scene: SnapshotScene) =>
  scene.ask(ADMIN, 'POST /v1/plan', {}, { path: ROOT, snapshot: true });

/** What `snapshot list` and `doctor` say of the current snapshot. */
async function told(scene: SnapshotScene) {
  const { snapshots } = await scene.ask(ADMIN, 'GET /v1/snapshots', { path: ROOT });
  const { replicaCount, wantedReplicaCount } = snapshots.find(({ current }) => current)!;
  const { cluster } = await scene.ask(ADMIN, 'POST /v1/doctor', {});
  return [
    replicaCount,
    wantedReplicaCount,
    cluster.some(({ text }) => text.includes('1 of the 2')),
  ];
}

test.serial(
  'wanted copies: the first plan of a cluster counts the copies that the load makes',
  inScene(async (t, scene) => {
    scene.store({ a: 3 });
    t.like(await plan(scene), { spec: { replicaCount: 2 } });
    t.like(await scene.publish(), { spec: { replicaCount: 2 } });
  }),
);

test.serial(
  'wanted copies: without room for two, a publication fails until somebody asks for one',
  inScene(async (t, scene) => {
    for (let at = 0; at < 120; at++) scene.store({ [`a/${at}`]: 4 * at + 3 });
    // The limit of this team has room for one copy.
    const [speech, path] = [{ by: 'speech', at: 1 } as const, `${ROOT}/a`];
    const publish = async (caller: typeof ADMIN, more: object = {}) => {
      const body = { path, snapshot: true, ...more };
      const { jobId: id } = await scene.ask(caller, 'POST /v1/jobs', {}, body);
      const { state, warning = '' } = await scene.ask(ADMIN, 'GET /v1/jobs/:id', {
        id,
        wait: '60s',
      });
      const { snapshots } = await scene.ask(ADMIN, 'GET /v1/snapshots', { path });
      const shown = snapshots.find(({ current }) => current);
      return [state, shown?.replicaCount, warning.includes('--replicas 1')];
    };
    t.deepEqual(await publish(speech), ['FAILED', undefined, true]);
    const plan = await scene.ask(speech, 'POST /v1/plan', {}, { path, snapshot: true });
    t.like(plan, { fits: false, spec: { replicaCount: 2 } });
    t.regex(planReportLines(plan).join(), /--replicas 1/);
    t.deepEqual(await publish(speech, { replicas: 1 }), ['SUCCEEDED', 1, false]);
    t.deepEqual(await publish(speech), ['SUCCEEDED', 1, false]);
    t.deepEqual(await publish(ADMIN, { replicas: 3 }), ['SUCCEEDED', 3, false]);
    // The third copy gives way, and readers stay on the snapshot that they have.
    scene.store({ 'a/new': 5 });
    t.deepEqual(await publish(speech), ['FAILED', 3, true]);
    await publish(ADMIN, { replicas: 'all' });
    scene.store({ 'a/newer': 9 });
    t.like(await publish(speech), { 0: 'FAILED', 2: true });
  }, 3),
);

test.serial(
  'wanted copies: a lone peer is not warned, and its directories want two once it has company',
  inScene(async (t, scene) => {
    scene.store({ a: 3 });
    await scene.publish();
    t.notRegex((await scene.publish()).warning ?? '', /copies/);
    t.deepEqual(await told(scene), [1, undefined, false]);
    scene.addPeer();
    await scene.sleep(30_000);
    t.deepEqual(await told(scene), [1, 2, true]);
    await scene.publish();
    t.deepEqual(await told(scene), [2, undefined, false]);
  }, 1),
);

test.serial(
  'wanted copies: a directory wants two also if the company comes during its load',
  inScene(async (t, scene) => {
    scene.store({ a: 3 });
    const body = { path: ROOT, snapshot: true, when: 'done' };
    const { jobId: id } = await scene.ask(ADMIN, 'POST /v1/jobs', {}, body);
    scene.addPeer();
    await scene.sleep(30_000);
    scene.store({ done: 1 });
    t.like(await scene.ask(ADMIN, 'GET /v1/jobs/:id', { id, wait: '60s' }), { state: 'SUCCEEDED' });
    t.deepEqual(await told(scene), [1, 2, true]);
  }, 1),
);

test.serial(
  'wanted copies: a lone peer that was asked for one copy wants no second',
  inScene(async (t, scene) => {
    scene.store({ a: 3 });
    const body = { path: ROOT, snapshot: true, replicas: 1 };
    const { jobId: id } = await scene.ask(ADMIN, 'POST /v1/jobs', {}, body);
    await scene.ask(ADMIN, 'GET /v1/jobs/:id', { id, wait: '60s' });
    scene.addPeer();
    await scene.sleep(30_000);
    t.deepEqual(await told(scene), [1, undefined, false]);
  }, 1),
);

test.serial(
  'a schedule makes no second snapshot of the files that an admin has published by hand',
  inScene(async (t, scene) => {
    scene.store({ a: 3 });
    const body = { path: ROOT, snapshot: true, every: '30s' };
    const { jobId: id } = await scene.ask({ by: 'vision', at: 1 }, 'POST /v1/schedules', {}, body);
    await scene.ask(ADMIN, 'GET /v1/jobs/:id', { id, wait: '60s' });
    scene.store({ b: 7 });
    const byHand = await scene.publish();
    const list = async () =>
      (await scene.ask(ADMIN, 'GET /v1/snapshots', { path: ROOT })).snapshots;
    const before = (await list()).map((it) => [it.id, it.current, it.madeBy]);
    await scene.sleep(70_000);
    const after = await list();
    t.deepEqual(
      after.map((it) => [it.id, it.current, it.madeBy]),
      before,
    );
    t.not(after.at(-1)?.jobId, byHand.id, 'the schedule has run');
  }),
);
