/** A load removes from all caches what the store has deleted, and nothing on weak evidence. */
import { mkdir, rename, rm, symlink, writeFile } from 'node:fs/promises';
import { dirname, join } from 'node:path';
import test from 'ava';
import type { JobStatus } from '../../../src/load/job/report/job-status.ts';
import type { LoadPlan } from '../../../src/load/job/report/load-plan.ts';
import { runInside } from '../../cli/support/run-inside.ts';
import type { Peer } from '../../support/peer-process.ts';
import { tempFolder, type TempFolder } from '../../support/temp-folder.ts';
import { sharedByTests } from '../../support/shared.ts';
import { SEGMENT_BYTES, Stage } from '../stage.ts';

const ORIGIN = 's3://origin/';
let stage: Stage;
let folder: TempFolder;

sharedByTests(
  async () => {
    folder = await tempFolder('deleted');
    stage = await Stage.open({
      mountsAt: () => [`file://${folder.path}`],
      env: { RINGLOAD_UFS_RETRY_MAX_COUNT: 0 },
    });
  },
  async () => {
    await stage[Symbol.asyncDispose]();
    await folder[Symbol.asyncDispose]();
  },
);
test.serial.beforeEach(async () => {
  await stage.restore();
});

const somePeer = (): Peer => stage.cluster.runningPeers[0] as Peer;

function put(...keys: string[]): void {
  for (const key of keys) stage.origin.objects.put(key, 2 * SEGMENT_BYTES);
}

function remove(...keys: string[]): void {
  for (const key of keys) stage.origin.objects.delete(key);
}

async function load(path: string, options = {}): Promise<JobStatus> {
  const id = await stage.cluster.submit({ path, replicas: 2, ...options });
  return stage.cluster.waitForState(id, 'SUCCEEDED');
}

const cli = (...args: string[]) =>
  runInside(args, { env: { RINGLOAD_PEER: new URL(somePeer().restUrl).host } });

/** The cached files below the root, without the root. */
async function cached(root: string): Promise<string[]> {
  const { files } = await somePeer().api.json<{ files: { path: string }[] }>(
    'GET',
    `/v1/files/list?root=${encodeURIComponent(root)}&limit=1000`,
  );
  return files.map(({ path }) => path.slice(root.length + 1));
}

/** The statuses of a GET at the S3 port and at the REST port of every peer. */
async function statusesOf(key: string): Promise<number[]> {
  const urls = stage.cluster.runningPeers.flatMap(({ s3Url, restUrl }) => [
    `${s3Url}/origin/${key}`,
    `${restUrl}/v1/files/content?path=${ORIGIN}${key}`,
  ]);
  const statuses = urls.map(async (url) => {
    const response = await fetch(url);
    await response.arrayBuffer();
    return response.status;
  });
  return [...new Set(await Promise.all(statuses))];
}

async function segmentCount(): Promise<number> {
  const selves = stage.cluster.peers.map(({ api }) =>
    api.json<{ usage: { segmentCount: number } }>('GET', '/v1/self'),
  );
  return (await Promise.all(selves)).reduce((sum, { usage }) => sum + usage.segmentCount, 0);
}

test.serial('deleted: no door serves or lists it, and plan and report count it', async (t) => {
  const path = `${ORIGIN}ds`;
  put('ds/a', 'ds/b', 'ds/sub/c', 'ds-beside');
  await load(path);
  await load(`${path}-beside`);
  t.deepEqual(await statusesOf('ds/a'), [200]);
  remove('ds/a', 'ds/sub/c', 'ds-beside');
  const before = await segmentCount();

  t.is((await load(path, { keepDeleted: true })).counters.removedFiles, 0);
  t.regex(
    (await cli('load', path, '--plan')).stdout,
    /^removed +2 files that the store has deleted$/m,
  );
  t.deepEqual(await cached(path), ['a', 'b', 'sub/c']);

  const { stdout, exitCode } = await cli('load', path, '--replicas', '2');
  t.is(exitCode, 0);
  t.regex(stdout, /^removed +2 files that the store has deleted$/m);
  t.notRegex(stdout, /warning/);
  t.deepEqual(await statusesOf('ds/a'), [404]);
  t.deepEqual(await cached(path), ['b']);
  t.is(await segmentCount(), before - 2 * 2 * 2);
  t.deepEqual(await statusesOf('ds-beside'), [200]);

  stage.script({ action: { kind: 'status', status: 500 } });
  const listing = await fetch(`${somePeer().s3Url}/origin?list-type=2&prefix=ds/`);
  t.deepEqual((await listing.text()).match(/(?<=<Key>)[^<]+/g), ['ds/b']);
});

test.serial('deleted: a file that was only read through goes as well', async (t) => {
  const path = `${ORIGIN}read`;
  put('read/a', 'read/b');
  await cli('cache', 'rule', path, '--freshness', 'immutable');
  await stage.cluster.waitFor(async () => {
    const rules = stage.cluster.peers.map(({ api }) => api.json('GET', '/v1/cache/rules'));
    return (await Promise.all(rules)).every((each) => JSON.stringify(each).includes(path));
  }, 'the rule on every peer');
  t.deepEqual(await statusesOf('read/a'), [200]);
  remove('read/a');
  t.deepEqual(await statusesOf('read/a'), [200]);
  t.is((await load(path)).counters.removedFiles, 1);
  t.deepEqual(await statusesOf('read/a'), [404]);
});

test.serial('deleted: many go in batches, and a file that stays costs no request', async (t) => {
  const path = `${ORIGIN}many`;
  const keys = Array.from({ length: 320 }, (_, n) => `many/${String(n).padStart(3, '0')}`);
  for (const key of keys) stage.origin.objects.put(key, 0);
  await load(path);
  const listsOf = async (options: object): Promise<number> => {
    const before = stage.origin.countOf('list');
    t.is((await load(path, options)).counters.removedFiles, 0);
    return stage.origin.countOf('list') - before;
  };
  const plain = await listsOf({ keepDeleted: true });
  t.is(await listsOf({}), plain);
  t.true((await listsOf({ replicas: 1 })) <= 2 * plain, 'second copies are cleared by a listing');
  remove(...keys.filter((_, n) => n % 16 > 0));
  t.regex((await cli('load', path, '--plan')).stdout, /^removed +300 files/m);
  t.is((await load(path)).counters.removedFiles, 300);
  t.is((await cached(path)).length, 20);
});

test.serial(
  'deleted: several paths lose their files, and what lies between them does not',
  async (t) => {
    put('two/a/1', 'two/a/2', 'two/b/1', 'two/b/2', 'two/c/1', 'two/c/2');
    await load(`${ORIGIN}two`);
    remove('two/a/1', 'two/b/1', 'two/c/1');
    const id = await stage.cluster.submit({ paths: [`${ORIGIN}two/a`, `${ORIGIN}two/c`] });
    t.is((await stage.cluster.waitForState(id, 'SUCCEEDED')).counters.removedFiles, 2);
    t.deepEqual(await cached(`${ORIGIN}two`), ['a/2', 'b/1', 'b/2', 'c/2']);
  },
);

test.serial("deleted: an admin's pin keeps it, the pin of a load does not", async (t) => {
  const path = `${ORIGIN}pins`;
  put('pins/admin/a', 'pins/b', 'pins/c');
  await cli('cache', 'pin', `${path}/admin`);
  await load(path, { keep: '1h' });
  remove('pins/admin/a', 'pins/b');
  const plan = await somePeer().api.json<LoadPlan>('POST', '/v1/plan', { path });
  const { counters, warning = '' } = await load(path);
  t.is(counters.removedFiles, 1);
  t.regex(
    warning,
    /^1 deleted file \(\S+admin\/a\) stays cached under an admin's pin.*--even-pinned/,
  );
  t.deepEqual(plan.warnings, [warning]);
  t.deepEqual(await cached(path), ['admin/a', 'c']);
  t.is((await cli('load', path, '--even-pinned')).exitCode, 0);
  t.deepEqual(await cached(path), ['c']);
});

test.serial('deleted: what a filter leaves out stays, with a warning', async (t) => {
  const path = `${ORIGIN}filter`;
  put('filter/a.bin', 'filter/b.bin', 'filter/c.txt', 'filter/d.txt');
  await load(path);
  remove('filter/a.bin', 'filter/c.txt');
  const { counters, warning = '' } = await load(path, { include: ['*.bin'] });
  t.is(counters.removedFiles, 1);
  t.regex(warning, /^1 deleted file \(\S+c.txt\) stays cached outside the filters.*cache free/);
  t.deepEqual(await cached(path), ['b.bin', 'c.txt', 'd.txt']);
});

test.serial(
  'deleted: a listing that is empty, fails or lacks a file removes nothing',
  async (t) => {
    const path = `${ORIGIN}weak`;
    put('weak/a', 'weak/b', 'weak/c');
    await load(path);

    const isOfDirectory = ({ query }: { query: ReadonlyMap<string, string> }): boolean =>
      query.get('prefix') === 'weak/';
    const edit = (text: string): string =>
      text.replace(/<Contents><Key>weak\/b<.*?<\/Contents>/s, '');
    stage.script({ operation: 'list', when: isOfDirectory, action: { kind: 'edit', edit } });
    t.like(await load(path), { counters: { listedFiles: 2, removedFiles: 0 } });

    remove('weak/a');
    stage.origin.pageMaxKeys = 1;
    stage.script({
      when: ({ query }) => query.has('start-after') || query.has('continuation-token'),
      action: { kind: 'status', status: 403, code: 'AccessDenied' },
    });
    const failed = await stage.cluster.waitForState(await stage.cluster.submit({ path }), 'FAILED');
    t.regex(failed.warning ?? '', /listing was empty or incomplete.*cache free/);

    stage.calm();
    remove('weak/b', 'weak/c');
    const empty = await cli('load', path);
    t.not(empty.exitCode, 0);
    t.regex(empty.stderr, /nothing exists.*stay cached.*cache free/s);
    t.deepEqual(await cached(path), ['a', 'b', 'c']);
  },
);

test.serial('deleted: a file that is loaded behind the listing stays', async (t) => {
  const path = `${ORIGIN}late`;
  put('late/m');
  const release = stage.holdReadsAfter(0);
  const slow = await stage.cluster.submit({ path });
  await stage.cluster.waitFor(
    async () => (await stage.cluster.status(slow))?.listingDone === true,
    'the end of the listing',
  );
  stage.origin.objects.put('late/a', 0);
  await load(`${path}/a`);
  release();
  t.like(await stage.cluster.waitForState(slow, 'SUCCEEDED'), {
    counters: { listedFiles: 1, removedFiles: 0 },
    warning: undefined,
  });
  t.deepEqual(await cached(path), ['a', 'm']);
});

test.serial('deleted: on file://, an empty directory or a dead link proves nothing', async (t) => {
  const at = (name: string): string => join(folder.path, name);
  for (const name of ['set/gone/deep/1', 'set/nfs/deep/1', 'set/one', 'set/two', 'far/1']) {
    await mkdir(dirname(at(name)), { recursive: true });
    await writeFile(at(name), name);
  }
  await symlink('../far', at('set/link'));
  const path = `file://${at('set')}`;
  await load(path);
  await rm(at('set/gone'), { recursive: true });
  await rm(at('set/one'));
  await rm(at('set/nfs/deep'), { recursive: true });
  await rename(at('far'), at('away'));
  const { counters, warning = '' } = await load(path);
  t.is(counters.removedFiles, 2);
  t.regex(warning, /^2 possibly deleted files \(such as .*\) stay cached.*cache free/);
  t.deepEqual(await cached(path), ['link/1', 'nfs/deep/1', 'two']);
});

test.serial('deleted: a peer that was down removes what only it knew', async (t) => {
  const { cluster } = stage;
  const path = `${ORIGIN}away`;
  const keys = Array.from({ length: 30 }, (_, n) => `away/${String(n)}`);
  put(...keys, 'away/stays');
  await load(path, { replicas: 1 });
  const leader = await cluster.waitForLeader();
  const absent = cluster.peers.find((peer) => peer !== leader) as Peer;
  await absent.kill();
  remove(...keys);
  const { counters, warning = '' } = await load(path, { replicas: 1 });
  t.true(counters.removedFiles < keys.length, 'some records are on the absent peer alone');
  t.true(warning.includes(`${absent.advertisedAddress} was unreachable`), warning);
  await stage.restore();
  await cluster.waitFor(async () => (await cached(path)).length === 1, 'the removal');
  t.deepEqual(await cached(path), ['stays']);
});

for (const keepDeleted of [false, true]) {
  test.serial(
    `replaced: no peer serves what only a returning peer still knows${keepDeleted ? ', also with keepDeleted' : ''}`,
    async (t) => {
      const { cluster, origin } = stage;
      const root = `replaced-${String(keepDeleted)}`;
      const keys = Array.from({ length: 60 }, (_, n) => `${root}/${String(n)}`);
      const loadAll = async (sizeBytes: number): Promise<void> => {
        for (const key of keys) origin.objects.put(key, sizeBytes);
        await load(ORIGIN + root, { replicas: 1, keepDeleted });
      };
      await loadAll(1);
      const leader = await cluster.waitForLeader();
      const absent = cluster.peers.find((peer) => peer !== leader) as Peer;
      const others = cluster.peers.filter((peer) => peer !== absent);
      await absent.kill();
      await loadAll(2);
      const sizes = new Set<number>();
      const readAt = async ({ s3Url }: Peer): Promise<void> => {
        for (const key of keys)
          sizes.add((await (await fetch(`${s3Url}/origin/${key}`)).arrayBuffer()).byteLength);
      };
      let isBack = false;
      const reading = others.map(async (peer) => {
        while (!isBack) await readAt(peer);
      });
      await absent.start();
      await absent.waitReady();
      await Promise.all(cluster.peers.map(readAt));
      await stage.restore();
      isBack = true;
      await Promise.all([...reading, readAt(absent)]);
      t.deepEqual([...sizes], [2]);
    },
  );
}

test.serial('deleted: a new leader finishes the removal', async (t) => {
  const path = `${ORIGIN}leader`;
  put('leader/a', 'leader/b');
  await load(path);
  remove('leader/a');
  let isAsked = false;
  stage.script({
    when: ({ query }) => query.get('prefix') === 'leader/a' && (isAsked = true),
    times: 1,
    action: { kind: 'stall', at: -1 },
  });
  const id = await stage.cluster.submit({ path, replicas: 2 });
  await stage.cluster.waitFor(() => Promise.resolve(isAsked), 'the question about the file');
  await (await stage.cluster.waitForLeader()).kill();
  t.is((await stage.cluster.waitForState(id, 'SUCCEEDED')).counters.removedFiles, 1);
  t.deepEqual(await statusesOf('leader/a'), [404]);
});
