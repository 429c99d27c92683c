import { FRUGAL_V8 } from '../../scripts/steps.mjs';

/** Real mounts of real peers. `npm cit` runs `first-mount` with its fault stories. */
export default {
  files: ['build/tests/fuse/*.test.js'],
  timeout: '3m',
  concurrency: 2,
  workerThreads: false,
  nodeArguments: FRUGAL_V8,
};
