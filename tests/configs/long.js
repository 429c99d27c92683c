/** Long stories with real processes. */
export default {
  files: ['build/tests/long/**/*.test.js'],
  timeout: '10m',
  workerThreads: false,
};
