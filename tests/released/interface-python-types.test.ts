/** The public attributes of the Python package's objects have the types that they had in each release. */
import { execFile } from 'node:child_process';
import { existsSync } from 'node:fs';
import { mkdir, writeFile } from 'node:fs/promises';
import { join, resolve } from 'node:path';
import { promisify } from 'node:util';
import { Cluster } from '../support/cluster.ts';
import { requires } from '../support/requires.ts';
import { tempFolder } from '../support/temp-folder.ts';
import { differences, type Facts } from './interface.ts';
import { missingFor, nameOf, releasesFrom, unpack } from './releases.ts';

/** It has the libraries of the package. `PYTHONPATH` comes before the package that it has, too. */
const PYTHON = resolve('.cache/python-package/bin/python');
const NO_PYTHON = existsSync(PYTHON) ? undefined : 'tests/extended/install-python-package.sh';
const SOURCE = 'python/src';
const RELEASES = releasesFrom('2cd6583');

requires(NO_PYTHON ?? RELEASES.map(missingFor).find(Boolean))(
  'released interface: the types of the public attributes of the Python package',
  async (t) => {
    await using store = await tempFolder('python-types');
    await using cluster = await Cluster.start({ peers: 1, mounts: [`file://${store.path}`] });
    const factsOf = async (name: string, source: string): Promise<Facts> => {
      const directory = join(store.path, name);
      await mkdir(directory);
      await writeFile(join(directory, 'file'), name);
      const peer = cluster.peers[0]!.advertisedAddress;
      const env = { ...process.env, PYTHONPATH: source, RINGLOAD_PEER: peer };
      const words = ['-B', 'tests/released/python-attributes.py', `file://${directory}`];
      return JSON.parse((await promisify(execFile)(PYTHON, words, { env })).stdout) as Facts;
    };
    const current = await factsOf('current', resolve(SOURCE));
    const released = new Map<string, Facts>();
    for (const release of RELEASES) {
      await using folder = await tempFolder('python');
      unpack(release, [SOURCE], folder.path);
      const facts = await factsOf(nameOf(release), join(folder.path, SOURCE));
      t.deepEqual(differences(facts, current), [], nameOf(release));
      released.set(release.version, facts);
    }
    // The comparison can fail: 0.7.0 gave these paths another type than 0.6.0.
    t.true(
      differences(released.get('0.6.0')!, released.get('0.7.0')).includes(
        'FileDataset of a directory › paths › types: list is missing',
      ),
    );
  },
);
