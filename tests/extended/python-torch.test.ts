/** Data sets of the Python package in PyTorch's own loaders. `install-torch.sh` installs both. */
import { existsSync, readdirSync } from 'node:fs';
import { join } from 'node:path';
import { requires } from '../support/requires.ts';
import { PACKAGE_HOME, runPythonTests } from './support/python-tests.ts';

const libraries = join(PACKAGE_HOME, 'lib');
const hasTorch =
  existsSync(libraries) &&
  readdirSync(libraries).some((version) =>
    existsSync(join(libraries, version, 'site-packages/torch')),
  );

requires(hasTorch ? undefined : 'torch: run tests/extended/install-torch.sh')(
  'python package: loaders of PyTorch with several workers and ranks',
  async (t) => {
    t.timeout(540_000);
    await runPythonTests(t, 'torch_loaders.py');
  },
);
