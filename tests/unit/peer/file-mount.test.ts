/** A `file://` mount through a whole node: what a load and a listing of the S3 endpoint hold. */
import { execFile } from 'node:child_process';
import { existsSync } from 'node:fs';
import { link, mkdir, rename, rmdir, symlink, writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import { promisify } from 'node:util';
import test from 'ava';
import type { JobStatus } from '../../../src/load/job/report/job-status.ts';
import { tempFolder } from '../../support/temp-folder.ts';
import { waitFor } from '../../support/wait-for.ts';
import { ready, startNode, type TestNode } from './support/test-node.ts';

const run = promisify(execFile);

async function load(
  { api }: TestNode,
  source: string | { index: string } | { path: string; exclude: string[] },
): Promise<JobStatus> {
  const { jobId } = await api.submit(typeof source === 'string' ? { path: source } : source);
  return waitFor(
    async () => {
      const status = await api.job(jobId);
      return (status.state === 'SUCCEEDED' || status.state === 'FAILED') && status;
    },
    { what: 'the load to end', deadlineMs: 60_000 },
  );
}

async function list(
  { node }: TestNode,
  query: string,
): Promise<{ status: number; keys: string[] }> {
  const response = await fetch(`${node.s3Endpoint}/data?list-type=2&${query}`);
  const keys = [...(await response.text()).matchAll(/<Key>([^<]*)/g)].map(([, key = '']) => key);
  return { status: response.status, keys };
}

test('file mount: odd names and links are loaded and listed, or named', async (t) => {
  t.timeout(120_000);
  await using folder = await tempFolder('file-mount');
  const mount = join(folder.path, 'data');
  const root = `file://${mount}`;
  await mkdir(join(mount, 'hub/blobs'), { recursive: true });
  await mkdir(join(mount, 'hub/snapshots/r1'), { recursive: true });
  await writeFile(join(mount, 'hub/blobs/b1'), 'weights');
  await symlink('../../blobs/b1', join(mount, 'hub/snapshots/r1/model.safetensors'));
  await writeFile(join(folder.path, 'secret'), 'secret');
  await symlink(join(folder.path, 'secret'), join(mount, 'hub/secret'));
  await mkdir(join(mount, 'names'));
  await writeFile(Buffer.from(`${mount}/names/latin\xe9.txt`, 'latin1'), 'latin');
  await writeFile(join(mount, 'names/plain.txt'), 'plain');
  await using peer = await startNode({ dataDir: join(folder.path, 'peer'), mount });
  await ready(peer);

  const all = [
    'hub/blobs/b1',
    'hub/snapshots/r1/model.safetensors',
    'names/latin‛E9.txt',
    'names/plain.txt',
  ];
  t.deepEqual(await list(peer, ''), { status: 200, keys: all });
  t.deepEqual(await list(peer, 'prefix=names/&delimiter=/'), { status: 200, keys: all.slice(2) });
  const got = await fetch(
    `${peer.node.s3Endpoint}/data/${encodeURIComponent('names/latin‛E9.txt')}`,
  );
  t.is(await got.text(), 'latin');

  const failed = await load(peer, root);
  t.like(failed, { state: 'FAILED', failedFiles: [{ path: `${root}/hub/secret` }] });
  t.regex(failed.failedFiles[0]?.message ?? '', /leads outside the store.*--exclude/);
  const whole = await load(peer, { path: root, exclude: ['secret'] });
  t.is(whole.state, 'SUCCEEDED');
  t.like(whole.counters, { listedFiles: 5, failedFiles: 0, filteredFiles: 1 });
  t.true(peer.logger.lines.some((line) => JSON.stringify(line).includes('hub/secret')));
  t.is((await load(peer, `${root}/hub/snapshots/r1`)).state, 'SUCCEEDED');
  const read = await peer.api.readFile(`${root}/hub/snapshots/r1/model.safetensors`);
  t.is(read.toString(), 'weights');
  const refused = await t.throwsAsync(peer.api.submit({ path: `${root}/hub/secret` }));
  t.regex(refused?.message ?? '', /symbolic link that leads outside the store/);

  await mkdir(join(folder.path, 'elsewhere'));
  await symlink(join(folder.path, 'elsewhere'), join(mount, 'names/away'));
  t.is((await load(peer, `${root}/names`)).state, 'FAILED');
  t.is((await load(peer, { path: `${root}/names`, exclude: ['away'] })).state, 'SUCCEEDED');

  await link(join(mount, 'names/plain.txt'), join(mount, 'names/new.txt'));
  t.deepEqual((await list(peer, 'prefix=names/')).keys, [
    'names/latin‛E9.txt',
    'names/new.txt',
    'names/plain.txt',
  ]);
});

test('file mount: a tree deeper than a path may be fails alone', async (t) => {
  t.timeout(120_000);
  await using folder = await tempFolder('deep-mount');
  const mount = join(folder.path, 'data');
  const root = `file://${mount}`;
  await mkdir(join(mount, 'flat'), { recursive: true });
  await mkdir(join(mount, 'names/deep'), { recursive: true });
  for (const name of ['flat/a', 'names/b', 'names/c']) await writeFile(join(mount, name), name);
  await using peer = await startNode({ dataDir: join(folder.path, 'peer'), mount });
  await ready(peer);

  // The shell goes down as far as the system takes a path. The file there has a longer path than
  // Ringload takes, and the directory beside it cannot be entered.
  const deepen =
    'n=$(printf %0200d 0); for i in $(seq 25); do mkdir $n && cd $n; done 2>/dev/null; echo x > f';
  await run('sh', ['-c', deepen], { cwd: join(mount, 'names/deep') });
  try {
    const partial = await load(peer, `${root}/names`);
    t.is(partial.state, 'FAILED');
    t.like(partial.counters, { listedFiles: 4, failedFiles: 2 });
    t.regex(JSON.stringify(partial), /longer than the system allows/);
    t.is((await list(peer, '')).status, 403);
    t.deepEqual((await list(peer, 'prefix=flat/')).keys, ['flat/a']);
  } finally {
    await run('rm', ['-rf', join(mount, 'names/deep')]);
  }
});

for (const left of ['nothing', 'an empty directory']) {
  test(`file mount: one that is gone and leaves ${left} is unreachable`, async (t) => {
    t.timeout(120_000);
    await using folder = await tempFolder('file-mount');
    const mount = join(folder.path, 'data');
    await using peer = await startNode({
      dataDir: join(folder.path, 'peer'),
      mount,
      env: { RINGLOAD_UFS_MOUNTS: `file://${mount},writes=live file://${mount}/full` },
    });
    await ready(peer);
    const statusOf = async (key: string, init: RequestInit = {}): Promise<number> =>
      (await fetch(`${peer.node.s3Endpoint}/data/${key}`, init)).status;
    const health = async (): Promise<string> =>
      JSON.stringify(await peer.api.json('GET', '/v1/mounts'));
    t.deepEqual(await list(peer, ''), { status: 200, keys: [] });
    t.is(await statusOf('first', { method: 'PUT', body: 'a' }), 200);
    await mkdir(join(mount, 'full'));
    await writeFile(join(mount, 'full/a'), 'a');
    await writeFile(join(mount, 'uncached'), 'b');
    t.is((await load(peer, `file://${mount}/full`)).state, 'SUCCEEDED');

    await rename(mount, `${mount}.away`);
    if (left !== 'nothing') await mkdir(mount);
    t.deepEqual(await list(peer, 'prefix=full/'), { status: 200, keys: ['full/a'] });
    t.like(await list(peer, ''), { status: 503 });
    t.regex(await health(), /"reachable":false.*the directory of/);
    t.is(await statusOf('uncached'), 503);
    t.is(await statusOf('full/none'), 404);
    t.is(await statusOf('full/a'), 200);
    if (left === 'nothing') {
      t.is(await statusOf('new', { method: 'PUT', body: 'c' }), 503);
      t.false(existsSync(mount));
    } else await rmdir(mount);

    await rename(`${mount}.away`, mount);
    t.is(await statusOf('uncached'), 200);
    t.like(await list(peer, 'prefix=full/'), { status: 200 });
    await waitFor(async () => !(await health()).includes('"reachable":false'), {
      what: 'both stores',
    });
  });
}

test('file mount: a wrong checksum of a streamed body is the fault of the client', async (t) => {
  await using folder = await tempFolder('file-mount');
  const mount = join(folder.path, 'data');
  const env = { RINGLOAD_UFS_MOUNTS: `file://${mount},writes=live` };
  await using peer = await startNode({ dataDir: join(folder.path, 'peer'), mount, env });
  await ready(peer);
  const response = await fetch(`${peer.node.s3Endpoint}/data/a`, {
    method: 'PUT',
    body: Buffer.alloc(1024 * 1024 + 1),
    headers: { 'x-amz-checksum-crc32': 'AAAAAA==' },
  });
  t.regex(await response.text(), /<Code>BadDigest</);
});

test('file mount: an index file with paths in a second column loads with a warning', async (t) => {
  t.timeout(120_000);
  await using folder = await tempFolder('file-mount');
  const mount = join(folder.path, 'data');
  await using peer = await startNode({ dataDir: join(folder.path, 'peer'), mount });
  await ready(peer);
  await writeFile(join(mount, 'image'), 'i');
  await writeFile(join(mount, 'list'), `image,mask\n${mount}/image,${mount}/mask\n`);
  const source = { index: `file://${mount}/list` };
  const { state, warning = '' } = await load(peer, source);
  t.is(state, 'SUCCEEDED');
  t.regex(warning, /line 2: only column 1 \('image'\) is loaded, but column 2 \('mask'\)/);
  await writeFile(join(mount, 'list'), 'image,mask\n');
  t.regex((await load(peer, source)).failure?.message ?? '', /contains no path/);
});
