import { longestFirst } from '../../scripts/longest-first.mjs';
import { CI_ONLY } from './ci-only.js';

export default {
  files: [
    'build/tests/**/*.test.js',
    '!build/tests/console/**',
    '!build/tests/fault/**',
    '!build/tests/fuse/**',
    '!build/tests/extended/**',
    '!build/tests/long/**',
    '!build/tests/released/!(interface).test.js',
    '!build/tests/tooling/package.test.js',
    ...CI_ONLY.map((name) => `!build/tests/${name}.test.js`),
  ],
  timeout: '5m',
  sortTestFiles: longestFirst([
    'stores/s3/read-faults',
    'sim/',
    'cli/content',
    'cli/wait',
    'conformance/',
    'tooling/',
    'stores/',
    'read/server/io/',
    'base/tls/',
  ]),
  workerThreads: true,
};
