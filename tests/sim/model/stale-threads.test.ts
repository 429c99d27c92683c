/** The model notices serving threads that stay with the previous snapshot. */
import test from 'ava';
import { BUCKET, type Step } from './manual/steps.ts';
import { play } from './play.ts';
import { plantStaleThreads } from './planted-defects.ts';

test.serial('model: threads that keep the previous snapshot break a promise', async (t) => {
  t.timeout(300_000);
  const admin = { by: 'admin', at: 0, path: `${BUCKET}/d` } as const;
  const load = { path: admin.path, snapshot: true };
  const publish: Step = { ...admin, kind: 'load', load, isDetached: false };
  const change: Step = { kind: 'change', contents: { [`${admin.path}/0.bin`]: 102 } };
  const steps: Step[] = [publish, change, publish, { ...admin, kind: 'read' }];
  const run = { seed: 1, hostCount: 2, isVersioned: false, steps };
  t.is((await play(run)).broken, undefined);
  t.teardown(plantStaleThreads());
  t.regex((await play(run)).broken?.promise ?? 'none', /^1 /);
});
