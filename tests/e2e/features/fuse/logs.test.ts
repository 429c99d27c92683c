/** Logs and links on a real S3 server, where equal bytes have equal versions. */
import type { ExecutionContext } from 'ava';
import type { AddressInfo } from 'node:net';
import { startProxy } from '../../fuse/proxies.ts';
import { Cluster } from '../../../support/cluster.ts';
import { Folder, load } from '../../fuse/folder.ts';
import { PRELUDE } from '../../fuse/scripts.ts';
import { DRAWN_LOGS, FOLLOWED_LOGS } from '../../fuse/log-scripts.ts';
import { IS_CAMPAIGN } from '../../../support/depth.ts';
import type { Peer } from '../../../support/peer-process.ts';
import { tempFolder } from '../../../support/temp-folder.ts';
import { seeds } from '../../../support/seed.ts';
import { cluster, further, peer, requested, withFuse } from './cluster.ts';

further(
  'an append costs three requests, and a version that returns has its own bytes',
  async (t) => {
    await using folder = await Folder.mount(peer(), 's3://demo', ['--write']);
    const python = (source: string): Promise<string> =>
      folder.sh('python3 -c "$SOURCE"', {
        env: { N: '', S: '', SOURCE: `${PRELUDE}LOG = 'logs/7/events'\n${source}` },
      });
    await python(`
os.makedirs('logs/7'); write('logs/7/staged', b'head'); os.link('logs/7/staged', LOG)
tail = open(LOG, 'rb', buffering=0); append(LOG, b' more'); same(tail.read(), b'head more')
write(LOG, b'head'); same((read(LOG), os.pread(tail.fileno(), 99, 0)), (b'head', b'head more'))
same(sorted(os.listdir('logs/7')), ['events', 'staged']); append(LOG, b'.')`);
    const before = requested.length;
    await python(`for pause in [0] * 17 + [0.7] * 3: time.sleep(pause); append(LOG, b'.')`);
    const asked = requested.slice(before).filter((line) => line.includes('logs'));
    t.is(asked.filter((line) => line.startsWith('PUT ')).length, 20);
    t.false(asked.includes('GET /demo/logs/7/events'));
    // A process that stands still within an open looks the names up again.
    t.true(asked.length <= 3 * 20 + 10, asked.join('\n'));
    await python(`same(read(LOG), b'head' + b'.' * 21)`);
    await python(`
os.makedirs('rotated/in'); os.chdir('rotated/in'); append('log', b'head'); first = open('log', 'rb', buffering=0)
append('log', b' one'); os.rename('log', 'log.1'); os.rename('../in', '../out')
append('log', b'head'); os.rename('log', 'log.2'); append('log', b'head')
same([read(name) for name in ('log.1', 'log.2', 'log')], [b'head one', b'head', b'head'])
third = open('log', 'rb', buffering=0); writer = open('log', 'ab', buffering=0); same(third.read(), b'head')
os.unlink('log'); append('log', b'head'); append('log', b' four'); writer.write(b' three')
same((first.read(), third.read(), read('log')), (b'head one', b' three', b'head four'))`);
  },
);

further('drawn appends, renames, links and reopened files equal a local directory', async (t) => {
  await using folder = await Folder.mount(peer(), 's3://demo', ['--write']);
  await using other = await Folder.mount(cluster.peers[1]!.restUrl, 's3://demo');
  for (const seed of seeds(IS_CAMPAIGN ? 20 : 1)) {
    t.timeout(120_000);
    const drawn = { DRAWN_SEED: String(seed), DRAWN_COUNT: '120' };
    const env = { ...drawn, N: other.path, S: '', SOURCE: PRELUDE + DRAWN_LOGS };
    const { code, stderr } = await folder.try('python3 -c "$SOURCE"', { env });
    t.is(code, 0, `SEED=${seed}\n${stderr}`);
  }
});

/** @param peers those of the mount that appends, and of the two that follow */
async function followLogs(t: ExecutionContext, own: Cluster, root: string, peers: Peer[]) {
  const [first = '', second = ''] = peers.map(({ restUrl }) => restUrl);
  let toldCount = 0;
  await using lossy = await startProxy(first, ({ url = '' }) =>
    /appended.*lossy/.test(url) && ++toldCount % 12 !== 1 ? Promise.resolve(405) : undefined,
  );
  const writer = `http://127.0.0.1:${(lossy.address() as AddressInfo).port}`;
  await using folder = await Folder.mount(writer, root, ['--write']);
  await using reading = await Folder.mount(second, root);
  await using writing = await Folder.mount(second, root, ['--write']);
  const python = (source: string): Promise<string> =>
    folder.sh('python3 -c "$SOURCE"', {
      env: { N: reading.path, S: writing.path, SOURCE: PRELUDE + source },
    });
  await python(`os.makedirs('followed/run'); append('followed/run/loaded', b'1')`);
  await load(own, `${root}/followed/run/loaded`);
  await python(FOLLOWED_LOGS);
  t.is(toldCount, 13);
  t.notRegex(reading.log() + writing.log(), /"error"/);
}

withFuse('open logs follow the appends of other mounts, and no other change', (t) =>
  followLogs(t, cluster, 's3://demo', cluster.peers),
);

further('open logs follow appends from guest to guest, on file://', async (t) => {
  await using store = await tempFolder('logs');
  const root = `file://${store.path}`;
  await using own = await Cluster.start({ peers: 2, mounts: [`${root},writes=live`] });
  await followLogs(t, own, root, [await own.addGuest(), await own.addGuest()]);
});

further('an open log is stored less often where the store keeps versions', async (t) => {
  const mount = (path: string, ...flags: string[]) =>
    Folder.mount(peer(), `s3://demo/${path}`, ['--write', ...flags]);
  await using kept = await mount('versioned/a');
  await using limited = await mount('versioned/b', '--max-log-pause', '1s');
  await using plain = await mount('plain');
  const SOURCE = `${PRELUDE}
stored = lambda top: json.loads(read(f'{top}/~ringload-status'))['counters']['storedFiles']
logs = [open(f'{top}/log', 'ab', buffering=0) for top in (M, N, S)]
for log in logs: log.write(bytes(500_000)); os.fsync(log)
for log in logs: log.write(b'line')
until(lambda: stored(N) == stored(S) == 2); same(stored(M), 1)
os.fsync(logs[0]); same(stored(M), 2)
logs[0].write(b'last'); logs[0].close(); same(stored(M), 3)`;
  const env = { N: limited.path, S: plain.path, SOURCE: `import json${SOURCE}` };
  await kept.sh('python3 -c "$SOURCE"', { env });
  t.is(kept.log().match(/may keep and bill every upload/g)?.length, 1);
  t.notRegex(plain.log(), /may keep and bill/);
});

further('link is refused, with the reason, at a store that ignores conditions', async (t) => {
  await using store = await startProxy(cluster.peers[0]!.s3Url, ({ headers }) => {
    delete headers['if-none-match'];
    return undefined;
  });
  const endpoint = `endpoint=http://127.0.0.1:${(store.address() as AddressInfo).port}`;
  const mounts = [`s3://disk,${endpoint},region=local,credentials=anonymous,writes=live`];
  await using own = await Cluster.start({ peers: 1, mounts });
  await using folder = await Folder.mount(own.peers[0]!.restUrl, 's3://disk', ['--write']);
  const { stdout, stderr } = await folder.try(
    'mkdir "$M/links"; cd "$M/links"; echo > a; ln a b || ls',
  );
  t.is(stdout, 'a\n');
  t.regex(stderr, /Operation not permitted/);
  t.regex(folder.log(), /a link is refused.*does not obey If-None-Match/);
});
