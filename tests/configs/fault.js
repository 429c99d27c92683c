import { FRUGAL_V8 } from '../../scripts/steps.mjs';

export { coresOf } from './cores.js';

/** Real processes on real sockets. `every-change.js` names those that `npm cit` runs. */
export default {
  files: ['build/tests/fault/*.test.js'],
  timeout: '3m',
  workerThreads: false,
  nodeArguments: FRUGAL_V8,
};
