/**
 * `npm test`: types, then the unit suites and the fault stories that every change has to pass. Needs
 * Node and npm only. The other checks are `npm run check`.
 *
 * Types that do not fit count as one failed test and do not keep the suites from running.
 */
import { TYPECHECK } from './check.mjs';
import { runSuite } from './run-tests.mjs';
import { addTally, close, emptyTally, runSteps } from './steps.mjs';

const BUILD = { name: 'build of the tests', command: ['node', 'scripts/build.mjs', 'test'] };

const tally = emptyTally();
addTally(tally, await runSteps([BUILD, TYPECHECK]));
// At the same time: real processes mostly wait, the unit suites compute.
const faultLines = [];
const suites = await Promise.all([
  runSuite('tests/configs/unit-joined.js'),
  runSuite('tests/configs/fault.js', [], (text) => faultLines.push(text)),
]);
for (const line of faultLines) console.log(line);
for (const suite of suites) addTally(tally, suite);
close(tally);
