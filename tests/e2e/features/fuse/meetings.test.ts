/** Mounts that meet another host, or a peer that starts, at a moment that a proxy chooses. */
import type { AddressInfo } from 'node:net';
import { wordsOfFstab } from '../../../../src/cli/commands/fuse.ts';
import { Folder } from '../../fuse/folder.ts';
import { startProxy } from '../../fuse/proxies.ts';
import { directWeed } from '../../../support/direct-store.ts';
import { further, peer, requested, weed, withFuse } from './cluster.ts';

withFuse('mkdir stores a marker only if the store has none', async (t) => {
  const store = directWeed(weed);
  await store.put('ranks/config', 'x');
  await using proxy = await startProxy(peer(), async ({ method, url = '' }) => {
    // Another host writes after this one has found the name missing.
    if (method === 'PUT' && url.includes('shared')) await store.put('ranks/shared/', '');
    return undefined;
  });
  const url = `http://127.0.0.1:${(proxy.address() as AddressInfo).port}`;
  await using folder = await Folder.mount(url, 's3://demo/ranks', ['--write']);
  t.is(await folder.sh('set -e; cd "$M"; mkdir own shared; ls'), 'config\nown\nshared\n');
  t.deepEqual(
    requested.filter((line) => line.startsWith('PUT /demo/ranks/')),
    ['PUT /demo/ranks/own/'],
  );
});

further('a line of fstab waits for a peer that is not there yet', async (t) => {
  await directWeed(weed).put('boot/file', 'bytes');
  let [requestCount, refusedCount] = [0, Infinity];
  await using proxy = await startProxy(peer(), ({ socket }) => {
    if (++requestCount <= refusedCount) socket.resetAndDestroy();
    return undefined;
  });
  const url = `http://127.0.0.1:${(proxy.address() as AddressInfo).port}`;
  await using folder = await Folder.create();
  t.not((await folder.tryMount(url, 's3://demo/boot')).code, 0, 'the command alone does not wait');
  // More attempts than the command alone has made.
  refusedCount = 2 * requestCount + 1;
  const flags = wordsOfFstab(['', '', '-o', 'nofail,timeout=2m']).slice(4);
  await using mounted = await Folder.mount(url, 's3://demo/boot', flags);
  t.is(await mounted.sh('cat "$M/file"'), 'bytes');
});
