/** Training that opens loaded files by name, in a shuffled order, on hosts with many cores and with few. */
import { randomBytes } from 'node:crypto';
import { mkdir, writeFile } from 'node:fs/promises';
import { dirname, join } from 'node:path';
import { inCampaignWith } from '../../support/campaign.ts';
import { Cluster } from '../../support/cluster.ts';
import { withCores } from '../../support/cores.ts';
import { requires } from '../../support/requires.ts';
import { startS3 } from '../../support/stores/s3.ts';
import { tempFolder } from '../../support/temp-folder.ts';
import { waitFor } from '../../support/wait-for.ts';
import { Folder, load, NO_FUSE } from './folder.ts';

const [withFuse, further] = [requires(NO_FUSE), inCampaignWith(NO_FUSE)];
const REMOTE = { RINGLOAD_CACHE_LOCAL_SOCKET: 'off' };

withFuse('names come in pages and reads share requests, without the store', async (t) => {
  const count = 1200;
  await using store = await startS3('d/');
  for (let at = 0; at < count; at++)
    await store.put(`${at % 400}/${at}`, Buffer.from(`file ${at}`));
  await using cluster = await Cluster.start({ peers: 2, mounts: [store.mount], env: REMOTE });
  await load(cluster, store.root);
  const flags = ['--read-ahead', '0'];
  await using folder = await Folder.mount(cluster.peers[0]!.restUrl, store.root, flags, {
    env: withCores(2),
  });
  const epoch = (from: number, to: number) =>
    folder.js(
      `
      let next = ${from};
      await Promise.all(Array.from({ length: 32 }, async () => {
        while (next < ${to}) {
          const at = (next++ * 389) % ${count};
          const text = await fs.promises.readFile(M + '/' + (at % 400) + '/' + at, 'utf8');
          if (text !== 'file ' + at) console.log(at, text);
        }
      }));`,
      { env: { UV_THREADPOOL_SIZE: '32' } },
    );
  const requestCount = store.requestCount;
  t.is(await epoch(1, 100), '');
  await waitFor(async () => (await folder.status()).nodes >= 1000, { what: 'a page of names' });
  t.is(await epoch(100, count), '');
  const { lookups, namePages, rangeRequests, batchRequests, fetchedBytes, readBytes } = (
    await folder.status()
  ).counters;
  t.log({ lookups, namePages, rangeRequests, batchRequests });
  t.true(lookups < count / 3 && namePages <= 5);
  t.true(rangeRequests + batchRequests < count - 1);
  t.is(fetchedBytes, readBytes);
  t.is(store.requestCount, requestCount);

  // The mount has this name from a page, and the kernel has never asked for it.
  await store.put('0/0', Buffer.from('another version'));
  for (const at of [1, 401, 801]) await store.delete(`1/${at}`);
  await load(cluster, store.root);
  await folder.until('test "$(cat "$M/0/0")" = "another version" && ! test -e "$M/1"');
});

further('absent names share a page of the store, which hides no new file for long', async (t) => {
  await using store = await startS3('d/');
  for (let at = 100; at < 200; at++) await store.put(`${at}.jpg`, Buffer.from('x'));
  const start = (age: string) =>
    Cluster.start({
      peers: 1,
      mounts: [store.mount],
      env: { RINGLOAD_UFS_METADATA_MAX_AGE_MS: age },
    });
  for (const age of ['600000', '200']) {
    await using cluster = await start(age);
    await load(cluster, store.root);
    const { restUrl, s3Url } = cluster.peers[0]!;
    await using folder = await Folder.mount(restUrl, store.root);
    for (const key of [`150.${age}`, `151.${age}/below`]) await store.put(key, Buffer.from('new'));
    const before = store.requestCount!;
    await folder.sh('for at in $(seq 100 199); do test ! -e "$M/$at.txt"; done');
    for (let at = 110; at < 200; at++) {
      t.is((await fetch(`${s3Url}/bucket/d/${at}.json`, { method: 'HEAD' })).status, 404);
      t.regex(
        await (await fetch(`${s3Url}/bucket?list-type=2&prefix=d/${at}.json/`)).text(),
        /<KeyCount>0</,
      );
    }
    if (age === '200') {
      await store.put('160.txt', Buffer.from('later'));
      await folder.until('test "$(cat "$M/160.txt")" = later');
    } else t.true(store.requestCount! - before <= 12, `${store.requestCount! - before} requests`);
    t.is(await folder.sh(`cat "$M/150.${age}" "$M/151.${age}/below"`), 'newnew');
  }
});

for (const [test, title, env] of [
  [withFuse, 'over the network', REMOTE],
  [further, 'on this host', {}],
] as const) {
  test(`a pool answers short reads ${title}, through a hung owner, a dead one and a new version`, async (t) => {
    await using store = await tempFolder('by-name');
    const names = Array.from({ length: 61 }, (_, at) => `d/${at}`);
    for (const [at, name] of names.entries()) {
      await mkdir(dirname(join(store.path, name)), { recursive: true });
      await writeFile(join(store.path, name), randomBytes(at < 4 ? 9_000_000 : 1 + at * 300));
    }
    await writeFile(join(store.path, 'label'), 'old');
    const root = `file://${store.path}`;
    await using cluster = await Cluster.start({
      peers: 3,
      mounts: [root],
      env,
    });
    await load(cluster, root, 2);
    await using folder = await Folder.mount(cluster.peers[0]!.restUrl, root, [], {
      env: withCores(8),
    });
    const reading = folder.js(
      `
      const files = await Promise.all(${JSON.stringify(names)}.map(async (name) =>
        [await fs.promises.open(M + '/' + name, fs.constants.O_DIRECT), fs.readFileSync('${store.path}/' + name)]));
      await Promise.all(Array.from({ length: 16 }, async () => {
        const bytes = Buffer.alloc(20000);
        while (!fs.existsSync(T + '/stop')) {
          const [file, own] = files[Math.floor(Math.random() ** 3 * files.length)];
          const at = own.length > bytes.length ? Math.floor(Math.random() * own.length) : 0;
          const { bytesRead } = await file.read(bytes, 0, bytes.length, at);
          if (!bytes.subarray(0, bytesRead).equals(own.subarray(at, at + bytes.length))) throw new Error('other bytes');
        }
      }));`,
      { env: { UV_THREADPOOL_SIZE: '16' }, deadlineS: 200 },
    );
    const untilPooled = async (): Promise<void> => {
      const pooled = async () => (await folder.status()).counters.pooledBytes;
      const before = await pooled();
      const what = { what: 'the pool to serve', deadlineMs: 60_000, context: () => folder.log() };
      await Promise.race([
        reading,
        waitFor(async () => (await pooled()) > before + 5_000_000, what),
      ]);
    };
    await untilPooled();
    t.is(await folder.sh('cat "$M/label"'), 'old');
    await writeFile(join(store.path, 'label'), 'newer');
    await load(cluster, root, 2);
    await folder.until('test "$(cat "$M/label")" = newer');
    cluster.peers[1]!.pause();
    await untilPooled();
    await cluster.peers[1]!.kill();
    await untilPooled();
    const { counters, daemonPid, kernel } = await folder.status();
    t.is(counters.failedRequests, 0);
    t.is(counters.placedBytes > 0, env !== REMOTE);
    if (kernel.resends) process.kill(daemonPid, 'SIGKILL');
    await untilPooled();
    await writeFile(join(folder.scratch, 'stop'), '');
    t.is(await reading, '');
  });
}
