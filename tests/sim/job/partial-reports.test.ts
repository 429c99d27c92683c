/** What a partial load of a pinned path is told, and what is advised there. */
import test from 'ava';
import { RuleBook } from '../../../src/cluster/state/rule-book.ts';
import { pathCauseOf } from '../../../src/findings/path-cause.ts';
import { REGION_BYTES } from '../cluster/sim-config.ts';
import { inScene, ROOT, type SnapshotScene } from '../model/snapshot-scene.ts';
import { ADMIN, REGION_COUNT } from '../model/stage.ts';

/** Each file has one whole segment. */
const filesOf = (names: string, content: number) =>
  Object.fromEntries(names.split('').map((name) => [name, 4 * content + 1]));

const pin = (scene: SnapshotScene, pinned: true | null = true) =>
  scene.ask(ADMIN, 'POST /v1/cache/rules', {}, { path: ROOT, pinned });

const load = (scene: SnapshotScene, options: object = {}) =>
  scene.publish({ snapshot: false, ...options });

test.serial(
  'fit: what readers have cached below a pin counts, unless the store has changed it',
  inScene(async (t, scene) => {
    scene.store(filesOf('abcdefghij', 1));
    await pin(scene);
    for (const name of 'abcdefgh') await scene.got(name);
    scene.store({ ...filesOf('a', 2), b: 0, k: 5 });
    const plan = await scene.ask(ADMIN, 'POST /v1/plan', {}, { path: ROOT, fit: 1 });
    const { fit, warning } = await load(scene, { fit: 1 });
    t.like(fit, { bytes: 0, extraBytes: 6 * 1024, totalBytes: 10 * 1024 });
    t.deepEqual(plan.fit, fit);
    t.regex(warning ?? '', /^60 % cached, as asked; each epoch reads 4\.00 KiB from the store/);
  }),
);

test.serial(
  'fit: a partial load, its plan and its schedule warn only where they replace pinned files',
  inScene(async (t, scene) => {
    const warns = async (options: object) => {
      const body = { path: ROOT, ...options };
      const plan = await scene.ask(ADMIN, 'POST /v1/plan', {}, body);
      const schedules = [{ ...body, every: '1h' }];
      const setup = await scene.ask(
        ADMIN,
        'POST /v1/cluster/setup',
        { dryRun: 'true' },
        { schedules },
      );
      const answer = await scene.ask(ADMIN, 'POST /v1/jobs', {}, body);
      await scene.ask(ADMIN, 'GET /v1/jobs/:id', { id: answer.jobId, wait: '60s' });
      return [
        ...new Set([plan, setup, answer].map((it) => /replaces pinned/.test(JSON.stringify(it)))),
      ];
    };
    scene.store(filesOf('abc', 1));
    await pin(scene);
    t.deepEqual(await warns({ fit: 1 }), [false], 'nothing is loaded');
    t.deepEqual(await warns({ fit: 1 }), [false], 'it repeats a part');
    t.deepEqual(await warns({}), [false]);
    t.deepEqual(await warns({ fit: 1 }), [true]);
    t.deepEqual(await warns({ metadataOnly: true, path: `${ROOT}/a` }), [true]);
    await pin(scene, null);
    t.deepEqual(await warns({ fit: 1 }), [false]);
  }),
);

test.serial(
  'fit: it is not advised for a pinned path that has outgrown the caches',
  inScene(async (t, scene) => {
    const advises = async () => {
      const body = { path: ROOT, segmentSize: REGION_BYTES };
      const texts = [
        JSON.stringify(await scene.ask(ADMIN, 'POST /v1/plan', {}, body)),
        await scene
          .ask(ADMIN, 'POST /v1/jobs', {}, { ...body, keep: '1h' })
          .then(JSON.stringify, String),
        JSON.stringify((await load(scene, body)).failure),
      ];
      for (const text of texts) t.regex(text, /needs at least/);
      const { state } = scene.world.history;
      const facts = {
        state,
        rules: new RuleBook(state.rules.values()),
        wallMs: scene.nowMs(),
        conditionOf: () => Promise.resolve(undefined),
      };
      const [, , remedy = ''] = await pathCauseOf({ directory: ROOT, of: 'bytes' }, facts);
      return [...new Set([...texts, remedy].map((it) => it.includes('--fit')))];
    };
    scene.store(filesOf('abc', 1));
    await pin(scene);
    await load(scene);
    for (let at = 0; at < 4 * REGION_COUNT; at++)
      scene.bucket.put(`${ROOT}/large-${at}`, new Uint8Array(REGION_BYTES / 2));
    t.deepEqual(await advises(), [false]);
    await pin(scene, null);
    t.deepEqual(await advises(), [true]);
  }, 1),
);
