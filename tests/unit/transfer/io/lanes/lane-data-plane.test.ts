/** Batches of objects from a store that errs: real lanes, a real cache, real requests. */
import { randomBytes } from 'node:crypto';
import { Readable } from 'node:stream';
import test, { type ExecutionContext } from 'ava';
import { RingloadError } from '../../../../../src/base/errors.ts';
import { jobId } from '../../../../../src/base/ids.ts';
import { silentLogger } from '../../../../../src/base/logger.ts';
import { StopController } from '../../../../../src/base/stop-signal.ts';
import { BandwidthBuckets } from '../../../../../src/transfer/limits/bandwidth-buckets.ts';
import { DemandCount } from '../../../../../src/transfer/limits/demand-count.ts';
import { LaneDataPlane } from '../../../../../src/transfer/io/lanes/lane-data-plane.ts';
import { LaneThreads } from '../../../../../src/transfer/io/lanes/lane-threads.ts';
import { SegmentClient } from '../../../../../src/transfer/io/segment-client.ts';
import { StreamDataPlane } from '../../../../../src/transfer/io/stream-data-plane.ts';
import type { LoadOutcome, LoadRequest } from '../../../../../src/transfer/load-request.ts';
import { SegmentLoader } from '../../../../../src/transfer/segment-loader.ts';
import type { UfsObject, UnderStore } from '../../../../../src/stores/under-store.ts';
import { listen, NAMES as NAMES_OF_STORE, newFiles } from '../../../base/net/io/tls-support.ts';
import { loadBytes, openSmallCache } from '../../../cache/support/fixtures.ts';
import { S3Fixture } from '../../../../support/s3-fixture.ts';
import { openMount } from '../../../../support/stores/open-mount.ts';
import { TestHub } from '../../../../support/test-hub.ts';
import { waitFor } from '../../../../support/wait-for.ts';
import { Gate, newMutes, settle } from '../../support.ts';
import { newControl } from '../../../../support/request-control.ts';
import { loaderStandIns } from '../../../../support/stand-ins/load.ts';
import { tempFolder } from '../../../../support/temp-folder.ts';

const KIB = 1024;
const SIZES = [100, 64 * KIB, 200_001, 4096, 64 * KIB - 1, 1, 70_000, 3000];
const NAMES = SIZES.map((_, number) => `k${number}`);

async function start(t: ExecutionContext, regionSizeBytes = KIB * KIB) {
  const fixture = await S3Fixture.open(Object.fromEntries(SIZES.map((size, n) => [`k${n}`, size])));
  t.teardown(() => fixture[Symbol.asyncDispose]());
  const objects = await Promise.all(NAMES.map((name) => fixture.stat(name)));
  const contents = await Promise.all(objects.map((object) => fixture.read(object)));
  const { origin } = fixture;
  origin.requests.length = 0;
  const gets = (): number[] => NAMES.map((name) => origin.countOf('get', name));
  const source = { underStore: fixture.store, objects, contents };
  return { origin, gets, ...(await startLoader(t, source, regionSizeBytes)) };
}

/** Of its files, k1, k2, k4 and k6 are at the file store. */
async function startAtHub(t: ExecutionContext) {
  const hub = await TestHub.start();
  const contents = SIZES.map((size) => randomBytes(size));
  hub.commit('org/name', Object.fromEntries(NAMES.map((name, at) => [name, contents[at]!])));
  const underStore = await openMount(`hf://org,endpoint=${hub.url}`, { HF_TOKEN: 'secret' });
  t.teardown(() =>
    Promise.all([underStore.close(), hub[Symbol.asyncDispose]()]).then(() => undefined),
  );
  const { signal } = new AbortController();
  const objects = await Promise.all(
    NAMES.map((name) => underStore.stat(`hf://org/name/${name}`, signal)),
  );
  return { hub, contents, ...(await startLoader(t, { underStore, objects, contents }, KIB * KIB)) };
}

interface Source {
  readonly underStore: UnderStore;
  readonly objects: readonly UfsObject[];
  readonly contents: readonly Buffer[];
}

async function startLoader(
  t: ExecutionContext,
  { underStore, objects, contents }: Source,
  regionSizeBytes: number,
) {
  const folder = await tempFolder();
  const cache = await openSmallCache(folder.path, { regionSizeBytes, regionCount: 32 });
  const threads = new LaneThreads({
    onReplaced: () => undefined,
    control: newControl(),
    ...{ threadCount: 1, directIo: 'auto', laneMaxCount: 2 },
    socketMaxCount: { readers: 16, loads: 16 },
    openFileMaxCount: 16,
    bandwidth: new BandwidthBuckets().memory,
    demands: new DemandCount().memory,
    logger: silentLogger,
  });
  const sent = { batches: [] as number[] };
  const runAll = threads.runAll.bind(threads);
  threads.runAll = (batch) => {
    sent.batches.push(batch.length);
    runAll(batch);
  };
  const peers = { token: () => undefined, headTimeoutMs: 60_000, stallTimeoutMs: 60_000 };
  const stores = { storeOf: () => underStore, mounts: [] };
  const client = new SegmentClient({ ...peers, socketMaxCount: 4 });
  const plane = new LaneDataPlane({
    ...{ threads, stores, placer: cache.reservations, peers },
    streams: new StreamDataPlane({ stores, peers: client, writer: cache }),
    direct: { allows: () => true },
    onFallback: () => undefined,
  });
  t.teardown(async () => {
    await plane.close();
    await cache.close();
    await folder[Symbol.asyncDispose]();
  });
  const loader = new SegmentLoader({
    ...loaderStandIns(),
    cache,
    plane,
    hungPeers: newMutes(),
    logger: silentLogger,
  });
  const metered = { bytes: 0 };
  const reads = objects.map(({ path, version, sizeBytes }): LoadRequest => ({
    key: { path, version, segmentSizeBytes: 256 * KIB, index: 0 },
    ...{ lengthBytes: sizeBytes, fileSizeBytes: sizeBytes, peerEndpoints: [], allowUfs: true },
    meter: (_from, bytes) => void (metered.bytes += bytes),
  }));
  const stop = new StopController();
  const requests = reads.map((read) => ({ ...read, job: jobId('job'), signal: stop }));
  /** By number of the object: `filled`, `resident` or an error code. */
  const ends: string[] = [];
  const endOf = (outcome: LoadOutcome | RingloadError): string => {
    if (outcome instanceof RingloadError) return outcome.code;
    return outcome.filled ? 'filled' : 'resident';
  };
  const ended = (count: number) =>
    waitFor(() => Object.keys(ends).length >= count, { what: `${count} requests to end` });
  const load = (): void => {
    ends.length = 0;
    loader.loadAll(requests, (loaded) => {
      for (const { request, outcome } of loaded) {
        t.is(ends[requests.indexOf(request)], undefined, 'each request ends once');
        ends[requests.indexOf(request)] = endOf(outcome);
      }
    });
  };
  const checkStored = async (): Promise<void> => {
    for (const [number, { key }] of requests.entries()) {
      const bytes = await loadBytes(cache, key);
      if (ends[number] === 'filled') t.true(bytes && contents[number]?.equals(bytes), key.path);
      else t.is(bytes, undefined, key.path);
    }
  };
  return { threads, plane, loader, reads, sent, metered, stop, ends, ended, load, checkStored };
}

test('lane plane: it connects ahead only with TLS, and not while the store asks to wait', async (t) => {
  const files = await newFiles(t);
  const { port } = await listen(t, files.authority.issue(NAMES_OF_STORE), (socket) =>
    socket.on('data', () =>
      socket.write('HTTP/1.1 503 Slow Down\r\nretry-after: 600\r\ncontent-length: 0\r\n\r\n'),
    ),
  );
  const connectsAhead = async (scheme: string, isRefused = false): Promise<boolean> => {
    const mount = `s3://b,endpoint=${scheme}://127.0.0.1:${port},region=us-east-1,credentials=anonymous`;
    await using underStore = await openMount(mount, { SSL_CERT_FILE: files.caFile });
    const source = { underStore, objects: [], contents: [] };
    const { threads, plane } = await startLoader(t, source, KIB * KIB);
    const range = { path: 's3://b/a', version: '"v"', sizeBytes: 1, offset: 0, length: 1 };
    const read = () => Readable.from(underStore.readRange(range, new AbortController().signal));
    if (isRefused) await t.throwsAsync(read().toArray(), { code: 'ufs_throttled' });
    let hasConnected = false;
    threads.connectAhead = () => (hasConnected = true);
    await plane.connectAhead('s3://b/data');
    return hasConnected;
  };
  t.true(await connectsAhead('https'));
  t.false(await connectsAhead('http'));
  t.false(await connectsAhead('https', true));
});

test('lane plane: each object is one request, and none the second time', async (t) => {
  const { sent, metered, ends, ended, load, checkStored, gets } = await start(t);
  load();
  await ended(8);
  t.deepEqual(ends, Array(8).fill('filled'));
  await checkStored();
  load();
  await ended(8);
  t.deepEqual(ends, Array(8).fill('resident'));
  t.deepEqual(gets(), Array(8).fill(1));
  t.deepEqual(sent, { batches: [8] });
  t.is(
    metered.bytes,
    SIZES.reduce((sum, size) => sum + size),
  );
});

test('lane plane: a batch goes on in further regions', async (t) => {
  const { sent, ends, ended, load, checkStored } = await start(t, 256 * KIB);
  load();
  await ended(8);
  t.deepEqual(ends, Array(8).fill('filled'));
  t.true(sent.batches.length > 1);
  await checkStored();
});

test('lane plane: a fault concerns its object alone, which goes on from that response', async (t) => {
  const { origin, ends, ended, load, checkStored, gets } = await start(t);
  origin.script(
    { key: 'k0', times: 1, action: { kind: 'status', status: 500, code: 'InternalError' } },
    { key: 'k1', action: { kind: 'change', ignoreConditions: true } },
    { key: 'k2', times: 1, action: { kind: 'fin', at: 150_000 } },
    { key: 'k3', action: { kind: 'checksum', value: 'AAAAAA==' } },
    { key: 'k4', action: { kind: 'delete' } },
    { key: 'k5', action: { kind: 'no-length' } },
  );
  load();
  await ended(8);
  t.deepEqual(ends, [
    ...['filled', 'ufs_changed', 'filled', 'ufs_corrupt', 'ufs_not_found'],
    ...['filled', 'filled', 'filled'],
  ]);
  await checkStored();
  const [retried, changed, resumed, , deleted, streamed, ...sound] = gets();
  t.deepEqual([retried, changed, resumed, deleted, streamed, sound], [2, 1, 2, 1, 2, [1, 1]]);
});

test('lane plane: an object that stands still holds up no other', async (t) => {
  const { origin, ends, ended, load } = await start(t);
  const gate = new Gate();
  origin.script({ key: 'k0', action: { kind: 'hold', until: gate.opened } });
  load();
  await ended(7);
  t.is(ends[0], undefined);
  gate.open();
  await ended(8);
  t.is(ends[0], 'filled');
});

test('lane plane: a reader shares a fill, and does not wait for a lane of the load', async (t) => {
  const { origin, loader, reads, ends, ended, load, gets } = await start(t);
  const gate = new Gate();
  origin.script({ key: /^k[01]$/, action: { kind: 'hold', until: gate.opened } });
  load();
  await waitFor(() => origin.countOf('get') === 2, { what: 'both lanes to be busy' });
  t.true(loader.isLoading(reads[6]!.key));
  const running = loader.load(reads[0]!, new StopController());
  t.like(await loader.load(reads[6]!, new StopController()), { filled: true, own: false });
  gate.open();
  t.like(await running, { filled: true, own: false });
  await ended(8);
  t.deepEqual(ends, Array(8).fill('filled'));
  t.deepEqual(gets(), Array(8).fill(1));
});

test('lane plane: after a stop nothing is requested, and a reader gets its object', async (t) => {
  const { origin, loader, reads, stop, ends, ended, load, gets } = await start(t);
  const gate = new Gate();
  origin.script({ times: 2, action: { kind: 'hold', until: gate.opened } });
  load();
  await waitFor(() => origin.countOf('get') === 2, { what: 'both lanes to be busy' });
  const read = loader.load(reads[0]!, new StopController());
  await settle();
  stop.abort(new RingloadError('cancelled', 'stopped'));
  await ended(8);
  t.deepEqual(ends, Array(8).fill('cancelled'));
  gate.open();
  t.like(await read, { filled: true, own: false });
  t.deepEqual(gets(), [1, 1, 0, 0, 0, 0, 0, 0]);
});

test('lane plane: a fetch that is stopped counts the bytes that it has received', async (t) => {
  const { threads, metered, stop, load } = await start(t);
  let count = 0;
  threads.runAll = (batch) => {
    for (const { signal, onReport } of batch)
      signal.addEventListener('abort', () =>
        onReport({ kind: 'cancelled', id: 0, receivedBytes: 1 }),
      );
    count += batch.length;
  };
  load();
  await waitFor(() => count === 8, { what: 'all fetches to begin' });
  stop.abort(new RingloadError('cancelled', 'stopped'));
  await waitFor(() => metered.bytes >= 8, { what: 'their bytes to be counted' });
  t.is(metered.bytes, 8);
});

test('lane plane: redirected objects go on together, and without credentials', async (t) => {
  const { hub, sent, ends, ended, load, checkStored } = await startAtHub(t);
  load();
  await ended(8);
  t.deepEqual(ends, Array(8).fill('filled'));
  await checkStored();
  t.is(
    sent.batches.reduce((sum, count) => sum + count),
    8 + 4,
  );
  t.is(hub.count('/resolve/'), 8);
  t.true(hub.requests.every(({ authorization }) => authorization === 'Bearer secret'));
  t.deepEqual(
    hub.fileStoreRequests.map(({ authorization }) => authorization),
    Array(4).fill(undefined),
  );
});

test('lane plane: behind a redirect, an address is renewed and a hash is compared', async (t) => {
  const { hub, contents, ends, ended, load, checkStored } = await startAtHub(t);
  hub.damaged.add(contents[2]!);
  hub.onRequest = () => {
    if (hub.fileStoreRequests.length > 0) hub.signature = 2;
  };
  load();
  await ended(8);
  t.deepEqual(ends, Array(8).fill('filled').with(2, 'ufs_corrupt'));
  await checkStored();
});

test('lane plane: redirects in a circle end after five', async (t) => {
  const { hub, ends, ended, load } = await startAtHub(t);
  hub.renamed.set('org/name', 'org/name');
  load();
  await ended(8);
  t.deepEqual(ends, Array(8).fill('ufs_bad_response'));
  t.is(hub.count('/resolve/'), 8 * 6);
});
