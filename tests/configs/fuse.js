import { FRUGAL_V8 } from '../../scripts/steps.mjs';

export { coresOf } from './cores.js';

/** Real mounts of real peers. `npm cit` runs `first-mount` with its fault stories. */
export default {
  files: ['build/tests/fuse/*.test.js'],
  timeout: '3m',
  workerThreads: false,
  nodeArguments: FRUGAL_V8,
};
