import { CI_ONLY } from './ci-only.js';

/** The unit tests that `npm cit` leaves to `.ci/run`. */
export default {
  files: CI_ONLY.map((name) => `build/tests/${name}.test.js`),
  timeout: '5m',
  workerThreads: true,
};
