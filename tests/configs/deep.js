import { builtOf, withImporters } from './importers.js';
import more from './unit-more.js';

/** Random and exhaustive tests with all of their cases: the files that use `tests/support/depth.ts`. */
export default {
  ...more,
  files: [...withImporters(['tests/support/depth.ts'])]
    .filter((path) => path.endsWith('.test.ts') && !path.startsWith('tests/extended/'))
    .map(builtOf),
  environmentVariables: { TEST_DEPTH: 'all' },
};
