/** Bytes between a real peer and its under stores stay out of the main thread. */
import { randomBytes } from 'node:crypto';
import { mkdir, writeFile } from 'node:fs/promises';
import { createServer } from 'node:http';
import type { AddressInfo } from 'node:net';
import { once } from 'node:events';
import { join } from 'node:path';
import test from 'ava';
import { MIB } from '../../../../src/base/units.ts';
import { HUB_INDEX_FILE } from '../../../../src/stores/hub/kind.ts';
import { Cluster } from '../../../support/cluster.ts';
import type { Peer } from '../../../support/peer-process.ts';
import { requires } from '../../../support/requires.ts';
import { measureTransfers } from '../../../support/store-transfers.ts';
import { testFolder } from '../../../support/temp-folder.ts';
import { TestHub } from '../../../support/test-hub.ts';

const onLinux = requires(process.platform === 'linux' ? undefined : 'Linux');

/** A main thread that moves the bytes has 0.3 or more of the processor time. */
const MAIN_MAX_SHARE = 0.2;

onLinux('store thread: the main thread has a small share of every transfer', async (t) => {
  const [, ...rounds] = await measureTransfers({
    sizeBytes: 96 * MIB,
    roundCount: 2,
    // Few segments and slow timers: the main thread pays for both, whoever moves the bytes.
    env: {
      RINGLOAD_LOAD_SEGMENT_SIZE_BYTES: '32MiB',
      RINGLOAD_CACHE_REGION_SIZE_BYTES: '64MiB',
    },
  });
  for (const { name, mainSeconds, cpuSeconds } of rounds.flat()) {
    const figures = `${name}: ${mainSeconds.toFixed(3)} of ${cpuSeconds.toFixed(2)} s`;
    t.log(figures);
    t.true(mainSeconds < MAIN_MAX_SHARE * cpuSeconds, figures);
  }
});

/** 0 if the peer has no such series. */
async function metric({ api }: Peer, series: string): Promise<number> {
  const line = (await api.metrics())
    .split('\n')
    .find((each) => each.startsWith(`ringload_${series} `));
  return Number(line?.split(' ').at(-1) ?? 0);
}

test('store thread: it follows the mounts, and shares listings, limits and metrics', async (t) => {
  const limitBps = 4 * MIB;
  const bytes = randomBytes(10 * MIB);
  const folder = await testFolder(t, 'store-thread');
  await using hub = await TestHub.start();
  hub.commit('org/model', { weights: bytes.subarray(0, MIB) });
  const past = join(folder.path, 'past');
  await mkdir(past);
  await writeFile(join(past, 'file'), bytes);
  const written: string[] = [];
  const store = createServer(({ method, url = '' }, response) => {
    if (method === 'PUT') written.push(url.replace(/\?.*/, ''));
    if (!url.startsWith('/stalled')) response.writeHead(200, { etag: '"e"' }).end();
  });
  await once(store.listen(0, '127.0.0.1'), 'listening');
  t.teardown(() => {
    store.close();
  });
  const endpoint = `http://127.0.0.1:${(store.address() as AddressInfo).port}`;
  await using cluster = await Cluster.start({
    peers: 2,
    mounts: [`file://${past},freshness=skip`, `hf://org/model,endpoint=${hub.url}`],
    env: {
      RINGLOAD_UFS_BANDWIDTH_BPS: limitBps,
      RINGLOAD_UFS_RETRY_MAX_COUNT: 0,
      // Copies between the peers take the store thread, too.
      RINGLOAD_LANES_THREAD_COUNT: 0,
    },
  });
  const peer = await cluster.waitForLeader();
  const put = async (target: string): Promise<number> =>
    (await fetch(`${peer.s3Url}/${target}`, { method: 'PUT', body: 'text' })).status;
  const mount = (path: string, settings: object) =>
    peer.api.json('POST', '/v1/mounts?force=true', {
      path,
      endpoint,
      region: 'us-east-1',
      credentials: { kind: 'anonymous' },
      ...settings,
    });

  const jobId = await cluster.submit({ path: 'hf://org/model/weights', replicas: 2 });
  await cluster.waitForState(jobId, 'SUCCEEDED');
  const copied = await Promise.all(
    cluster.peers.map((each) => metric(each, 'load_bytes_total{source="peer"}')),
  );
  t.deepEqual(copied.toSorted(), [0, MIB]);
  const listings = hub.requests.filter(({ url }) => url.includes('/tree/'));
  // The leader lists. The other peer has to, if it fetches the file or makes the index.
  const { segments } = await peer.api.json<{ segments: { owners: string[] }[] }>(
    'GET',
    `/v1/files/placement?path=hf://org/model/${HUB_INDEX_FILE}`,
  );
  const makesIndex = segments[0]?.owners[0] === (await peer.api.self()).id;
  t.is(listings.length, copied[peer.index] === 0 && makesIndex ? 1 : 2);

  await mount('s3://later', { writes: 'live' });
  t.is(await put('later/a'), 200);
  t.is(await metric(peer, 'ufs_requests_total{op="write",code="ok"}'), 1);
  await peer.api.json('DELETE', '/v1/mounts?path=s3://later');
  await mount('s3://later', {});
  t.is(await put('later/b'), 405);
  t.deepEqual(written, ['/later/a']);

  await mount('s3://stalled', { writes: 'live' });
  const waiting = put('stalled/a');
  await cluster.waitFor(() => written.includes('/stalled/a'), 'the write to reach the store');
  const ufsBytes = await metric(peer, 'ufs_bytes_total');
  const startedMs = performance.now();
  const read = await (await fetch(`${peer.s3Url}/past/file`)).arrayBuffer();
  t.true(bytes.equals(Buffer.from(read)), 'a stalled store stops no reader');
  t.true(
    bytes.length <= limitBps * ((performance.now() - startedMs) / 1000 + 1),
    'the limit holds',
  );
  t.is(await metric(peer, 'ufs_bytes_total'), ufsBytes + bytes.length);
  store.close();
  store.closeAllConnections();
  t.is(await waiting, 503);
  t.regex(await peer.api.metrics(), /mount_reachable\{mount="s3:\/\/stalled"\} 0/);
});
