/** What a reader is told that asks for names which its snapshot lacks. */
import test from 'ava';
import { inScene, ROOT, type SnapshotScene } from './snapshot-scene.ts';
import { ADMIN, type Caller } from './stage.ts';

/** Longer than a peer keeps the names, and what the store has said of them. */
const FORGOTTEN_MS = 11_000;

/** The rows of the readers that are behind, as another peer tells them. */
async function toldAfter(scene: SnapshotScene, names: readonly string[], viewer: Caller = ADMIN) {
  await scene.sleep(FORGOTTEN_MS);
  for (const name of names) await scene.got(name);
  const { readers } = await scene.ask({ ...viewer, at: 1 }, 'GET /v1/readers', {});
  return readers.filter(({ cause }) => cause === 'behind');
}

test.serial(
  'behind snapshots: only a name that the next load would bring counts, and few are tried',
  inScene(async (t, scene) => {
    scene.store({ _SUCCESS: 1, 'old/0.bin': 1 });
    await scene.publish({ exclude: ['*.tmp'], when: '_SUCCESS' });
    scene.store({ 'new.bin': 2, 'new.tmp': 2, 'old/+.bin': 2, 'day/0.bin': 2 });
    t.deepEqual(await toldAfter(scene, ['absent.bin', 'new.tmp', 'old']), []);
    t.is((await toldAfter(scene, ['day'])).length, 1, 'a new directory');
    t.deepEqual(await toldAfter(scene, ['new.bin'], { by: 'speech', at: 0 }), []);

    const labels = Array.from({ length: 100 }, (_, at) => `${at}.json`);
    const { statCount, listedMs } = scene.bucket;
    listedMs.clear();
    const [told] = await toldAfter(scene, ['new.bin', ...labels]);
    t.regex(told?.sentence ?? '', /such as s3:\/\/b\/d\/new\.bin, but snapshot \S+ .* is behind/);
    t.is(told?.remedy, `ringload load ${ROOT} --exclude '*.tmp' --snapshot --when _SUCCESS`);
    t.is(scene.bucket.statCount, statCount);
    t.true([...listedMs.keys()].filter((path) => path.startsWith(ROOT)).length <= 8);
  }),
);

test.serial(
  'behind snapshots: no load is advised to a reader of an old snapshot, or after a rollback',
  inScene(async (t, scene) => {
    scene.store({ a: 1 });
    await scene.publish();
    scene.store({ b: 2 });
    await scene.publish();
    t.deepEqual(await toldAfter(scene, ['b']), []);
    const { snapshots } = await scene.ask(ADMIN, 'GET /v1/snapshots', {});
    const [old] = await toldAfter(scene, [`.snapshot/${snapshots[0]!.id}/b`]);
    t.regex(old?.remedy ?? '', /^read the current snapshot/);
    await scene.ask(ADMIN, 'POST /v1/snapshots/rollback', {}, { path: ROOT });
    const [back] = await toldAfter(scene, ['b']);
    t.regex(back?.sentence ?? '', /a rollback is in force/);
    t.is(back?.remedy, undefined);
  }),
);
