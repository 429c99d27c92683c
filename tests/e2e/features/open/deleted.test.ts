/** A load removes from all caches what the store has deleted, and nothing on weak evidence. */
import { mkdir, rename, rm, symlink, writeFile } from 'node:fs/promises';
import { dirname, join } from 'node:path';
import test from 'ava';
import { cli, somePeer } from '../../fault/commands.ts';
import {
  ORIGIN,
  put,
  remove,
  load,
  cached,
  makeImmutable,
  statusesOf,
} from '../../fault/deleted-files.ts';
import { stage, writable } from './cluster.ts';
import { inCampaign } from '../../../support/campaign.ts';

async function segmentCount(): Promise<number> {
  const selves = stage.cluster.peers.map(({ api }) =>
    api.json<{ usage: { segmentCount: number } }>('GET', '/v1/self'),
  );
  return (await Promise.all(selves)).reduce((sum, { usage }) => sum + usage.segmentCount, 0);
}

test.serial('deleted: no door serves or lists it, and plan and report count it', async (t) => {
  const path = `${ORIGIN}ds`;
  put(stage, 'ds/a', 'ds/b', 'ds/sub/c', 'ds-beside');
  await load(stage, path);
  await load(stage, `${path}-beside`);
  t.deepEqual(await statusesOf(stage, 'ds/a'), [200]);
  remove(stage, 'ds/a', 'ds/sub/c', 'ds-beside');
  const before = await segmentCount();

  await makeImmutable(stage, path);
  t.is((await load(stage, path, { keepDeleted: true })).counters.removedFiles, 0);
  t.regex(
    (await cli(stage, 'load', path, '--plan')).stdout,
    /^removed +2 files that the store has deleted$/m,
  );
  t.deepEqual(await cached(stage, path), ['a', 'b', 'sub/c']);

  const { stdout, exitCode } = await cli(stage, 'load', path, '--replicas', '2');
  t.is(exitCode, 0);
  t.regex(stdout, /^removed +2 files that the store has deleted$/m);
  t.notRegex(stdout, /warning/);
  t.deepEqual(await statusesOf(stage, 'ds/a'), [404]);
  t.deepEqual(await cached(stage, path), ['b']);
  t.is(await segmentCount(), before - 2 * 2 * 2);
  t.deepEqual(await statusesOf(stage, 'ds-beside'), [200]);

  stage.script({ action: { kind: 'status', status: 500 } });
  const listing = await fetch(`${somePeer(stage).s3Url}/origin?list-type=2&prefix=ds/`);
  t.deepEqual((await listing.text()).match(/(?<=<Key>)[^<]+/g), ['ds/b']);
});

inCampaign('deleted: a file that was only read through goes as well', async (t) => {
  const path = `${ORIGIN}read`;
  put(stage, 'read/a', 'read/b');
  await cli(stage, 'cache', 'rule', path, '--freshness', 'immutable');
  await stage.cluster.waitFor(async () => {
    const rules = stage.cluster.peers.map(({ api }) => api.json('GET', '/v1/cache/rules'));
    return (await Promise.all(rules)).every((each) => JSON.stringify(each).includes(path));
  }, 'the rule on every peer');
  t.deepEqual(await statusesOf(stage, 'read/a'), [200]);
  remove(stage, 'read/a');
  t.deepEqual(await statusesOf(stage, 'read/a'), [200]);
  t.is((await load(stage, path)).counters.removedFiles, 1);
  t.deepEqual(await statusesOf(stage, 'read/a'), [404]);
});

inCampaign('deleted: many go in batches, and a file that stays costs no request', async (t) => {
  const path = `${ORIGIN}many`;
  const keys = Array.from({ length: 320 }, (_, n) => `many/${String(n).padStart(3, '0')}`);
  for (const key of keys) stage.origin.objects.put(key, 0);
  await load(stage, path);
  const listsOf = async (options: object): Promise<number> => {
    const before = stage.origin.requests.length;
    t.is((await load(stage, path, options)).counters.removedFiles, 0);
    // Peers also probe their idle mounts with listings, at any time.
    return stage.origin.requests
      .slice(before)
      .filter(
        ({ operation, query }) => operation === 'list' && query.get('prefix')?.startsWith('many'),
      ).length;
  };
  await makeImmutable(stage, path);
  const plain = await listsOf({ keepDeleted: true });
  t.true(plain > 0);
  t.is(await listsOf({}), plain);
  t.true((await listsOf({ replicas: 1 })) <= 2 * plain, 'second copies are cleared by a listing');
  remove(stage, ...keys.filter((_, n) => n % 16 > 0));
  t.regex((await cli(stage, 'load', path, '--plan')).stdout, /^removed +300 files/m);
  t.is((await load(stage, path)).counters.removedFiles, 300);
  t.is((await cached(stage, path)).length, 20);
});

inCampaign(
  'deleted: several paths lose their files, and what lies between them does not',
  async (t) => {
    put(stage, 'two/a/1', 'two/a/2', 'two/b/1', 'two/b/2', 'two/c/1', 'two/c/2');
    await load(stage, `${ORIGIN}two`);
    remove(stage, 'two/a/1', 'two/b/1', 'two/c/1');
    const id = await stage.cluster.submit({ paths: [`${ORIGIN}two/a`, `${ORIGIN}two/c`] });
    t.is((await stage.cluster.waitForState(id, 'SUCCEEDED')).counters.removedFiles, 2);
    t.deepEqual(await cached(stage, `${ORIGIN}two`), ['a/2', 'b/1', 'b/2', 'c/2']);
  },
);

test.serial('deleted: no pin keeps it', async (t) => {
  const path = `${ORIGIN}pins`;
  put(stage, 'pins/admin/a', 'pins/b', 'pins/c');
  await cli(stage, 'cache', 'pin', `${path}/admin`);
  await load(stage, path, { keep: '1h' });
  remove(stage, 'pins/admin/a', 'pins/b');
  t.like(await load(stage, path), { counters: { removedFiles: 2 }, warning: undefined });
  t.deepEqual(await cached(stage, path), ['c']);
});

inCampaign('deleted: what a filter leaves out stays, with a warning', async (t) => {
  const path = `${ORIGIN}filter`;
  put(stage, 'filter/a.bin', 'filter/b.bin', 'filter/c.txt', 'filter/d.txt');
  await load(stage, path);
  remove(stage, 'filter/a.bin', 'filter/c.txt');
  const { counters, warning = '' } = await load(stage, path, { include: ['*.bin'] });
  t.is(counters.removedFiles, 1);
  t.regex(warning, /^1 deleted file \(\S+c.txt\) stays cached outside the filters.*cache free/);
  t.deepEqual(await cached(stage, path), ['b.bin', 'c.txt', 'd.txt']);
});

test.serial(
  'deleted: a listing that is empty, fails or lacks a file removes nothing',
  async (t) => {
    const path = `${ORIGIN}weak`;
    put(stage, 'weak/a', 'weak/b', 'weak/c');
    await load(stage, path);

    const isOfDirectory = ({ query }: { query: ReadonlyMap<string, string> }): boolean =>
      query.get('prefix') === 'weak/';
    const edit = (text: string): string =>
      text.replace(/<Contents><Key>weak\/b<.*?<\/Contents>/s, '');
    stage.script({ operation: 'list', when: isOfDirectory, action: { kind: 'edit', edit } });
    t.like(await load(stage, path), { counters: { listedFiles: 2, removedFiles: 0 } });

    remove(stage, 'weak/a');
    stage.origin.pageMaxKeys = 1;
    stage.script({
      when: ({ query }) => query.has('start-after') || query.has('continuation-token'),
      action: { kind: 'status', status: 403, code: 'AccessDenied' },
    });
    const failed = await stage.cluster.waitForState(await stage.cluster.submit({ path }), 'FAILED');
    t.regex(failed.warning ?? '', /listing was empty or incomplete.*cache free/);

    stage.calm();
    remove(stage, 'weak/b', 'weak/c');
    const empty = await cli(stage, 'load', path);
    t.not(empty.exitCode, 0);
    t.regex(empty.stderr, /has no file at or below.*stay cached.*cache free/s);
    t.deepEqual(await cached(stage, path), ['a', 'b', 'c']);
  },
);

inCampaign('deleted: a file that is loaded behind the listing stays', async (t) => {
  const path = `${ORIGIN}late`;
  put(stage, 'late/m');
  const release = stage.holdReadsAfter(0);
  const slow = await stage.cluster.submit({ path });
  await stage.cluster.waitFor(
    async () => (await stage.cluster.status(slow))?.listingDone === true,
    'the end of the listing',
  );
  stage.origin.objects.put('late/a', 0);
  await load(stage, `${path}/a`);
  release();
  t.like(await stage.cluster.waitForState(slow, 'SUCCEEDED'), {
    counters: { listedFiles: 1, removedFiles: 0 },
    warning: undefined,
  });
  t.deepEqual(await cached(stage, path), ['a', 'm']);
});

inCampaign('deleted: on file://, an empty directory or a dead link proves nothing', async (t) => {
  const at = (name: string): string => join(writable, 'deleted', name);
  for (const name of ['set/gone/deep/1', 'set/nfs/deep/1', 'set/one', 'set/two', 'far/1']) {
    await mkdir(dirname(at(name)), { recursive: true });
    await writeFile(at(name), name);
  }
  await symlink('../far', at('set/link'));
  const path = `file://${at('set')}`;
  await load(stage, path);
  await rm(at('set/gone'), { recursive: true });
  await rm(at('set/one'));
  await rm(at('set/nfs/deep'), { recursive: true });
  await rename(at('far'), at('away'));
  const { counters, warning = '' } = await load(stage, path);
  t.is(counters.removedFiles, 2);
  t.regex(warning, /^2 possibly deleted files \(such as .*\) stay cached.*cache free/);
  t.deepEqual(await cached(stage, path), ['link/1', 'nfs/deep/1', 'two']);
});
