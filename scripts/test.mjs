/**
 * `npm test`: types, the unit suites and the fault stories that every change has to pass. Needs Node
 * and npm only. The other checks are `npm run check`.
 *
 * Types that do not fit count as one failed test and do not keep the suites from running.
 */
import { Budget, CORES } from './budget.mjs';
import { TYPECHECK } from './check.mjs';
import { runSuite } from './run-tests.mjs';
import { addTally, close, runSteps } from './steps.mjs';

const BUILD = { name: 'build of the tests', command: ['node', 'scripts/build.mjs', 'test'] };

const tally = await runSteps([BUILD]);
const budget = new Budget();
const results = await Promise.all([
  budget.run({ cores: CORES.usual }, () => runSteps([TYPECHECK])),
  // One at a time: real processes mostly wait, and the unit suites compute beside them.
  runSuite({ config: 'tests/configs/every-change.js' }, { budget, rank: 1 }),
  runSuite({ config: 'tests/configs/unit-joined.js' }, { budget, rank: 2 }),
]);
for (const result of results) addTally(tally, result);
close(tally);
