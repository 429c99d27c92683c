/** Logs and links on a real S3 server, where equal bytes have equal versions. */
import type { AddressInfo } from 'node:net';
import { startProxy } from '../../fuse/proxies.ts';
import { Cluster } from '../../support/cluster.ts';
import { Folder } from '../../fuse/folder.ts';
import { PRELUDE } from '../../fuse/scripts.ts';
import { cluster, further, peer, requested, withFuse } from './cluster.ts';

withFuse(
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
  },
);

further('link is refused, with the reason, at a store that ignores conditions', async (t) => {
  await using store = await startProxy(cluster.peers[0]!.s3Url, ({ headers }) => {
    delete headers['if-none-match'];
    return undefined;
  });
  const endpoint = `endpoint=http://127.0.0.1:${(store.address() as AddressInfo).port}`;
  const mounts = [`s3://disk,${endpoint},region=local,credentials=anonymous,writes=through`];
  await using own = await Cluster.start({ peers: 1, mounts });
  await using folder = await Folder.mount(own.peers[0]!.restUrl, 's3://disk', ['--write']);
  const { stdout, stderr } = await folder.try(
    'mkdir "$M/links"; cd "$M/links"; echo > a; ln a b || ls',
  );
  t.is(stdout, 'a\n');
  t.regex(stderr, /Operation not permitted/);
  t.regex(folder.log(), /a link is refused.*does not obey If-None-Match/);
});
