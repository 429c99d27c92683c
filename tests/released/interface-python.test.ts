/** What the Python package of a release offered by name is still there and is called in the same way. */
import { execFileSync, spawnSync } from 'node:child_process';
import { join } from 'node:path';
import { requires } from '../support/requires.ts';
import { tempFolder } from '../support/temp-folder.ts';
import { differences, type Facts } from './interface.ts';
import { missingFor, nameOf, releasesFrom, unpack } from './releases.ts';

const PACKAGE = 'python/src/ringload';
const missingPython = spawnSync('python3', ['--version']).status === 0 ? undefined : 'python3';
/** Their `load` leaves the number of copies to the peer. */
const WITHOUT_NUMBER = releasesFrom('8dfca0f');

for (const release of releasesFrom('2cd6583')) {
  requires(missingPython ?? missingFor(release))(
    `released interface: functions, classes and parameters of the Python package of ${nameOf(release)}`,
    async (t) => {
      await using folder = await tempFolder('python');
      unpack(release, [PACKAGE], folder.path);
      const released = factsOf(join(folder.path, PACKAGE));
      const replicas = WITHOUT_NUMBER.includes(release) ? 'None' : '1';
      t.like(released, { __init__: { load: { defaults: { replicas } } } });
      // Without a number, the peer makes that one copy.
      const promised = JSON.stringify(released).replace('"replicas":"1"', '"replicas":"None"');
      t.deepEqual(differences(JSON.parse(promised) as Facts, factsOf(PACKAGE)), []);
    },
  );
}

function factsOf(folder: string): Facts {
  const words = ['tests/released/python-interface.py', folder];
  return JSON.parse(execFileSync('python3', words, { encoding: 'utf8' })) as Facts;
}
