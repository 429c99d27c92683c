/** What a load does for every store, in simulated clusters: hashes of whole files, announced waits. */
import { hash } from 'node:crypto';
import test from 'ava';
import { RingloadError } from '../../../src/base/errors.ts';
import { jobId } from '../../../src/base/ids.ts';
import { isCorrupt } from '../../../src/cache/file-catalog.ts';
import { nativeCrc32c } from '../../../src/cache/io/checksums/native-crc32c.ts';
import { isActiveState, type JobRecord } from '../../../src/cluster/state/records/job-record.ts';
import { JobPreflight } from '../../../src/load/job/listing/job-preflight.ts';
import type { JobSpec } from '../../../src/load/job/spec/spec.ts';
import { sampleOf } from '../../support/depth.ts';
import { seeds } from '../../support/seed.ts';
import { JOB, SEGMENT_BYTES, SimCluster } from './sim-cluster.ts';
import { PREFLIGHT_STAND_INS } from '../../support/stand-ins/load.ts';

const PATH = 's3://b/d/weights';
const SEGMENT_COUNT = 12;
const SIZE_BYTES = SEGMENT_COUNT * SEGMENT_BYTES - 5;

function open(spec: Partial<JobSpec> = {}, seed = 1): SimCluster {
  return new SimCluster({ seed, peers: 3, spec: { replicaCount: 2, ...spec } });
}

/** `flip` damages the bytes in the store, or mends them. */
function put(cluster: SimCluster, path = PATH, sizeBytes = SIZE_BYTES) {
  const bytes = Uint8Array.from({ length: sizeBytes }, () => cluster.pick(256));
  const { version } = cluster.under.put(path, bytes);
  const blob = Buffer.concat([Buffer.from(`blob ${sizeBytes}\0`), bytes]);
  cluster.under.hashes.set(version, { algorithm: 'git-sha1', value: hash('sha1', blob) });
  const flip = (): void => {
    bytes[sizeBytes >> 1]! ^= 1;
  };
  return { version, flip, bytes: bytes.slice() };
}

async function ended(cluster: SimCluster, id = JOB): Promise<JobRecord> {
  await cluster.until(() => !isActiveState(cluster.state.jobs.get(id)!.state), 200_000);
  return cluster.state.jobs.get(id)!;
}

function load(cluster: SimCluster, name = 'job'): Promise<JobRecord> {
  cluster.submit(jobId(name));
  return ended(cluster, jobId(name));
}

const hashedCount = ({ peers }: SimCluster): number =>
  peers.reduce((sum, peer) => sum + peer.hashedCount, 0);

async function stateOf({ peers }: SimCluster) {
  const records = await Promise.all(peers.map(({ catalog }) => catalog.get(PATH)));
  return {
    markCount: records.filter(isCorrupt).length,
    segmentCount: peers.reduce((sum, { cache }) => sum + cache.usage().segmentCount, 0),
  };
}

/** As a reader leaves them: all segments, on peers that own them and on others. */
async function readThrough(cluster: SimCluster, version: string, peers = cluster.peers) {
  const fills = peers.flatMap(({ loader }) =>
    Array.from({ length: SEGMENT_COUNT }, (_, index) => {
      const key = { path: PATH, version, segmentSizeBytes: SEGMENT_BYTES, index };
      const lengthBytes = Math.min(SEGMENT_BYTES, SIZE_BYTES - index * SEGMENT_BYTES);
      const request = { key, lengthBytes, fileSizeBytes: SIZE_BYTES, peerEndpoints: [] };
      return loader.load({ ...request, allowUfs: true }, new AbortController().signal);
    }),
  );
  await cluster.advance(100);
  await Promise.all(fills);
}

test('hashes: each file is fetched once and hashed once, by all peers, also with verify and by a later load', async (t) => {
  const cluster = open({ verify: true });
  for (const name of 'abc') put(cluster, `s3://b/d/${name}`);
  cluster.under.put('s3://b/d/without', new Uint8Array(10));
  const first = await load(cluster);
  t.is(first.state, 'SUCCEEDED');
  t.like(first.checkpoint, { pass: 2, counters: { checkedFiles: 3, uncheckedFiles: 1 } });
  t.is(cluster.under.readBytes, 3 * SIZE_BYTES + 10);
  const counts = cluster.peers.map((peer) => peer.hashedCount);
  t.deepEqual(counts, [SEGMENT_COUNT, SEGMENT_COUNT, SEGMENT_COUNT]);
  const second = await load(cluster, 'second');
  t.like(second.checkpoint?.counters, { skippedFiles: 4, checkedFiles: 3 });
  t.is(hashedCount(cluster), 3 * SEGMENT_COUNT);
});

test('hashes: a file is hashed while the rest of it is fetched', async (t) => {
  const cluster = open();
  put(cluster, PATH, 100 * SEGMENT_BYTES);
  cluster.submit();
  await cluster.until(() => hashedCount(cluster) > 0, 10_000);
  t.true(cluster.under.readBytes < 50 * SEGMENT_BYTES);
  t.is((await ended(cluster)).state, 'SUCCEEDED');
  t.is(hashedCount(cluster), 100);
});

test('hashes: a damaged file fails and is marked, until a load finds it sound', async (t) => {
  const cluster = open();
  const { flip, bytes, version } = put(cluster);
  flip();
  const failed = await load(cluster);
  t.like(failed.checkpoint, { pass: 1, failures: [{ path: PATH, code: 'ufs_corrupt' }] });
  t.is(cluster.under.readBytes, 2 * SIZE_BYTES);
  t.deepEqual(await stateOf(cluster), { markCount: 2, segmentCount: 0 });

  const { spec } = cluster;
  cluster.spec = { ...spec, metadataOnly: true };
  await load(cluster, 'metadata');
  cluster.spec = spec;
  flip();
  cluster.submit(jobId('mended'));
  await cluster.until(() => hashedCount(cluster) > 2 * SEGMENT_COUNT, 10_000);
  t.is((await stateOf(cluster)).markCount, 2, 'the marks stay until the comparison has ended');
  t.is((await ended(cluster, jobId('mended'))).state, 'SUCCEEDED');
  t.is((await stateOf(cluster)).markCount, 0);
  t.is(await cluster.copiesOf(PATH, bytes, version), 2);
});

for (const peerCount of [1, 3]) {
  test(`hashes: damaged segments that readers have left on ${peerCount} peers are replaced`, async (t) => {
    const cluster = open({ replicaCount: 3 });
    const { flip, bytes, version } = put(cluster);
    flip();
    await readThrough(cluster, version, cluster.peers.slice(0, peerCount));
    flip();
    await readThrough(cluster, version);
    t.like(await load(cluster), {
      state: 'SUCCEEDED',
      checkpoint: { counters: { checkedFiles: 1 } },
    });
    t.is(await cluster.copiesOf(PATH, bytes, version), 3);
    t.is((await stateOf(cluster)).markCount, 0);
  });
}

test('hashes: a recorded comparison does not hold for a segment that was fetched again', async (t) => {
  const cluster = open();
  const { flip, version } = put(cluster);
  await load(cluster);
  const index = Math.floor((SIZE_BYTES >> 1) / SEGMENT_BYTES);
  for (const { cache } of cluster.peers) {
    await cache.drop({ path: PATH, version, segmentSizeBytes: SEGMENT_BYTES, index });
  }
  flip();
  t.is((await load(cluster, 'second')).checkpoint?.failures[0]?.code, 'ufs_corrupt');
});

test('hashes: the new version of a file that changes during the load is compared', async (t) => {
  const cluster = open();
  put(cluster);
  cluster.submit();
  await cluster.until(() => cluster.under.readBytes > 0, 10_000);
  put(cluster).flip();
  t.is((await ended(cluster)).checkpoint?.failures[0]?.code, 'ufs_corrupt');
});

test('hashes: changes of leader, crashes, stops and lost messages let no damaged file pass', async (t) => {
  t.timeout(120_000);
  for (const seed of seeds(sampleOf(24))) {
    const cluster = open({ verify: seed % 2 === 0 }, seed);
    for (const name of 'abxy') put(cluster, `s3://b/d/${name}`, 1 + cluster.pick(SIZE_BYTES));
    put(cluster).flip();
    cluster.faults.lossRate = 0.01;
    cluster.submit();
    for (let round = 0; round < 4 && isActiveState(cluster.job!.state); round += 1) {
      await cluster.advance(cluster.pick(300));
      const peer = cluster.peers[cluster.pick(3)]!;
      const fault = cluster.pick(3);
      if (fault === 0) cluster.electSomebody();
      if (fault === 1 && cluster.stop().ok && cluster.job?.state === 'STOPPED')
        cluster.submitAgain();
      if (fault < 2) continue;
      cluster.crash(peer, 'keeps all');
      await cluster.advance(100);
      cluster.restart(peer);
    }
    cluster.faults.lossRate = 0;
    const { checkpoint } = await ended(cluster);
    const failures = new Set(checkpoint?.failures.map(({ path, code }) => `${code} ${path}`));
    t.deepEqual([...failures], [`ufs_corrupt ${PATH}`], `seed ${seed}`);
    t.deepEqual(cluster.problems, [], `seed ${seed}`);
    t.is((await stateOf(cluster)).markCount, 2, `seed ${seed}`);
  }
});

/** From its first call of that kind on, the store refuses everything for this time. */
function throttle(
  cluster: SimCluster,
  waitMs: number,
  isDue: (path: string, call: string) => boolean,
) {
  const refusedMs: number[] = [];
  cluster.ufsFault = (path, call) => {
    const nowMs = cluster.clock.nowMs();
    if (refusedMs.length === 0 && !isDue(path, call)) return undefined;
    const retryAfterMs = (refusedMs[0] ?? nowMs) + waitMs - nowMs;
    if (retryAfterMs <= 0) return undefined;
    refusedMs.push(nowMs);
    return new RingloadError('ufs_throttled', 'slow down', { details: { retryAfterMs } });
  };
  return refusedMs;
}

const INDEX = 's3://b/index';
const CALLS: Record<string, (path: string, call: string) => boolean> = {
  'the index file': (path) => path === INDEX,
  'the listing': (_path, call) => call === 'list',
  'a checksum': (_path, call) => call === 'stat',
  'a task': (path, call) => path === PATH && call === 'readRange',
};

function waitingWorld(): SimCluster {
  const cluster = open();
  const bytes = new Uint8Array(SIZE_BYTES);
  cluster.under.put(PATH, bytes);
  cluster.under.promisesChecksums = true;
  cluster.under.checksums.set(PATH, {
    algorithm: 'crc32c',
    value: nativeCrc32c(bytes).toString(16),
  });
  const { version, sizeBytes } = cluster.under.put(INDEX, Buffer.from('s3://b/d\n'));
  cluster.spec = { ...cluster.spec, path: INDEX, index: { version, sizeBytes } };
  return cluster;
}

for (const [name, isDue] of Object.entries(CALLS)) {
  test(`waits: a load obeys the wait that the store announces for ${name}, and shows it`, async (t) => {
    const cluster = waitingWorld();
    const refusedMs = throttle(cluster, 50_000, isDue);
    cluster.submit();
    await cluster.advance(10_000);
    const leftMs = cluster.leader!.coordinator.driverOf(JOB)!.storeWaitMs;
    t.true(Math.abs(leftMs - 40_000) < 500, `${leftMs} ms are left`);
    const { state, checkpoint } = await ended(cluster);
    t.is(state, 'SUCCEEDED');
    t.like(checkpoint?.counters, { checkedFiles: 1, movedTaskCount: 0 });
    t.true(refusedMs.at(-1)! - refusedMs[0]! < 500, 'only what was under way is refused');
  });

  test(`waits: a load fails at once if the wait for ${name} exceeds its patience`, async (t) => {
    const cluster = waitingWorld();
    throttle(cluster, 61_000, isDue);
    const { failure } = await load(cluster);
    t.is(failure?.code, 'ufs_throttled');
    t.regex(failure!.message, /wait for 61 s, and load.throttlePatienceMs allows 60 s/);
    t.true(cluster.clock.nowMs() < 1000);
  });
}

test('waits: the patience begins anew when a load has got on between two waits', async (t) => {
  const cluster = waitingWorld();
  let [endMs, leftCount, windowCount] = [0, 0, 0];
  cluster.ufsFault = (path) => {
    const nowMs = cluster.clock.nowMs();
    if (nowMs >= endMs) [endMs, leftCount, windowCount] = [nowMs + 25_000, 3, windowCount + 1];
    if (path !== PATH || leftCount-- > 0) return undefined;
    const details = { retryAfterMs: endMs - nowMs };
    return new RingloadError('ufs_throttled', 'slow down', { details });
  };
  t.is((await load(cluster)).state, 'SUCCEEDED');
  t.true(windowCount >= 4);
});

test('waits: a store that announces one short wait after another uses up the patience', async (t) => {
  for (const isDue of Object.values(CALLS)) {
    const cluster = waitingWorld();
    const refusal = new RingloadError('ufs_throttled', 'no', { details: { retryAfterMs: 25_000 } });
    cluster.ufsFault = (path, call) => (isDue(path, call) ? refusal : undefined);
    t.is((await load(cluster)).failure?.code, 'ufs_throttled');
    t.true(cluster.clock.nowMs() > 50_000 && cluster.clock.nowMs() < 60_000);
  }
});

test('checksums: a file whose checksum cannot be requested is not counted as one without', async (t) => {
  const cluster = waitingWorld();
  const failure = new RingloadError('ufs_unavailable', 'no response');
  cluster.ufsFault = (_path, call) => (call === 'stat' ? failure : undefined);
  const { checkpoint } = await load(cluster);
  t.like(checkpoint?.counters, { checkedFiles: 0, uncheckedFiles: 0, missedCheckFiles: 1 });
});

test('waits: the submit of an index file says whether the wait is worth it', async (t) => {
  for (const waitMs of [50_000, 61_000]) {
    const cluster = waitingWorld();
    const { clock, under, spec } = cluster;
    throttle(cluster, waitMs, () => true);
    const preflight = new JobPreflight({
      ...PREFLIGHT_STAND_INS,
      ...{ clock, stores: { storeOf: () => under, mounts: ['s3://b'] } },
      ...{ segmentMaxBytes: SEGMENT_BYTES, limits: { throttlePatienceMs: 60_000 } },
    });
    const error = await t.throwsAsync<RingloadError>(preflight.check(spec));
    t.like(error, { code: 'ufs_throttled', details: { retryAfterMs: waitMs } });
    t.is(error.retryable, waitMs < 60_000);
  }
});
