import { longestFirst } from '../../scripts/longest-first.mjs';

export { coresOf } from './cores.js';

/** The emulator of that file alone needs about half an hour of one core. */
export const deadlineMsOf = (file) => (file.endsWith('/kubelet.test.js') ? 90 * 60_000 : undefined);

/**
 * Against other programs (object stores, clients), each installed by its install-*.sh; and fault
 * stories that take too long for the basic command. Those
 * that compute all the time come first, so that they have each other beside them, and no story of
 * real processes that are to be heard in time.
 */
export default {
  files: ['build/tests/extended/**/*.test.js', '!build/tests/extended/netns-*.test.js'],
  timeout: '10m',
  sortTestFiles: longestFirst(['sim-planted-bugs', 'raft-sim-second', 'mutations', 'million-keys']),
  workerThreads: false,
};
