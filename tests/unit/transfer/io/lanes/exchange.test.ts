/** Answers as bytes, cut wherever a network may cut them, into a real file. */
import { randomBytes } from 'node:crypto';
import { open } from 'node:fs/promises';
import { join } from 'node:path';
import { crc32 } from 'node:zlib';
import { crc32c } from '@node-rs/crc32';
import test, { type ExecutionContext } from 'ava';
import { SeededRandom } from '../../../../../src/base/random.ts';
import {
  Exchange,
  LANE_SCRATCH,
  type ExchangeParts,
} from '../../../../../src/transfer/io/lanes/exchange.ts';
import type { LaneOrder, LaneReport } from '../../../../../src/transfer/io/lanes/lane-orders.ts';
import { PageBuffers } from '../../../../../src/transfer/io/lanes/page-buffers.ts';
import { BandwidthBuckets } from '../../../../../src/transfer/limits/bandwidth-buckets.ts';
import { DemandCount } from '../../../../../src/transfer/limits/demand-count.ts';
import { DemandPause } from '../../../../../src/transfer/io/lanes/demand-pause.ts';
import { HEAD_MAX_BYTES } from '../../../../../src/base/net/http-head.ts';
import { TargetFiles } from '../../../../../src/transfer/io/lanes/target-files.ts';
import type { ClientSocket } from '../../../../../src/base/net/io/client-socket.ts';
import type { SocketReader } from '../../../../../src/base/net/io/socket-reader.ts';
import { HttpConnection } from '../../../../../src/base/net/io/http-connection.ts';
import { tempFolder } from '../../../../support/temp-folder.ts';
import { sampleOf } from '../../../../support/depth.ts';
import { mutated } from '../../../../support/mutations.ts';
import { SEED } from '../../../../support/seed.ts';

const BLOCK_BYTES = 64 * 1024;
const OFFSET = 2 * BLOCK_BYTES;

/** As in a lane, exchanges get buffers that others have used. */
const BUFFERS = new PageBuffers();

/** An exchange on a connection whose socket is the test. */
class Staged extends Exchange {
  readonly connection: HttpConnection;
  readonly socket: { reader: SocketReader; target: Buffer; onResume: () => void };

  constructor(order: LaneOrder, parts: ExchangeParts) {
    const socket = { onResume: ignore } as Staged['socket'];
    const connect = (reader: SocketReader): ClientSocket => {
      Object.assign(socket, { reader, target: reader.target() });
      const resume = (): void => {
        socket.onResume();
      };
      return { resume, write: ignore, ref: ignore, unref: ignore, destroy: ignore };
    };
    const connection = new HttpConnection('staged', connect, LANE_SCRATCH, ignore);
    super(order, connection, parts, ignore);
    this.connection = connection;
    this.socket = socket;
    socket.reader.connected();
  }

  /** The kernel has put bytes into the target. @returns the end of the pause, if one begins */
  received(byteCount: number): Promise<void> | undefined {
    const { socket } = this;
    const isWanted = socket.reader.read(socket.target.subarray(0, byteCount));
    socket.target = socket.reader.target();
    return isWanted || this.isOver ? undefined : new Promise((end) => (socket.onResume = end));
  }
}

function ignore(): void {
  // The socket has no other side.
}

class Stage implements AsyncDisposable {
  nowMs = 0;
  /** Readers that wait for other fills. */
  readonly demands = new DemandCount();
  readonly pause = new DemandPause(this.demands, () => this.nowMs);
  readonly middles: number[] = [];
  readonly path: string;
  readonly #folder: Awaited<ReturnType<typeof tempFolder>>;
  readonly #files = new TargetFiles('auto', 64);

  private constructor(folder: Awaited<ReturnType<typeof tempFolder>>) {
    this.#folder = folder;
    this.path = join(folder.path, 'target');
  }

  static async open(): Promise<Stage> {
    const stage = new Stage(await tempFolder('exchange'));
    await (await open(stage.path, 'w')).close();
    return stage;
  }

  exchange(length: number, given: Partial<LaneOrder> = {}): Staged {
    const ownsPages = length >= BLOCK_BYTES;
    const order: LaneOrder = {
      id: 1,
      request: {
        endpoint: {
          address: '127.0.0.1',
          port: 1,
          sumHeaders: { 'x-amz-checksum-crc32': 'crc32' },
        },
        head: '',
      },
      watch: {
        connectTimeoutMs: 100,
        headTimeoutMs: 100,
        windowMs: 50,
        minBytesPerWindow: 10,
        bodyTimeoutMs: 1000,
      },
      target: { path: this.path, offset: OFFSET, length, ownsPages, isDirect: ownsPages },
      start: 0,
      isPrefetch: false,
      ...given,
    };
    return new Staged(order, {
      buffers: BUFFERS,
      files: this.#files,
      bandwidth: new BandwidthBuckets(),
      pause: this.pause,
      nowMs: () => this.nowMs,
      post: ({ kind, id }) => {
        if (kind === 'middle') this.middles.push(id);
      },
    });
  }

  async written(length: number): Promise<Buffer> {
    const file = await open(this.path, 'r');
    const bytes = Buffer.alloc(length);
    await file.read(bytes, 0, length, OFFSET);
    await file.close();
    return bytes;
  }

  async [Symbol.asyncDispose](): Promise<void> {
    await this.#folder[Symbol.asyncDispose]();
  }
}

/** Gives `bytes` in pieces of at most `piece(left)`. @returns how many were taken. */
async function feed(
  exchange: Staged,
  bytes: Buffer,
  piece: (leftBytes: number) => number = (leftBytes) => leftBytes,
): Promise<number> {
  let at = 0;
  while (at < bytes.length && !exchange.isOver) {
    const room = exchange.socket.target;
    const count = Math.max(1, Math.min(room.length, bytes.length - at, piece(bytes.length - at)));
    bytes.copy(room, 0, at, at + count);
    at += count;
    await exchange.received(count);
  }
  return at;
}

function respond(body: Buffer, status = '200 OK', ...headers: string[]): Buffer {
  const lines = [`HTTP/1.1 ${status}`, `Content-Length: ${body.length}`, ...headers];
  return Buffer.concat([Buffer.from(`${lines.join('\r\n')}\r\n\r\n`), body]);
}

async function reportOf<K extends LaneReport['kind']>(
  t: ExecutionContext,
  exchange: Exchange,
  kind: K,
): Promise<Extract<LaneReport, { kind: K }>> {
  const report = await exchange.report;
  t.is(report.kind, kind);
  return report as Extract<LaneReport, { kind: K }>;
}

test('exchange: a short answer cut at every byte gives the same bytes', async (t) => {
  await using stage = await Stage.open();
  const body = randomBytes(300);
  const bytes = respond(body, '206 Partial Content', 'Content-Range: bytes 0-299/900');
  for (let cut = 1; cut < bytes.length; cut++) {
    const exchange = stage.exchange(body.length);
    await feed(exchange, bytes.subarray(0, cut));
    await feed(exchange, bytes.subarray(cut));
    const { blocks } = await reportOf(t, exchange, 'moved');
    t.is(blocks.crc32c[0], crc32c(body));
    t.true(exchange.connection.mayReuse);
    t.true((await stage.written(body.length)).equals(body), `cut at ${cut}`);
  }
});

for (const length of [1, 4095, 4096, 65_535, 65_536, 65_537, 1_048_576, 3_500_001]) {
  test(`exchange: ${length} bytes in drawn pieces, checked block by block (seed ${SEED})`, async (t) => {
    await using stage = await Stage.open();
    const random = new SeededRandom(SEED + length);
    const body = randomBytes(length);
    const exchange = stage.exchange(length);
    await feed(exchange, respond(body), () => 1 + Math.floor(random.next() * 150_000));
    const { blocks, receivedBytes, head } = await reportOf(t, exchange, 'moved');
    t.is(head.status, 200);
    t.is(receivedBytes, length);
    t.is(blocks.first, 0);
    t.is(blocks.crc32c.length, Math.ceil(length / BLOCK_BYTES));
    for (const [index, value] of blocks.crc32c.entries()) {
      t.is(value, crc32c(body.subarray(index * BLOCK_BYTES, (index + 1) * BLOCK_BYTES)));
    }
    t.true((await stage.written(length)).equals(body));
  });
}

test('exchange: the rest of a range goes behind what is there', async (t) => {
  await using stage = await Stage.open();
  const body = randomBytes(5 * BLOCK_BYTES + 17);
  const first = stage.exchange(body.length);
  await feed(first, respond(body).subarray(0, 3 * BLOCK_BYTES + 5000));
  first.connection.close('the test cuts it');
  const broken = await reportOf(t, first, 'broken');
  t.is(broken.keptBytes, broken.receivedBytes, 'no byte has to come twice');
  t.is(broken.blocks.crc32c.length, 3);

  const start = broken.keptBytes;
  const second = stage.exchange(body.length, { start, carried: broken.carried! });
  await feed(second, respond(body.subarray(start), '206 Partial Content'));
  const { blocks, receivedBytes } = await reportOf(t, second, 'moved');
  t.is(receivedBytes, body.length - start);
  t.is(blocks.first, 3);
  t.is(blocks.crc32c[0], crc32c(body.subarray(3 * BLOCK_BYTES, 4 * BLOCK_BYTES)));
  t.is(blocks.crc32c.at(-1), crc32c(body.subarray(5 * BLOCK_BYTES)));
  t.true((await stage.written(body.length)).equals(body));
});

test('exchange: a CRC-32 to compare covers the whole object, also after a break', async (t) => {
  await using stage = await Stage.open();
  const body = randomBytes(3 * BLOCK_BYTES);
  const bytes = respond(body, '200 OK', 'x-amz-checksum-crc32: AAAAAA==');
  const whole = stage.exchange(body.length);
  await feed(whole, bytes);
  t.deepEqual((await reportOf(t, whole, 'moved')).sum, {
    algorithm: 'crc32',
    value: crc32(body).toString(16).padStart(8, '0'),
  });
  const half = stage.exchange(body.length);
  await feed(half, bytes.subarray(0, 2 * BLOCK_BYTES));
  half.connection.close('the test cuts it');
  const { keptBytes: start, carried } = await reportOf(t, half, 'broken');
  const request = { ...half.order.request, sum: 'crc32' } as const;
  const rest = stage.exchange(body.length, { request, start, carried: carried! });
  await feed(rest, respond(body.subarray(start), '206 Partial Content'));
  t.deepEqual((await reportOf(t, rest, 'moved')).sum, (await reportOf(t, whole, 'moved')).sum);
});

test('exchange: nothing is received while two buffers wait for the disk', async (t) => {
  await using stage = await Stage.open();
  const body = randomBytes(3 * 1024 * 1024);
  const bytes = respond(body);
  const exchange = stage.exchange(body.length);
  let [at, pause] = [0, undefined as Promise<void> | undefined];
  // No write can end before this loop does.
  while (!pause && at < bytes.length) {
    const count = bytes.copy(exchange.socket.target, 0, at);
    at += count;
    pause = exchange.received(count);
  }
  t.is(exchange.receivedBytes, 2 * 1024 * 1024);
  t.true(exchange.waitsForDisk);
  await pause;
  await feed(exchange, bytes.subarray(at));
  await reportOf(t, exchange, 'moved');
  t.true((await stage.written(body.length)).equals(body));
});

test('exchange: errors come with their body, other lengths without', async (t) => {
  await using stage = await Stage.open();
  const error = Buffer.from('<Error><Code>SlowDown</Code></Error>');
  const refused = stage.exchange(100);
  await feed(refused, respond(error, '503 Slow Down'), () => 3);
  t.like(await reportOf(t, refused, 'response'), { body: error.toString(), receivedBytes: 0 });
  t.true(refused.connection.mayReuse);

  const shorter = stage.exchange(100);
  await feed(shorter, respond(randomBytes(99)));
  t.is((await reportOf(t, shorter, 'response')).head.headers['content-length'], '99');

  const huge = stage.exchange(100);
  await feed(huge, respond(randomBytes(HEAD_MAX_BYTES + 1), '500 Oops'));
  t.is((await reportOf(t, huge, 'response')).body, '');
  t.false(huge.connection.mayReuse);
});

test('exchange: a connection with bytes behind the answer is not used again', async (t) => {
  await using stage = await Stage.open();
  const exchange = stage.exchange(10);
  await feed(exchange, Buffer.concat([respond(randomBytes(10)), Buffer.from('HTTP/1.1 200 OK')]));
  await reportOf(t, exchange, 'moved');
  t.false(exchange.connection.mayReuse);
});

test('exchange: bytes of answers that are given up count as received', async (t) => {
  await using stage = await Stage.open();
  const chunked = Buffer.from('HTTP/1.1 200 OK\r\nTransfer-Encoding: chunked\r\n\r\n');
  const unfit = stage.exchange(500);
  await feed(unfit, Buffer.concat([chunked, randomBytes(400)]));
  t.is((await reportOf(t, unfit, 'unfit')).receivedBytes, 400);
  const whole = stage.exchange(10);
  await feed(whole, respond(randomBytes(300)), () => 100);
  t.is((await reportOf(t, whole, 'response')).receivedBytes, 300);
  const refused = stage.exchange(10);
  await feed(refused, respond(randomBytes(300), '503 Slow Down'));
  t.is((await reportOf(t, refused, 'response')).receivedBytes, 0);
});

test('exchange: a head without end is given up at its bound', async (t) => {
  await using stage = await Stage.open();
  const exchange = stage.exchange(10);
  await feed(exchange, Buffer.alloc(2 * HEAD_MAX_BYTES, 'a'), () => 1000);
  await reportOf(t, exchange, 'unfit');
});

test('exchange: silence before the head and a trickle after it end by their deadlines', async (t) => {
  await using stage = await Stage.open();
  const mute = stage.exchange(100);
  t.false(mute.check(99));
  t.true(mute.check(100));
  t.is((await reportOf(t, mute, 'broken')).systemCode, 'ETIMEDOUT');

  const bytes = respond(randomBytes(100));
  const slow = stage.exchange(100);
  await feed(slow, bytes.subarray(0, bytes.length - 80));
  stage.nowMs = 49;
  t.false(slow.check(49));
  await feed(slow, bytes.subarray(bytes.length - 80, bytes.length - 71));
  t.false(slow.check(50), 'enough came along with the head');
  await feed(slow, bytes.subarray(bytes.length - 71, bytes.length - 62));
  t.true(slow.check(100), 'nine bytes in a window that asks for ten');
  t.is((await reportOf(t, slow, 'broken')).systemCode, 'ETIMEDOUT');
});

test('exchange: a body that is never slow still has an end', async (t) => {
  await using stage = await Stage.open();
  const exchange = stage.exchange(1_000_000);
  await feed(exchange, respond(Buffer.alloc(1_000_000)).subarray(0, 200));
  let nowMs = 0;
  for (; !exchange.isOver && nowMs < 5000; nowMs += 50) {
    stage.nowMs = nowMs;
    await feed(exchange, Buffer.alloc(20));
    exchange.check(nowMs);
  }
  t.is((await reportOf(t, exchange, 'broken')).systemCode, 'ETIMEDOUT');
  t.true(nowMs >= 1000 && nowMs < 1200, `${nowMs} ms`);
});

test('exchange: debt makes it wait, and the watch stand still', async (t) => {
  await using stage = await Stage.open();
  const buckets = { charged: [0], awaited: [0] };
  const exchange = stage.exchange(100_000, { buckets });
  const bytes = respond(Buffer.alloc(100_000));
  bytes.copy(exchange.socket.target, 0, 0, 10_000);
  t.truthy(exchange.received(10_000));
  t.false(exchange.check(10_000));
  exchange.cancel();
  await reportOf(t, exchange, 'cancelled');
});

test('exchange: what cannot be written is said so, with the reason of the system', async (t) => {
  await using stage = await Stage.open();
  const target = {
    path: `${stage.path}/none`,
    offset: 0,
    length: 200_000,
    ownsPages: true,
    isDirect: true,
  };
  const exchange = stage.exchange(200_000, { target });
  await feed(exchange, respond(Buffer.alloc(200_000)));
  t.is((await reportOf(t, exchange, 'unwritten')).systemCode, 'ENOTDIR');
});

const SPOILING = [
  '\r\n',
  '\r\n\r\n',
  '\0',
  ': ',
  'Content-Length: 7\r\n',
  ' 999',
  'Transfer-Encoding: chunked\r\n',
];

test(`exchange: whatever a server sends, what counts as moved is what came (seed ${SEED})`, async (t) => {
  await using stage = await Stage.open();
  const random = new SeededRandom(SEED);
  const kinds = new Map<LaneReport['kind'], number>();
  for (let trial = 0; trial < sampleOf(3000); trial++) {
    const body = randomBytes(1 + Math.floor(random.next() * 200));
    const status = random.next() < 0.1 ? '503 Slow Down' : '206 Partial Content';
    let bytes = respond(body, status, 'ETag: "v1"', 'Connection: keep-alive');
    for (let count = Math.floor(random.next() * 4); count > 0; count--)
      bytes = mutated(bytes, random, SPOILING);
    const exchange = stage.exchange(body.length);
    await feed(exchange, bytes, (left) => Math.ceil(random.next() * left));
    exchange.connection.close('the test cuts it');
    const report = await exchange.report;
    kinds.set(report.kind, (kinds.get(report.kind) ?? 0) + 1);
    if (report.kind !== 'moved') continue;
    const start = bytes.indexOf('\r\n\r\n') + 4;
    const came = bytes.subarray(start, start + body.length);
    t.is(Number(report.head.headers['content-length']), body.length, `trial ${trial}`);
    t.true((await stage.written(body.length)).equals(came), `trial ${trial}`);
    t.is(report.blocks.crc32c[0], crc32c(came), `trial ${trial}`);
  }
  t.log([...kinds].map(([kind, count]) => `${count} ${kind}`).join(', '));
  for (const kind of ['moved', 'broken', 'unfit', 'response'] as const)
    t.true(kinds.has(kind), kind);
});

/** One piece of a body that is loaded ahead; `isOver` tells whether the next one may be read. */
function onePiece(stage: Stage): {
  exchange: Staged;
  goesOn: Promise<void>;
  isOn: () => boolean;
} {
  const exchange = stage.exchange(4 * BLOCK_BYTES, { isPrefetch: true });
  const bytes = respond(randomBytes(4 * BLOCK_BYTES)).subarray(0, 1000);
  bytes.copy(exchange.socket.target, 0);
  let isOn = false;
  const goesOn = Promise.resolve(exchange.received(bytes.length)).then(() => void (isOn = true));
  return { exchange, goesOn, isOn: () => isOn };
}

test('exchange: what is loaded ahead rests while a reader waits, and its watch with it', async (t) => {
  await using stage = await Stage.open();
  const atOnce = onePiece(stage);
  await atOnce.goesOn;
  const isOver = stage.demands.begin();
  const { exchange, goesOn, isOn } = onePiece(stage);
  await new Promise(setImmediate);
  t.false(isOn());
  stage.nowMs = 500;
  t.false(exchange.check(stage.nowMs), 'nothing came because nothing was read');
  isOver();
  await goesOn;
  stage.nowMs = 600;
  t.true(exchange.check(stage.nowMs));
  await reportOf(t, exchange, 'broken');
});

test('exchange: what is loaded ahead goes on slowly however many readers wait', async (t) => {
  await using stage = await Stage.open();
  stage.demands.begin();
  await onePiece(stage).goesOn;
  t.is(stage.demands.value, 1);
  stage.nowMs = 2000;
  const { exchange, goesOn } = onePiece(stage);
  await goesOn;
  t.false(stage.pause.isOn, 'nor does it rest for a fill that waits for somebody else');
  stage.demands.begin();
  t.true(stage.pause.isOn);
  exchange.connection.close('the test cuts it');
});

test('exchange: what a reader waits for does not rest, and neither what he begins to wait for', async (t) => {
  await using stage = await Stage.open();
  stage.demands.begin();
  const wanted = stage.exchange(4 * BLOCK_BYTES);
  const bytes = respond(randomBytes(4 * BLOCK_BYTES)).subarray(0, 1000);
  bytes.copy(wanted.socket.target, 0);
  t.is(wanted.received(bytes.length), undefined);
  const { exchange, goesOn } = onePiece(stage);
  exchange.hurry();
  await goesOn;
  bytes.copy(exchange.socket.target, 0);
  t.is(exchange.received(10), undefined);
});

test('exchange: the tail behind a range arrives wherever the response is cut', async (t) => {
  await using stage = await Stage.open();
  const body = randomBytes(20);
  const bytes = respond(Buffer.concat([body, Buffer.from('0123abcd')]), '200 OK', 'tail: 8');
  const request = { endpoint: { address: '127.0.0.1', port: 1 }, head: '', tailHeader: 'tail' };
  for (let cut = bytes.length - 30; cut <= bytes.length; cut++) {
    const exchange = stage.exchange(body.length, { request });
    await feed(exchange, bytes.subarray(0, cut));
    await feed(exchange, bytes.subarray(cut), () => 5);
    t.is((await reportOf(t, exchange, 'moved')).tail, '0123abcd', `cut at ${cut}`);
    t.true(exchange.connection.mayReuse);
    t.true((await stage.written(body.length)).equals(body));
  }
});
