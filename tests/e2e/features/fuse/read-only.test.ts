/** Read-only stores beside live ones: copies between them, inner stores, and what is left of `writes=through`. */
import { writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import { load, ringload } from '../../fuse/folder.ts';
import { directWeed } from '../../../support/direct-store.ts';
import { tempFolder } from '../../../support/temp-folder.ts';
import { cluster, demoSettings, further, peer, weed, withFuse } from './cluster.ts';

const command = (...words: string[]) => ringload([...words, '--peer', peer()]);
const atS3 = (key: string, init?: RequestInit): Promise<Response> =>
  fetch(`${cluster.peers[1]!.s3Url}/demo/${key}`, init);
const textAt = async (key: string): Promise<string> => (await atS3(key)).text();
const put = (key: string): Promise<Response> => atS3(key, { method: 'PUT', body: 'written' });

withFuse('read-only: a copy takes the version that a read gets, or fails', async (t) => {
  const [direct, from, to] = [directWeed(weed), 'fixed/copied', 'copies'];
  for (const name of ['plain/same', 'plain/f', 'published/f'])
    await direct.put(`${from}/${name}`, 'old');
  await load(cluster, `s3://demo/${from}/plain`);
  const published = { path: `s3://demo/${from}/published`, snapshot: true };
  await cluster.waitForState(await cluster.submit(published), 'SUCCEEDED');
  // Without this rule, the cluster would follow the store.
  await command('cache', 'rule', `s3://demo/${from}`, '--freshness', 'immutable');
  for (const name of ['plain/f', 'published/f', 'unloaded'])
    await direct.put(`${from}/${name}`, 'newer');
  const copy = (name: string, query = '', headers = {}) =>
    atS3(`${to}/${name}${query}`, {
      method: 'PUT',
      headers: { 'x-amz-copy-source': `/demo/${from}/${name}`, ...headers },
    });
  for (const name of ['plain/same', 'published/f', 'unloaded']) {
    await (await copy(name)).text();
    t.is(await direct.get(`${to}/${name}`), await textAt(`${from}/${name}`), name);
  }

  t.is(await textAt(`${from}/plain/f`), 'old');
  const begun = await (await atS3(`${to}/plain/f?uploads`, { method: 'POST' })).text();
  const part = `?partNumber=1&uploadId=${/<UploadId>([^<]+)/.exec(begun)![1]}`;
  const range = { 'x-amz-copy-source-range': 'bytes=0-2' };
  for (const refused of [await copy('plain/f'), await copy('plain/f', part, range)]) {
    t.is(refused.status, 412);
    t.regex(await refused.text(), /ringload load s3:\/\/demo\/fixed\/copied\/plain\/f/);
  }
  t.is(await direct.get(`${to}/plain/f`), undefined);
  await load(cluster, `s3://demo/${from}/plain/f`);
  await (await copy('plain/f')).text();
  t.is(await direct.get(`${to}/plain/f`), 'newer');
});

withFuse(
  'read-only: an inner store inherits, and is added only if a peer can use it',
  async (t) => {
    const [key, store] = ['fixed/inner/f', 's3://demo/fixed/inner'];
    const add = (...settings: string[]) =>
      command('mount', 'add', store, 'writes=live', ...settings);
    const refused = await add('credentials=env:NO_ID:NO_SECRET');
    t.is(refused.code, 1);
    t.regex(refused.stderr, /is not added, because no peer can use it.*NO_ID/);
    t.is((await put(key)).status, 405);

    const added = await add();
    t.true(added.stdout.includes(demoSettings.replace(',', ' ')), added.stdout + added.stderr);
    t.like(await add(), { code: 0 });
    t.is((await put(key)).status, 200);
    t.is(await directWeed(weed).get(key), 'written');
  },
);

further(
  'read-only: so is an exported store with writes=through, until it is made live',
  async (t) => {
    const [direct, key, path] = [directWeed(weed), 'through/f', 's3://demo/through'];
    await using folder = await tempFolder('through');
    const file = join(folder.path, 'setup.yaml');
    const mounts = [{ path, writes: 'through', protectHidden: true }];
    await writeFile(file, JSON.stringify({ mounts }));
    const applied = await command('cluster', 'apply', file);
    const remedy = `ringload mount set ${path} writes=live`;
    t.is(applied.code, 0, applied.stderr);

    await direct.put(key, 'old');
    await cluster.waitForState(await cluster.submit({ path, snapshot: true }), 'SUCCEEDED');
    await direct.put(key, 'unpublished');
    t.is(await textAt(key), 'old');
    const atRest = await fetch(`${peer()}/v1/writes?path=${path}/f`, { method: 'DELETE' });
    for (const refused of [await put(key), await atS3(key, { method: 'DELETE' }), atRest])
      t.is(refused.status, 405);
    t.like(await command('mount', 'set', path, 'responseChecksums=verify'), { code: 0 });
    t.regex((await command('mount', 'set', path, 'writes=through')).stderr, /writes.*live/);

    t.like(await command(...remedy.split(' ').slice(1), '--force'), { code: 0 });
    t.is((await put(key)).status, 200);
    t.is(await textAt(key), 'written');
  },
);
