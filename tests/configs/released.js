/** This build with the peers, the stored data and the clients of the releases. */
export default {
  files: ['build/tests/released/**/*.test.js'],
  timeout: '5m',
  workerThreads: false,
};
