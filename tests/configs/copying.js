/** The tests of reading once more, in the way of other systems than Linux: every byte is copied. */
export default {
  files: [
    'build/tests/read/server/**/!(kernel|relay-pipe|sender).test.js',
    'build/tests/node/ports/handover.test.js',
    'build/tests/http/s3/{known-objects*,distant}.test.js',
    'build/tests/fault/{reuse,cache,campaign/doors}.test.js',
    'build/tests/features/secured/doors.test.js',
  ],
  require: ['./build/tests/support/without-kernel.js'],
  environmentVariables: { FAULT_SENDFILE: 'off' },
  timeout: '3m',
  workerThreads: false,
};
