/**
 * No shortcut gives another result than the full way. The same drawn steps are played twice, with all shortcuts and
 * with none, and everything that users could find out has to be equal after each step.
 */
import { isDeepStrictEqual } from 'node:util';
import test from 'ava';
import { IS_CAMPAIGN, sampleOf } from '../../support/depth.ts';
import { seeds } from '../../support/seed.ts';
import { Scene } from './scene.ts';
import { SHORTCUTS, SMALL_RANGES, type Patch } from './shortcuts.ts';
import { stepsOf } from './steps.ts';

const SEEDS = seeds(sampleOf(4));
const fullRuns = new Map<number, Promise<object[]>>();

/** What each step has shown. */
async function play(seed: number, patches: readonly Patch[]): Promise<object[]> {
  const undos = [SMALL_RANGES, ...patches].map((patch) => patch());
  const scene = await Scene.open(seed);
  try {
    const seen = [];
    for (const step of stepsOf(seed)) seen.push({ step, ...(await scene.play(step)) });
    return seen;
  } finally {
    scene.fleet.close();
    for (const undo of undos.reverse()) undo();
  }
}

function playFully(seed: number): Promise<object[]> {
  const patches = SHORTCUTS.map(({ off }) => off);
  return fullRuns.getOrInsertComputed(seed, () => play(seed, patches));
}

test.serial('shortcuts: each gives the result of the full way', async (t) => {
  const unused = new Set(SHORTCUTS.map(({ name }) => name));
  for (const seed of SEEDS) {
    const full = await playFully(seed);
    const short = await play(
      seed,
      SHORTCUTS.map(({ name, watch }) => watch(() => unused.delete(name))),
    );
    for (const [at, seen] of short.entries())
      t.deepEqual(seen, full[at]!, `SEED=${seed}, step ${at}`);
  }
  t.deepEqual([...unused], []);
});

for (const { name, defect } of IS_CAMPAIGN ? SHORTCUTS : []) {
  test.serial(`shortcuts: a defect shows where ${name}`, async (t) => {
    let isFound = false;
    for (const seed of SEEDS) {
      const full = await playFully(seed);
      isFound = !isDeepStrictEqual(await play(seed, [defect]).catch(() => undefined), full);
      if (isFound) break;
    }
    t.true(isFound);
  });
}
