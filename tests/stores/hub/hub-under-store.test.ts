import test from 'ava';
import type { MountConfig } from '../../../src/ufs/mounts.ts';
import { HUB_INDEX_FILE, type HubIndex, parseHubPath } from '../../../src/stores/hub/hub-path.ts';
import { HubUnderStore } from '../../../src/stores/hub/hub-under-store.ts';
import type { UfsObject } from '../../../src/ufs/under-store.ts';
import { LARGE_BYTES, TestHub } from '../../support/test-hub.ts';
import { ufsDependencies } from '../../support/ufs-dependencies.ts';

const SIGNAL = new AbortController().signal;
const ROOT = 'hf://org/model';
const WEIGHTS = Buffer.alloc(3 * LARGE_BYTES, 'weights ');
const FILES = {
  'config.json': '{"layers": 2}',
  'model.safetensors': WEIGHTS,
  'sub folder/with #.txt': 'odd',
  'vocab.txt': 'a b c',
};

function openStore(
  hub: TestHub,
  more: Partial<MountConfig> = {},
  env: Record<string, string> = {},
): HubUnderStore {
  const mount = { path: ROOT, endpoint: hub.url, limits: { retryMaxCount: 1 }, ...more };
  return new HubUnderStore(mount, { ...ufsDependencies(), env });
}

async function listed(store: HubUnderStore, root: string, limit: number): Promise<UfsObject[]> {
  const objects: UfsObject[] = [];
  for (let after: string | undefined; ;) {
    const page = await store.list({ root, limit, ...(after !== undefined && { after }) }, SIGNAL);
    objects.push(...page.objects);
    if (page.done) return objects;
    after = page.cursor;
  }
}

async function read(store: HubUnderStore, object: UfsObject, offset = 0): Promise<string> {
  const request = { ...object, offset, length: object.sizeBytes - offset };
  const chunks: Uint8Array[] = [];
  for await (const chunk of store.readRange(request, SIGNAL)) chunks.push(chunk);
  return Buffer.concat(chunks).toString();
}

test('hub: a repository is listed in order and read, large files without the token', async (t) => {
  await using hub = await TestHub.start();
  hub.token = 'secret';
  const commit = hub.commit('org/model', FILES);
  const store = openStore(hub, {}, { HF_TOKEN: 'secret\n' });
  for (const limit of [1, 1000]) {
    const objects = await listed(store, ROOT, limit);
    t.deepEqual(
      objects.map(({ path }) => path.slice(ROOT.length + 1)),
      [HUB_INDEX_FILE, ...Object.keys(FILES)],
    );
  }
  const [index, ...files] = await listed(store, ROOT, 1000);
  for (const file of files) {
    const name = file.path.slice(ROOT.length + 1) as keyof typeof FILES;
    t.is(await read(store, file), FILES[name].toString());
    t.is(await read(store, file, 2), FILES[name].toString().slice(2));
    t.deepEqual(await store.stat(file.path, SIGNAL), file);
  }
  const known = JSON.parse(await read(store, index!)) as HubIndex;
  t.like(known, { id: 'org/model', commit });
  t.deepEqual(
    known.files.map(({ path, size }) => [path, size]),
    Object.entries(FILES).map(([path, content]) => [path, content.length]),
  );
  t.true(hub.fileStoreRequests.length > 0);
  t.true(hub.fileStoreRequests.every(({ authorization }) => authorization === undefined));
  await store.close();
});

test('hub: a new commit changes the files that differ; a revision stays what it was', async (t) => {
  await using hub = await TestHub.start();
  const first = hub.commit('datasets/org/set', { 'a.txt': 'one', 'b.txt': 'same' });
  const root = 'hf://datasets/org/set';
  const store = openStore(hub, { path: 'hf://datasets/org' });
  const [, before, same] = await listed(store, root, 10);
  hub.commit('datasets/org/set', { 'a.txt': 'two', 'b.txt': 'same' });
  t.is(await read(store, same!), 'same');
  const later = openStore(hub, { path: 'hf://datasets/org' });
  await t.throwsAsync(read(later, before!), { code: 'ufs_changed' });
  const [, after, stillSame] = await listed(later, root, 10);
  t.not(after!.version, before!.version);
  t.deepEqual(stillSame, same);
  t.is(await read(later, after!), 'two');
  const pinned = await listed(later, `${root}@${first}/a.txt`, 10);
  t.is(await read(later, pinned[0]!), 'one');
  await store.close();
  await later.close();
});

test('hub: failures have their codes', async (t) => {
  await using hub = await TestHub.start();
  hub.commit('org/model', FILES);
  const store = openStore(hub);
  const stat = (path: string): Promise<unknown> => store.stat(path, SIGNAL);
  await t.throwsAsync(stat(`${ROOT}/none`), { code: 'ufs_not_found' });
  await t.throwsAsync(stat('hf://org/none/x'), { code: 'ufs_not_found' });
  await t.throwsAsync(stat('hf://org'), { code: 'invalid_argument', message: /hf:\/\/org\/name/ });
  hub.token = 'secret';
  await t.throwsAsync(stat('hf://org/model@other/x'), { code: 'ufs_not_found' });
  const wrong = openStore(hub, {}, { HF_TOKEN: 'another' });
  await t.throwsAsync(wrong.stat(`${ROOT}/vocab.txt`, SIGNAL), { code: 'ufs_credentials' });
  const named = openStore(hub, { credentials: { kind: 'env-token', tokenName: 'MINE' } });
  await t.throwsAsync(named.stat(`${ROOT}/vocab.txt`, SIGNAL), {
    code: 'ufs_credentials',
    message: /MINE/,
  });
  hub.failure = 503;
  await t.throwsAsync(stat('hf://org/model@other/x'), { code: 'ufs_throttled' });
  await store.close();
  await wrong.close();
  await named.close();
});

test('hub: paths name repository, revision and file', (t) => {
  t.like(parseHubPath('hf://org/name@refs%2Fpr%2F1/a/b.txt'), {
    repository: { kind: 'models', id: 'org/name', revision: 'refs/pr/1' },
    file: 'a/b.txt',
  });
  t.like(parseHubPath('hf://datasets/org/name'), {
    repository: { kind: 'datasets', id: 'org/name', revision: 'main' },
    file: '',
  });
  for (const path of ['hf://org', 'hf://datasets/org', 'hf://org/a@b@c', 'hf://org/a@../x']) {
    t.throws(() => parseHubPath(path), { code: 'invalid_argument' }, path);
  }
});
