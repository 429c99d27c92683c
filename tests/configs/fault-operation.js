import { longestFirst } from '../../scripts/longest-first.mjs';
import fault from './fault.js';

/** Stories of what operators do and meet, the longest first. */
export const OF_OPERATION = [
  'trust',
  'founding',
  'drawn-store',
  'growth',
  'deleted',
  'plan',
  'large-cache',
  'doctor',
  'cached-names',
];

export default {
  ...fault,
  files: OF_OPERATION.map((name) => `build/tests/fault/${name}.test.js`),
  // Several of these compute all the time.
  concurrency: 2,
  sortTestFiles: longestFirst(OF_OPERATION),
};
