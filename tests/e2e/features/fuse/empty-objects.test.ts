/** Directories beside empty objects of their names, as some tools leave them. */
import { existsSync } from 'node:fs';
import { join } from 'node:path';
import { setTimeout as delay } from 'node:timers/promises';
import { PROOF_MS } from '../../../../src/fuse/nodes/live-directories.ts';
import { shownName } from '../../../../src/fuse/nodes/names.ts';
import { Folder, lacks } from '../../fuse/folder.ts';
import { forEachAtOnce } from '../../../../src/base/limits/work-limit.ts';
import { directWeed } from '../../../support/direct-store.ts';
import { requires } from '../../../support/requires.ts';
import { waitFor } from '../../../support/wait-for.ts';
import { cluster, further, peer, store, weed, withFuse, writable } from './cluster.ts';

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

further('an empty object goes when its directory is removed or renamed', async (t) => {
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

further(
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

/** Without that capability, the daemon cannot see the system call of a program that is not dumpable. */
const UNTRACED = ['setpriv', '--bounding-set', '-sys_ptrace', '--inh-caps', '-sys_ptrace'];

for (const [kind, prefix] of Object.entries({ traced: [], untraced: UNTRACED })) {
  const hasPrefix = prefix.length === 0 || (process.getuid?.() === 0 && !lacks('setpriv'));
  (hasPrefix ? withFuse : requires('root and setpriv'))(
    `empty objects: an emptied directory keeps its name only for its rmdir, however late (${kind})`,
    async (t) => {
      const [direct, root] = [directWeed(weed), `live/emptied-${kind}`];
      for (const name of ['removed', 'read']) await direct.put(`${root}/${name}/x`, 'x');
      await using folder = await Folder.mount(peer(), `s3://demo/${root}`, ['--write'], { prefix });
      const source = `
import ctypes, os, time
PR_SET_DUMPABLE = 4; ctypes.CDLL(None).prctl(PR_SET_DUMPABLE, 0); os.chdir(os.environ['M'])
for name in 'removed', 'read': os.unlink(name + '/x')
open(os.environ['T'] + '/emptied', 'w')
while not os.path.exists(os.environ['T'] + '/go'): time.sleep(0.02)
${kind === 'traced' ? "assert os.system('rmdir removed') == 0" : "os.rmdir('removed')"}`;
      const removing = folder.try('python3 -c "$SOURCE"', { env: { SOURCE: source } });
      await waitFor(() => existsSync(join(folder.scratch, 'emptied')), { what: 'the unlinks' });
      for (const name of ['removed', 'read']) {
        await direct.delete(`${root}/${name}/`);
        await direct.put(`${root}/${name}`, 'colleague');
      }
      await delay(PROOF_MS + 200);
      t.is(await folder.sh('cat "$M/read"; touch "$T/go"'), 'colleague');
      t.like(await removing, { code: 0, stderr: '' });
      t.is(await folder.sh('cat "$M/removed"'), 'colleague');
    },
  );
}
