/**
 * Hugging Face's own clients read models and data sets from three peers, also when the hub is gone.
 * `install-hub-clients.sh` installs them.
 */
import { execFile } from 'node:child_process';
import { createHash, randomBytes } from 'node:crypto';
import { existsSync, readdirSync } from 'node:fs';
import { resolve } from 'node:path';
import { promisify } from 'node:util';
import type { ExecutionContext } from 'ava';
import { cleanEnvironment } from '../../support/child.ts';
import { Cluster } from '../../support/cluster.ts';
import type { Peer } from '../../support/peer-process.ts';
import { requires } from '../../support/requires.ts';
import { tempFolder } from '../../support/temp-folder.ts';
import { TestHub } from '../../support/test-hub.ts';
import { startHubRelay } from './support/hub-relay.ts';

const HOME = resolve('.cache/hub-clients');
const PYTHON = `${HOME}/bin/python`;
const SCRIPT = resolve('tests/e2e/extended/support/hub-clients.py');
const MODEL = 'sentence-transformers/all-MiniLM-L6-v2';
const INSTALL = 'run tests/e2e/extended/install-hub-clients.sh';

const noClient = existsSync(PYTHON) ? undefined : `huggingface_hub: ${INSTALL}`;
const hasTransformers = existsSync(`${HOME}/lib`)
  ? readdirSync(`${HOME}/lib`).some((version) =>
      existsSync(`${HOME}/lib/${version}/site-packages/transformers`),
    )
  : false;

interface Seen extends Readonly<Record<string, unknown>> {
  readonly commit: string;
  readonly files: Readonly<Record<string, string>>;
  readonly tree: readonly string[];
  readonly weights: readonly string[];
  readonly info: readonly number[];
  readonly size: number;
}

/** A new client, which has nothing in a cache of its own. */
async function read(t: ExecutionContext, peer: Peer | undefined, ...args: string[]): Promise<Seen> {
  await using home = await tempFolder('hub');
  const env = cleanEnvironment({
    HF_ENDPOINT: `${peer?.restUrl ?? ''}/hf`,
    HF_HOME: home.path,
    HF_HUB_DISABLE_TELEMETRY: '1',
    HF_HUB_DISABLE_PROGRESS_BARS: '1',
    HF_HUB_DISABLE_XET: '0',
    HF_TOKEN: 'hf_of_the_client',
  });
  const { stdout } = await promisify(execFile)(PYTHON, [SCRIPT, ...args], { env });
  const seen = JSON.parse(stdout) as Seen;
  t.is(seen['missing file'], 'RemoteEntryNotFoundError');
  t.deepEqual(seen.tree, Object.keys(seen.files).sort());
  t.deepEqual(seen.info, [seen.size]);
  t.like(seen, { main: [seen.commit], history: seen.commit });
  t.regex(seen.weights.join(), /^[^,]+\/model\.safetensors$/);
  return seen;
}

requires(noClient)('hub clients: a model and a data set, with the hub and without', async (t) => {
  t.timeout(120_000);
  await using hub = await TestHub.start();
  const files = {
    'config.json': '{"model_type": "bert"}',
    'model.safetensors': randomBytes(20_000_001),
    'onnx/a b#.bin': randomBytes(300_000),
  };
  const hashes = Object.fromEntries(
    Object.entries(files).map(([name, content]) => [
      name,
      createHash('sha256').update(content).digest('hex'),
    ]),
  );
  hub.token = 'hf_of_the_peers';
  hub.info = { pipeline_tag: 'fill-mask' };
  const tagged = [hub.commit('org/model', { ...files, 'config.json': '{}' }, 'v1'), '{}'];
  const commit = hub.commit('org/model', files);
  hub.commit('org/gated', files);
  hub.gated.set('org/gated', 'hf_of_another');
  hub.commit('datasets/org/set', files);
  await using cluster = await Cluster.start({
    mounts: [`hf://org,endpoint=${hub.url}`, `hf://datasets,endpoint=${hub.url}`],
    // The weights come by xet, and the other files by plain HTTP.
    env: { HF_TOKEN: hub.token, RINGLOAD_HF_XET_THRESHOLD_BYTES: '1MiB' },
  });
  for (const path of ['hf://org/model', 'hf://org/model@v1', 'hf://datasets/org/set']) {
    const id = await cluster.submit({ path, replicas: 2 });
    await cluster.waitForState(id, 'SUCCEEDED');
  }
  const [one, two, three] = cluster.peers;
  t.like(await read(t, one, 'org/model', 'model', 'tag', 'refusals'), {
    tagged,
    'missing revision': 'RevisionNotFoundError',
    'missing access': 'GatedRepoError',
    commit,
    files: hashes,
    'missing repository': 'RepositoryNotFoundError',
  });
  t.true(hub.requests.every(({ authorization }) => authorization === 'Bearer hf_of_the_peers'));
  hub.failure = 500;
  // Only the hub knows that a repository does not exist.
  t.like(await read(t, two, 'org/model', 'model', 'tag'), {
    tagged,
    task: 'fill-mask',
    sizes: 20_300_023,
    commit,
    files: hashes,
    'missing repository': 'HfHubHTTPError',
  });
  t.like(await read(t, three, 'org/set', 'dataset'), { files: hashes });
});

requires(hasTransformers ? undefined : `transformers: ${INSTALL}`)(
  'hub clients: a public model is opened by transformers and safetensors, the second time without the hub',
  async (t) => {
    t.timeout(300_000);
    await using relay = await startHubRelay();
    await using cluster = await Cluster.start({
      mounts: [`hf://sentence-transformers,endpoint=${relay.url}`],
    });
    const id = await cluster.submit({ path: `hf://${MODEL}`, replicas: 3 });
    await cluster.waitForState(id, 'SUCCEEDED');
    const [one, two, three] = cluster.peers;
    const first = await read(t, one, MODEL, 'model', 'transformers');
    t.like(first, { layers: 6, tensors: 104, task: 'sentence-similarity' });
    const { files, commit } = first;
    for (const [name, hash] of Object.entries(files)) {
      const response = await fetch(`${relay.url}/${MODEL}/resolve/${commit}/${name}`);
      const content = Buffer.from(await response.arrayBuffer());
      t.is(createHash('sha256').update(content).digest('hex'), hash, name);
    }
    const count = relay.count;
    await relay[Symbol.asyncDispose]();
    for (const peer of [two, three]) {
      const later = await read(t, peer, MODEL, 'model', 'transformers');
      t.like(later, { files, commit, layers: 6, tensors: 104 });
    }
    t.is(relay.count, count);
  },
);
