/** A walk through a snapshot takes pages that span its directories. */
import { mkdir, rm, writeFile } from 'node:fs/promises';
import type { AddressInfo } from 'node:net';
import { join } from 'node:path';
import { Folder, ringload } from '../../fuse/folder.ts';
import { startProxy } from '../../fuse/proxies.ts';
import { waitFor } from '../../../support/wait-for.ts';
import { cluster, fixedDisk, further, peer, withFuse } from './cluster.ts';

const COUNT = 60;
const SIZES = String.raw`find . -type f -printf '%P %s\n' | sort`;
const SORTED_SCAN = `
import os
for name in sorted(each.name for each in os.scandir() if each.is_dir()):
    for root, _, files in sorted(os.walk(name)):
        print(root, sorted(files))`;

withFuse('a walk through a snapshot costs few requests, and shows each change', async (t) => {
  const directory = join(fixedDisk.path, 'walked');
  const root = `file://${directory}`;
  const publish = async (): Promise<void> => {
    await cluster.waitForState(await cluster.submit({ path: root, snapshot: true }), 'SUCCEEDED');
  };
  for (let at = 0; at < COUNT; at++) {
    await mkdir(join(directory, `c${at}`), { recursive: true });
    await writeFile(join(directory, `c${at}/f`), String(at));
  }
  await publish();
  await using live = await Folder.mount(peer(), root);
  await using fixed = await Folder.mount(peer(), root, ['--snapshot', 'current']);
  const inStore = (script: string) => live.sh(`cd "${directory}"; ${script}`);
  const scanIsCheap = async (folder: Folder): Promise<boolean> => {
    const scan = `python3 -c '${SORTED_SCAN}'`;
    t.is(await folder.sh(`cd "$M"; ${scan}`), await inStore(scan));
    const { listedPages, namePages } = (await folder.status()).counters;
    return listedPages + namePages < COUNT / 3;
  };
  // On a busy host a mount may hear of changes late, and then asks for each directory.
  if (!(await scanIsCheap(fixed))) {
    const isCheapInNewMount = async (): Promise<boolean> => {
      await using folder = await Folder.mount(peer(), root, ['--snapshot', 'current']);
      return await scanIsCheap(folder);
    };
    await waitFor(isCheapInNewMount, { what: 'a scan by few requests', deadlineMs: 60_000 });
  }
  await live.sh('cd "$M"; ls c1 c2 c3 c4 c5');

  // The live mount has a page with these directories, and the kernel has listed none of them.
  const first = await inStore(SIZES);
  await inStore('mkdir c7/added; echo new > c7/added/f; rm -r c8');
  await publish();
  const shows = async (expected: string): Promise<void> => {
    await writeFile(join(live.scratch, 'expected'), expected);
    await live.until(`cd "$M"; ${SIZES} | cmp - "$T/expected"`);
    t.is(await live.sh('find "$M" -type d -empty'), '');
  };
  await shows(await inStore(SIZES));
  const second = await inStore(SIZES);
  await rm(join(directory, 'c9'), { recursive: true });
  await mkdir(join(directory, 'c6/empty'));
  await writeFile(join(directory, 'c6/f'), 'another version');
  await publish();
  await shows(await inStore(SIZES));
  t.is((await ringload(['snapshot', 'rollback', root, '--peer', peer()])).code, 0);
  await shows(second);
  t.is(await fixed.sh(`cd "$M"; ${SIZES}`), first);
});

further('so does a walk under a freshness rule', async (t) => {
  const directory = join(fixedDisk.path, 'walked-ruled');
  const root = `file://${directory}`;
  for (let at = 0; at < COUNT; at++) {
    await mkdir(join(directory, `c${at}/d`), { recursive: true });
    await writeFile(join(directory, `c${at}/d/f`), String(at));
  }
  await cluster.waitForState(await cluster.submit({ path: root, snapshot: true }), 'SUCCEEDED');
  await cluster.peers[0]!.api.json('POST', '/v1/cache/rules', { path: root, freshness: 'always' });

  let listingCount = 0;
  // A lookup of a directory asks for two names. How many there are depends on the host's speed (`PROOF_MS`).
  const isListing = (url: string): boolean =>
    url.startsWith('/v1/files/children') && !/[?&]limit=2(?:&|$)/.test(url);
  const proxy = await startProxy(
    peer(),
    ({ url = '' }) => void (listingCount += Number(isListing(url))),
  );
  t.teardown(() => proxy.close().closeAllConnections());
  const counted = `http://127.0.0.1:${(proxy.address() as AddressInfo).port}`;
  const names = (top: string) => `cd "${top}"; find . | sort`;
  const isCheapInNewMount = async (): Promise<boolean> => {
    await using folder = await Folder.mount(counted, root);
    listingCount = 0;
    t.is(await folder.sh(names('$M')), await folder.sh(names(directory)));
    return listingCount > 0 && listingCount < COUNT / 2;
  };
  await waitFor(isCheapInNewMount, { what: 'a walk by few listings', deadlineMs: 60_000 });
});
