/** Copies of many small segments in one request: real lanes, endpoints, files, and a line that errs. */
import { once } from 'node:events';
import { open } from 'node:fs/promises';
import { connect, createServer, type AddressInfo } from 'node:net';
import test, { type ExecutionContext } from 'ava';
import { toRingloadError } from '../../../../../src/base/errors.ts';
import { StopController } from '../../../../../src/base/stop-signal.ts';
import { silentLogger } from '../../../../../src/base/logger.ts';
import { FRAME_HEAD_BYTES } from '../../../../../src/base/http/frames.ts';
import { SharedRecords } from '../../../../../src/cache/index/shared-records.ts';
import type { FileSegmentCache } from '../../../../../src/cache/io/file-segment-cache.ts';
import type { SegmentKey } from '../../../../../src/cache/segment-cache.ts';
import { BandwidthBuckets } from '../../../../../src/transfer/limits/bandwidth-buckets.ts';
import { isBatchRequest } from '../../../../../src/transfer/peers/batch-request.ts';
import { DemandCount } from '../../../../../src/transfer/limits/demand-count.ts';
import { LaneDataPlane } from '../../../../../src/transfer/io/lanes/lane-data-plane.ts';
import { LaneThreads } from '../../../../../src/transfer/io/lanes/lane-threads.ts';
import { SegmentClient } from '../../../../../src/transfer/io/segment-client.ts';
import { StreamDataPlane } from '../../../../../src/transfer/io/stream-data-plane.ts';
import { SegmentLoader } from '../../../../../src/transfer/segment-loader.ts';
import { cacheThread } from '../../../../../src/peer/ports/shared-cache.ts';
import { startSegmentServer } from '../../../../../src/read/server/io/segment-server.ts';
import type { UnderStores } from '../../../../../src/stores/under-store.ts';
import {
  bytesOf,
  keyOf,
  loadBytes,
  openSmallCache,
  storeBytes,
} from '../../../cache/support/fixtures.ts';
import { newMutes } from '../../../transfer/support.ts';
import { newControl } from '../../../../support/request-control.ts';
import { loaderStandIns } from '../../../../support/stand-ins/load.ts';
import { SEGMENT_SERVER_STAND_INS } from '../../../../support/stand-ins/ports.ts';
import { tempFolder } from '../../../../support/temp-folder.ts';

const KIB = 1024;
const DEADLINE_MS = 60_000;
const TOKEN = 'the token of peers';
/** Around the sizes at which segments are stored and sent in other ways. */
const LENGTHS = [1, 100, 4096, 64 * KIB - 1, 64 * KIB, 64 * KIB + 1, 200_001, 256 * KIB];
const COUNT = 120;
const ALL = Array.from({ length: COUNT }, (_, index) => index);
const FOLDER = { regionSizeBytes: 8 * KIB * KIB, regionCount: 512 };

function lengthOf(index: number): number {
  return LENGTHS[index % LENGTHS.length] ?? 0;
}

const CONTENT = bytesOf(1, 256 * KIB + COUNT);

function contentOf(index: number): Uint8Array {
  return CONTENT.subarray(index, index + lengthOf(index));
}

function keyAt(index: number): SegmentKey {
  return { ...keyOf(0, `s3://bucket/${index}`), segmentSizeBytes: 256 * KIB };
}

/** What the copying peer has asked for, and what happens to the answers on their way. */
interface Line {
  readonly port: number;
  readonly batches: string[];
  readonly singles: string[];
  /** Changes the last byte of the next piece of an answer for a single segment. */
  spoilsSingle?: boolean;
  /** Answers a batch in place of the other peer. */
  refusal?: string;
  /** Changes a piece of the answer to a batch, or cuts the line in place of it. */
  change?: (piece: Buffer, from: number) => 'cut' | undefined;
}

async function startLine(t: ExecutionContext, port: number): Promise<Line> {
  const server = createServer((client) => {
    const peer = connect(port, '127.0.0.1');
    let isBatch = false;
    let sentBytes = 0;
    client.on('data', (request: Buffer) => {
      const target = request.toString('latin1').split(' ')[1] ?? '';
      isBatch = isBatchRequest(target);
      sentBytes = 0;
      (isBatch ? line.batches : line.singles).push(target);
      if (isBatch && line.refusal !== undefined) client.write(line.refusal);
      else peer.write(request);
    });
    peer.on('data', (piece: Buffer) => {
      if (!isBatch && line.spoilsSingle === true) {
        piece[piece.length - 1] = ~(piece.at(-1) ?? 0);
        line.spoilsSingle = false;
      }
      if (isBatch && line.change?.(piece, sentBytes) === 'cut') client.destroy();
      else client.write(piece);
      sentBytes += piece.length;
    });
    for (const socket of [client, peer]) {
      socket.on('error', () => undefined);
      socket.on('close', () => {
        client.destroy();
        peer.destroy();
      });
    }
  });
  server.listen(0, '127.0.0.1');
  await once(server, 'listening');
  t.teardown(() => server.close());
  const line: Line = { port: (server.address() as AddressInfo).port, batches: [], singles: [] };
  return line;
}

interface Stage {
  readonly source: FileSegmentCache;
  readonly sourcePath: string;
  readonly copier: FileSegmentCache;
  readonly line: Line;
  /** Copies the segment with that number; resolves with an error code, or `stored`. */
  readonly copy: (index: number) => Promise<string>;
}

async function start(t: ExecutionContext): Promise<Stage> {
  const [from, to] = [await tempFolder(), await tempFolder()];
  const source = await openSmallCache(from.path, FOLDER);
  const copier = await openSmallCache(to.path, FOLDER);
  await Promise.all(ALL.map((index) => storeBytes(source, keyAt(index), contentOf(index))));
  const server = await startSegmentServer({
    ...SEGMENT_SERVER_STAND_INS,
    ...{ host: '127.0.0.1', port: 0, token: () => TOKEN, logger: silentLogger },
    thread: cacheThread('data', { cache: source, shared: new SharedRecords() }),
    open: async ({ key }) => (await source.open(key))?.placed,
    bounds: { limit: 1e6, refuseFrom: 1e6, dropFrom: 1e6 },
    openFileMaxCount: 8,
    onRefused: () => undefined,
  });
  const line = await startLine(t, server.port);
  const peers = {
    token: () => TOKEN,
    headTimeoutMs: DEADLINE_MS,
    stallTimeoutMs: DEADLINE_MS,
  };
  const threads = new LaneThreads({
    onReplaced: () => undefined,
    control: newControl(),
    ...{ threadCount: 1, directIo: 'auto', laneMaxCount: 16 },
    socketMaxCount: { readers: 16, loads: 16 },
    openFileMaxCount: 16,
    bandwidth: new BandwidthBuckets().memory,
    demands: new DemandCount().memory,
    logger: silentLogger,
  });
  const client = new SegmentClient({ ...peers, socketMaxCount: 4 });
  const stores = {} as UnderStores;
  const plane = new LaneDataPlane({
    ...{ threads, stores, placer: copier.reservations, peers },
    streams: new StreamDataPlane({ stores, peers: client, writer: copier }),
    direct: { allows: () => true },
    onFallback: () => undefined,
  });
  t.teardown(async () => {
    await server.close();
    await plane.close();
    for (const cache of [source, copier]) await cache.close();
    for (const folder of [from, to]) await folder[Symbol.asyncDispose]();
  });
  const parts = { cache: copier, plane, hungPeers: newMutes(), logger: silentLogger };
  const loader = new SegmentLoader({ ...loaderStandIns(), ...parts });
  const copy = async (index: number): Promise<string> => {
    const lengthBytes = lengthOf(index);
    const sizes = { lengthBytes, fileSizeBytes: lengthBytes };
    const peerEndpoints = [`http://127.0.0.1:${line.port}`];
    const request = { key: keyAt(index), ...sizes, peerEndpoints, allowUfs: false };
    try {
      await loader.load({ ...request, isRepair: true }, new StopController());
      return 'stored';
    } catch (thrown) {
      return toRingloadError(thrown).code;
    }
  };
  // The thread answers by itself after the main thread has accepted the token once.
  t.is(await copy(0), 'stored');
  line.batches.length = 0;
  line.singles.length = 0;
  return { source, sourcePath: from.path, copier, line, copy };
}

/** Whether each segment is stored at the copier as it is at the source. */
async function checkStored(t: ExecutionContext, { copier }: Stage, indices: readonly number[]) {
  for (const index of indices) {
    const bytes = await loadBytes(copier, keyAt(index));
    t.true(bytes && Buffer.compare(bytes, contentOf(index)) === 0, `segment ${index}`);
  }
}

test('batch copies: many segments of all sizes travel in a few requests', async (t) => {
  const stage = await start(t);
  const outcomes = await Promise.all(ALL.map(stage.copy));
  t.deepEqual(new Set(outcomes), new Set(['stored']));
  await checkStored(t, stage, ALL);
  const { batches, singles } = stage.line;
  t.deepEqual(singles, []);
  t.true(batches.length >= 1 && batches.length <= 4, `${batches.length} requests`);
});

test('batch copies: a peer that refuses them is asked for each segment', async (t) => {
  const body = '{"error":{"code":"invalid_argument","message":"no such request"}}';
  const refusal = `HTTP/1.1 400 Bad Request\r\ncontent-length: ${body.length}\r\n\r\n${body}`;
  const stage = await start(t);
  stage.line.refusal = refusal;
  t.deepEqual(new Set(await Promise.all(ALL.map(stage.copy))), new Set(['stored']));
  await checkStored(t, stage, ALL);
  // On a busy host a request that falls behind goes on over another connection.
  t.is(new Set(stage.line.singles.map((target) => target.split('&')[0])).size, COUNT - 1);
  t.true(stage.line.batches.length > 0);
});

test('batch copies: damage, a free and another length concern one segment each', async (t) => {
  const stage = await start(t);
  const [damaged, freed, ...others] = ALL.filter((index) => lengthOf(index) === 200_001);
  if (damaged === undefined || freed === undefined) throw new Error('too few segments');
  await stage.source.drop(keyAt(freed));
  await damageOnDisk(stage, damaged);
  const copies = new Map(ALL.map((index) => [index, stage.copy(index)]));
  t.is(await copies.get(freed), 'not_found');
  t.not(await copies.get(damaged), 'stored');
  t.is(await loadBytes(stage.copier, keyAt(damaged)), undefined);
  const sound = ALL.filter((index) => index !== damaged && index !== freed);
  for (const index of sound) t.is(await copies.get(index), 'stored');
  await checkStored(t, stage, sound);
  t.true(others.length > 0);
  // Each of the two is asked for alone, and the damaged one once more, so that its holder checks it.
  t.is(stage.line.singles.length, 3);
  t.is(await stage.source.open(keyAt(damaged)), undefined);
});

async function damageOnDisk({ source, sourcePath }: Stage, index: number): Promise<void> {
  const reader = await source.open(keyAt(index));
  if (!reader) throw new Error('the segment is not there');
  const { path, offset } = reader.placed.place();
  reader.close();
  if (!path.startsWith(sourcePath)) throw new Error(`${path} is not below ${sourcePath}`);
  const file = await open(path, 'r+');
  await file.write(Buffer.from('damage'), 0, 6, offset + 1000);
  await file.close();
}

test('batch copies: bytes that change on the line cost a second request for their segment', async (t) => {
  const stage = await start(t);
  let changedCount = 0;
  stage.line.change = (piece, from) => {
    // Somewhere within the bytes of a large segment.
    const at = 300 * KIB - from;
    if (at >= 0 && at < piece.length && changedCount++ === 0) piece[at] = ~(piece[at] ?? 0);
    return undefined;
  };
  const large = ALL.filter((index) => lengthOf(index) > 200_000);
  t.deepEqual(new Set(await Promise.all(large.map(stage.copy))), new Set(['stored']));
  await checkStored(t, stage, large);
  t.true(changedCount > 0);
  t.is(stage.line.singles.length, 1);
  // As if the extent had got other bytes while they were in the socket: the holder keeps its copy.
  stage.line.refusal = 'HTTP/1.1 400 Bad Request\r\ncontent-length: 0\r\n\r\n';
  stage.line.spoilsSingle = true;
  t.is(await stage.copy(1), 'stored');
  t.is(stage.line.singles.length, 3);
  await checkStored(t, stage, [1]);
  t.truthy(await loadBytes(stage.source, keyAt(1)));
});

test('batch copies: frames that make no sense store nothing wrong', async (t) => {
  const stage = await start(t);
  stage.line.change = (piece, from) => {
    // The first frame then claims to be longer than the whole answer.
    const at = piece.indexOf('\r\n\r\n') + 4;
    if (from === 0 && piece.length >= at + FRAME_HEAD_BYTES) piece[at + 3] = 0x7f;
    return undefined;
  };
  t.deepEqual(new Set(await Promise.all(ALL.map(stage.copy))), new Set(['stored']));
  await checkStored(t, stage, ALL);
});

test('batch copies: what arrived whole before the line was cut is kept', async (t) => {
  const stage = await start(t);
  stage.line.change = (piece, from) => (from + piece.length > 2_000 * KIB ? 'cut' : undefined);
  const outcomes = await Promise.all(ALL.map(stage.copy));
  const stored = ALL.filter((index) => outcomes[index] === 'stored');
  t.true(stored.length > 10 && stored.length < COUNT, `${stored.length} stored`);
  t.deepEqual(new Set(outcomes), new Set(['stored', 'peer_unreachable']));
  await checkStored(t, stage, stored);
  delete stage.line.change;
  t.deepEqual(new Set(await Promise.all(ALL.map(stage.copy))), new Set(['stored']));
  await checkStored(t, stage, ALL);
});
