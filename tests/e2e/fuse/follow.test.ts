/** Loaded paths follow their stores at members, a guest, a mount and in Python. The rules are in `read/engine/checks`. */
import { execFile } from 'node:child_process';
import { existsSync } from 'node:fs';
import { mkdir, rm, writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import { promisify } from 'node:util';
import { PACKAGE_HOME } from '../extended/support/python-tests.ts';
import { ringload } from '../fault/guest-probes.ts';
import { cleanEnvironment } from '../../support/child.ts';
import { Cluster } from '../../support/cluster.ts';
import type { Peer } from '../../support/peer-process.ts';
import { requires } from '../../support/requires.ts';
import { startWebServer } from '../../support/stores/http.ts';
import { startS3 } from '../../support/stores/s3.ts';
import type { StoreServer } from '../../support/stores/store-server.ts';
import { SUITE_CLIENT } from '../../support/suite-token.ts';
import { tempFolder } from '../../support/temp-folder.ts';
import { Folder, NO_FUSE } from './folder.ts';

const MISSING = NO_FUSE ?? (existsSync(PACKAGE_HOME) ? undefined : 'the Python package');
const NAMES = ['deleted', 'replaced', 'same'];
const FOLLOWED = ['404', 'newer', 'old'];
const IN_PYTHON = `
import sys
from ringload.fs import RingloadFileSystem
fs = RingloadFileSystem()
print(*(fs.cat_file(path).decode() for path in sorted(fs.find(sys.argv[1]))))`;

type Store = Pick<StoreServer, 'root' | 'put' | 'delete'>;

function readAt({ api }: Peer, { root }: Store): Promise<string[]> {
  const read = (name: string) =>
    api
      .readFile(`${root}/d/${name}`)
      .then(String, (thrown: unknown) => String((thrown as { status: number }).status));
  return Promise.all(NAMES.map(read));
}

requires(MISSING)(
  'follow: all readers get what a bucket, a web server and a directory have',
  async (t) => {
    await using bucket = await startS3('');
    await using web = await startWebServer({ index: 'html' });
    await using disk = await tempFolder('follow');
    await mkdir(join(disk.path, 'd'));
    const directory: Store = {
      root: `file://${disk.path}`,
      put: (key, bytes) => writeFile(join(disk.path, key), bytes),
      delete: (key) => rm(join(disk.path, key)),
    };
    const stores = [bucket, web, directory];
    await using cluster = await Cluster.start({
      peers: 2,
      mounts: [bucket.mount, web.mount, directory.root],
      env: { RINGLOAD_UFS_CHECK_INTERVAL_MS: 300 },
    });
    const guest = await cluster.addGuest();
    const leader = await cluster.waitForLeader();
    const readers = [...new Set([...cluster.peers, guest])];
    const load = async ({ root }: Store) =>
      t.like(await ringload(leader, 'load', `${root}/d`, '--replicas', 'all'), { code: 0 });
    for (const store of stores) {
      for (const name of NAMES) await store.put(`d/${name}`, Buffer.from('old'));
      await load(store);
    }
    const path = `${bucket.root}/d`;
    const probe = () => guest.api.json('GET', `/readyz?path=${path}`);
    await cluster.waitFor(probe, 'the copy at the guest');
    await using folder = await Folder.mount(guest.restUrl, path, ['--refresh', '1s']);
    t.is(await folder.sh('cat "$M"/*'), 'oldoldold');

    await bucket.stop();
    const isUnchecked = async () =>
      (
        await fetch(`${guest.restUrl}/v1/files/content?path=${path}/deleted`, {
          headers: { authorization: `Bearer ${SUITE_CLIENT['RINGLOAD_TOKEN']}` },
        })
      ).headers.has('x-ringload-unchecked');
    await cluster.waitFor(isUnchecked, 'a response that says so');
    for (const peer of readers) t.deepEqual(await readAt(peer, bucket), ['old', 'old', 'old']);
    await bucket.start();

    for (const store of stores) {
      await store.put('d/replaced', Buffer.from('newer'));
      await store.delete('d/deleted');
    }
    for (const store of stores)
      for (const peer of readers)
        await cluster.waitFor(
          async () => (await readAt(peer, store)).join() === FOLLOWED.join(),
          `${store.root} at peer ${peer.index}`,
        );
    await bucket.put('d/third', Buffer.from('added'));
    await folder.until('[ "$(cat "$M"/*)" = neweroldadded ]');
    const python = await promisify(execFile)(
      join(PACKAGE_HOME, 'bin/python'),
      ['-c', IN_PYTHON, path],
      {
        env: cleanEnvironment({ ...SUITE_CLIENT, RINGLOAD_PEER: leader.restUrl }),
      },
    );
    t.is(python.stdout, 'newer old added\n');

    await t.throwsAsync(probe, { message: /503.*the store has replaced .*d\/replaced/ });
    await load(bucket);
    await cluster.waitFor(probe, 'the new copy at the guest');
  },
);
