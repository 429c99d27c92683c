/** A walk through a snapshot takes pages that span its directories. */
import { mkdir, rm, writeFile } from 'node:fs/promises';
import type { AddressInfo } from 'node:net';
import { join } from 'node:path';
import { Folder, ringload } from '../../fuse/folder.ts';
import { startProxy } from '../../fuse/proxies.ts';
import { waitFor } from '../../support/wait-for.ts';
import { cluster, disk, peer, withFuse } from './cluster.ts';

const COUNT = 60;
const SIZES = String.raw`find . -type f -printf '%P %s\n' | sort`;
const SORTED_SCAN = `
import os
for name in sorted(each.name for each in os.scandir() if each.is_dir()):
    for root, _, files in sorted(os.walk(name)):
        print(root, sorted(files))`;

withFuse('a walk through a snapshot costs few requests, and shows each change', async (t) => {
  const directory = join(disk.path, 'walked');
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
  const write = (method: string, key: string, body?: string) =>
    fetch(`${cluster.peers[1]!.s3Url}/disk/walked/${key}`, { method, ...(body && { body }) });
  await write('PUT', 'c7/written/f', 'on top');
  await write('DELETE', 'c8/f');
  const shows = async (expected: string): Promise<void> => {
    await writeFile(join(live.scratch, 'expected'), expected);
    await live.until(`cd "$M"; ${SIZES} | cmp - "$T/expected"`);
    t.is(await live.sh('find "$M" -type d -empty'), '');
  };
  await shows(await inStore(SIZES));
  await publish();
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

withFuse('so does a walk with --write and under a freshness rule', async (t) => {
  const directory = join(disk.path, 'walked-writing');
  const root = `file://${directory}`;
  for (let at = 0; at < COUNT; at++) {
    await mkdir(join(directory, `c${at}/d`), { recursive: true });
    await writeFile(join(directory, `c${at}/d/f`), String(at));
  }
  await cluster.waitForState(await cluster.submit({ path: root, snapshot: true }), 'SUCCEEDED');
  await cluster.peers[0]!.api.json('POST', '/v1/cache/rules', { path: root, freshness: 'always' });
  const url = `${cluster.peers[0]!.s3Url}/disk/walked-writing/c9/d/on-top`;
  t.true((await fetch(url, { method: 'PUT', body: 'x' })).ok);

  // The mount hears of no change, so it has to know its own.
  let listingCount = 0;
  const proxy = await startProxy(
    peer(),
    ({ url = '' }) => void (listingCount += Number(url.startsWith('/v1/files/children'))),
    (line) => JSON.stringify({ ...(JSON.parse(line) as object), changed: undefined }),
  );
  t.teardown(() => proxy.close().closeAllConnections());
  const deaf = `http://127.0.0.1:${(proxy.address() as AddressInfo).port}`;
  const names = (top: string) => `cd "${top}"; find . | sort`;
  const isCheapInNewMount = async (): Promise<boolean> => {
    await using folder = await Folder.mount(deaf, root, ['--write']);
    listingCount = 0;
    t.is(await folder.sh(names('$M')), await folder.sh(names(directory)));
    return listingCount > 0 && listingCount < COUNT / 2;
  };
  await waitFor(isCheapInNewMount, { what: 'a walk by few requests', deadlineMs: 60_000 });

  // Under the rule the kernel keeps no listing, so each of these comes from the daemon.
  await using folder = await Folder.mount(deaf, root, ['--write']);
  await folder.sh(names('$M'));
  await rm(join(directory, 'c9/d/on-top'));
  t.is(await folder.sh('ls "$M/c9/d"'), 'f\n');
  const changes = `
    cd "$M"
    mkdir c20/made; ls c20
    echo > c21/stored; ls c21
    exec 3> c22/unsent; ls c22
    mv c23/d/f c24/moved; ls c23/d; ls c24
    mv c25/d c26/renamed; ls c25; ls c26; ls c26/renamed
    rm c27/d/f; ls c27/d
    rmdir c20/made; ls "${directory}/c20"`;
  const shown = 'd made d stored d unsent d moved d renamed f d';
  t.is((await folder.sh(changes)).trim().replaceAll('\n', ' '), shown);
});
