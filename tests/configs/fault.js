import { longestFirst } from '../../scripts/longest-first.mjs';
import { FRUGAL_V8 } from '../../scripts/steps.mjs';

/**
 * Real processes on real sockets, the stories that every change has to pass; `fault-more.js` and
 * `fault-operation.js` have the others. Several files at a time, because they mostly wait.
 */
export const EVERY_CHANGE = ['leader', 'submit-stop', 'start'];

export default {
  files: [
    ...EVERY_CHANGE.map((name) => `build/tests/fault/${name}.test.js`),
    'build/tests/fuse/first-mount.test.js',
  ],
  timeout: '3m',
  concurrency: 3,
  sortTestFiles: longestFirst(EVERY_CHANGE),
  workerThreads: false,
  nodeArguments: FRUGAL_V8,
};
