/** The hub's protocol over directories of a mount; `extended/hub-clients` has real clients. */
import test from 'ava';
import { callersWith } from '../rest/access/callers.ts';
import { fakeRepositories } from './fake-repositories.ts';
import { TestServer } from '../rest/fake-services.ts';

test('hub: cached directories are repositories', async (t) => {
  await using server = await TestServer.start({ repositories: fakeRepositories('s3://b/models') });
  const { files } = server.services.files;
  const put = (name: string, text: string) =>
    files.set(`s3://b/models/${name}`, { bytes: Buffer.from(text), version: text });
  put('org/name/config.json', '{}');
  put('org/name/sub/a b.txt', 'one');
  put('datasets/org/name/data.csv', 'a,b');
  const get = (path: string, method = 'GET') => fetch(`${server.url}/hf/${path}`, { method });

  const info = (await (await get('api/models/org/name/revision/main')).json()) as { sha: string };
  t.like(info, {
    id: 'org/name',
    siblings: [{ rfilename: 'config.json' }, { rfilename: 'sub/a b.txt' }],
  });
  t.deepEqual(await (await get(`api/models/org/name/revision/${info.sha}`)).json(), info);
  const paths = async (target: string) =>
    ((await (await get(target)).json()) as { path: string }[]).map(({ path }) => path);
  t.deepEqual(await paths('api/models/org/name/tree/main'), ['config.json', 'sub']);
  t.deepEqual(await paths('api/models/org/name/tree/main?recursive=True'), [
    'config.json',
    'sub',
    'sub/a b.txt',
  ]);
  t.deepEqual(await paths('api/models/org/name/tree/main/sub'), ['sub/a b.txt']);

  const file = await get('org/name/resolve/main/sub/a%20b.txt');
  t.is(await file.text(), 'one');
  t.is(file.headers.get('x-repo-commit'), info.sha);
  const head = await get('datasets/org/name/resolve/main/data.csv', 'HEAD');
  t.deepEqual([head.status, head.headers.get('content-length')], [200, '3']);

  for (const [target, code] of [
    ['org/name/resolve/main/none', 'EntryNotFound'],
    ['org/name/resolve/other/config.json', 'RevisionNotFound'],
    ['org/none/resolve/main/config.json', 'RepoNotFound'],
    ['api/buckets/org/name', 'RepoNotFound'],
  ]) {
    const missing = await get(target!);
    t.deepEqual([missing.status, missing.headers.get('x-error-code')], [404, code!], target);
  }
  const old = await get('org/name/resolve/main/none');
  t.is(old.headers.get('x-repo-commit'), info.sha);
});

test("hub: a file's id is its ETag, differs from that of another file of its version, and stays with it", async (t) => {
  await using server = await TestServer.start({ repositories: fakeRepositories('s3://b/models') });
  const put = (name: string, version: string) =>
    server.services.files.files.set(`s3://b/models/org/name/${name}`, {
      bytes: Buffer.from(name),
      version,
    });
  const url = (name: string) => `${server.url}/hf/org/name/resolve/main/${name}`;
  const ids = async (): Promise<string[]> => {
    const tree = await fetch(`${server.url}/hf/api/models/org/name/tree/main`);
    const entries = (await tree.json()) as { path: string; oid: string }[];
    for (const { path, oid } of entries)
      for (const method of ['HEAD', 'GET', 'GET'])
        t.is((await fetch(url(path), { method })).headers.get('etag'), `"${oid}"`);
    return entries.map(({ oid }) => oid);
  };
  put('part-1', 'same');
  put('part-2', 'same');
  const [one, two] = await ids();
  t.not(one, two);
  put('part-2', 'other');
  const later = await ids();
  t.deepEqual([later[0] === one, later[1] === two], [true, false]);

  const statusWith = async (headers: Record<string, string>) =>
    (await fetch(url('part-1'), { headers })).status;
  t.is(await statusWith({ range: 'bytes=1-', 'if-range': `"${one}"` }), 206);
  t.is(await statusWith({ 'if-match': `"${two}"` }), 412);
  const plain = await fetch(`${server.url}/v1/files/content?path=s3://b/models/org/name/part-1`);
  t.is(plain.headers.get('etag'), '"same"');
});

test('hub: an upload and other calls that are no reads are told where to go', async (t) => {
  await using server = await TestServer.start({ repositories: fakeRepositories('s3://b/models') });
  for (const [method, target, isTold] of [
    ['POST', 'hf/api/models/org/name/preupload/main', true],
    ['POST', 'hf/api/repos/create', true],
    ['GET', 'hf/api/whoami-v2', true],
    ['GET', 'hf/org/none/resolve/main/config.json', false],
    ['GET', 'hfx', false],
  ] as const) {
    const { ok, headers } = await fetch(`${server.url}/${target}`, { method });
    const message = headers.get('x-error-message') ?? '';
    t.deepEqual([ok, message.includes('only serves reads')], [false, isTold], target);
  }
});

test('hub: a token that is limited to a directory reads its own models, and no others', async (t) => {
  await using server = await TestServer.start({
    repositories: fakeRepositories('s3://b/models'),
    callers: callersWith({ name: 'own', role: 'read', paths: ['s3://b/models/org'] }),
  });
  const statuses: number[] = [];
  for (const id of ['org/name', 'other/name']) {
    const file = { bytes: Buffer.from('{}'), version: '1' };
    server.services.files.files.set(`s3://b/models/${id}/config.json`, file);
    const url = `${server.url}/hf/${id}/resolve/main/config.json`;
    statuses.push((await fetch(url, { headers: { authorization: 'Bearer own' } })).status);
  }
  t.deepEqual(statuses, [200, 403]);
});

test('hub: a loaded directory has the files of its listing, also one that the store has replaced', async (t) => {
  await using server = await TestServer.start({ repositories: fakeRepositories('s3://b/models') });
  const { files } = server.services;
  for (const name of ['loaded', 'replaced'])
    files.files.set(`s3://b/models/org/name/${name}`, { bytes: Buffer.from(name), version: '1' });
  const list = files.list.bind(files);
  const get = (name: string) => fetch(`${server.url}/hf/org/name/resolve/main/${name}`);
  files.list = async (request) => ({ files: (await list(request)).files.slice(0, 1) });
  t.is(await (await get('replaced')).text(), 'replaced');
  files.list = async () => ({ files: [] });
  t.false((await get('loaded')).ok, 'nothing of it is loaded');
});

test('hub: a long tree has pages, with each file and folder once', async (t) => {
  await using server = await TestServer.start({ repositories: fakeRepositories('s3://b/models') });
  for (let at = 0; at < 10_003; at++) {
    const file = { bytes: Buffer.alloc(0), version: '1' };
    server.services.files.files.set(`s3://b/models/org/name/d/${at % 2}/${at} %`, file);
  }
  const pages: string[][] = [];
  let url: string | undefined = `${server.url}/hf/api/models/org/name/tree/main?recursive=true`;
  while (url !== undefined) {
    const response = await fetch(url);
    pages.push(((await response.json()) as { path: string }[]).map(({ path }) => path));
    url = /<(.+)>; rel="next"/.exec(response.headers.get('link') ?? '')?.[1];
  }
  t.deepEqual(
    pages.map(({ length }) => length),
    [10_003, 3],
  );
  t.is(new Set(pages.flat()).size, 10_006);
});
