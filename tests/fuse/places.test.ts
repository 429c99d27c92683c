/** A folder that reads the cache of a peer on its host by itself, and the socket at which it learns where. */
import { randomBytes } from 'node:crypto';
import { once } from 'node:events';
import { readdirSync, readFileSync, truncateSync, writeSync } from 'node:fs';
import { mkdir, open, writeFile } from 'node:fs/promises';
import { createServer } from 'node:net';
import { join } from 'node:path';
import { MIB } from '../../src/base/units.ts';
import { LocalPeers } from '../../src/fuse/places/local-peers.ts';
import { closeAll, PlaceLink } from '../../src/fuse/places/place-link.ts';
import { RegionReader } from '../../src/fuse/places/region-reader.ts';
import { Counters } from '../../src/fuse/settings.ts';
import { type PlaceOffer, socketPathOf, type WantedPlace } from '../../src/base/net/places.ts';
import { Cluster } from '../support/cluster.ts';
import { requires } from '../support/requires.ts';
import { tempFolder } from '../support/temp-folder.ts';
import { waitFor } from '../support/wait-for.ts';
import { Folder, lacks, load, NO_FUSE, ringload, run } from './folder.ts';

const withFuse = requires(NO_FUSE);
const PATIENCE_MS = 20_000;

/** Peers whose store is a directory with these files, all loaded. */
async function stage(peers: number, files: Record<string, Buffer>, env: NodeJS.ProcessEnv = {}) {
  const disk = await tempFolder();
  const root = `file://${disk.path}/data`;
  for (const [name, bytes] of Object.entries(files)) {
    await mkdir(join(disk.path, 'data', name, '..'), { recursive: true });
    await writeFile(join(disk.path, 'data', name), bytes);
  }
  const cluster = await Cluster.start({
    peers,
    mounts: [root],
    env: { RINGLOAD_LOAD_SEGMENT_SIZE_BYTES: '1MiB', ...env },
  });
  await load(cluster, root);
  const { restUrl, dataDir } = cluster.peers[0]!;
  const get = async <Body>(target: string) =>
    (await (await fetch(restUrl + target)).json()) as Body;
  return {
    ...{ cluster, root, restUrl, get, disk: disk.path, cache: join(dataDir, 'cache') },
    stat: (name: string) =>
      get<{ path: string; version: string; sizeBytes: number; mtimeMs: number }>(
        `/v1/files?path=${encodeURIComponent(`${root}/${name}`)}`,
      ),
    async [Symbol.asyncDispose]() {
      await cluster[Symbol.asyncDispose]();
      await disk[Symbol.asyncDispose]();
    },
  };
}

/** Reads a file past the page cache until the daemon takes all of it from the regions. */
async function untilPlaced(folder: Folder, name: string, sizeBytes: number): Promise<void> {
  await waitFor(
    async () => {
      const before = (await folder.status()).counters.placedBytes;
      await folder.sh(
        `dd if="$M/${name}" iflag=direct bs=300k status=none | cmp - "$T/copy/${name}"`,
      );
      return (await folder.status()).counters.placedBytes - before >= sizeBytes;
    },
    { what: `${name} to be read from the regions`, deadlineMs: PATIENCE_MS },
  );
}

withFuse(
  'a folder reads the caches of all peers of its host, also after a restart and damage',
  async (t) => {
    const large = randomBytes(9 * MIB + 77);
    const small = Array.from(
      { length: 300 },
      (_, index) => [`small/${index}`, randomBytes(331 * index)] as const,
    );
    await using set = await stage(2, { large, ...Object.fromEntries(small) });
    await using folder = await Folder.mount(set.restUrl, set.root);
    await folder.sh(`ln -s "${set.disk}/data" "$T/copy"`);
    await untilPlaced(folder, 'large', large.length);
    const before = (await folder.status()).counters.placedBytes;
    await folder.sh('diff -r "$M/small" "$T/copy/small"');
    t.true((await folder.status()).counters.placedBytes > before);

    await set.cluster.peers[1]!.restart();
    await untilPlaced(folder, 'large', large.length);

    const made = await ringload([
      'load',
      set.root,
      '--snapshot',
      '--replicas',
      '1',
      '--peer',
      set.restUrl,
    ]);
    t.is(made.code, 0, made.stderr);
    await using fixed = await Folder.mount(set.restUrl, set.root, ['--snapshot', 'current']);
    await fixed.sh(`ln -s "${set.disk}/data" "$T/copy"`);
    await untilPlaced(fixed, 'large', large.length);

    let damagedCount = 0;
    for (const { dataDir } of set.cluster.peers) {
      for (const name of readdirSync(join(dataDir, 'cache')).filter((each) =>
        each.endsWith('.dat'),
      )) {
        const path = join(dataDir, 'cache', name);
        const at = readFileSync(path).indexOf(large.subarray(3 * MIB + 70_000, 3 * MIB + 70_064));
        if (at < 0) continue;
        await using file = await open(path, 'r+');
        await file.write(Buffer.from('damage'), 0, 6, at);
        damagedCount++;
      }
    }
    t.true(damagedCount > 0);
    await folder.sh('cmp "$M/large" "$T/copy/large"');
    t.is((await folder.status()).counters.failedRequests, 0);
  },
);

withFuse('bytes that match their checksums are not taken once their lease is lost', async (t) => {
  const content = randomBytes(200_000);
  await using set = await stage(1, { file: content });
  const local = new LocalPeers({
    token: () => undefined,
    ca: undefined,
    counters: new Counters(),
    readMaxCount: 1,
  });
  const node = { ...(await set.stat('file')), segmentSizeBytes: MIB, replicaCount: 1 };
  const target = Buffer.alloc(70_000);
  const read = () => local.read(set.restUrl, { node, offset: 1000, target: target.fill(0) });
  const wanted = content.subarray(1000, 71_000);
  const untilRead = () =>
    waitFor(async () => local.leadsTo(set.restUrl) && (await read()), {
      what: 'a place',
      deadlineMs: PATIENCE_MS,
    });
  const { read: readRegions } = RegionReader.prototype;
  const meanwhile = (event: () => unknown): void => {
    RegionReader.prototype.read = async function (reads) {
      RegionReader.prototype.read = readRegions;
      await event();
      await readRegions.call(this, reads);
    };
  };

  await untilRead();
  meanwhile(() => set.cluster.peers[0]!.kill());
  t.false(await read(), 'the next run of the peer may write there');
  t.true(target.equals(wanted));

  await set.cluster.peers[0]!.start();
  await untilRead();
  meanwhile(() => {
    for (const name of readdirSync(set.cache))
      if (name.endsWith('.idx')) truncateSync(join(set.cache, name));
  });
  t.false(await read(), 'the region is about to be filled anew');
  t.true(target.equals(wanted));
});

requires(
  NO_FUSE ??
    lacks('setpriv', '/usr/bin/python3') ??
    (process.getuid?.() === 0 ? undefined : 'root'),
)(
  'the socket serves no other user, no other version and no path outside of the token',
  async (t) => {
    await using set = await stage(1, { 'a/file': randomBytes(100), 'b/file': randomBytes(100) });
    const [a, b] = [await set.stat('a/file'), await set.stat('b/file')];
    const file = join(set.disk, 'access.yaml');
    const made = await ringload([
      'access',
      'token',
      'team',
      '--file',
      file,
      '--role',
      'read',
      '--path',
      `${set.root}/a`,
    ]);
    t.is(made.code, 0, made.stderr);
    const token = made.stdout.trim();
    set.cluster.peers[0]!.settings = { RINGLOAD_ACCESS_FILE: file };
    await set.cluster.peers[0]!.restart();
    const headers = { authorization: `Bearer ${token}` };
    const isOk = (target: string) =>
      fetch(set.restUrl + target).then(
        ({ ok }) => ok,
        () => false,
      );
    await waitFor(() => isOk('/readyz'), { what: 'the peer', deadlineMs: PATIENCE_MS });
    const offer = (await (
      await fetch(`${set.restUrl}/v1/files/places`, { headers })
    ).json()) as PlaceOffer;
    const link = (await PlaceLink.open(offer, PATIENCE_MS))!;
    const ask = async (token: string | undefined, ...wanted: WantedPlace[]) => {
      const { message, fds } = (await link.ask({ token, wanted }))!;
      for (const fd of fds) t.throws(() => writeSync(fd, 'x'), { code: 'EBADF' });
      closeAll(fds);
      return [...message.places.map((place) => place !== null), fds.length];
    };
    const own: WantedPlace = [a.path, a.version, 0, 100];
    await waitFor(async () => (await ask(token, own))[0] === true, {
      what: 'a place',
      deadlineMs: PATIENCE_MS,
    });
    t.deepEqual(await ask(token, own, [b.path, b.version, 0, 100]), [true, false, 2]);
    t.deepEqual(await ask(token, [`${set.root}/a/../b/file`, b.version, 0, 100]), [false, 0]);
    t.deepEqual(await ask(token, [a.path, 'other', 0, 100], [a.path, a.version, 1, 100]), [
      false,
      false,
      0,
    ]);
    for (const other of [undefined, 'wrong']) t.deepEqual(await ask(other, own), [false, 0]);
    t.is(await link.ask({ token, wanted: [[a.path, a.version, -1, 1]] }), undefined);

    const greet = `import socket, sys
s = socket.socket(socket.AF_UNIX); s.connect(("\\0" + sys.argv[1][1:]).ljust(108, "\\0"))
try: s.sendall(b'"hello"\\n'); print(len(s.recv(100)) > 0)
except ConnectionError: print(False)`;
    const greeted = async (uid: number) =>
      (
        await run(['setpriv', `--reuid=${uid}`, 'python3', '-c', greet, offer.socket], {
          env: { PATH: '/usr/bin:/bin' },
        })
      ).stdout;
    t.deepEqual([await greeted(0), await greeted(65534)], ['True\n', 'False\n']);
  },
);

withFuse(
  'another program at the socket gets no token, and a peer may go without one',
  async (t) => {
    const socket = `@ringload-test-${randomBytes(8).toString('hex')}`;
    const server = createServer((client) => client.once('data', () => client.end('"guess"\n')));
    await once(server.listen(socketPathOf(socket)), 'listening');
    t.is(
      await PlaceLink.open({ socket, challenge: 'challenge', proof: 'proof' }, PATIENCE_MS),
      undefined,
    );
    server.close();

    await using set = await stage(
      1,
      { file: randomBytes(3 * MIB) },
      { RINGLOAD_CACHE_LOCAL_SOCKET: 'off' },
    );
    await using folder = await Folder.mount(set.restUrl, set.root);
    await folder.sh(`cmp "$M/file" "${set.disk}/data/file"`);
    t.like((await folder.status()).counters, { placedBytes: 0, failedRequests: 0 });
  },
);

withFuse('a socket with a path serves a folder, also after its peer was killed', async (t) => {
  await using sockets = await tempFolder();
  const socket = join(sockets.path, 'peer-0');
  const env = { RINGLOAD_CACHE_LOCAL_SOCKET: socket };
  await using set = await stage(1, { file: randomBytes(3 * MIB) }, env);
  t.like(await set.get('/v1/files/places'), { socket });
  await using folder = await Folder.mount(set.restUrl, set.root);
  await folder.sh(`ln -s "${set.disk}/data" "$T/copy"`);
  await untilPlaced(folder, 'file', 3 * MIB);
  await set.cluster.peers[0]!.kill();
  await set.cluster.peers[0]!.restart();
  await untilPlaced(folder, 'file', 3 * MIB);
});
