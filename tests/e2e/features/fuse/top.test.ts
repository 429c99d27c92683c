/** A read through a mount shows up in `top`, `fuse status` and the metrics. */
import { mkdir, open } from 'node:fs/promises';
import type { Readers } from '../../../../src/contract/schemas/readers.ts';
import { runInside } from '../../../unit/cli/support/run-inside.ts';
import { Folder } from '../../fuse/folder.ts';
import { cluster, disk, further, peer, store, withFuse } from './cluster.ts';

withFuse(
  'top shows a mount that reads from the store, as do its status and the metrics',
  async (t) => {
    await store.put('top/0', Buffer.alloc(1000));
    await using folder = await Folder.mount(peer(), `${store.root}/top`);
    let count = 0;
    // Each look shows only the last seconds, so the program goes on reading.
    const shows = async (words: string[], isShown: (text: string) => boolean): Promise<void> => {
      await cluster.waitFor(async () => {
        await store.put(`top/${++count}`, Buffer.alloc(1000));
        await folder.sh(`cat "$M/${count}"; sleep 0.3`);
        return isShown((await runInside(words)).stdout);
      }, words.join(' '));
    };
    await shows(['top', '--count', '1', '--json', '--peer', cluster.peers[1]!.restUrl], (text) =>
      (JSON.parse(text) as Readers).readers.some(
        ({ name, figures }) => name.endsWith(folder.path) && figures!.from.store > 0,
      ),
    );
    await shows(['top', '--count', '1', folder.path], (text) =>
      /^[\d:]+ waits=\d+% .* store=100% .* of the time: .*\n$/.test(text),
    );
    await shows(['fuse', 'status', folder.path], (text) => /WAITS[^]* of the time: /.test(text));
    const metrics = await Promise.all(cluster.peers.map(({ api }) => api.metrics()));
    t.regex(
      metrics.join(''),
      new RegExp(`reader_files_total\\{principal="anyone",fuse=".*${folder.path}"\\} [1-9]`),
    );
    t.is((await runInside(['top', folder.scratch])).exitCode, 3);
    t.regex((await runInside(['top', store.root])).stderr, /must be the directory of a FUSE mount/);
  },
);

further('top shows a mount whose program only writes', async (t) => {
  await mkdir(`${disk.path}/top`);
  await using folder = await Folder.mount(peer(), `file://${disk.path}/top`, ['--write']);
  await using file = await open(`${folder.path}/log`, 'w');
  await cluster.waitFor(async () => {
    for (const endMs = Date.now() + 1000; Date.now() < endMs;)
      await file.write('x').then(() => file.sync());
    return (await runInside(['top', '--count', '1', folder.path])).stdout.includes('it writes to');
  }, 'top to name the writer');
  t.pass();
});
