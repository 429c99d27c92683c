import fault from './fault.js';

export { coresOf } from './cores.js';

/** The stories that every change has to pass: `npm cit` runs them. */
export default {
  ...fault,
  files: ['fault/leader', 'fault/submit-stop', 'fault/start', 'fuse/first-mount'].map(
    (name) => `build/tests/${name}.test.js`,
  ),
  concurrency: 1,
};
