/** Directories beside empty objects of their names, as some tools leave them. */
import { shownName } from '../../../src/fuse/nodes/names.ts';
import { Folder } from '../../fuse/folder.ts';
import { forEachAtOnce } from '../../../src/base/limits/work-limit.ts';
import { cluster, further, peer, store, withFuse, writable } from './cluster.ts';

const EMPTY = Buffer.alloc(0);

withFuse(
  'a directory has the name of an empty object, however the mount comes to it',
  async (t) => {
    const days = Array.from({ length: 40 }, (_, at) => `day=${at}`);
    for (const name of ['read', 'loaded', 'snapshot']) {
      await forEachAtOnce([...days, 'plain'], 8, (day) =>
        store.put(`marked/${name}/${day}`, EMPTY),
      );
      await forEachAtOnce(days, 8, (day) =>
        store.put(`marked/${name}/${day}/part`, Buffer.from('r')),
      );
    }
    const root = `${store.root}/marked`;
    for (const load of [{ path: `${root}/loaded` }, { path: `${root}/snapshot`, snapshot: true }])
      await cluster.waitForState(await cluster.submit(load), 'SUCCEEDED');
    await using byName = await Folder.mount(peer(), root);
    await using listed = await Folder.mount(peer(), root);
    const rows = 'r'.repeat(days.length);
    for (const name of ['read', 'loaded', 'snapshot']) {
      const inside = (folder: Folder, script: string) => folder.sh(`cd "$M/${name}"; ${script}`);
      t.is(await inside(byName, `cat ${days.join('/part ')}/part plain`), rows, name);
      t.is(await inside(listed, 'cat */part plain; ls | wc -l'), `${rows}41\n`, name);
      for (const folder of [byName, listed])
        t.is(await inside(folder, `cat ${shownName('day=2', true)}/part day=2/part`), 'rr', name);
    }
  },
);

withFuse('an empty object goes when its directory is removed or renamed', async (t) => {
  const names = ['removed', 'renamed', 'emptied'];
  for (const name of names) {
    await writable.put(`marked/${name}`, EMPTY);
    await writable.put(`marked/${name}/part`, Buffer.from('r'));
  }
  await using folder = await Folder.mount(peer(), `${writable.root}/marked`, ['--write']);
  const script = 'rm -r removed; mv renamed new; rm emptied/part; ls -p; rmdir emptied';
  t.is(await folder.sh(`cd "$M"; ${script}`), 'emptied/\nnew/\n');
  await using other = await Folder.mount(peer(), `${writable.root}/marked`);
  t.is(await other.sh('cd "$M"; find . -mindepth 1'), './new\n./new/part\n');
});

further('a directory has the name of an empty object on an earlier page', async (t) => {
  await store.put('marked-pages/a', EMPTY);
  await store.put('marked-pages/a/inner', Buffer.from('r'));
  for (let count = 0; count < 1200; count++) await store.put(`marked-pages/a-${count}`, EMPTY);
  await using folder = await Folder.mount(peer(), `${store.root}/marked-pages`);
  t.is(await folder.sh('ls -f "$M" | wc -l; cat "$M"/*/inner "$M/a/inner"'), '1203\nrr');
});

withFuse(
  'empty objects: a directory is removed whole after its object has got content',
  async (t) => {
    await writable.put('filled/hid', EMPTY);
    await writable.put('filled/hid/x', Buffer.from('x'));
    await using folder = await Folder.mount(peer(), `${writable.root}/filled`, ['--write']);
    await folder.sh('ls "$M" "$M/hid"');
    await writable.put('filled/hid', Buffer.from('colleague'));
    await folder.sh(`python3 -c 'import shutil, sys; shutil.rmtree(sys.argv[1])' "$M/hid"`);
    t.is(await folder.sh('ls "$M"; cat "$M/hid"'), 'hid\ncolleague');
  },
);
