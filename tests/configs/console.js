/** The console in a real Chromium: one browser, one cluster. */
export default {
  files: ['build/tests/console/**/*.test.js'],
  timeout: '2m',
  workerThreads: false,
};
