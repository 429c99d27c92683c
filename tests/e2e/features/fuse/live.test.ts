/** A live store: what readers see, and what that costs. */
import { hash } from 'node:crypto';
import { readFile } from 'node:fs/promises';
import { forEachAtOnce } from '../../../../src/base/limits/work-limit.ts';
import { untilReadInThreads } from '../../fault/first-reads.ts';
import { Folder, load, ringload, run } from '../../fuse/folder.ts';
import { waitFor } from '../../../support/wait-for.ts';
import { directWeed } from '../../../support/direct-store.ts';
import {
  cluster,
  demoSettings,
  further,
  meddling,
  outage,
  peer,
  requested,
  weed,
  withFuse,
} from './cluster.ts';
import type { SnapshotStatus } from '../../../../src/contract/values.ts';

const MIB = 1024 * 1024;
const PYTHON = '.cache/python-package/bin/python';
const PYTHON_READS = `import sys, fsspec
with fsspec.filesystem("ringload", peer=sys.argv[1]).open(sys.argv[2], cache_type="none") as file:
    print(sum(len(file.read(1)) for _ in range(20)))`;

const command = (...words: string[]) => ringload([...words, '--peer', peer()]);
const atS3 = (key: string, index = 0, init?: RequestInit): Promise<Response> =>
  fetch(`${cluster.peers[index]!.s3Url}/demo/${key}`, init);
const textAt = async (key: string, index = 0): Promise<string> => (await atS3(key, index)).text();

async function namesAt(prefix: string, delimiter = ''): Promise<string[]> {
  const page = await textAt(`?list-type=2&prefix=${prefix}&delimiter=${delimiter}`);
  return [...page.matchAll(/<(?:Key|CommonPrefixes><Prefix)>([^<]+)/g)].map(([, key]) => key!);
}

async function publish(key: string): Promise<SnapshotStatus> {
  const path = `s3://demo/${key}`;
  await cluster.waitForState(await cluster.submit({ path, snapshot: true }), 'SUCCEEDED');
  const { stdout } = await command('snapshot', 'list', path, '--json');
  const { snapshots } = JSON.parse(stdout) as { snapshots: SnapshotStatus[] };
  return snapshots.find(({ current }) => current)!;
}

/** The methods of the requests to the store for this key during the work. */
async function costOf(key: string, work: () => Promise<unknown>): Promise<string[]> {
  const from = requested.length;
  await work();
  const own = requested.slice(from).filter((line) => line.includes(key));
  return own.map((line) => line.split(' ')[0]!);
}

async function duringOutage(work: () => Promise<void>): Promise<void> {
  outage.isOn = true;
  await work().finally(() => (outage.isOn = false));
}

withFuse('live: ordinary paths show the store, and versioned paths their snapshot', async (t) => {
  const [direct, root] = [directWeed(weed), 'live/shown'];
  for (const name of ['kept', 'changed', 'deleted']) await direct.put(`${root}/${name}`, 'old');
  const first = await publish(root);
  await direct.put(`${root}/changed`, 'newer');
  await direct.put(`${root}/added`, 'newer');
  await direct.delete(`${root}/deleted`);
  const rule = await command('cache', 'rule', `s3://demo/${root}`, '--freshness', 'immutable');
  t.regex(rule.stderr, /this freshness has no effect/);
  const own = `${root}/.snapshot/${first.id}`;
  const stored = ['added', 'changed', 'kept'].map((name) => `${root}/${name}`);
  for (const index of [0, 1]) {
    t.is(await textAt(`${root}/changed`, index), 'newer');
    t.is((await atS3(`${root}/deleted`, index)).status, 404);
    t.deepEqual(await costOf(root, () => textAt(`${root}/kept`, index)), ['HEAD']);
    t.deepEqual(await costOf(root, () => textAt(`${own}/changed`, index)), []);
    t.is(await textAt(`${own}/deleted`, index), 'old');
  }
  t.deepEqual(await namesAt(`${root}/`), stored);
  t.deepEqual(await namesAt('live/sho'), stored);
  t.deepEqual(await namesAt(`${root}/.snapshot/`, '/'), [`${own}/`]);

  const source = { 'x-amz-copy-source': `/demo/${root}/changed` };
  await atS3(`${root}/copy`, 0, { method: 'PUT', headers: source });
  t.is(await direct.get(`${root}/copy`), 'newer');
  t.is((await atS3(`${root}/changed`, 1, { method: 'DELETE' })).status, 204);
  t.is(await direct.get(`${root}/changed`), undefined);

  await publish(root);
  const { stdout, stderr } = await command('snapshot', 'rollback', `s3://demo/${root}`);
  t.regex(stdout, /^the current snapshot of \S+ is /);
  t.regex(stderr, /changes only which snapshot is current/);
  t.is(await textAt(`${root}/added`), 'newer');
  t.regex((await command('explain', `s3://demo/${root}/kept`)).stdout, /has writes=live/);
});

further('live: serving threads answer the first read of a versioned path', async (t) => {
  const [direct, root, count] = [directWeed(weed), 'live/first', 200];
  const names = Array.from({ length: count }, (_, at) => String(at));
  await forEachAtOnce(names, 16, async (name) => {
    await direct.put(`${root}/${name}`, name);
  });
  const { id } = await publish(root);
  await untilReadInThreads(root, cluster.peers, async () => {
    const name = names.pop() ?? t.fail('each first read has needed the main thread');
    t.is(await textAt(`${root}/.snapshot/${id}/${name}`), name);
  });
});

withFuse('live: a small file can be read however often it is replaced', async (t) => {
  const [direct, root] = [directWeed(weed), 'live/replaced'];
  const key = `${root}/latest`;
  let count = 0;
  // Each version has another length, and tells it.
  const replace = () => direct.put(key, `${++count}:`.padEnd(10 + count, '.'));
  const isWhole = (text: string): boolean => text.length === 10 + Number.parseInt(text);
  await replace();
  await using folder = await Folder.mount(peer(), `s3://demo/${root}`);
  const reading = folder.sh(`exec 3< "$M/latest"; touch "$T/open"
    until [ -e "$T/replaced" ]; do sleep 0.05; done; cat <&3`);
  await folder.until('test -e "$T/open"');
  await replace();
  await run(['touch', `${folder.scratch}/replaced`]);
  t.is(await reading, '1:.........');
  t.deepEqual(await costOf(key, () => folder.sh('stat "$M/latest"')), ['HEAD', 'HEAD']);

  meddling.intercept = ({ method, url }) =>
    method === 'GET' && url === `/demo/${key}` ? replace().then(() => undefined) : undefined;
  t.teardown(() => (meddling.intercept = undefined));
  t.true(isWhole(await folder.sh('cat "$M/latest"')));
  const response = await atS3(key);
  const text = await response.text();
  t.true(isWhole(text), text);
  t.is(response.headers.get('etag'), `"${hash('md5', text)}"`);
  await replace();
  const part = await atS3(key, 1, { headers: { range: 'bytes=0-4' } });
  t.is(await part.text(), `${count}:`.padEnd(5, '.'));
});

further('live: an append and a copy by rsync cost few requests', async (t) => {
  const [direct, root] = [directWeed(weed), 'live/costs'];
  await direct.put(`${root}/events`, 'head');
  await using folder = await Folder.mount(peer(), `s3://demo/${root}`, ['--write']);
  // The first ones show which form of a condition the store takes.
  const costOfTen = async (body: string): Promise<string[]> => {
    const loop = (from: number) =>
      folder.js(`for (let n = ${from}; n < ${from + 10}; n++) { ${body} }`);
    await loop(0);
    return costOf(root, () => loop(10));
  };
  const appends = await costOfTen('fs.appendFileSync(`${M}/events`, "+")');
  t.true(appends.length <= 4 * 10 && !appends.includes('GET'), appends.join());
  const copies = await costOfTen(`const [name, own] = [M + '/' + n, M + '/.' + n + '.ca2V3K'];
    fs.existsSync(name); fs.existsSync(name); fs.writeFileSync(own, 'x', { flag: 'wx' });
    fs.lstatSync(own); fs.renameSync(own, name)`);
  t.true(copies.length <= 12 * 10, copies.join());

  // Two calls of one thread share no answer.
  const polling = folder.js(`const file = M + '/polled'; fs.writeFileSync(file, 'own');
    const wait = (name) => { while (!fs.existsSync(T + name)) Atomics.wait(new Int32Array(new SharedArrayBuffer(4)), 0, 0, 20); };
    fs.writeFileSync(T + '/stored', ''); wait('/go'); fs.statSync(file);
    fs.writeFileSync(T + '/seen', ''); wait('/replaced'); console.log(fs.statSync(file).size)`);
  await folder.until('test -e "$T/stored" && touch "$T/go" && test -e "$T/seen"');
  await direct.put(`${root}/polled`, 'theirs');
  await folder.sh('touch "$T/replaced"');
  t.is(await polling, '6\n');
});

withFuse('live: an open file asks the store once, and outlasts an outage', async (t) => {
  const [direct, root] = [directWeed(weed), 'live/opened'];
  await direct.put(`${root}/large`, 'a'.repeat(6 * MIB));
  const { id } = await publish(root);
  await using folder = await Folder.mount(peer(), `s3://demo/${root}`);
  await using fixed = await Folder.mount(peer(), `s3://demo/${root}`, ['--snapshot', 'current']);
  const read = 'dd if="$M/large" iflag=direct bs=128k status=none | wc -c';
  t.deepEqual(await costOf(`${root}/large`, () => folder.sh(read)), ['HEAD']);
  t.deepEqual(await costOf(root, () => fixed.sh(read)), []);
  const python = () =>
    run([PYTHON, '-c', PYTHON_READS, peer(), `demo/${root}/large`], {
      env: { PYTHONPATH: 'python/src' },
    });
  const ofPython = await costOf(`${root}/large`, async () =>
    t.like(await python(), { stdout: '20\n' }),
  );
  t.deepEqual(ofPython, ['HEAD', 'HEAD'], 'the open, and the choice of a peer for the directory');
  await fixed.sh('stat "$M/large"');
  const { lookups } = (await fixed.status()).counters;
  await fixed.sh('for _ in 1 2 3; do head -c 1 "$M/large"; done');
  t.is((await fixed.status()).counters.lookups, lookups);

  const script = `exec 3< "$M/large"; touch "$T/open"; until [ -e "$T/down" ]; do sleep 0.05; done
    dd iflag=direct bs=128k status=none <&3 | wc -c`;
  const reading = folder.sh(script);
  await folder.until('test -e "$T/open"');
  await duringOutage(async () => {
    await run(['touch', `${folder.scratch}/down`]);
    t.is(Number(await reading), 6 * MIB);
    t.is(Number(await fixed.sh(read)), 6 * MIB);
    const [refused, unlisted] = await Promise.all([
      atS3(`${root}/large`),
      atS3(`?list-type=2&prefix=${root}/`),
    ]);
    t.deepEqual([refused.status, unlisted.status], [503, 503]);
    t.regex(await refused.text(), /only versioned paths work while it is down/);
    t.deepEqual(await namesAt(`${root}/.snapshot/`, '/'), [`${root}/.snapshot/${id}/`]);
  });
  await direct.put(`${root}/large`, 'newer');
  t.is(await folder.sh('cat "$M/large"'), 'newer');
});

further(
  'live: the guide adds a nested store, in which a resume asks once for each file',
  async (t) => {
    const page = await readFile('docs/tables.md', 'utf8');
    const commands = /^```sh\n([^]*?)^```$/m
      .exec(page)![1]!
      .replaceAll('s3://bucket', 's3://demo/guide')
      .replaceAll(
        'endpoint=https://store:9000 credentials=env:STORE_ID:STORE_SECRET',
        demoSettings.replace(',', ' '),
      );
    for (const line of commands.replaceAll('\\\n', '').trim().split('\n'))
      t.is((await command(...line.split(/ +/).slice(1))).code, 0, line);
    const [root, count] = ['guide/runs/step', 40];
    const refused = await atS3('guide/other/f', 0, { method: 'PUT', body: 'x' });
    t.is(refused.status, 405);
    t.regex(await refused.text(), /Write below \S+guide\/runs, .*add \S+guide\/other writes=live/);
    for (let at = 0; at < count; at++) await atS3(`${root}/${at}`, 0, { method: 'PUT', body: 'x' });
    await load(cluster, `s3://demo/${root}`);
    await using folder = await Folder.mount(peer(), `s3://demo/${root}`, ['--write']);
    const resume = 'for (const name of fs.readdirSync(M)) fs.readFileSync(`${M}/${name}`)';
    const cost = await costOf(`/demo/${root}/`, () => folder.js(resume));
    t.deepEqual(cost, Array<string>(count).fill('HEAD'));
    t.true((await folder.status()).counters.aheadFilesBytes > 0);
  },
);

further('live: a serving thread that asks the store itself gives the same responses', async (t) => {
  const [direct, root] = [directWeed(weed), 'live/busy'];
  const [kept, changed, deleted] = [`${root}/kept + ü`, `${root}/changed`, `${root}/deleted`];
  for (const key of [kept, changed, deleted]) await direct.put(key, 'old');
  const job = await cluster.submit({ path: `s3://demo/${root}`, replicas: 2 });
  await cluster.waitForState(job, 'SUCCEEDED');
  const seen = async () => {
    const response = await atS3(encodeURIComponent(kept));
    const stat = await fetch(`${peer()}/v1/files?path=${encodeURIComponent(`s3://demo/${kept}`)}`);
    const headers = [...response.headers].filter(([name]) => !/^date$|-id/.test(name));
    return { headers, text: await response.text(), stat: await stat.json() };
  };
  const byMainThread = await seen();
  const peers = cluster.peers.slice(0, 1);
  await untilReadInThreads('a live store', peers, async () => {
    for (let count = 0; count < 8; count++) await seen();
  });
  t.deepEqual(await seen(), byMainThread);
  t.deepEqual(await costOf(kept, seen), ['HEAD', 'HEAD']);

  const [arrived, held] = [Promise.withResolvers<void>(), Promise.withResolvers<undefined>()];
  meddling.intercept = () => (arrived.resolve(), held.promise);
  const cost = await costOf(changed, async () => {
    const first = textAt(changed);
    await arrived.promise;
    meddling.intercept = undefined;
    const second = textAt(changed);
    await seen();
    held.resolve(undefined);
    await Promise.all([first, second]);
  });
  t.deepEqual(cost, ['HEAD', 'HEAD'], 'a read joins no request that has begun before it');

  await direct.put(changed, 'newer');
  await direct.delete(deleted);
  t.is(await textAt(changed), 'newer');
  t.is((await atS3(deleted)).status, 404);
  const again = await costOf(changed, () => textAt(changed));
  t.is(again.filter((method) => method === 'HEAD').length, 1, 'the old record is not tried again');
  await duringOutage(async () => void t.is((await atS3(encodeURIComponent(kept))).status, 503));
  await waitFor(async () => (await atS3(changed)).ok, { what: 'the store to be back' });
});

withFuse('live: a switch says what readers see, and needs --force for snapshots', async (t) => {
  const [direct, key] = [directWeed(weed), 'fixed/switched/d'];
  const store = 's3://demo/fixed/switched';
  await direct.put(`${key}/f`, 'old');
  await publish(key);
  await direct.put(`${key}/f`, 'newer');
  await using folder = await Folder.mount(peer(), `s3://demo/${key}`);
  const expect = async (content: string): Promise<void> => {
    for (const index of [0, 1]) t.is(await textAt(`${key}/f`, index), content);
    await folder.until(`test "$(cat "$M/f")" = ${content}`);
  };
  const add = (path: string, ...flags: string[]) =>
    command('mount', 'add', `${path},${demoSettings}`, 'writes=live', ...flags);
  t.regex((await add(`${store}/d/out`, '--force')).stderr, /cannot contain the live store/);
  t.regex((await add(store)).stderr, /unpublished or were rolled back.*add --force/s);
  await expect('old');
  t.regex((await add(store, '--force')).stderr, /get the store's files/);
  await expect('newer');
  const whole = await command('load', 's3://demo/fixed', '--snapshot');
  t.regex(whole.stderr, /cannot contain the live store s3:\/\/demo\/fixed\//);
  const back = ['mount', 'set', store, 'writes=refused'];
  t.regex((await command(...back)).stderr, /go back to their current snapshot.*add --force/s);
  t.is((await command(...back, '--force')).code, 0);
  await expect('old');
});
