/**
 * The Python package as people install it, against three peers: `python/tests` has the cases.
 * `install-python-package.sh` builds and installs it.
 */
import { execFile } from 'node:child_process';
import { existsSync } from 'node:fs';
import { join, resolve } from 'node:path';
import { promisify } from 'node:util';
import { requires } from '../../../support/requires.ts';
import { PACKAGE_HOME, runPythonTests } from '../../extended/support/python-tests.ts';
import { MISSING, stage, weed } from './cluster.ts';

const missing = existsSync(PACKAGE_HOME)
  ? undefined
  : 'the Python package: run tests/e2e/extended/install-python-package.sh';

requires(missing)('python package: linter and type checker find nothing', async (t) => {
  t.timeout(540_000);
  const files = ['--config', 'pyproject.toml', '.', '../bench/support/gpu'];
  for (const words of [
    ['ruff', 'check', '--no-cache', ...files],
    ['ruff', 'format', '--no-cache', '--check', ...files],
    ['mypy', '--cache-dir', resolve('.cache/mypy')],
  ]) {
    const [name = '', ...rest] = words;
    const program = join(PACKAGE_HOME, 'bin', name);
    await t.notThrowsAsync(promisify(execFile)(program, rest, { cwd: 'python' }), words.join(' '));
  }
});

requires(missing ?? MISSING)(
  'python package: loads, batches, file system and data sets',
  async (t) => {
    t.timeout(540_000);
    await runPythonTests(t, { ...stage.env, TEST_MORE_BUCKETS: weed.bucket }, ['.']);
  },
);
