/** What the thread of the data endpoint gives by itself, over real sockets and a real cache. */
import { open } from 'node:fs/promises';
import test, { type ExecutionContext } from 'ava';
import { silentLogger } from '../../../../../../../src/base/logger.ts';
import type { JobId } from '../../../../../../../src/base/ids.ts';
import {
  snapshotIdOf,
  snapshotPathOf,
} from '../../../../../../../src/base/model/snapshots/snapshot-path.ts';
import type { FileSegmentCache } from '../../../../../../../src/cache/io/file-segment-cache.ts';
import { decodeRecord } from '../../../../../../../src/cache/index/record-text.ts';
import { SharedRecords } from '../../../../../../../src/cache/index/shared-records.ts';
import {
  formatFileRequest,
  RECORD_HEADER,
} from '../../../../../../../src/transfer/peers/file-request.ts';
import { formatSegmentRequest } from '../../../../../../../src/transfer/peers/segment-request.ts';
import { cacheThread } from '../../../../../../../src/peer/ports/shared-cache.ts';
import { startSegmentServer } from '../../../../../../../src/read/server/io/segment-server.ts';
import {
  bytesOf,
  keyOf,
  openSmallCache,
  storeBytes,
} from '../../../../../cache/support/fixtures.ts';
import { waitFor } from '../../../../../../support/wait-for.ts';
import { SEGMENT_SERVER_STAND_INS } from '../../../../../../support/stand-ins/ports.ts';
import { tempFolder } from '../../../../../../support/temp-folder.ts';

const BLOCK = 64 * 1024;
/** The last block is a part of one. */
const LENGTH = 3 * BLOCK + 1234;
const TOKEN = 'the token of peers';
const KEY = { ...keyOf(0), segmentSizeBytes: 4 * BLOCK };
const RECORD = {
  ...{ path: KEY.path, version: KEY.version, sizeBytes: LENGTH, mtimeMs: 5, replicaCount: 1 },
  ...{ segmentSizeBytes: KEY.segmentSizeBytes, segmented: true },
  attributes: [['x-amz-meta-a', 'b'.repeat(2000)]] as const,
};

interface Stage {
  readonly port: number;
  readonly cache: FileSegmentCache;
  readonly records: SharedRecords;
  readonly bytes: Buffer;
  /** Requests that the main thread was asked about. */
  askedCount: number;
  readCount: number;
}

async function start(t: ExecutionContext): Promise<Stage> {
  const folder = await tempFolder();
  const size = { regionSizeBytes: 1024 * 1024, regionCount: 16 };
  const cache = await openSmallCache(folder.path, size);
  const records = new SharedRecords();
  records.enterView('view');
  const bytes = Buffer.from(bytesOf(1, LENGTH));
  await storeBytes(cache, KEY, bytes);
  records.put(RECORD);
  const stage = { port: 0, cache, records, bytes, askedCount: 0, readCount: 0 };
  const server = await startSegmentServer({
    ...SEGMENT_SERVER_STAND_INS,
    ...{ host: '127.0.0.1', port: 0, token: () => TOKEN, logger: silentLogger },
    thread: cacheThread('data', { cache, shared: records }),
    open: async ({ key }) => {
      stage.askedCount++;
      return (await cache.open(key))?.placed;
    },
    onReads: ({ length }) => {
      stage.readCount += length;
    },
    bounds: { limit: 1e6, refuseFrom: 1e6, dropFrom: 1e6 },
    openFileMaxCount: 8,
    onRefused: () => undefined,
  });
  t.teardown(async () => {
    await server.close();
    await cache.close();
    await folder[Symbol.asyncDispose]();
  });
  return Object.assign(stage, { port: server.port });
}

async function get(
  { port }: Stage,
  target: string,
  token = TOKEN,
): Promise<{ status: number; body: Buffer; record: string | null }> {
  const headers = { authorization: `Bearer ${token}` };
  const response = await fetch(`http://127.0.0.1:${port}${target}`, { headers });
  const record = response.headers.get(RECORD_HEADER);
  return { status: response.status, body: Buffer.from(await response.arrayBuffer()), record };
}

const segment = (offset: number, length: number): string =>
  formatSegmentRequest({ key: KEY, offset, length });

type FileRange = Parameters<typeof formatFileRequest>[0]['range'];

function file({ records }: Stage, range?: FileRange, isHead = false, view = records.view): string {
  return formatFileRequest({ path: KEY.path, view, isHead, range });
}

/** The main thread accepts the token once, and responds until the data thread has opened the index file. */
async function startAccepted(t: ExecutionContext): Promise<Stage> {
  const stage = await start(t);
  t.is((await get(stage, segment(0, 1))).status, 200);
  t.is(stage.askedCount, 1);
  const isServedAlone = async (): Promise<boolean> => {
    stage.askedCount = 1;
    await get(stage, segment(0, 1));
    return stage.askedCount === 1;
  };
  await waitFor(isServedAlone, { what: 'the data thread to respond by itself' });
  await waitFor(() => stage.readCount === 1, { what: 'its read to be told' });
  stage.readCount = 0;
  return stage;
}

test('own segments: any range of what is resident, and nothing that was dropped', async (t) => {
  const stage = await startAccepted(t);
  for (const from of [0, 1, BLOCK - 1, BLOCK, LENGTH - 1]) {
    for (const length of [1, BLOCK, LENGTH - from]) {
      if (from + length > LENGTH) continue;
      const { status, body } = await get(stage, segment(from, length));
      t.is(status, 200);
      t.true(body.equals(stage.bytes.subarray(from, from + length)), `${from} ${length}`);
    }
  }
  t.is(stage.askedCount, 1);
  t.is((await get(stage, segment(LENGTH - 1, 2))).status, 416);
  await stage.cache.drop(KEY);
  const { askedCount } = stage;
  t.is((await get(stage, segment(0, 1))).status, 404);
  t.is(stage.askedCount, askedCount);
  const fill = { lengthBytes: LENGTH, fileSizeBytes: LENGTH };
  await get(stage, formatSegmentRequest({ key: KEY, offset: 0, length: 1, fill }));
  t.is(stage.askedCount, askedCount + 1, 'a fill needs the main thread');
});

test('own segments: bytes by path come with the record, in one view of the cluster only', async (t) => {
  const stage = await startAccepted(t);
  const cases: readonly (readonly [FileRange, number, number])[] = [
    [undefined, 0, LENGTH],
    [{ kind: 'from', first: 5, last: 9 }, 5, 10],
    [{ kind: 'from', first: BLOCK + 1 }, BLOCK + 1, LENGTH],
    [{ kind: 'from', first: LENGTH - 1, last: 1e12 }, LENGTH - 1, LENGTH],
    [{ kind: 'suffix', length: 7 }, LENGTH - 7, LENGTH],
  ];
  for (const [range, begin, end] of cases) {
    const { status, body, record } = await get(stage, file(stage, range));
    t.is(status, 200);
    t.true(body.equals(stage.bytes.subarray(begin, end)), JSON.stringify(range));
    const text = Buffer.from(record ?? '', 'base64url').toString();
    t.deepEqual(decodeRecord(KEY.path, text), RECORD);
  }
  const { body, record } = await get(stage, file(stage, undefined, true));
  t.is(body.length, 0);
  t.truthy(record);
  const refused = [
    file(stage, { kind: 'from', first: LENGTH }),
    file(stage, undefined, false, '1.2'),
    file(stage).replace('p=', 'p=a'),
    file(stage).replace('v=', 'w='),
  ];
  for (const target of refused) t.is((await get(stage, target)).status, 404, target);
  const snapshot = snapshotIdOf('s3://bucket', 1, 'job');
  const path = `${snapshotPathOf('s3://bucket', snapshot)}/file`;
  const versioned = formatFileRequest({ path, view: stage.records.view, isHead: false });
  t.is((await get(stage, versioned)).status, 404, 'a plain record is of no snapshot');
  const snapshots = [{ id: snapshot, counter: 1, loadedBy: 'job' as JobId }];
  stage.records.roots.begin({ root: 's3://bucket', snapshots });
  stage.records.roots.put('s3://bucket', { ...RECORD, hasOwnAttributes: true, snapshot });
  t.true((await get(stage, versioned)).body.equals(stage.bytes), 'at a versioned path');
  stage.records.forget(KEY.path);
  t.is((await get(stage, file(stage))).status, 404);
  t.is(stage.askedCount, 1);
});

test('own segments: who presents another token gets nothing', async (t) => {
  const stage = await start(t);
  t.is((await get(stage, file(stage))).status, 404, 'before any token was accepted');
  t.is((await get(stage, segment(0, 10))).status, 200);
  for (const token of ['another', 'x', `${TOKEN}x`, TOKEN.slice(1)]) {
    const { status, body } = await get(stage, segment(0, 10), token);
    t.is(status, 401, token);
    t.false(body.includes(stage.bytes.subarray(0, 10)));
    t.not((await get(stage, file(stage), token)).status, 200, token);
  }
});

test('own segments: a damaged block is never given, and the main thread drops the copy', async (t) => {
  const stage = await startAccepted(t);
  const reader = await stage.cache.open(KEY);
  const { path = '', offset = 0 } = reader?.placed.place() ?? {};
  reader?.close();
  const region = await open(path, 'r+');
  await region.write(Buffer.from('!!!!'), 0, 4, offset + BLOCK + 3);
  await region.close();
  t.is((await get(stage, file(stage))).status, 404);
  t.is((await get(stage, segment(BLOCK + 100, 10))).status, 500);
  t.is(await stage.cache.lookup(KEY), undefined);
});

test('own segments: damage behind the first piece cuts the connection, and the copy is dropped', async (t) => {
  const stage = await startAccepted(t);
  const key = { ...KEY, path: 's3://bucket/long', segmentSizeBytes: 1024 * 1024 };
  await storeBytes(stage.cache, key, bytesOf(2, 12 * BLOCK));
  const reader = await stage.cache.open(key);
  const { path = '', offset = 0 } = reader?.placed.place() ?? {};
  reader?.close();
  const region = await open(path, 'r+');
  await region.write(Buffer.from('!!!!'), 0, 4, offset + 9 * BLOCK);
  await region.close();
  const target = formatSegmentRequest({ key, offset: 0, length: 12 * BLOCK });
  await t.throwsAsync(get(stage, target), { any: true });
  await waitFor(async () => (await stage.cache.lookup(key)) === undefined, {
    what: 'the copy to be dropped',
  });
});

test('own segments: each read is told', async (t) => {
  const stage = await startAccepted(t);
  await get(stage, segment(0, 10));
  await get(stage, file(stage));
  await waitFor(() => stage.readCount === 2, { what: 'the reads to be told' });
});
