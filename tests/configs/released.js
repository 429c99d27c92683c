export { coresOf } from './cores.js';

/** This build with the peers, the stored data and the clients of the releases. */
export default {
  files: ['build/tests/released/**/*.test.js'],
  timeout: '5m',
  // The first file that needs a release builds it for the others.
  concurrency: 1,
  workerThreads: false,
};
