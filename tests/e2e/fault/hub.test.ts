/**
 * The hub's protocol at three real peers: revisions, filters, names and errors, first with the hub, then
 * without it and after a restart of all peers.
 */
import { randomBytes } from 'node:crypto';
import { Cluster } from '../../support/cluster.ts';
import type { Peer } from '../../support/peer-process.ts';
import { SUITE_TOKEN } from '../../support/suite-token.ts';
import { TestHub } from '../../support/test-hub.ts';
import { inSteps, sharedByTests } from '../../support/shared.ts';
import { IS_CAMPAIGN } from '../../support/depth.ts';

const SEGMENT_BYTES = 256 * 1024;
const WEIGHTS = randomBytes(16 * SEGMENT_BYTES + 5);
const INFO = { pipeline_tag: 'text-generation', library_name: 'transformers', tags: ['gpt2', 'ü'] };

let hub: TestHub;
let cluster: Cluster;
let turn = 0;
/** By target below `/hf`: what has to be served without the hub. */
const promised = new Map<string, Buffer>();
const SMALL = randomBytes(10_000).toString('hex');
let smallId: string;
const commits: Record<string, string> = {};

sharedByTests(
  async () => {
    hub = await TestHub.start();
    hub.info = INFO;
    cluster = await Cluster.start({
      mounts: [`hf://,endpoint=${hub.url}`],
      env: {
        RINGLOAD_LOAD_SEGMENT_SIZE_BYTES: SEGMENT_BYTES,
        RINGLOAD_HF_XET_THRESHOLD_BYTES: 1_000_000,
      },
    });
  },
  async () => {
    await cluster.stop();
    await hub[Symbol.asyncDispose]();
  },
);

const nextPeer = (): Peer => cluster.peers[turn++ % cluster.peers.length]!;
const get = (target: string, method = 'GET', peer = nextPeer()): Promise<Response> =>
  fetch(`${peer.restUrl}/hf/${target}`, { method });
const json = async (target: string): Promise<unknown> => (await get(target)).json();

async function bytesAt(target: string, peer?: Peer): Promise<Buffer> {
  const response = await get(target, 'GET', peer);
  const bytes = Buffer.from(await response.arrayBuffer());
  if (!response.ok) throw new Error(`${target}: ${response.status} ${bytes.toString()}`);
  return bytes;
}

async function errorAt(target: string): Promise<string> {
  const { status, headers } = await get(target, 'HEAD');
  return `${status} ${headers.get('x-error-code') ?? '-'} ${headers.get('x-error-message') ?? ''}`;
}

async function firstXorbOf(target: string): Promise<string> {
  const { headers } = await get(target, 'HEAD', cluster.runningPeers[0]);
  const granted = await fetch(/^<(.+)>; rel="xet-auth"$/.exec(headers.get('link')!)![1]!);
  const { casUrl, accessToken } = (await granted.json()) as Record<string, string>;
  const plan = await fetch(`${casUrl}/v2/reconstructions/${headers.get('x-xet-hash')}`, {
    headers: { authorization: `Bearer ${accessToken}` },
  });
  return /"url":"([^"]+)"/.exec(await plan.text())![1]!;
}

async function xetIdAt(endpoint: string, id: string): Promise<string> {
  const tree = await fetch(`${endpoint}/api/models/${id}/tree/main`);
  return /"xetHash":"(\w+)"/.exec(await tree.text())![1]!;
}

/** The first xorb of a file that a client knows only by its id, or the status of the refusal. */
async function xorbById(id: string, xetId: string): Promise<string> {
  const granted = await json(`api/models/${id}/xet-read-token/${commits[id]}`);
  const { casUrl, accessToken } = granted as Record<string, string>;
  const headers = { authorization: `Bearer ${accessToken}` };
  const plan = await fetch(`${casUrl}/v1/reconstructions/${xetId}`, { headers });
  const url = /"url":"([^"]+)"/.exec(await plan.text())?.[1];
  return url ? Buffer.from(await (await fetch(url)).arrayBuffer()).toString() : String(plan.status);
}

async function load(path: string, more: object = {}) {
  return cluster.waitForState(await cluster.submit({ path, replicas: 2, ...more }), 'SUCCEEDED');
}

/** Whether all are served now. */
async function promise(
  id: string,
  revisions: readonly string[],
  files: Readonly<Record<string, string | Buffer>>,
): Promise<boolean> {
  let isServed = true;
  for (const revision of revisions) {
    for (const [name, content] of Object.entries(files)) {
      const target = `${id}/resolve/${revision}/${name}`;
      promised.set(target, Buffer.from(content));
      isServed &&= (await bytesAt(target)).equals(Buffer.from(content));
    }
  }
  return isServed;
}

const step = inSteps('hub: its protocol is served with the hub, and then without it');

step('hub: revisions are served by name and by commit, and share their files', async (t) => {
  const [one, two, three] = [1, 2, 3].map((n) => ({
    'config.json': `{"v":${n}}`,
    'vocab.txt': 'a b',
    weights: WEIGHTS,
  }));
  commits['v1'] = hub.commit('org/model', one!, 'v1');
  const pinned = hub.commit('org/model', two!, 'refs/pr/1');
  commits['main'] = hub.commit('org/model', three!);
  const first = await load('hf://org/model@v1');
  t.is(first.counters.uncheckedFiles, 0);
  t.true(hub.count('/weights') <= cluster.peers.length, 'one resolve for a file and peer');
  const sentBytes = hub.sentBytes;
  t.is(sentBytes, WEIGHTS.length + 10);
  for (const revision of [`@${pinned}`, '', '@refs%2Fpr%2F1'])
    await load(`hf://org/model${revision}`);
  t.true(await promise('org/model', ['v1', commits['v1']], one!));
  t.true(await promise('org/model', [pinned, 'refs%2Fpr%2F1'], two!));
  t.true(await promise('org/model', ['main', commits['main']], three!));
  t.is(hub.sentBytes - sentBytes, 14, 'only the two other configurations were fetched');
});

step('hub: missing bytes of a loaded folder come from its commit', async (t) => {
  hub.commit('org/moved', { 'part/a': 'loaded' });
  await load('hf://org/moved/part', { metadataOnly: true });
  hub.commit('org/moved', { 'part/a': 'newer', other: 'x' });
  // Each peer learns where the branch is.
  for (const { api } of cluster.peers)
    await api.json('POST', '/v1/plan', { path: 'hf://org/moved' });
  const response = await fetch(`${nextPeer().restUrl}/v1/files/content?path=hf://org/moved/part/a`);
  t.is(await response.text(), 'loaded');
});

step('hub: a file of a commit is served when its branch moves on before the read', async (t) => {
  const commit = hub.commit('org/moving', { 'config.json': 'old' });
  const peer = nextPeer();
  const head = await get('org/moving/resolve/main/config.json', 'HEAD', peer);
  t.is(head.headers.get('x-repo-commit'), commit);
  hub.commit('org/moving', { 'config.json': 'new' });
  t.is(String(await bytesAt(`org/moving/resolve/${commit}/config.json`, peer)), 'old');
});

step('hub: each load asks where its branch is, also one with a filter', async (t) => {
  hub.commit('org/filtered', { 'a.safetensors': 'old', 'b.bin': 'other' });
  await load('hf://org/filtered', { include: ['*.safetensors'] });
  const commit = hub.commit('org/filtered', { 'a.safetensors': 'new', 'b.bin': 'other' });
  const { counters } = await load('hf://org/filtered', { include: ['*.safetensors'] });
  t.is(counters.filteredFiles, 1);
  const none = await load('hf://org/filtered', { include: ['*.gguf'] });
  t.regex(JSON.stringify(none), /no file matches the filters/);
  t.true(await promise('org/filtered', ['main', commit], { 'a.safetensors': 'new' }));
});

step('hub: a repository that is read through, or loaded in part, has its index', async (t) => {
  const files = { 'config.json': 'read', weights: WEIGHTS.subarray(7), unread: 'x' };
  const commit = hub.commit('datasets/org/read', files);
  const { unread: _, ...read } = files;
  const sentBytes = hub.sentBytes;
  t.true(await promise('datasets/org/read', ['main', commit], read));
  t.is(hub.sentBytes - sentBytes, WEIGHTS.length - 3);

  hub.commit('org/part', { 'onnx/a': 'in', other: 'out' });
  await load('hf://org/part/onnx');
  await cluster.waitFor(async () => {
    const target = '/v1/files/list?root=hf://org/part';
    return JSON.stringify(await nextPeer().api.json('GET', target)).includes('.seen');
  }, 'the note of the index');
  promised.set('org/part/resolve/main/onnx/a', Buffer.from('in'));

  hub.commit('org/later', { file: 'first read, then loaded' });
  await bytesAt('org/later/resolve/main/file');
  t.like((await load('hf://org/later')).counters, { removedFiles: 0 });
});

step('hub: files are found by the xet ids of the hub, in their own repository', async (t) => {
  commits['org/model'] = commits['main']!;
  commits['org/ids'] = hub.commit('org/ids', { small: SMALL });
  smallId = await xetIdAt(hub.url, 'org/ids');
  t.true((await xorbById('org/ids', smallId)).includes(SMALL), 'not loaded');
  t.is(await xorbById('org/model', smallId), '404');
  await load('hf://org/ids');
  t.is(await xetIdAt(`${nextPeer().restUrl}/hf`, 'org/model'), await xetIdAt(hub.url, 'org/model'));
  hub.commit('org/listed', { weights: WEIGHTS });
  t.notRegex(JSON.stringify(await json('api/models/org/listed/tree/main')), /xetHash/);
  t.regex(await firstXorbOf('org/listed/resolve/main/weights'), /\/xorbs\//, 'a HEAD gives an id');
});

step('hub: kernels and spaces are served, and what is public of a publisher', async (t) => {
  for (const id of ['kernels/trusted/fast', 'spaces/trusted/fast']) {
    commits[id] = hub.commit(id, { 'build/a.py': id }, 'v1');
    await load(`hf://${id}@v1`);
    t.true(await promise(id, [commits[id]], { 'build/a.py': id }));
  }
  t.deepEqual(await json('api/organizations/other/overview'), {
    name: 'other',
    trustedKernelPublisher: false,
  });
  t.regex(await errorAt('api/organizations/a%2Fb/overview'), /^404/);
});

step('hub: short and former names lead to the loaded repository', async (t) => {
  hub.renamed
    .set('short', 'org/model')
    .set('former/name', 'org/model')
    .set('datasets/read', 'datasets/org/read');
  const sentBytes = hub.sentBytes;
  for (const id of ['short', 'former/name']) {
    t.like(await json(`api/models/${id}`), { id: 'org/model', sha: commits['main'] });
    t.true(await promise(id, ['main', commits['main']!], { weights: WEIGHTS }));
  }
  t.true(await promise('datasets/read', ['main'], { 'config.json': 'read' }));
  t.is(hub.sentBytes, sentBytes);
  t.regex(await errorAt('none/resolve/main/config.json'), /^404 RepoNotFound .*org\/name/);
});

step('hub: clients get the description, the refs and the history', async (t) => {
  const newer = hub.commit('org/model', { 'config.json': 'not loaded' });
  const branch = hub.commit('org/model', {}, 'branch');
  t.like(await json('api/models/org/model?blobs=true'), {
    ...INFO,
    siblings: [
      { rfilename: 'config.json', size: 7 },
      { size: 3 },
      { lfs: { size: WEIGHTS.length } },
    ],
  });
  t.like(await json('api/models/org/model/refs'), {
    tags: [{ name: 'v1', targetCommit: commits['v1'] }],
  });
  const { branches } = (await json('api/models/org/model/refs')) as {
    branches: Record<string, string>[];
  };
  const targetOf = (wanted: string) =>
    branches.find(({ name }) => name === wanted)?.['targetCommit'];
  t.deepEqual([targetOf('main'), targetOf('branch')], [commits['main'], branch]);
  const history = (await json('api/models/org/model/commits/main')) as { id: string }[];
  t.deepEqual([history.length, history[0]?.id], [3, commits['main']]);
  const firstPage = await get('api/models/org/model/commits/main?limit=2');
  t.deepEqual(await firstPage.json(), history.slice(0, 2));
  const lastPage = await fetch(/^<(.+)>; rel="next"$/.exec(firstPage.headers.get('link')!)![1]!);
  t.deepEqual([await lastPage.json(), lastPage.headers.get('link')], [history.slice(2), null]);
  t.is((await get('api/models/org/model/auth-check')).status, 200);
  t.is((await bytesAt(`org/model/resolve/${newer}/config.json`)).toString(), 'not loaded');
});

step('hub: what is gated or missing is told as the hub tells it', async (t) => {
  hub.commit('org/gated', { 'config.json': '{}', weights: WEIGHTS });
  hub.gated.set('org/gated', 'granted');
  const { failedFiles } = await cluster.waitForState(
    await cluster.submit({ path: 'hf://org/gated' }),
    'FAILED',
  );
  t.is(failedFiles.length, 3);
  for (const { message } of failedFiles) t.regex(message, /gated.*HF_TOKEN/);
  for (const [target, expected] of [
    ['org/gated/resolve/main/config.json', /^403 GatedRepo .*HF_TOKEN/],
    ['api/models/org/gated/auth-check', /^403 GatedRepo/],
    ['api/models/org/gated', /^200/],
    ['api/models/org/model/revision/no-such-tag', /^404 RevisionNotFound/],
    [`org/model/resolve/${'0'.repeat(40)}/weights`, /^404 RevisionNotFound/],
    ['org/model/resolve/main/none', /^404 EntryNotFound/],
    ['api/models/org/none/revision/v1', /^404 RepoNotFound/],
    ['api/models/org/none/auth-check', /^404 RepoNotFound/],
  ] as const) {
    // The second response of a peer comes from its memory.
    for (let count = 0; count < 4; count++) t.regex(await errorAt(target), expected, target);
  }
});

if (IS_CAMPAIGN) {
  step('hub: another cluster has this one as its mirror', async (t) => {
    await using second = await Cluster.start({
      peers: 1,
      mounts: [`hf://org,endpoint=${nextPeer().restUrl}/hf`],
      env: { ...(SUITE_TOKEN && { HF_TOKEN: SUITE_TOKEN }) },
    });
    const sentBytes = hub.sentBytes;
    const jobId = await second.submit({ path: 'hf://org/model@v1', segmentSize: SEGMENT_BYTES });
    t.like((await second.waitForState(jobId, 'SUCCEEDED')).counters, {
      loadedFiles: 4,
      uncheckedFiles: 0,
    });
    const [peer] = second.peers;
    t.true((await bytesAt(`org/model/resolve/${commits['v1']}/weights`, peer)).equals(WEIGHTS));
    t.like(await (await get('api/models/org/model/revision/v1', 'GET', peer)).json(), INFO);
    t.is(
      (await bytesAt('former/name/resolve/v1/vocab.txt', peer)).toString(),
      'a b',
      'not mounted',
    );
    t.is(hub.sentBytes, sentBytes);
  });
}

step(
  'hub: shards whose only metadata is away are listed and read at the loaded commit',
  async (t) => {
    const names = Array.from({ length: 24 }, (_, at) => `shard-${at}`);
    const commit = (content: string) =>
      hub.commit('org/shards', Object.fromEntries(names.map((name) => [name, content])));
    commit('loaded');
    await load('hf://org/shards', { replicas: 1 });
    commit('a newer one');
    for (const { api } of cluster.peers)
      await api.json('POST', '/v1/plan', { path: 'hf://org/shards' });
    const index = await cluster.peers[0]!.api.placement('hf://org/shards/.ringload-hub.json');
    const selves = await Promise.all(cluster.peers.map(({ api }) => api.self()));
    const ofIndex = cluster.peers.find((_, at) => selves[at]!.id === index.segments[0]!.owners[0])!;
    const { restUrl } = cluster.peers.find((peer) => peer !== ofIndex)!;
    await ofIndex.stop();
    const text = async (target: string) => (await fetch(`${restUrl}/v1/files/${target}`)).text();
    for (const name of names) t.is(await text(`content?path=hf://org/shards/${name}`), 'loaded');
    t.is(
      (await text('children?path=hf://org/shards')).match(/"sizeBytes":6\b/g)?.length,
      names.length,
    );
  },
);

step('hub: all of it is served without the hub, after a restart', async (t) => {
  t.timeout(180_000);
  hub.commit('org/xet', { 'large.bin': Buffer.alloc(1_000_001) });
  const xorb = await firstXorbOf('org/xet/resolve/main/large.bin');
  await hub[Symbol.asyncDispose]();
  t.is((await fetch(xorb)).status, 502, 'a client of xet retries only 5xx');
  await Promise.all(cluster.peers.map((peer) => peer.stop()));
  await Promise.all(cluster.peers.map((peer) => peer.start()));
  await Promise.all(cluster.peers.map((peer) => peer.waitReady()));
  await cluster.waitFor(async () => {
    const views = await Promise.all(cluster.peers.map((peer) => peer.api.obstacle('reads')));
    return views.every((obstacle) => obstacle === undefined);
  }, 'all peers to read');
  for (const [target, bytes] of promised) {
    const served = await Promise.all(cluster.peers.map((peer) => bytesAt(target, peer)));
    t.true(
      served.every((each) => each.equals(bytes)),
      target,
    );
  }
  t.like(await json('api/models/org/model'), { ...INFO, sha: commits['main'] });
  t.like(await json('api/datasets/org/read'), INFO);
  for (const _ of cluster.peers) t.true((await xorbById('org/ids', smallId)).includes(SMALL));
  t.is(await xorbById('org/model', smallId), '502', 'only the hub could tell');
  t.like(await json('api/organizations/trusted/overview'), { trustedKernelPublisher: true });
  t.like(await json('api/kernels/trusted/fast/refs'), {
    branches: [{ name: 'v1', targetCommit: commits['kernels/trusted/fast'] }],
  });
  t.like(await json('api/models/org/model/refs'), {
    branches: [{ name: 'main' }, { name: 'v1', targetCommit: commits['v1'] }],
    pullRequests: [{ name: '1', ref: 'refs/pr/1' }],
  });
  t.like(await json('api/models/org/model/commits/v1?limit=2'), [{ id: commits['v1'] }]);
  t.regex(await errorAt('api/models/org/model/commits/v1?limit=2&p=1'), /^502 .*further page/);
  for (const target of [
    'org/filtered/resolve/main/b.bin',
    'datasets/org/read/resolve/main/unread',
  ]) {
    t.regex(await errorAt(target), /^409 - .*not cached \(left out.*hub is unreachable/);
  }
  t.regex(await errorAt('org/filtered/resolve/main/none'), /^404 EntryNotFound/);
  t.regex(await errorAt('org/unknown/resolve/main/file'), /^502/);
});
