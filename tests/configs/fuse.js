import fault from './fault.js';

/** Real mounts of real peers, under faults or with peers of their own. */
export default { ...fault, files: ['build/tests/fuse/{,campaign/}*.test.js'] };
