import { longestFirst } from '../../scripts/longest-first.mjs';
import { OF_OPERATION } from './fault-operation.js';
import fault, { EVERY_CHANGE } from './fault.js';

/** The fault stories that `npm cit` leaves to `.ci/run`. */
export default {
  ...fault,
  files: [
    'build/tests/fault/**/*.test.js',
    ...[...EVERY_CHANGE, ...OF_OPERATION].map((name) => `!build/tests/fault/${name}.test.js`),
  ],
  sortTestFiles: longestFirst([
    'origin',
    'doors',
    'owner',
    'leaving',
    'recovery',
    'failpoint',
    'fencing',
    'cache',
    'membership',
    'restarts',
  ]),
};
