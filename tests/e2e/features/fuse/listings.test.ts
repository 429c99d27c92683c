/** What a mount lists in a loaded directory. */
import { Folder, load, ringload } from '../../fuse/folder.ts';
import { cluster, further, outage, peer, store, withFuse } from './cluster.ts';

const SIZES = String.raw`cd "$M"; find . -type f -printf '%P %s\n' | sort`;

withFuse('--refresh shows a new name, and the new version of a loaded file', async (t) => {
  await store.put('refreshed/loaded', Buffer.alloc(3));
  await load(cluster, `${store.root}/refreshed`);
  await using folder = await Folder.mount(peer(), `${store.root}/refreshed`, ['--refresh', '1s']);
  const pageCount = async (): Promise<number> => (await folder.status()).counters.listedPages;
  // The start of a mount makes the kernel drop its first listings anyway.
  await cluster.waitFor(async () => {
    await folder.sh('ls "$M"; sleep 0.5');
    return (await pageCount()) >= 3;
  }, 'the mount to list again');
  for (const name of ['loaded', 'new']) await store.put(`refreshed/${name}`, Buffer.alloc(1));
  await folder.until('ls "$M" | grep -q new && [ "$(stat -c %s "$M/loaded")" = 1 ]');
  t.is((await folder.sh(SIZES)).trim(), 'loaded 1\nnew 1');
});

further(
  'a store that is read-only again lists what was written, and after a load also while it is away',
  async (t) => {
    const root = 's3://demo/since';
    const mount = async (...words: string[]) =>
      t.like(await ringload(['mount', ...words, '--peer', peer()]), { code: 0 });
    await mount('add', root, 'writes=live');
    await using writer = await Folder.mount(peer(), root, ['--write']);
    await writer.sh('cd "$M"; mkdir a b; for f in a/{kept,over,gone,old} b/f; do echo >$f; done');
    await load(cluster, root);
    await writer.sh(
      'cd "$M"; echo 12 >a/over; rm a/gone; mv a/old a/moved; mv b c; head -c 20000000 /dev/zero >parts',
    );
    await mount('set', root, 'writes=refused');
    const sizes = 'a/kept 1\na/moved 1\na/over 3\nc/f 1\nparts 20000000';
    t.is((await writer.sh(SIZES)).trim(), sizes);
    await load(cluster, root);
    outage.isOn = true;
    t.teardown(async () => {
      outage.isOn = false;
      // Any answer of the store ends the outage for a peer.
      for (const { api } of cluster.peers)
        await api.json('GET', `/v1/files/children?path=${root}&check=true`);
    });
    await using reader = await Folder.mount(cluster.peers[1]!.restUrl, root);
    t.is((await reader.sh(SIZES)).trim(), sizes);
  },
);
