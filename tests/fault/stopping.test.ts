/** Peers get SIGTERM while clients download: at each port, responses that make progress may finish. */
import { createHash } from 'node:crypto';
import { once } from 'node:events';
import { get, type IncomingMessage } from 'node:http';
import { setTimeout as delay } from 'node:timers/promises';
import test from 'ava';
import { MIB } from '../../src/base/units.ts';
import type { Peer } from '../support/peer-process.ts';
import { metricOf, pathOf } from './expect.ts';
import { Stage } from './stage.ts';

/** More than the sockets hold, and than a slow client reads in {@link SLOW_MS}. */
const SIZE_BYTES = 48 * MIB;
const SLOW_BYTES_PER_MS = 3000;
/** Longer than a peer waits for responses that stand still. */
const SLOW_MS = 8000;

async function begin(url: string): Promise<IncomingMessage> {
  const [response] = (await once(get(url, { agent: false }), 'response')) as [IncomingMessage];
  return response;
}

/** Reads slowly at first. Resolves with the SHA-256 of the body. */
async function readSlowly(response: IncomingMessage): Promise<string> {
  const hash = createHash('sha256');
  let readBytes = 0;
  const startMs = performance.now();
  for await (const chunk of response as AsyncIterable<Buffer>) {
    hash.update(chunk);
    readBytes += chunk.length;
    const aheadMs =
      Math.min(SLOW_MS, readBytes / SLOW_BYTES_PER_MS) - (performance.now() - startMs);
    if (aheadMs > 0) await delay(aheadMs);
  }
  return hash.digest('hex');
}

async function openStage(peers: number): Promise<{ stage: Stage; key: string }> {
  const stage = await Stage.open({
    peers,
    env: {
      RINGLOAD_PEER_STOP_TIMEOUT_MS: '10m',
      RINGLOAD_LOAD_SEGMENT_SIZE_BYTES: SIZE_BYTES,
      RINGLOAD_CACHE_REGION_SIZE_BYTES: '64MiB',
    },
    cacheCapacity: '768MiB',
  });
  const data = stage.addFiles({ count: 1, sizeBytes: SIZE_BYTES });
  await (await stage.load(data, { replicas: 1 })).succeeds();
  return { stage, key: data.keys[0] ?? '' };
}

test('stopping: downloads at the S3 and REST ports finish, and those that stand still are cut', async (t) => {
  const opened = await openStage(1);
  await using stage = opened.stage;
  const { key } = opened;
  const peer = stage.cluster.peers[0]!;
  const urls = [
    `${peer.s3Url}/origin/${key}`,
    `${peer.restUrl}/v1/files/content?path=${encodeURIComponent(pathOf(key))}`,
  ];
  for (const url of urls) {
    const [sum, exit] = await Promise.all([readSlowly(await begin(url)), peer.stop(60_000)]);
    t.is(sum, stage.origin.expectedSha256(key), url);
    t.deepEqual(exit, { code: 0, signal: null }, peer.logs());
    await peer.start();
    await peer.waitReady();
  }
  const still = await Promise.all(urls.map(begin));
  // This limit is far below the timeout of the peer.
  t.deepEqual(await peer.stop(60_000), { code: 0, signal: null }, peer.logs());
  for (const response of still) await t.throwsAsync(response.toArray());
  t.notRegex(peer.logs(), /not closed cleanly/);
});

test('stopping: a download through another peer finishes without the under store', async (t) => {
  const opened = await openStage(2);
  await using stage = opened.stage;
  const { key } = opened;
  const fetchCount = stage.origin.countOf('get');
  const [first, second] = stage.cluster.peers as [Peer, Peer];
  const isAtFirst = (await metricOf(first, 'ringload_ufs_bytes_total')) > 0;
  const [owner, other] = isAtFirst ? [first, second] : [second, first];
  const response = await begin(`${other.s3Url}/origin/${key}`);
  const [sum, exit] = await Promise.all([readSlowly(response), owner.stop(60_000)]);
  t.is(sum, stage.origin.expectedSha256(key));
  t.deepEqual(exit, { code: 0, signal: null });
  t.is(stage.origin.countOf('get'), fetchCount);
});
