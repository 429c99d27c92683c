/** Clients, a thread that answers them, real files, and a peer that is read by the thread. */
import { once } from 'node:events';
import { open } from 'node:fs/promises';
import { Agent, request as httpRequest, type IncomingMessage } from 'node:http';
import { connect, createServer, type AddressInfo, type Socket } from 'node:net';
import { buffer } from 'node:stream/consumers';
import { setTimeout as delay } from 'node:timers/promises';
import { connect as connectTls } from 'node:tls';
import { Worker } from 'node:worker_threads';
import { crc32c } from '@node-rs/crc32';
import test, { type ExecutionContext } from 'ava';
import { RingloadError } from '../../../../../src/base/errors.ts';
import { silentLogger } from '../../../../../src/base/logger.ts';
import {
  type ClientServerOptions,
  startClientServer,
  type ClientServer,
} from '../../../../../src/read/server/io/client-server.ts';
import { startSegmentServer } from '../../../../../src/read/server/io/segment-server.ts';
import type { PlacedSegment, SegmentReader } from '../../../../../src/cache/segment-cache.ts';
import type { Source } from '../../../../support/client-thread.ts';
import type { ThreadRequest } from '../../../../../src/read/server/io/thread-exchange.ts';
import type { ThreadResponse } from '../../../../../src/read/read-plan.ts';
import { CertificateFiles } from '../../../../support/certificate-files.ts';
import { tempFolder } from '../../../../support/temp-folder.ts';
import { fixedGrace } from '../../../../support/fixed-grace.ts';
import { waitFor } from '../../../../support/wait-for.ts';
import { BLOCK, OFFSET, segmentFile } from '../../../transfer/io/segment-file.ts';
import { clientThread, DATA_THREAD, handleReads } from '../../../../support/threads.ts';
import { END_OF_THREAD } from '../../../../../src/read/server/io/threads/thread-messages.ts';
import {
  SEGMENT_SERVER_STAND_INS,
  CLIENT_SERVER_STAND_INS,
} from '../../../../support/stand-ins/ports.ts';

/** More than two sockets hold between them; the last block is a part of one. */
const LENGTH = 256 * BLOCK + 1234;
const TOKEN = 'secret';

interface Stage {
  readonly port: number;
  readonly server: ClientServer;
  readonly path: string;
  readonly bytes: Buffer;
  readonly told: string[];
  /** The calls of the threads that have asked for sources. */
  readonly threads: Set<unknown>;
  /** The data endpoint of a peer that holds the same. */
  readonly peer: string;
  heldCount: number;
  heldAtPeer: number;
  peerOpenings: number;
  answer: (request: ThreadRequest) => Promise<ThreadResponse>;
  sources: readonly Source[];
}

async function start(
  t: ExecutionContext,
  options: Partial<ClientServerOptions> = {},
  lengthBytes = LENGTH,
): Promise<Stage> {
  const file = await segmentFile('answer-server', lengthBytes);
  const peerFile = await segmentFile('answer-server-peer', lengthBytes);
  const { path, bytes, blockCrc32c } = file;
  const told: string[] = [];
  const segmentIn = (place: string, onClose: () => void): PlacedSegment => ({
    lengthBytes,
    crc32c: 4711,
    place: () => ({ path: place, generation: 1, offset: OFFSET, blockCrc32c }),
    damaged: () => {
      told.push('damaged');
      return new RingloadError('segment_corrupt', 'dropped');
    },
    unread: (code) => {
      told.push(code);
      return new RingloadError('cache_io', 'cannot be read');
    },
    close: onClose,
  });
  const bounds = { limit: 1e6, refuseFrom: 1e6, dropFrom: 1e6 };
  const peerServer = await startSegmentServer({
    ...SEGMENT_SERVER_STAND_INS,
    thread: DATA_THREAD,
    host: '127.0.0.1',
    port: 0,
    token: () => TOKEN,
    open: async ({ fill }) => {
      if (fill) await delay(FILL_MS);
      stage.heldAtPeer++;
      stage.peerOpenings++;
      return segmentIn(peerFile.path, () => stage.heldAtPeer--);
    },
    bounds,
    openFileMaxCount: 8,
    onRefused: () => undefined,
    logger: silentLogger,
  });
  const stage: Omit<Stage, 'port' | 'server'> = {
    ...{ path, bytes, told, heldCount: 0, heldAtPeer: 0, peerOpenings: 0 },
    threads: new Set(),
    peer: `http://127.0.0.1:${peerServer.port}`,
    answer: () => Promise.resolve({ status: 204, headers: [] }),
    sources: [],
  };
  const server = await startClientServer({
    ...CLIENT_SERVER_STAND_INS,
    thread: clientThread({ sendsRanges: true }),
    host: '127.0.0.1',
    port: 0,
    what: 'test endpoint',
    respond: (request) => stage.answer(request),
    handleCalls: (thread) => {
      thread.handle('sources', () => {
        stage.threads.add(thread);
        return stage.sources;
      });
      handleReads(
        thread,
        (range) => chunksOf(bytes, range),
        () => {
          stage.heldCount++;
          const placed = segmentIn(path, () => stage.heldCount--);
          return Promise.resolve({ placed } as SegmentReader);
        },
      );
    },
    tooMany: { status: 503, headers: [['content-length', '4']], body: Buffer.from('full') },
    headTooLarge: { status: 400, headers: [] },
    notHttp: { status: 400, headers: [] },
    bounds,
    openFileMaxCount: 8,
    peers: { socketMaxCount: 64, headTimeoutMs: 5000, stallTimeoutMs: 3000 },
    headersTimeoutMs: 5000,
    requestTimeoutMs: 60_000,
    onRefused: () => told.push('refused'),
    grace: fixedGrace(2000),
    logger: silentLogger,
    ...options,
  });
  t.teardown(async () => {
    await server.close();
    await peerServer.close();
    if (stage.heldCount !== 0) throw new Error(`${stage.heldCount} segments were not given back`);
    await Promise.all([file, peerFile].map((each) => each[Symbol.asyncDispose]()));
  });
  return Object.assign(stage, { server, port: server.port });
}

const at = (endpoint: string): Source => ({ endpoint, token: TOKEN });

/** @param fails the store throws after the last byte */
const inChunks = (sizeBytes: number, fails = false): Source => ({ path: `${sizeBytes} ${fails}` });

async function* chunksOf(
  bytes: Buffer,
  { path, offset, length }: { path: string; offset: number; length: number },
): AsyncGenerator<Uint8Array> {
  const sizeBytes = Number.parseInt(path);
  for (let done = 0; done < length; done += sizeBytes) {
    yield bytes.subarray(offset + done, offset + Math.min(done + sizeBytes, length));
    await delay(0);
  }
  if (path.endsWith('true')) {
    throw new RingloadError('ufs_bad_response', 'a checksum of the whole does not match');
  }
}

const get = ({ port }: Stage, from: number, length: number): Promise<Response> =>
  fetch(`http://127.0.0.1:${port}/${from}/${length}`);

async function expectRange(t: ExecutionContext, stage: Stage, from: number, length: number) {
  const response = await get(stage, from, length);
  t.is(response.status, 206);
  const body = Buffer.from(await response.arrayBuffer());
  t.true(body.equals(stage.bytes.subarray(from, from + length)), `${length} at ${from}`);
}

async function allGivenBack(stage: Stage): Promise<void> {
  await waitFor(() => stage.heldCount === 0 && stage.heldAtPeer === 0, {
    what: 'all segments to be given back',
    context: () => `${stage.heldCount} here, ${stage.heldAtPeer} at the peer`,
  });
}

async function spoil({ path }: Stage, position: number): Promise<void> {
  const file = await open(path, 'r+');
  await file.write(Buffer.from([0xff, 0xff, 0xff, 0xff, 0xff]), 0, 5, OFFSET + position);
  await file.close();
}

/** What a peer has to fill first takes so long. */
const FILL_MS = 1_500;

test('answers: any range of a place, of a peer, and in chunks', async (t) => {
  const lengthBytes = 16 * BLOCK + 1234;
  const edges = [0, 1, BLOCK - 1, BLOCK, 9 * BLOCK - 7, lengthBytes - 1235, lengthBytes - 1];
  const stage = await start(t, {}, lengthBytes);
  for (const opener of ['here', at(stage.peer), inChunks(50_000)] as const) {
    stage.sources = [opener];
    for (const from of edges) {
      for (const length of [1, 100, BLOCK, 5 * BLOCK + 3, lengthBytes - from]) {
        if (from + length <= lengthBytes) await expectRange(t, stage, from, length);
      }
    }
    await Promise.all(edges.map((from) => expectRange(t, stage, from, lengthBytes - from)));
  }
  await allGivenBack(stage);
  t.deepEqual(stage.told, []);
});

test('answers: whole ones, heads as they are given, and requests as they came', async (t) => {
  const stage = await start(t);
  let seen: ThreadRequest | undefined;
  stage.answer = (request) => {
    seen = request;
    const headers = [
      ['X-Twice', 'a'],
      ['X-Twice', 'b'],
      ['Content-Length', '5'],
    ] as const;
    const body = Buffer.from('hello');
    return Promise.resolve({ status: 201, headers, ...(request.method !== 'HEAD' && { body }) });
  };
  const socket = connect(stage.port, '127.0.0.1');
  socket.write('GET /a/../b//%2e?x=%20&y HTTP/1.1\r\nHost: h\r\nX-Odd:  v \r\n\r\n');
  let text = '';
  socket.on('data', (bytes: Buffer) => (text += bytes.toString('latin1')));
  await waitFor(() => text.endsWith('hello'), { what: 'the answer' });
  t.is(seen?.target, '/a/../b//%2e?x=%20&y');
  t.deepEqual(seen?.headers, [
    ['Host', 'h'],
    ['X-Odd', 'v'],
  ]);
  t.is(seen?.body, undefined);
  t.regex(text, /^HTTP\/1\.1 201 Created\r\nX-Twice: a\r\nX-Twice: b\r\nContent-Length: 5\r\n/);
  text = '';
  socket.write('HEAD / HTTP/1.1\r\nHost: h\r\nConnection: close\r\n\r\n');
  await once(socket, 'close');
  t.regex(text, /Content-Length: 5\r\n/);
  t.true(text.endsWith('\r\n\r\n'), 'no body after a HEAD');
});

test('answers: damage before the first byte is another answer, later it cuts the connection', async (t) => {
  const stage = await start(t);
  await spoil(stage, 30 * BLOCK + 10);
  stage.sources = ['here'];
  const early = await get(stage, 30 * BLOCK, 10);
  t.is(early.status, 500);
  t.is(early.headers.get('x-code'), 'segment_corrupt');
  const late = await get(stage, 0, LENGTH);
  t.is(late.status, 206);
  await t.throwsAsync(() => late.arrayBuffer());
  t.deepEqual(stage.told, ['damaged', 'damaged']);
  await allGivenBack(stage);
});

test('answers: damage here is continued by a peer at the byte that was reached', async (t) => {
  const stage = await start(t);
  await spoil(stage, 30 * BLOCK + 10);
  stage.sources = ['here', at(stage.peer)];
  await expectRange(t, stage, 30 * BLOCK, 10);
  await expectRange(t, stage, 5, LENGTH - 5);
  t.deepEqual(stage.told, ['damaged', 'damaged']);
  await allGivenBack(stage);
});

/** A peer that promises everything and sends a part; then it breaks off or stands still. */
async function badPeer(t: ExecutionContext, stage: Stage, does: 'breaks' | 'stalls' | 'overdoes') {
  const sockets = new Set<Socket>();
  const server = createServer((socket) => {
    sockets.add(socket);
    socket.on('error', () => undefined);
    socket.once('data', (bytes: Buffer) => {
      const query = new URLSearchParams(/GET [^?]*\?(\S*)/.exec(bytes.toString('latin1'))?.[1]);
      const [from, length] = [Number(query.get('o')), Number(query.get('l'))];
      socket.write(
        `HTTP/1.1 200 OK\r\ncontent-length: ${length}\r\nx-ringload-crc32c: 4711\r\n\r\n`,
      );
      const sent = does === 'overdoes' ? length + 10 : Math.floor(length / 2);
      const part = Buffer.alloc(sent);
      stage.bytes.copy(part, 0, from, Math.min(LENGTH, from + sent));
      socket.write(part, () => {
        if (does === 'breaks') socket.destroy();
      });
    });
  });
  server.listen(0, '127.0.0.1');
  await once(server, 'listening');
  t.teardown(() => {
    for (const socket of sockets) socket.destroy();
    server.close();
  });
  return `http://127.0.0.1:${(server.address() as AddressInfo).port}`;
}

for (const does of ['breaks', 'stalls'] as const) {
  test(`answers: a peer that ${does} in a body is continued by the next source`, async (t) => {
    const stage = await start(t, {
      peers: { socketMaxCount: 8, headTimeoutMs: 5000, stallTimeoutMs: 300 },
    });
    const bad = await badPeer(t, stage, does);
    stage.sources = [at(bad), 'here'];
    for (const [from, length] of [
      [0, LENGTH],
      [7, 300_000],
      [BLOCK, 1000],
    ] as const) {
      await expectRange(t, stage, from, length);
    }
    stage.sources = [at(bad), at(bad), at(bad)];
    const cut = await get(stage, 0, LENGTH);
    await t.throwsAsync(() => cut.arrayBuffer(), undefined, 'a body that has an end is whole');
    await allGivenBack(stage);
  });
}

test('answers: what a peer sends beyond its promise reaches nobody', async (t) => {
  const stage = await start(t);
  stage.sources = [at(await badPeer(t, stage, 'overdoes')), 'here'];
  for (const [from, length] of [
    [0, 100],
    [0, 3 * BLOCK],
    [5, 20 * BLOCK],
  ] as const) {
    const socket = connect(stage.port, '127.0.0.1');
    const received: Buffer[] = [];
    socket.on('data', (bytes: Buffer) => received.push(bytes));
    socket.write(`GET /${from}/${length} HTTP/1.1\r\nhost: x\r\nconnection: close\r\n\r\n`);
    await once(socket, 'close');
    const whole = Buffer.concat(received);
    const body = whole.subarray(whole.indexOf('\r\n\r\n') + 4);
    t.true(body.equals(stage.bytes.subarray(from, from + length)), `${length} at ${from}`);
  }
});

test('answers: a fill may take longer than an answer of what is there', async (t) => {
  const stage = await start(t, {
    peers: {
      socketMaxCount: 8,
      headTimeoutMs: FILL_MS / 3,
      stallTimeoutMs: 10_000,
    },
  });
  const fill = { lengthBytes: LENGTH, fileSizeBytes: LENGTH };
  stage.sources = [{ endpoint: stage.peer, token: TOKEN, fill }];
  await expectRange(t, stage, 7, 300_000);
  await allGivenBack(stage);
});

test('answers: a peer that refuses, and one that is not there, are errors of the opening', async (t) => {
  const stage = await start(t);
  const errorAt = async (endpoint: string, from: number): Promise<string | null> => {
    stage.sources = [at(endpoint)];
    return (await get(stage, from, 10)).headers.get('x-code');
  };
  t.is(await errorAt(stage.peer, LENGTH), 'range_not_satisfiable');
  t.is(await errorAt('http://127.0.0.1:1', 0), 'peer_unreachable');
  stage.sources = [at(stage.peer)];
  await expectRange(t, stage, 0, 100);
});

test('answers: chunks whose source fails after the last byte never look whole', async (t) => {
  const stage = await start(t);
  stage.sources = [inChunks(100_000, true)];
  const response = await get(stage, 0, 500_000);
  await t.throwsAsync(() => response.arrayBuffer());
  t.is((await get(stage, 0, 50_000)).status, 500, 'one chunk has not left');
});

/** A connection that asked for everything and takes nothing. */
async function stall({ port }: Stage): Promise<Socket> {
  const onread = { buffer: Buffer.alloc(1), callback: () => false };
  const socket = connect({ port, host: '127.0.0.1', onread });
  socket.on('error', () => undefined);
  await once(socket, 'connect');
  socket.write(`GET /0/${LENGTH} HTTP/1.1\r\nhost: x\r\n\r\n`);
  return socket;
}

test('answers: who takes nothing is cut off, who leaves gives back what it had', async (t) => {
  const stage = await start(t, { writeStallMs: 400 });
  for (const opener of ['here', at(stage.peer), inChunks(BLOCK)] as const) {
    stage.sources = [opener];
    const stalled = await stall(stage);
    const closed = once(stalled, 'close');
    // What was received is to be read before the end is seen.
    await waitFor(() => stage.heldCount + stage.heldAtPeer > 0 || opener !== 'here', {
      what: 'it to be served',
    });
    await delay(600);
    stalled.resume();
    stalled.destroy();
    await closed;
    await allGivenBack(stage);
    const leaving = await stall(stage);
    await delay(50);
    leaving.destroy();
    await allGivenBack(stage);
    await expectRange(t, stage, 0, BLOCK);
  }
});

test('answers: slow readers of peers lend their connections to others', async (t) => {
  const stage = await start(t, {
    peers: { socketMaxCount: 4, headTimeoutMs: 5000, stallTimeoutMs: 3000 },
  });
  stage.sources = [at(stage.peer)];
  const slow = await Promise.all(
    Array.from({ length: 6 }, async () => {
      const response = await get(stage, 0, LENGTH);
      const reader = response.body?.getReader();
      return { reader, first: (await reader?.read())?.value as Uint8Array };
    }),
  );
  await Promise.all([3, 4, 5].map((block) => expectRange(t, stage, block * BLOCK, 3 * BLOCK)));
  for (const { reader, first } of slow) {
    const received = [first];
    for (let step = await reader?.read(); step && !step.done; step = await reader?.read())
      received.push(step.value as Uint8Array);
    t.true(Buffer.concat(received).equals(stage.bytes));
  }
  t.true(stage.peerOpenings > 9, 'nobody was called back');
  await allGivenBack(stage);
});

interface Upload {
  readonly bytes: Buffer;
  readonly headers?: Record<string, string>;
}

async function put({ port }: Stage, { bytes, headers = {} }: Upload): Promise<IncomingMessage> {
  const agent = new Agent();
  const length = { 'content-length': String(bytes.length) };
  const request = httpRequest({
    ...{ port, host: '127.0.0.1', method: 'PUT', agent },
    headers: { ...length, ...headers },
  });
  const answered = once(request, 'response') as Promise<[IncomingMessage]>;
  if (headers['expect'] === undefined) request.end(bytes);
  else {
    request.flushHeaders();
    const next = await Promise.race([answered.then(() => 'answer'), once(request, 'continue')]);
    if (next !== 'answer') request.end(bytes);
  }
  const [response] = await answered;
  response.resume();
  if (!response.complete) await once(response, 'end');
  request.destroy();
  agent.destroy();
  return response;
}

test('answers: the body of a request comes as fast as it is taken, and only if it is wanted', async (t) => {
  const stage = await start(t);
  const sums: number[] = [];
  stage.answer = async ({ body }) => {
    let crc = 0;
    for await (const piece of body instanceof Uint8Array ? [body] : (body ?? [])) {
      crc = crc32c(piece, crc);
      if (sums.length === 0) await delay(1);
    }
    sums.push(crc);
    return { status: 200, headers: [['content-length', '0']] };
  };
  const { bytes } = stage;
  t.is((await put(stage, { bytes })).statusCode, 200);
  t.is((await put(stage, { bytes, headers: { expect: '100-continue' } })).statusCode, 200);
  t.deepEqual(sums, [crc32c(bytes), crc32c(bytes)]);
  stage.answer = () => Promise.resolve({ status: 403, headers: [['content-length', '0']] });
  t.is((await put(stage, { bytes, headers: { expect: '100-continue' } })).statusCode, 403);
  t.is((await put(stage, { bytes: bytes.subarray(0, 100) })).statusCode, 403);
});

test('answers: a small body that has come with its head is handed over whole', async (t) => {
  const stage = await start(t);
  const bodies: unknown[] = [];
  stage.answer = ({ body }) => {
    bodies.push(body);
    return Promise.resolve({ status: 200, headers: [['content-length', '0']] });
  };
  const bytes = stage.bytes.subarray(0, 1024);
  t.is((await put(stage, { bytes })).statusCode, 200);
  t.deepEqual(bodies, [new Uint8Array(bytes)]);
});

test('answers: a small body that arrives in several TLS records is handed over with all of them', async (t) => {
  await using folder = await tempFolder('small-body');
  const files = await CertificateFiles.write(folder.path);
  const stage = await start(t, { tls: { files, isRequired: true } });
  let received: Buffer | undefined;
  stage.answer = async ({ body }) => {
    received = body instanceof Uint8Array ? Buffer.from(body) : await buffer(body!);
    return { status: 200, headers: [['content-length', '0']] };
  };
  const bytes = stage.bytes.subarray(0, 40_000);
  const socket = connectTls({ port: stage.port, host: '127.0.0.1', rejectUnauthorized: false });
  const head = `PUT /a HTTP/1.1\r\nHost: a\r\nContent-Length: ${bytes.length}\r\n\r\n`;
  socket.write(Buffer.concat([Buffer.from(head), bytes]));
  await once(socket, 'data');
  socket.destroy();
  t.is(received?.length, bytes.length);
  t.true(received?.equals(bytes));
});

test('answers: a client that leaves in its body ends it with an error', async (t) => {
  const stage = await start(t);
  let failure: unknown;
  let received = '';
  stage.answer = async ({ body }) => {
    try {
      for await (const piece of body instanceof Uint8Array ? [body] : (body ?? []))
        received += Buffer.from(piece).toString();
    } catch (thrown) {
      failure = thrown;
    }
    return { status: 200, headers: [['content-length', '0']] };
  };
  const socket = connect(stage.port, '127.0.0.1');
  socket.write('PUT /x HTTP/1.1\r\nhost: x\r\ncontent-length: 100\r\n\r\nabc');
  await waitFor(() => received === 'abc', { what: 'the body to begin' });
  socket.destroy();
  await waitFor(() => failure !== undefined, { what: 'the body to end' });
  t.is((failure as RingloadError).code, 'cancelled');
});

test('answers: connections beyond the bounds are told so', async (t) => {
  const stage = await start(t, {
    bounds: { limit: 1e6, refuseFrom: 1e6, dropFrom: 1e6, maxCount: 1 },
  });
  const first = connect(stage.port, '127.0.0.1');
  first.on('error', () => undefined);
  first.write('GET / HTTP/1.1\r\nhost: x\r\n\r\n');
  await once(first, 'data');
  stage.answer = () => new Promise(() => undefined);
  first.write('GET / HTTP/1.1\r\nhost: x\r\n\r\n');
  await delay(50);
  const response = await get(stage, 0, 1);
  t.is(response.status, 503);
  t.is(await response.text(), 'full');
  t.deepEqual(stage.told, ['refused']);
  first.destroy();
});

test('answers: closing waits for what is under way', async (t) => {
  const stage = await start(t, { grace: fixedGrace(60_000) });
  stage.sources = ['here'];
  const response = await get(stage, 0, LENGTH);
  const closing = stage.server.close();
  const body = Buffer.from(await response.arrayBuffer());
  t.true(body.equals(stage.bytes));
  await closing;
  await t.throwsAsync(() => get(stage, 0, 1));
  t.is(stage.heldCount, 0);
});

/** The threads that are spoken to from now on. */
function watchWorkers(t: ExecutionContext): Set<Worker> {
  const workers = new Set<Worker>();
  const { postMessage } = Worker.prototype;
  Worker.prototype.postMessage = function (this: Worker, ...args) {
    workers.add(this);
    postMessage.apply(this, args);
  };
  t.teardown(() => (Worker.prototype.postMessage = postMessage));
  return workers;
}

/** As an error that nothing catches ends a thread: outside the calls of native code. */
async function end(worker: Worker): Promise<void> {
  worker.postMessage(END_OF_THREAD);
  await once(worker, 'exit');
}

test.serial('a stop does not terminate a thread, which may be loading native code', async (t) => {
  const workers = watchWorkers(t);
  const stage = await start(t);
  stage.sources = ['here'];
  await (await get(stage, 0, BLOCK)).arrayBuffer();
  const [worker] = workers;
  const exit = once(worker!, 'exit');
  await stage.server.close();
  // A thread that is terminated has the code 1.
  t.deepEqual(await exit, [0]);
});

test.serial(
  'a thread that breaks is started again on its port, and keeps nothing in its place',
  async (t) => {
    const workers = watchWorkers(t);
    const stage = await start(t);
    stage.sources = ['here'];
    const stalled = await stall(stage);
    await waitFor(() => stage.heldCount === 1, { what: 'a reader to be served' });
    await Promise.all([...workers].map(end));
    await waitFor(() => stage.heldCount === 0, { what: 'the segment to be given back' });
    await waitFor(
      async () => {
        const response = await get(stage, 0, BLOCK).catch(() => undefined);
        return response?.status === 206 && (await response.arrayBuffer()).byteLength === BLOCK;
      },
      { what: 'the thread to answer again' },
    );
    stage.sources = [at(stage.peer)];
    await waitFor(async () => (await get(stage, 0, BLOCK).catch(() => undefined))?.status === 206, {
      what: 'peers to be read again',
    });
    stalled.destroy();
    t.pass();
  },
);

test.serial(
  'a busy thread gets help from a second one, and each of them outlives the other',
  async (t) => {
    const workers = watchWorkers(t);
    const stage = await start(t, { threadMaxCount: 2, busyShare: 0 });
    const seen = stage.threads;
    stage.sources = ['here'];
    let isOver = false;
    const agents = Array.from({ length: 6 }, () => new Agent({ keepAlive: true, maxSockets: 1 }));
    const readers = agents.map(async (own) => {
      while (!isOver) {
        // Cut: its thread was ended.
        const body = await bodyOf(stage, own, 7, BLOCK).catch(() => undefined);
        if (body && !body.equals(stage.bytes.subarray(7, 7 + BLOCK)))
          throw new Error('other bytes');
      }
      own.destroy();
    });
    const untilBoth = async (what: string): Promise<void> => {
      seen.clear();
      await waitFor(() => seen.size === 2, { what });
    };
    await t.notThrowsAsync(untilBoth('a second thread to answer'));
    for (const worker of [...workers]) {
      if (worker.threadId > 0) await end(worker);
      await untilBoth('both threads to answer again');
    }
    isOver = true;
    await Promise.all(readers);
    await allGivenBack(stage);
  },
);

function bodyOf({ port }: Stage, agent: Agent, from: number, length: number): Promise<Buffer> {
  return new Promise((resolve, reject) => {
    const request = httpRequest({ port, path: `/${from}/${length}`, agent }, (response) => {
      const chunks: Buffer[] = [];
      response.on('data', (chunk: Buffer) => chunks.push(chunk));
      response.once('error', reject);
      response.once('end', () => {
        resolve(Buffer.concat(chunks));
      });
    });
    request.once('error', reject).end();
  });
}
