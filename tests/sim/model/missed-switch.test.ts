/** A peer that was away while a store was switched serves by the new setting from its first response on. */
import test from 'ava';
import { inScene, ROOT } from './snapshot-scene.ts';

const [PUBLISHED, STORED] = [3, 7];

for (const [before, after, value] of [
  ['live', 'refused', PUBLISHED],
  ['refused', 'live', STORED],
] as const) {
  test.serial(
    `a peer that has missed the switch to writes=${after} follows it at once`,
    inScene(async (t, scene) => {
      await scene.switchTo(before);
      scene.store({ a: PUBLISHED });
      await scene.publish({ replicas: 3 });
      scene.store({ a: STORED });
      const away = await scene.hostAt(2);
      away.crash(false);
      const started = scene.sleep(1000).then(() => away.start());
      await scene.switchTo(after);
      await started;
      await scene.waitFor(() => scene.responding.includes(away), 10_000);
      t.like(await scene.read(2, `${ROOT}/a`), { value, isCutOff: false });
    }, 3),
  );
}
