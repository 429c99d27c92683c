/** What the other commands do at a path that has snapshots, and what is left when it has none any more. */
import { readFile, rm } from 'node:fs/promises';
import test from 'ava';
import { MIB } from '../../../../src/base/units.ts';
import { OUTPUT } from '../../fault/snapshot-stage.ts';
import { world, VACANT } from './cluster.ts';
import { inCampaign } from '../../../support/campaign.ts';

inCampaign('snapshots: a load without a file fails, and changes nothing', async (t) => {
  const root = world.pathOf('empty');
  await world.put(['empty/a.bin'], 'one');
  const snapshot = await world.publish(root);
  const filtered = await world.run(['load', root, '--snapshot', '--reset', '--include', '.bin']);
  t.is(filtered.exitCode, 2);
  t.regex(filtered.stdout + filtered.stderr, /no snapshot of .* no file matches .* '\*\.bin'/);
  t.deepEqual(await world.snapshots(root), [snapshot]);
  t.deepEqual(await world.readAll(['empty/a.bin']), ['one']);
  const plan = await world.run([
    'load',
    root,
    '--snapshot',
    '--reset',
    '--include',
    '.bin',
    '--plan',
  ]);
  t.is(plan.exitCode, 1);
  t.regex(plan.stdout, /no snapshot of .* no file matches/);

  // A submit refuses an empty directory, but not an empty mount.
  const failed = await world.stage.cluster.waitForState(await world.submit(VACANT), 'FAILED');
  t.regex(failed.failure?.message ?? '', /no snapshot of s3:\/\/origin\/vacant .* lists no file/);
  t.deepEqual(await world.snapshots(VACANT), []);
});

inCampaign('snapshots: none is made without files whose deletion is not proved', async (t) => {
  const root = world.pathOf('gap');
  const [kept, away] = ['gap/a.bin', 'gap/volume/b.bin'];
  await world.put([kept, away], 'one');
  await world.publish(root);
  await rm(world.fileOf(away));
  const refused = await world.run(['load', root, '--snapshot']);
  t.not(refused.exitCode, 0);
  t.regex(refused.stdout + refused.stderr, /no snapshot of .*volume\/b\.bin, which is not listed/);
  t.deepEqual(await world.readAll([kept, away]), ['one']);

  const freed = await world.run(['cache', 'free', world.pathOf('gap/volume')]);
  t.regex(freed.stdout, /snapshots need them/);
  await world.publish(root);
  t.deepEqual(await world.readAll([away]), [404]);
});

inCampaign('snapshots: their end brings back no file that they have hidden', async (t) => {
  const root = world.pathOf('end');
  const [kept, last, filtered] = ['end/a.bin', 'end/sub/last.bin', 'end/b.txt'];
  await world.put([kept, last, filtered], 'one');
  t.is((await world.run(['load', root])).exitCode, 0);
  t.deepEqual(await world.readAll([kept, last, filtered]), ['one']);
  await rm(world.fileOf(last));
  await world.put([filtered], 'two');
  await world.publish(root);
  await world.put([filtered], 'three');
  await world.publish(root, { include: ['*.bin'], reset: true });
  t.deepEqual(await world.readAll([last, filtered]), [404]);

  t.is((await world.run(['snapshot', 'remove', root, '--all'])).exitCode, 0);
  t.deepEqual(await world.readAll([last]), [404]);
  t.deepEqual(await world.readAll([filtered]), ['three']);
  t.deepEqual(await world.readAll([kept]), ['one']);
  const isCached = async (): Promise<boolean> =>
    (await world.run(['ls', root])).stdout === `${world.pathOf(kept)}\n`;
  await world.stage.cluster.waitFor(isCached, 'the unchanged file to count as loaded');
  t.is((await world.run(['cache', 'check', world.pathOf(kept)])).exitCode, 0);
});

test.serial('snapshots: a plain load or schedule of their directory is refused', async (t) => {
  const root = world.pathOf('hourly');
  await world.put(['hourly/a'], 'one');
  t.is((await world.run(['load', root, '--snapshot', '--every', '1h'])).exitCode, 0);
  const refused = await world.run(['load', root, '--every', '2h']);
  t.not(refused.exitCode, 0);
  t.regex(refused.stderr, /makes snapshots.*--snapshot.*job unschedule/);
  const before = await world.run(['job', 'list']);
  t.regex(before.stdout, /CURRENT +1h/);
  t.notRegex(before.stdout, /stay on snapshot/);

  await world.run(['job', 'unschedule', root]);
  for (const words of [
    ['load', root, '--every', '2h'],
    ['load', `${root}/a`],
    ['load', root, '--plan'],
    ['job', 'load', '--path', root, '--submit'],
  ]) {
    const { exitCode, stdout, stderr } = await world.run(words);
    t.not(exitCode, 0);
    t.regex(stdout + stderr, /is published.*--snapshot.*--if-missing/);
  }
  const query = new URLSearchParams({ opType: 'submit', path: root });
  const alluxio = await fetch(`${world.peers[0].restUrl}/v1/load?${query.toString()}`);
  t.regex(await alluxio.text(), /is published.*--snapshot.*--if-missing/);
});

inCampaign('snapshots: cache free tells what keeps the segments', async (t) => {
  const root = world.pathOf('free');
  await world.put(['free/a'], 'one');
  const { path: own } = await world.publish(root);
  const { stdout, exitCode } = await world.run(['cache', 'free', root]);
  t.is(exitCode, 1);
  t.regex(stdout, /kept +6 B: snapshots need them/);
  t.notRegex(stdout, /running load/);
  t.regex(stdout, /snapshot remove \S+ --all/);
  const part = await world.run(['cache', 'free', `${root}/a`]);
  t.regex(part.stdout, /a part of \S+ cannot be freed/);
  t.notRegex(part.stdout, /--all/);
  t.notRegex((await world.run(['cache', 'usage'])).stdout, /snapshot remove/, 'it is new');
  await world.run(['snapshot', 'tag', root, 'paper']);
  t.regex((await world.run(['cluster', 'export'])).stderr, /leaves out \d+ tags?: .*lock file/);
  t.regex((await world.run(['cache', 'free', own])).stderr, /path of a snapshot.*snapshot remove/);
});

inCampaign('snapshots: cache check of an own path counts the files of that one', async (t) => {
  const root = world.pathOf('check');
  await world.put(['check/a', 'check/sub/b'], 'one');
  const { path: own, id } = await world.publish(root, { replicas: 2 });
  await rm(world.fileOf('check/a'));
  await world.put(['check/sub/b'], 'the second');
  await world.publish(root);
  const whole = await world.run(['cache', 'check', own, '--files']);
  t.is(whole.exitCode, 0);
  t.true(whole.stdout.includes(`100%/100%  3 B  ${own}/sub/b\n`));
  t.regex(whole.stdout, /2 of 2 fully cached\nbytes +6 B of 6 B/);
  t.regex((await world.run(['cache', 'check', `${own}/sub`])).stdout, /1 of 1 fully cached/);
  await world.run(['snapshot', 'remove', root, id]);
  t.regex((await world.run(['cache', 'check', own])).stderr, /was removed/);
});

inCampaign('snapshots: get of a directory asks for --recursive', async (t) => {
  const root = world.pathOf('get');
  await world.put(['get/sub/a'], 'one');
  const { path: own } = await world.publish(root);
  const get = async (path: string): Promise<string> =>
    (await world.run(['get', path, world.fileOf('got')])).stderr;
  for (const path of [root, own, `${root}/sub`]) t.regex(await get(path), /is a directory.* -r/);
  t.regex(await get(`${root}/none`), /has no file/);
});

inCampaign('snapshots: a copy from an own path has the bytes of that snapshot', async (t) => {
  const [peer] = world.peers;
  const root = world.pathOf('copy');
  const text = Array.from({ length: MIB }, (_, at) => at).join('');
  await world.put(['copy/a'], text);
  const snapshot = await world.publish(root);
  const own = world.keyOf(snapshot);
  await world.put(['copy/a'], 'two');
  await world.publish(root);
  const put = async (target: string, source: string, more = {}): Promise<string> => {
    const headers = { 'x-amz-copy-source': `dir/${source}`, ...more };
    return (
      await fetch(`${peer.s3Url}/dir/${OUTPUT}/${target}`, { method: 'PUT', headers })
    ).text();
  };
  t.regex(await put('copy/a', `${own}/a`), /<CopyObjectResult/);
  t.true((await readFile(world.fileOf(`${OUTPUT}/copy/a`), 'utf8')) === text);
  t.regex(await put('copy/b', `${own}/none`), /NoSuchKey/);

  const begun = await fetch(`${peer.s3Url}/dir/${OUTPUT}/part?uploads`, { method: 'POST' });
  const upload = `part?uploadId=${/<UploadId>([^<]+)/.exec(await begun.text())?.[1] ?? ''}`;
  const range = { 'x-amz-copy-source-range': 'bytes=100-199' };
  const etag = /<ETag>.*<\/ETag>/.exec(await put(`${upload}&partNumber=1`, `${own}/a`, range));
  const body = `<CompleteMultipartUpload><Part><PartNumber>1</PartNumber>${etag?.[0] ?? ''}</Part></CompleteMultipartUpload>`;
  await (await fetch(`${peer.s3Url}/dir/${OUTPUT}/${upload}`, { method: 'POST', body })).text();
  t.is(await world.read(peer, `${OUTPUT}/part`), text.slice(100, 200));

  await world.run(['snapshot', 'remove', root, snapshot.id]);
  t.regex(await put('copy/b', `${own}/a`), /was removed/);
});

inCampaign(
  'snapshots: the job of a schedule lists the store once, and what has changed',
  async (t) => {
    const { origin, cluster } = world.stage;
    const { path, prefix, keys } = world.stage.addFiles({ count: 400, sizeBytes: 10 });
    const [changed = '', deleted = '', added] = [keys[200], keys[201], `${keys[202] ?? ''}-new`];
    origin.objects.put(`${prefix}left-out.tmp`, 1);
    origin.pageMaxKeys = 20;
    const load = ['load', path, '--snapshot', '--every', '1s', '--exclude', '*.tmp'];
    t.is((await world.run(load)).exitCode, 0);

    // The store changes as a check begins. The job begins after that check, and waits for its first file.
    let listCount: number | undefined;
    const count = ({ query }: { query: ReadonlyMap<string, string> }): boolean => {
      if (listCount !== undefined) listCount += 1;
      if (listCount !== undefined || query.get('prefix') !== prefix) return false;
      if (query.has('start-after') || query.has('continuation-token')) return false;
      listCount = 1;
      for (const key of [changed, added]) origin.objects.put(key, 7);
      origin.objects.delete(deleted);
      return false;
    };
    const getCount = origin.countOf('get');
    const { promise: until, resolve: release } = Promise.withResolvers<void>();
    origin.script(
      { operation: 'list', when: count, action: { kind: 'delay', delayMs: 0 } },
      { operation: 'get', action: { kind: 'hold', until } },
    );
    await cluster.waitFor(() => origin.countOf('get') > getCount, 'the first fetch');
    const job = await cluster.waitFor(async () => {
      const newest = await world.peers[0].api.newestJobOf(path);
      return newest?.listingDone === true && newest.state === 'RUNNING' && newest;
    }, 'the end of the listing');
    t.true((listCount ?? 0) < 21 + 12, `${String(listCount)} requests for 21 pages`);
    release();
    t.like(await cluster.waitForState(job.id, 'SUCCEEDED'), {
      pass: 1,
      counters: { listedFiles: 403, loadedFiles: 2, filteredFiles: 1, removedFiles: 1 },
    });
    await world.run(['job', 'unschedule', path]);
    world.stage.calm();
    t.deepEqual(
      await world.list(world.peers[0], `prefix=${prefix}`, 'origin'),
      [...keys.filter((key) => key !== deleted), added].sort(),
    );
  },
);

inCampaign('snapshots: a directory is listed level by level, in pages', async (t) => {
  const [peer] = world.peers;
  await world.put(['level/a/1', 'level/a/2', 'level/b/1', 'level/c/1', 'level/cc'], 'one');
  const own = world.keyOf(await world.publish(world.pathOf('level')));
  const level = (prefix: string) => world.list(peer, `delimiter=/&max-keys=2&prefix=${prefix}`);
  t.deepEqual(await level('level/'), ['level/a/', 'level/b/', 'level/c/', 'level/cc']);
  t.deepEqual(
    await level(`${own}/`),
    ['a/', 'b/', 'c/', 'cc'].map((name) => `${own}/${name}`),
  );
  t.deepEqual(await level(`${own}/c`), [`${own}/c/`, `${own}/cc`]);
});
