/** Names that a colleague changes in the store, after a mount or a load has seen them. */
import { setTimeout as delay } from 'node:timers/promises';
import { PROOF_MS } from '../../../../src/fuse/nodes/live-directories.ts';
import { Folder, load, ringload } from '../../fuse/folder.ts';
import { directWeed } from '../../../support/direct-store.ts';
import {
  cluster,
  demoSettings,
  further,
  meddling,
  peer,
  requested,
  weed,
  withFuse,
} from './cluster.ts';

const command = (...words: string[]) => ringload([...words, '--peer', peer()]);

withFuse('names: a directory that a live store has lost is gone in a mount', async (t) => {
  const [direct, root] = [directWeed(weed), 'live/gone'];
  const names = ['copied', 'made', 'unlisted'];
  for (const name of [...names, 'a/b/c']) await direct.put(`${root}/${name}/w`, 'old');
  await using folder = await Folder.mount(peer(), `s3://demo/${root}`, ['--write']);
  await folder.sh('mkdir "$T/src"; printf new > "$T/src/w"; ls "$M"/*');
  const remove = async (name: string): Promise<void> => {
    for (const key of ['w', '']) await direct.delete(`${root}/${name}/${key}`);
  };
  await remove('unlisted');
  t.is(await folder.sh('ls "$M" | xargs; test ! -e "$M/unlisted"'), 'a copied made\n');
  for (const name of ['copied', 'made']) await remove(name);
  await delay(PROOF_MS);
  await folder.sh('cp -r "$T/src" "$M/copied"; mkdir "$M/made"');
  t.is(await direct.get(`${root}/copied/w`), 'new');

  await folder.sh('cat "$M/a/b/c/w"');
  await delay(PROOF_MS);
  const from = requested.length;
  await folder.js('fs.readFileSync(`${M}/a/b/c/w`)');
  const ofLevels = requested.slice(from).filter((it) => it.includes(root) && !it.includes('c/w'));
  t.deepEqual(ofLevels, [], 'an open asks for no directory on its way');
});

further('names: a file takes the place of the empty object of a directory', async (t) => {
  const [direct, root] = [directWeed(weed), 'live/covered'];
  await direct.put(`${root}/hid/x`, 'x');
  await using folder = await Folder.mount(peer(), `s3://demo/${root}`, ['--write']);
  // SeaweedFS has no file and directory of one name, so the file comes when the directory is empty.
  await folder.sh('rm "$M/hid/x"');
  await direct.delete(`${root}/hid/`);
  await direct.put(`${root}/hid`, 'colleague');
  t.is(await folder.sh('ls "$M"'), 'hid\n');
  await delay(PROOF_MS);
  t.is(await folder.sh('cat "$M/hid"'), 'colleague');
});

withFuse('names: mv -n replaces no file that a snapshot hides, and mv does', async (t) => {
  const [direct, root] = [directWeed(weed), 'no-clobber'];
  await direct.put(`${root}/first`, 'old');
  const job = await cluster.submit({ path: `s3://demo/${root}`, snapshot: true });
  await cluster.waitForState(job, 'SUCCEEDED');
  for (const name of ['a', 'b', 'c']) await direct.put(`${root}/${name}`, 'theirs');
  await using folder = await Folder.mount(peer(), `s3://demo/${root}`, ['--write']);
  const stored = (...names: string[]) =>
    Promise.all(names.map((name) => direct.get(`${root}/${name}`)));
  await folder.sh('cd "$M"; printf mine > closed; mv -n closed a || true');
  t.deepEqual(await stored('closed', 'a'), ['mine', 'theirs']);
  await folder.js(`const fd = fs.openSync(M + '/open', 'wx'); fs.writeSync(fd, 'mine');
    process.getBuiltinModule('child_process').spawnSync('mv', ['-n', 'open', 'b'], { cwd: M });
    fs.closeSync(fd)`);
  t.deepEqual(await stored('open', 'b'), ['mine', 'theirs']);
  await folder.sh('cd "$M"; mv closed c; mv -n open free; mkdir d; mv -n d e; test -d e');
  t.deepEqual(await stored('closed', 'c', 'open', 'free'), [undefined, 'mine', undefined, 'mine']);

  meddling.intercept = ({ method, url }) =>
    method === 'PUT' && url?.startsWith(`/demo/${root}/raced`)
      ? direct.put(`${root}/raced`, 'theirs').then(() => undefined)
      : undefined;
  await folder.sh('cd "$M"; mv -n free raced || true').finally(() => delete meddling.intercept);
  t.deepEqual(await stored('free', 'raced'), ['mine', 'theirs']);
});

withFuse('names: ls and get -r show a live store, also from above it', async (t) => {
  const [direct, above] = [directWeed(weed), 'fixed/listed'];
  const [top, root] = [`s3://demo/${above}`, `s3://demo/${above}/m`];
  const added = await command('mount', 'add', `${root},${demoSettings}`, 'writes=live');
  t.is(added.code, 0, added.stderr);
  for (const name of ['a', 'm/changed', 'm/deleted', 'z'])
    await direct.put(`${above}/${name}`, '1');
  await load(cluster, top);
  for (const name of ['m/changed', 'm/new/f', 'y', 'z']) await direct.put(`${above}/${name}`, '22');
  await direct.delete(`${above}/m/deleted`);
  const listed = async (path: string) =>
    (await command('ls', path)).stdout.replaceAll(`${top}/`, '').trim().split('\n');
  t.deepEqual(await listed(top), ['a', 'm/changed', 'm/new/f', 'z']);
  t.deepEqual(await listed(root), ['m/changed', 'm/new/f']);
  t.deepEqual(await listed(`${root}/new/f`), ['m/new/f']);
  t.like(await command('ls', `${root}/deleted`), { code: 0, stdout: '' });
  t.regex((await command('ls', '-l', root)).stdout, /2 B .* - {2}\S+new\/f/);
  t.regex((await command('get', `${root}/new`, '/dev/null')).stderr, /is a directory/);
  await using folder = await Folder.create();
  t.like(await command('get', '-r', top, `${folder.scratch}/got`), { code: 0 });
  t.is(
    await folder.sh('cd "$T/got"; grep -r . | sort | xargs'),
    'a:1 m/changed:22 m/new/f:22 y:22 z:22\n',
  );
});

further('names: a start above a live store names it as the reason for no snapshot', async (t) => {
  const [direct, top] = [directWeed(weed), 's3://demo/fixed/started'];
  await command('mount', 'add', `${top}/runs,${demoSettings}`, 'writes=live');
  for (const name of ['runs/f', 'other']) await direct.put(`fixed/started/${name}`, 'old');
  await load(cluster, `${top}/runs`);
  await direct.put('fixed/started/runs/f', 'newer');
  const { stderr } = await command('load', top, '--if-missing', '--snapshot');
  t.regex(stderr, /no snapshot, because it contains the live store/);
  t.notRegex(stderr, /stay as they were loaded/);
});

further('names: the first start above a live store loads plainly', async (t) => {
  const top = 's3://demo/fixed/first-start';
  await command('mount', 'add', `${top}/runs,${demoSettings}`, 'writes=live');
  await directWeed(weed).put('fixed/first-start/other', 'old');
  const started = await command('load', top, '--if-missing', '--snapshot');
  t.like(started, { code: 0, stdout: '' });
  t.regex(started.stderr, /no snapshot, because it contains the live store/);
});
