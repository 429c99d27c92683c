import { builtOf, withImporters } from './importers.js';
import more from './unit-more.js';

/** Random and exhaustive unit tests with all of their cases: the files that use a sample or the seed. */
export default {
  ...more,
  files: [...withImporters(['tests/support/depth.ts', 'tests/support/seed.ts'])]
    .filter((path) => path.endsWith('.test.ts') && !/^tests\/(extended|fault|long)\//.test(path))
    .map(builtOf),
  environmentVariables: { TEST_DEPTH: 'all' },
};
