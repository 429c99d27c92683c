/**
 * Unchanged `transformers`, `sentence-transformers` and `datasets` compute with what peers serve: two
 * public models, of which one is only read through, and a data set of the fake hub.
 * `install-hub-libraries.sh` installs them.
 */
import { execFile } from 'node:child_process';
import { existsSync } from 'node:fs';
import { writeFile } from 'node:fs/promises';
import { join, resolve } from 'node:path';
import { promisify } from 'node:util';
import { hashOf } from '../../../src/auth/access-list.ts';
import { cleanEnvironment } from '../../support/child.ts';
import { Cluster } from '../../support/cluster.ts';
import type { Peer } from '../../support/peer-process.ts';
import { requires } from '../../support/requires.ts';
import { tempFolder } from '../../support/temp-folder.ts';
import { TestHub } from '../../support/test-hub.ts';
import { startHubRelay } from './support/hub-relay.ts';

const PYTHON = resolve('.cache/hub-libraries/bin/python');
const SCRIPT = resolve('tests/e2e/extended/support/hub-libraries.py');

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

const withLibraries = requires(
  existsSync(PYTHON) ? undefined : 'run tests/e2e/extended/install-hub-libraries.sh',
);

withLibraries(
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

withLibraries(
  'hub libraries: without the hub, a guest serves a kernel, and a model that the client has listed there',
  async (t) => {
    t.timeout(300_000);
    await using home = await tempFolder('hub');
    await using hub = await TestHub.start();
    const python = async (endpoint: string, ...lines: string[]): Promise<string> => {
      const env = cleanEnvironment({
        ...{
          HF_ENDPOINT: endpoint,
          HTTPS_PROXY: hub.url,
          NO_PROXY: '127.0.0.1',
          HF_HOME: home.path,
        },
        ...{ HF_TOKEN: 'server', HF_HUB_DISABLE_XET: '0', HF_HUB_DISABLE_TELEMETRY: '1' },
      });
      const code = ['from huggingface_hub import snapshot_download', ...lines].join('\n');
      return (await promisify(execFile)(PYTHON, ['-c', code], { env })).stdout;
    };
    const weights = 'weights '.repeat(2_000);
    hub.commit('org/model', { 'config.json': '{}', weights });
    const metadata = {
      id: 'fast_1',
      name: 'fast',
      version: 1,
      license: 'MIT',
      'python-depends': [],
      backend: { type: 'cpu' },
    };
    const kernel = {
      'build/torch-cpu/__init__.py': 'answer = 42',
      'build/torch-cpu/metadata.json': JSON.stringify(metadata),
    };
    hub.commit('kernels/trusted/fast', kernel, 'v1');
    const accessFile = join(home.path, 'access.yaml');
    const principals = [
      { name: 'ops', role: 'admin' },
      { name: 'server', role: 'read', paths: ['hf://org/model', 'hf://kernels/trusted'] },
    ].map((it) => ({ ...it, tokens: [`sha256:${hashOf(it.name)}`] }));
    await writeFile(accessFile, JSON.stringify(principals), { mode: 0o600 });
    await using cluster = await Cluster.start({
      peers: 2,
      mounts: ['org', 'kernels'].map((path) => `hf://${path},endpoint=${hub.url}`),
      token: 'ops',
      env: { RINGLOAD_ACCESS_FILE: accessFile, RINGLOAD_CLUSTER_SECRET: 'the-secret-of-this-test' },
    });
    for (const path of ['hf://kernels/trusted/fast@v1', 'hf://org/model'])
      await cluster.waitForState(
        await cluster.submit({ path, snapshot: true, replicas: 2 }),
        'SUCCEEDED',
      );
    await python(hub.url, 'snapshot_download("org/model", allow_patterns="*.json")');
    await hub[Symbol.asyncDispose]();
    const endpoint = `${(await cluster.addGuest()).restUrl}/hf`;
    const printed = await python(
      endpoint,
      'from kernels import get_kernel',
      'print(get_kernel("trusted/fast", version=1, backend="cpu").answer)',
      'print(open(snapshot_download("org/model") + "/weights").read())',
    );
    t.is(printed, `42\n${weights}\n`);
    const headers = { authorization: 'Bearer server' };
    t.is((await fetch(`${endpoint}/api/organizations/other/overview`, { headers })).status, 403);
  },
);
