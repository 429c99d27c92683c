/** The filters that a published directory remembers, and the window that an age gives it. */
import test from 'ava';
import { inScene, ROOT, type SnapshotScene } from './snapshot-scene.ts';
import { ADMIN } from './stage.ts';

const names = async (scene: SnapshotScene) => Object.keys(await scene.listed()).join(' ');

async function schedule(scene: SnapshotScene, options: object): Promise<void> {
  const body = { path: ROOT, snapshot: true, every: '10s', ...options };
  const { jobId: id } = await scene.ask(ADMIN, 'POST /v1/schedules', {}, body);
  await scene.ask(ADMIN, 'GET /v1/jobs/:id', { id, wait: '60s' });
}

test.serial(
  'directory filters: other ones are refused with the whole command, and equal ones and a new date are not',
  inScene(async (t, scene) => {
    scene.store({ a: 1, 'b.log': 1, 'c.key': 1, _SUCCESS: 1 });
    const usual = { exclude: ['*.key', '*.tmp'], when: '_SUCCESS', modifiedBefore: '2100-01-01' };
    await scene.publish(usual);
    const command = `ringload load ${ROOT} --exclude '*.key' --exclude '*.tmp' --exclude '*.log' --modified-before 2100-01-01T00:00:00.000Z --snapshot --reset --when _SUCCESS --segment-size 1KiB`;
    const endsWith = (end: string) => ({
      code: 'conflict',
      message: (it: string) => it.endsWith(end),
    });
    const further = { path: ROOT, snapshot: true, exclude: '*.log' };
    await t.throwsAsync(scene.begin(further), endsWith(command));
    await t.throwsAsync(scene.ask(ADMIN, 'POST /v1/plan', {}, further), endsWith(command));
    await t.throwsAsync(schedule(scene, further), endsWith(`${command} --every 10s`));
    for (const other of [
      { include: 'a' },
      { minSize: 1 },
      { modifiedAfter: 1 },
      { exclude: '*.key' },
    ])
      await t.throwsAsync(scene.begin(other), { code: 'conflict' });

    for (const same of [{ exclude: ['*.tmp', '*.key'] }, { modifiedBefore: '2101-01-01' }, {}])
      t.like(await scene.publish(same), { state: 'SUCCEEDED', spec: { when: '_SUCCESS' } });
    t.is(await names(scene), '_SUCCESS a b.log');
    const schedules = [{ ...further, every: '10s' }];
    await scene.ask(ADMIN, 'POST /v1/cluster/setup', {}, { schedules });
    t.true(await scene.waitFor(async () => (await names(scene)) === '_SUCCESS a c.key', 30_000));
  }),
);

test.serial(
  'directory filters: a schedule takes those of a reset, and resumes with those that a rollback has brought back',
  inScene(async (t, scene) => {
    scene.store({ a: 1, 'c.key': 1 });
    await schedule(scene, {});
    await t.throwsAsync(scene.begin({ exclude: '*.key' }), { code: 'conflict' });
    await scene.publish({ exclude: '*.key', reset: true });
    scene.store({ b: 1 });
    t.true(await scene.waitFor(async () => (await names(scene)).includes('b'), 30_000));
    t.is(await names(scene), 'a b');

    await scene.publish({ reset: true });
    await scene.ask(ADMIN, 'POST /v1/snapshots/rollback', {}, { path: ROOT });
    const { schedules } = await scene.ask(ADMIN, 'GET /v1/schedules', {});
    t.regex(
      schedules[0]?.command ?? '',
      /^ringload load \S+ --exclude '\*\.key' --snapshot (?!--reset)/,
    );
  }),
);

test.serial(
  'directory filters: an age moves with each load, and with each run of a schedule',
  inScene(async (t, scene) => {
    scene.store({ first: 1 });
    await scene.publish({ modifiedAfter: '100s' });
    await scene.sleep(101_000);
    scene.store({ second: 1 });
    t.like(await scene.publish(), { state: 'SUCCEEDED', warning: undefined });
    t.is(await names(scene), 'second');
    await t.throwsAsync(scene.begin({ modifiedAfter: '1h' }), { message: /--modified-after 1h / });
    await t.throwsAsync(scene.begin({ modifiedAfter: '2020-01-01' }), { code: 'conflict' });

    await scene.sleep(50_000);
    scene.store({ third: 1 });
    await schedule(scene, { segmentSize: '64KiB' });
    const jobCount = () => scene.world.history.state.lastRun;
    const before = jobCount();
    await scene.sleep(30_000);
    t.deepEqual([await names(scene), jobCount()], ['second third', before]);
    await scene.sleep(40_000);
    t.is(await names(scene), 'third');

    const { setup } = await scene.ask(ADMIN, 'GET /v1/cluster/setup', {});
    t.like(setup.schedules, [{ modifiedAfter: '100s' }]);
    const { changes } = await scene.ask(
      ADMIN,
      'POST /v1/cluster/setup',
      {},
      { schedules: setup.schedules },
    );
    t.deepEqual(changes, []);
    await t.throwsAsync(scene.begin({ modifiedAfter: '1h', modifiedBefore: '2h' }), {
      message: /'1h' must be a greater age/,
    });
  }),
);
