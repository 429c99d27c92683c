export { coresOf } from './cores.js';

/** Long stories with real processes. */
export default {
  files: ['build/tests/long/**/*.test.js'],
  timeout: '10m',
  concurrency: 1,
  workerThreads: false,
};
