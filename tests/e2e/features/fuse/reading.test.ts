/** What programs see in a mount of a healthy cluster. */
import { randomBytes } from 'node:crypto';
import { mkdir, rm, utimes, writeFile } from 'node:fs/promises';
import { dirname, join } from 'node:path';
import { randomInt, SeededRandom } from '../../../../src/base/random.ts';
import { shownName } from '../../../../src/fuse/nodes/names.ts';
import { inCampaignWith } from '../../../support/campaign.ts';
import { ODD_KEYS, S3_ONLY_ODD_KEYS } from '../../../support/odd-keys.ts';
import { seedOf } from '../../../support/seed.ts';
import { Folder, lacks, load, ringload } from '../../fuse/folder.ts';
import {
  cluster,
  disk,
  fixedDisk,
  further,
  hub,
  MISSING,
  peer,
  store,
  withFuse,
} from './cluster.ts';

const MiB = 1024 * 1024;
const SIZES = String.raw`find . -type f -printf '%p %s\n' -o -printf '%p/\n' | sort`;
const command = (...words: string[]) => ringload([...words, '--peer', peer()]);

/** A directory of the store, a local copy of it at `$T/copy`, and a folder for its mount. */
async function stage(name: string) {
  const folder = await Folder.create();
  const root = `${store.root}/${name}`;
  const copyOf = (key: string): string => join(folder.scratch, 'copy', key);
  return {
    folder,
    root,
    put: async (key: string, bytes: Buffer): Promise<void> => {
      await store.put(`${name}/${key}`, bytes);
      await mkdir(dirname(copyOf(key)), { recursive: true });
      await writeFile(copyOf(key), bytes);
    },
    remove: async (key: string): Promise<void> => {
      await store.delete(`${name}/${key}`);
      await rm(copyOf(key));
    },
    mount: async (...flags: string[]): Promise<void> => {
      const { code, stderr } = await folder.tryMount(peer(), root, flags);
      if (code !== 0) throw new Error(stderr);
    },
    [Symbol.asyncDispose]: () => folder[Symbol.asyncDispose](),
  };
}

inCampaignWith(MISSING ?? lacks('rsync'))('tar, rsync and find see a local copy', async (t) => {
  await using set = await stage('tools');
  for (let count = 0; count < 1100; count++) {
    await set.put(`${count % 50 === 0 ? `class ${count}` : 'flat'}/${count}`, randomBytes(count));
  }
  await set.put('large', randomBytes(5 * MiB + 3));
  await load(cluster, set.root);
  await set.mount();
  await set.folder.sh(`
    mkdir "$T/tar"; tar -C "$M" -c . | tar -C "$T/tar" -x; diff -r "$T/tar" "$T/copy"
    rsync -a "$M/" "$T/rsync"; diff -r "$T/rsync" "$T/copy"
    diff <(cd "$M"; ${SIZES}) <(cd "$T/copy"; ${SIZES}); df "$M"`);
  const before = await set.folder.status();
  t.true(
    before.peers.every(({ fetchedBytes }) => fetchedBytes > 0),
    'both owners are asked',
  );
  await set.folder.sh('diff -r "$M" "$T/copy"');
  const { counters } = await set.folder.status();
  // The kernel may reclaim a page at any time. Without its cache, each of the 1,100 files is a read.
  t.true(counters.reads - before.counters.reads < 20, 'a second pass reads the page cache');
  t.is(counters.failedRequests, 0);
});

inCampaignWith(MISSING ?? lacks('fio'))(
  'fio verifies what it has written, and notices damage',
  async (t) => {
    const root = `file://${disk.path}/fio`;
    await mkdir(join(disk.path, 'fio'));
    await using writer = await Folder.mount(peer(), root, ['--write']);
    const fio = 'fio --name=blocks --directory="$M" --size=6m --bs=32k --rw=randwrite';
    const job = `cd "$T"; ${fio} --verify=crc32c --fallocate=none --create_on_open=1`;
    await writer.sh(job);
    await load(cluster, root);
    await using reader = await Folder.mount(cluster.peers[1]!.restUrl, root);
    const check = `${job.replace('randwrite', 'randread')} --create_on_open=0 --readonly`;
    for (const way of ['--ioengine=psync', '--ioengine=mmap', '--direct=1']) {
      await reader.sh(`${check} ${way}`);
    }
    const damage = `printf damage | dd of="${disk.path}/fio/blocks.0.0" bs=1 seek=5000000 conv=notrunc`;
    await reader.sh(damage);
    await load(cluster, root);
    await reader.until(`grep -q damage "$M/blocks.0.0"`);
    t.regex((await reader.try(check)).stderr, /verify failed/);
  },
);

withFuse('every odd key has exactly one name, which a new mount can open', async (t) => {
  const keys = [
    ...ODD_KEYS,
    ...S3_ONLY_ODD_KEYS.filter((key) => !key.endsWith('/')),
    'ü'.repeat(200),
    '~ringload-status',
    shownName('..'),
  ];
  for (const key of keys) await store.put(`odd/${key}`, Buffer.from(key));
  await store.put('odd/trailing/', Buffer.alloc(0));
  await using folder = await Folder.mount(peer(), `${store.root}/odd`);
  const found = JSON.parse(
    await folder.js(`
      const walk = (at) => fs.readdirSync(M + at, { withFileTypes: true }).flatMap((entry) =>
        entry.isDirectory() ? walk(at + '/' + entry.name) : [at + '/' + entry.name]);
      console.log(JSON.stringify(walk('').map((at) => [fs.readFileSync(M + at, 'utf8'), at])));`),
  ) as [string, string][];
  t.deepEqual(found.map(([key]) => key).sort(), keys.toSorted());
  const names = new Map(found);
  for (const key of [...ODD_KEYS, 'prefix']) t.is(names.get(key), `/${key}`);
  t.regex(names.get('prefix/of another')!, /^\/prefix~ringload-[\da-f]{16}\/of another$/);
  t.regex(names.get('double//slash')!, /^\/double\/~ringload-[\da-f]{16}\/slash$/);
  t.true((await folder.status()).counters.aliases > 0);
  t.regex(folder.log(), /has an alias/);

  await using unlisted = await Folder.mount(peer(), `${store.root}/odd`);
  const read = await unlisted.js(
    `console.log(JSON.stringify(JSON.parse(process.env.NAMES).map((at) => fs.readFileSync(M + at, 'utf8'))))`,
    { env: { NAMES: JSON.stringify([...names.values()]) } },
  );
  t.deepEqual(JSON.parse(read), [...names.keys()]);
  t.is(await unlisted.sh('ls -A "$M/trailing"'), '');
  t.regex((await unlisted.try(`cat "$M/${'k'.repeat(256)}"`)).stderr, /name too long/);
});

further('a directory beside a file of its name has an alias across two pages', async (t) => {
  for (const key of ['a', 'a/inner']) await store.put(`pages/${key}`, Buffer.from(key));
  for (let count = 0; count < 1200; count++) await store.put(`pages/a-${count}`, Buffer.alloc(0));
  await using folder = await Folder.mount(peer(), `${store.root}/pages`);
  t.is(await folder.sh('ls "$M" | uniq | wc -l; cat "$M/a" "$M"/a~*/inner'), '1202\naa/inner');
});

further('drawn operations give the same results as in a local directory', async (t) => {
  const random = new SeededRandom(seedOf(t));
  const pick = <T>(values: readonly T[]): T => values[randomInt(random, values.length)]!;
  const sizes = [0, 1, 4096, 70_000, MiB - 1, MiB, MiB + 1, 2 * MiB + 4097, 5 * MiB];
  const drawnKey = (): string => `${pick(['', 'a/', 'a/b/', 'c/'])}f${randomInt(random, 8)}`;
  await using set = await stage('drawn');
  const keys = new Set<string>();
  await set.put('stays', randomBytes(1));
  await set.mount();
  for (let round = 0; round < 3; round++) {
    // A new version has another size, so the sizes show when the mount has it.
    for (const key of new Set(Array.from({ length: 14 }, drawnKey))) {
      if (random.next() < 0.5 && keys.delete(key)) await set.remove(key);
      else await set.put(key, randomBytes(pick(sizes) + 3 * round)).then(() => keys.add(key));
    }
    await set.folder.sh('find "$T/copy" -type d -empty -delete');
    await load(cluster, set.root);
    await set.folder.until(`diff <(cd "$M"; ${SIZES}) <(cd "$T/copy"; ${SIZES})`);
    const operations = Array.from({ length: 300 }, () => ({
      kind: pick(['stat', 'list', 'whole', 'range', 'range', 'run', 'direct']),
      key: pick([drawnKey(), drawnKey(), pick([...keys]), pick(['', 'a', 'a/b', 'c', 'stays/x'])]),
      offset: Math.max(0, pick(sizes) - randomInt(random, 9000)),
      length: pick([1, 4096, 200_000, MiB + 5]),
    }));
    const results = await set.folder.js(
      `import { hash } from 'node:crypto';
      const read = (path, flags, offset, length, count) => {
        const [fd, bytes] = [fs.openSync(path, flags), Buffer.alloc(length)];
        try {
          return Array.from({ length: count }, (_, at) =>
            hash('md5', bytes.subarray(0, fs.readSync(fd, bytes, 0, length, offset + at * length))));
        } finally { fs.closeSync(fd); }
      };
      const kinds = {
        stat: (path) => (fs.statSync(path).isDirectory() ? 'directory' : fs.statSync(path).size),
        list: (path) => fs.readdirSync(path).sort(),
        whole: (path) => hash('md5', fs.readFileSync(path)),
        range: (path, { offset, length }) => read(path, 'r', offset, length, 1),
        run: (path, { offset, length }) => read(path, 'r', offset, length, 5),
        direct: (path, { offset, length }) => read(path,
          path.startsWith(M) && fs.statSync(path).isFile() ? fs.constants.O_DIRECT : 'r', offset, length, 3),
      };
      const attempt = (root, each) => {
        try { return [each, kinds[each.kind](root + '/' + each.key, each)]; } catch ({ code }) { return [each, code]; }
      };
      console.log(JSON.stringify([M, T + '/copy'].map((root) =>
        JSON.parse(process.env.OPERATIONS).map((each) => attempt(root, each)))));`,
      { env: { OPERATIONS: JSON.stringify(operations) } },
    );
    const [mounted, local] = JSON.parse(results) as unknown[];
    t.deepEqual(mounted, local);
  }
  t.is((await set.folder.status()).counters.failedRequests, 0);
});

/** Opens files. `read` prints the byte at an offset of each, or the error. ESTALE is EIO on older kernels. */
const opening = (...names: string[]): string => `
  const [fds, bytes] = [${JSON.stringify(names)}.map((name) => fs.openSync(M + '/' + name)), Buffer.alloc(1)];
  const read = (offset) => console.log(fds.map((fd) => {
    try { fs.readSync(fd, bytes, 0, 1, offset); return String(bytes); }
    catch ({ errno }) { return [-116, -5].includes(errno) ? 'stale' : errno; }
  }).join());
  const pause = async (step) => {
    fs.writeFileSync(T + '/' + step, '');
    while (fs.existsSync(T + '/' + step)) await new Promise((go) => setTimeout(go, 20));
  };`;

async function inPause(folder: Folder, step: string, work: () => Promise<unknown>): Promise<void> {
  await folder.until(`test -e "$T/${step}"`);
  await work();
  await rm(join(folder.scratch, step));
}

withFuse('an open file keeps a version that is replaced or deleted, until a free', async (t) => {
  await using set = await stage('replaced');
  const { folder } = set;
  for (const name of ['model', 'shard']) await set.put(name, Buffer.alloc(8 * MiB, 'a'));
  await load(cluster, set.root);
  await set.mount('--read-ahead', '0');
  const reading = folder.js(`${opening('model', 'shard')}
    await pause('load'); read(${7 * MiB}); await pause('free'); read(${3 * MiB});`);
  await inPause(folder, 'load', async () => {
    await set.put('model', Buffer.from('b'));
    await set.remove('shard');
    await load(cluster, set.root);
    await folder.until('diff -r "$M" "$T/copy"');
  });
  await inPause(folder, 'free', () => command('cache', 'free', set.root));
  t.is(await reading, 'a,a\nstale,stale\n');
  t.regex(folder.log(), /model was replaced or deleted/);
});

withFuse('a reload or a free shows other bytes of the same version, and mixes none', async (t) => {
  const file = join(fixedDisk.path, 'same-version/file');
  const root = `file://${dirname(file)}`;
  const fill = async (letter: string): Promise<void> => {
    await writeFile(file, Buffer.alloc(8 * MiB, letter));
    await utimes(file, 1e9, 1e9);
  };
  await mkdir(dirname(file));
  await fill('a');
  await load(cluster, root);
  await using folder = await Folder.mount(peer(), root, ['--read-ahead', '0']);
  const reload = async (): Promise<void> => {
    const inode = (await folder.sh('stat -c %i "$M/file"')).trim();
    await cluster.waitForState(await cluster.submit({ path: root, reload: true }), 'SUCCEEDED');
    await folder.until(`test $(stat -c %i "$M/file") != ${inode}`);
    await folder.sh(`cmp "$M/file" ${file}`);
  };
  const reading = folder.js(`${opening('file')}
    await pause('same'); read(${7 * MiB}); await pause('other'); read(${3 * MiB});`);
  await inPause(folder, 'same', reload);
  await inPause(folder, 'other', () => fill('b').then(reload));
  t.is(await reading, 'a\nstale\n');
  await fill('c');
  await command('cache', 'free', root);
  await folder.until(`cmp "$M/file" ${file}`);
});

further('under immutable, a file is listed as it was loaded, until it is freed', async (t) => {
  await using set = await stage('freed');
  await set.put('file', Buffer.from('as loaded'));
  await load(cluster, set.root);
  t.is((await command('cache', 'rule', set.root, '--freshness', 'immutable')).code, 0);
  await set.put('file', Buffer.from('as the store has it'));
  await set.mount('--refresh', '1h');
  t.is(await set.folder.sh('ls "$M"; cat "$M/file"'), 'file\nas loaded');
  t.is((await command('cache', 'free', set.root)).code, 0);
  await set.folder.until('cmp "$M/file" "$T/copy/file"');
});

withFuse('a write and a delete through another peer show by their events', async (t) => {
  await mkdir(join(disk.path, 'written/empty'), { recursive: true });
  await writeFile(join(disk.path, 'written/file'), 'old');
  const root = `file://${disk.path}/written`;
  await load(cluster, root);
  await using folder = await Folder.mount(peer(), root, ['--refresh', '1h']);
  const send = async (method: string, key: string, body?: string): Promise<void> => {
    const url = `${cluster.peers[1]!.s3Url}/disk/written/${key}`;
    t.true((await fetch(url, { method, ...(body && { body }) })).ok);
  };
  t.is(await folder.sh('ls "$M" >/dev/null; cat "$M/file"'), 'old');
  await send('PUT', 'file', 'newer');
  await folder.until('test "$(cat "$M/file")" = newer');
  await send('PUT', 'step/1/weights', 'w');
  await folder.until('ls "$M" | grep -x step; test "$(cat "$M"/step/*/*)" = w');
  await send('DELETE', 'file');
  await folder.until('! test -e "$M/file" && ! ls "$M" | grep -x file');
});

withFuse('freshness holds for files and listings, and --refresh for the rest', async (t) => {
  await using set = await stage('fresh');
  await set.put('ruled/file', Buffer.from('1'));
  await load(cluster, set.root);
  await set.put('unloaded/file', Buffer.from('1'));
  await set.mount('--refresh', '1s');
  await set.folder.sh('diff -r "$M" "$T/copy"');
  const rule = { path: `${set.root}/ruled`, freshness: 'always' };
  await cluster.peers[0]!.api.json('POST', '/v1/cache/rules', rule);
  // The daemon counts a change before the kernel has heard of it.
  for (const name of ['file', 'first']) await set.put(`ruled/${name}`, Buffer.from('0000'));
  await set.folder.until('diff -r "$M/ruled" "$T/copy/ruled"');
  for (const text of ['22', '333']) {
    await set.put('ruled/file', Buffer.from(text));
    await set.put(`ruled/${text}`, Buffer.from(text));
    t.is(await set.folder.sh('cat "$M/ruled/file"; diff -r "$M/ruled" "$T/copy/ruled"'), text);
  }
  await set.put('unloaded/file', Buffer.from('22'));
  await set.put('unloaded/other', Buffer.from('22'));
  await set.folder.until('diff -r "$M" "$T/copy"');
});

withFuse('a model of the hub is a folder', async (t) => {
  const weights = randomBytes(3 * MiB);
  hub.commit('org/model', { 'config.json': '{}', 'onnx/model.onnx': weights });
  await load(cluster, 'hf://org/model');
  await using folder = await Folder.mount(peer(), 'hf://org/model');
  await writeFile(join(folder.scratch, 'weights'), weights);
  const script =
    'cd "$M"; cmp onnx/model.onnx "$T/weights"; ! test -e none; ls -A; cat config.json';
  t.is(await folder.sh(script), 'config.json\nonnx\n{}');
});

further('a file that is read in order, or touched all over, is read ahead', async (t) => {
  await using set = await stage('large');
  for (const key of ['in order', 'scattered', 'parts', 'once'])
    await set.put(key, randomBytes(24 * MiB));
  await load(cluster, set.root);
  await set.mount();
  const counters = async () => (await set.folder.status()).counters;
  await set.folder.sh('dd if="$M/once" of=/dev/null bs=4k skip=3000 count=1');
  const short = await counters();
  t.true(short.fetchedBytes < MiB, 'one short read fetches little');

  await set.folder.sh('cmp "$M/in order" "$T/copy/in order"');
  const inOrder = await counters();
  t.true(inOrder.aheadInOrderBytes >= 18 * MiB);
  t.true(inOrder.fetchedBytes - short.fetchedBytes <= 28 * MiB, 'little is fetched twice');

  const touchAll = `
    const [fd, own] = [fs.openSync(M + '/scattered'), fs.readFileSync(T + '/copy/scattered')];
    const page = Buffer.alloc(4096);
    for (let count = 0; count < 6144; count++) {
      const at = ((count * 2591) % 6144) * 4096;
      fs.readSync(fd, page, 0, 4096, at);
      if (!page.equals(own.subarray(at, at + 4096))) throw new Error('other bytes at ' + at);
    }`;
  await set.folder.js(touchAll);
  const scattered = await counters();
  t.true(scattered.aheadScatteredBytes >= 18 * MiB);
  t.true(scattered.rangeRequests - inOrder.rangeRequests < 300, 'not a request for each page');

  // As the tensors of a model are read: parts in any order, each from its beginning to its end.
  await set.folder.sh(`for part in 3 0 7 10 5 1 8 2 11 6 4 9; do
    cmp -i $((part * 2000000)) -n 2000000 "$M/parts" "$T/copy/parts"; done`);
  const parts = await counters();
  t.true(parts.fetchedBytes - scattered.fetchedBytes <= 30 * MiB, 'little is fetched twice');

  // Slurm would kill the watchdog with the daemon, so no thread may wait in a store.
  t.is((await ringload(['fuse', 'unmount', set.folder.path])).code, 0);
  t.is((await set.folder.tryMount(peer(), set.root, [], { env: { SLURM_JOB_ID: '1' } })).code, 0);
  await set.folder.js(touchAll);
  t.is((await counters()).aheadScatteredBytes, 0);
});

further('many readers get their own bytes, also with little memory for read-ahead', async (t) => {
  await using set = await stage('crowded');
  for (let count = 0; count < 6; count++) await set.put(`large${count}`, randomBytes(9 * MiB + 5));
  for (let count = 0; count < 200; count++) await set.put(`${count}`, randomBytes(1 + 997 * count));
  await load(cluster, set.root);
  for (const size of ['0', '3MiB']) {
    t.is((await set.folder.tryMount(peer(), set.root, ['--read-ahead', size])).code, 0);
    // Each of these leaves blocks behind that nobody reads.
    await set.folder.sh('for file in "$M"/large*; do head -c 3M "$file" >/dev/null; done');
    await set.folder.sh('ls "$M" | xargs -P 16 -I {} cmp "$M/{}" "$T/copy/{}"');
    t.is((await ringload(['fuse', 'unmount', set.folder.path])).code, 0);
  }
});

further('a mapped file never shows another version', async (t) => {
  await using set = await stage('mapped');
  await set.put('model', Buffer.alloc(8 * MiB, 'a'));
  await load(cluster, set.root);
  await set.mount();
  const SOURCE = `
import mmap, os, time
path = os.environ['M'] + '/model'
def mapped(): return mmap.mmap(os.open(path, os.O_RDONLY), 0, prot=mmap.PROT_READ)
old = mapped()
print(old[:1])
open(os.environ['T'] + '/open', 'w')
while os.stat(path).st_size == len(old): time.sleep(0.02)
print(set(mapped()[:]), old[:1], flush=True)
print(set(old[:]))`;
  const mapping = set.folder.sh('ulimit -c 0; python3 -c "$SOURCE" || kill -l $?', {
    env: { SOURCE },
  });
  await set.folder.until('test -e "$T/open"');
  await set.put('model', Buffer.alloc(3 * MiB, 'b'));
  await load(cluster, set.root);
  t.is(await mapping, "b'a'\n{98} b'a'\n{97}\n");
});
