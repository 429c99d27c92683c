/**
 * Unchanged `transformers`, `sentence-transformers` and `datasets` compute with what peers serve: two
 * public models, of which one is only read through, and a data set of the fake hub.
 * `install-hub-libraries.sh` installs them.
 */
import { execFile } from 'node:child_process';
import { existsSync } from 'node:fs';
import { resolve } from 'node:path';
import { promisify } from 'node:util';
import { cleanEnvironment } from '../support/child.ts';
import { Cluster } from '../support/cluster.ts';
import type { Peer } from '../support/peer-process.ts';
import { requires } from '../support/requires.ts';
import { tempFolder } from '../support/temp-folder.ts';
import { TestHub } from '../support/test-hub.ts';
import { startHubRelay } from './support/hub-relay.ts';

const PYTHON = resolve('.cache/hub-libraries/bin/python');
const SCRIPT = resolve('tests/extended/support/hub-libraries.py');

/** A new client, which has nothing in a cache of its own and reaches no other host. */
async function compute(peer: Peer | undefined): Promise<unknown> {
  await using home = await tempFolder('hub');
  const env = cleanEnvironment({
    HF_ENDPOINT: `${peer?.restUrl ?? ''}/hf`,
    HF_HOME: home.path,
    HF_HUB_DISABLE_TELEMETRY: '1',
    HF_HUB_DISABLE_PROGRESS_BARS: '1',
    HF_UPDATE_DOWNLOAD_COUNTS: '0',
    HTTPS_PROXY: peer?.restUrl ?? '',
  });
  return JSON.parse((await promisify(execFile)(PYTHON, [SCRIPT], { env })).stdout);
}

requires(existsSync(PYTHON) ? undefined : 'run tests/extended/install-hub-libraries.sh')(
  'hub libraries: the same results with the hub, and without it after a restart',
  async (t) => {
    t.timeout(600_000);
    await using relay = await startHubRelay();
    await using hub = await TestHub.start();
    const files = { 'README.md': '# Rows\n', 'data/test.csv': 'a,b\n5,6\n' };
    hub.commit('datasets/org/rows', { ...files, 'data/train.csv': 'a,b\n1,2\n' }, 'v1');
    hub.commit('datasets/org/rows', { ...files, 'data/train.csv': 'a,b\n3,4\n' });
    await using cluster = await Cluster.start({
      peers: 2,
      mounts: [`hf://,endpoint=${relay.url}`, `hf://datasets,endpoint=${hub.url}`],
    });
    for (const path of ['distilbert/distilgpt2', 'datasets/org/rows', 'datasets/org/rows@v1']) {
      const { counters } = await cluster.waitForState(
        await cluster.submit({ path: `hf://${path}` }),
        'SUCCEEDED',
        300_000,
      );
      t.like(counters, { uncheckedFiles: 0, missedCheckFiles: 0 }, path);
    }
    const first = await compute(cluster.peers[0]);
    t.log(first);
    t.like(first, {
      ...{ dimensions: 384, isNearer: true, task: 'text-generation' },
      ...{ rows: [{ a: 3, b: 4 }], tagged: [{ a: 1, b: 2 }], streamed: [{ a: 5, b: 6 }] },
    });
    await Promise.all([relay[Symbol.asyncDispose](), hub[Symbol.asyncDispose]()]);
    await Promise.all(cluster.peers.map((peer) => peer.restart('stop')));
    await Promise.all(cluster.peers.map((peer) => peer.waitReady()));
    t.deepEqual(await compute(cluster.peers[1]), first);
  },
);
