/** Two hosts that make the same directory. */
import type { AddressInfo } from 'node:net';
import { Folder } from '../../fuse/folder.ts';
import { startProxy } from '../../fuse/proxies.ts';
import { directWeed } from '../../support/direct-store.ts';
import { peer, requested, weed, withFuse } from './cluster.ts';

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
