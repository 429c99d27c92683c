/** Checks the checkers: every planted defect has to be found within a bounded number of seeds. */
import test from 'ava';
import { PLANTED_BUGS } from './planted-bugs.ts';
import { runSeed } from './run-seed.ts';

/**
 * The search ends at the first seed that meets the bug, and `firstSeed` only shortens it. After a change
 * of timing another seed meets it, which is among these even if only one in a hundred does.
 */
const MAX_SEEDS = 3000;

for (const bug of PLANTED_BUGS.filter((each) => each.isDirected !== true)) {
  test.serial(`raft simulator: finds the planted bug "${bug.name}"`, async (t) => {
    const { firstSeed = 1 } = bug;
    for (let seed = firstSeed; seed < firstSeed + MAX_SEEDS; seed++) {
      t.timeout(120_000);
      const { violation } = await runSeed(seed, {
        bug,
        ...(bug.needsChurn === true ? { churn: true } : {}),
      });
      if (!violation) continue;
      t.log(`seed ${seed}: ${violation.message}`);
      t.pass();
      return;
    }
    t.fail(`not found in ${MAX_SEEDS} seeds from ${firstSeed} on`);
  });
}
