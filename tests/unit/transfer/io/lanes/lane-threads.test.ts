/** Orders that go to real lane threads, or do not. */
import { once } from 'node:events';
import { writeFile } from 'node:fs/promises';
import { createServer, type AddressInfo, type Socket } from 'node:net';
import { join } from 'node:path';
import { setTimeout as delay } from 'node:timers/promises';
import type { Worker } from 'node:worker_threads';
import test, { type ExecutionContext } from 'ava';
import { silentLogger } from '../../../../../src/base/logger.ts';
import { BandwidthBuckets } from '../../../../../src/transfer/limits/bandwidth-buckets.ts';
import { DemandCount } from '../../../../../src/transfer/limits/demand-count.ts';
import { LaneThreads } from '../../../../../src/transfer/io/lanes/lane-threads.ts';
import { Urgency } from '../../../../../src/transfer/urgency.ts';
import { tempFolder } from '../../../../support/temp-folder.ts';
import { waitFor } from '../../../../support/wait-for.ts';
import { patientWatch } from '../../../../support/patient-watch.ts';
import { newControl } from '../../../../support/request-control.ts';

const DEADLINE_MS = 60_000;

interface LaneStage {
  /** What was asked, in order. */
  readonly heads: readonly string[];
  /** Who was not answered yet. */
  readonly held: Socket[];
  /** All that the server has accepted. */
  readonly sockets: readonly Socket[];
  connectAhead(): void;
  run(
    head: string,
    options?: { readonly signal?: AbortSignal; readonly urgency?: Urgency },
  ): Promise<string>;
}

/** One lane thread, and a server that keeps connections open and answers at once whom it may. */
async function stageOf(
  t: ExecutionContext,
  {
    laneMaxCount,
    answers,
    threadCount = 1,
  }: { laneMaxCount: number; threadCount?: number; answers: (head: string) => boolean },
): Promise<LaneStage> {
  const folder = await tempFolder('lane-threads');
  const path = join(folder.path, 'target');
  await writeFile(path, '');
  const heads: string[] = [];
  const held: Socket[] = [];
  const sockets: Socket[] = [];
  const server = createServer((socket) => {
    sockets.push(socket);
    socket.on('data', (bytes) => {
      heads.push(bytes.toString());
      if (answers(bytes.toString())) respond(socket);
      else held.push(socket);
    });
    socket.on('error', () => undefined);
  });
  server.listen(0, '127.0.0.1');
  await once(server, 'listening');
  const { port } = server.address() as AddressInfo;
  const threads = new LaneThreads({
    onReplaced: () => undefined,
    control: newControl(),
    threadCount,
    directIo: 'off',
    laneMaxCount,
    socketMaxCount: { readers: 64, loads: 64 },
    openFileMaxCount: 64,
    bandwidth: new BandwidthBuckets().memory,
    demands: new DemandCount().memory,
    logger: silentLogger,
  });
  t.teardown(async () => {
    await threads.close();
    server.close();
    await folder[Symbol.asyncDispose]();
  });
  const watch = patientWatch(DEADLINE_MS);
  const target = { path, offset: 0, length: 1, ownsPages: false, isDirect: false };
  return {
    heads,
    held,
    sockets,
    connectAhead: () => {
      threads.expectLoad();
      threads.connectAhead({ address: '127.0.0.1', port });
    },
    run: async (head, { signal = new AbortController().signal, urgency } = {}) => {
      const request = { endpoint: { address: '127.0.0.1', port }, head };
      const report = await threads.run({ request, watch, target, start: 0 }, signal, { urgency });
      return report.kind;
    },
  };
}

function respond(socket: Socket): void {
  socket.write('HTTP/1.1 200 OK\r\nContent-Length: 1\r\n\r\nx');
}

test.serial('lane threads: the orders of a thread that dies run once more', async (t) => {
  const workers: Worker[] = [];
  const note = (worker: Worker): number => workers.push(worker);
  process.on('worker', note);
  t.teardown(() => process.off('worker', note));
  const { run, heads, held } = await stageOf(t, { laneMaxCount: 2, answers: () => false });
  const [first, second] = [run('first'), run('second')];
  await waitFor(() => held.length === 2, { what: 'the requests' });
  await workers.at(-1)?.terminate();
  await waitFor(() => held.length === 4, { what: 'the requests of the next thread' });
  respond(held[heads.lastIndexOf('first')]!);
  t.is(await first, 'moved');
  await workers.at(-1)?.terminate();
  t.is(await second, 'cancelled');
});

test('lane threads: the only running thread of a large pool has all its connections', async (t) => {
  const stage = await stageOf(t, { laneMaxCount: 16, threadCount: 191, answers: () => false });
  const ends = Array.from({ length: 16 }, () => stage.run('GET'));
  await waitFor(() => stage.held.length === 16, { what: 'all requests at once' });
  stage.held.forEach(respond);
  t.deepEqual(new Set(await Promise.all(ends)), new Set(['moved']));
});

test('lane threads: the first orders of a load take the connections that were opened ahead', async (t) => {
  const stage = await stageOf(t, { laneMaxCount: 4, answers: () => false });
  const { sockets, heads, held } = stage;
  stage.connectAhead();
  stage.connectAhead();
  await waitFor(() => sockets.length === 4, { what: 'the connections' });
  t.deepEqual(heads, []);
  const ends = [1, 2, 3, 4].map(() => stage.run('GET', { urgency: new Urgency(false) }));
  await waitFor(() => held.length === 4, { what: 'the requests' });
  t.is(sockets.length, 4);
  // A server may close one as idle while its request is on the way. That is no failure of the order.
  held.shift()!.destroy();
  await waitFor(() => held.length === 4, { what: 'the request on a new connection' });
  held.forEach(respond);
  t.deepEqual(await Promise.all(ends), Array(4).fill('moved'));
  t.is(sockets.length, 5);
});

test('lane threads: an order that was given up before it was given asks nothing', async (t) => {
  const { run, heads } = await stageOf(t, { laneMaxCount: 1, answers: () => true });
  // The connection of the first is at hand for the next: what is ordered then is sent at once.
  t.is(await run('first'), 'moved');
  t.is(await run('given up', { signal: AbortSignal.abort() }), 'cancelled');
  t.is(await run('last'), 'moved');
  t.deepEqual(heads, ['first', 'last']);
});

test('lane threads: what a reader waits for goes before what was ordered ahead of it', async (t) => {
  const { run, heads, held } = await stageOf(t, {
    laneMaxCount: 2,
    answers: (head) => head.startsWith('reader'),
  });
  const prefetches = Array.from({ length: 6 }, (_, number) =>
    run(`job ${number}`, { urgency: new Urgency(false) }),
  );
  await waitFor(() => held.length === 2, { what: 'the lanes to be taken' });
  // All lanes are taken, and four orders wait: readers are answered nevertheless.
  const readers = Array.from({ length: 8 }, (_, number) =>
    run(`reader ${number}`, { urgency: new Urgency(true) }),
  );
  t.deepEqual(new Set(await Promise.all(readers)), new Set(['moved']));
  t.is(held.length, 2, 'more lanes for jobs than there may be');
  while (heads.length < 14) {
    const socket = held.shift();
    if (socket) respond(socket);
    else await delay(5);
  }
  for (const socket of held.splice(0)) respond(socket);
  t.deepEqual(new Set(await Promise.all(prefetches)), new Set(['moved']));
});

test('lane threads: what a reader begins to wait for overtakes what was ordered with it', async (t) => {
  const { run, heads, held } = await stageOf(t, { laneMaxCount: 1, answers: () => false });
  const urgencies = Array.from({ length: 4 }, () => new Urgency(false));
  const ends = urgencies.map((urgency, number) => run(`job ${number}`, { urgency }));
  await waitFor(() => held.length === 1, { what: 'the lane to be taken' });
  urgencies[3]?.raise();
  await waitFor(() => heads.includes('job 3'), { what: 'the urgent one to be asked for' });
  t.deepEqual(heads, ['job 0', 'job 3']);
  const answering = setInterval(() => {
    for (const socket of held.splice(0)) respond(socket);
  }, 5);
  t.deepEqual(new Set(await Promise.all(ends)), new Set(['moved']));
  clearInterval(answering);
});

test('lane threads: a busy thread gets another one beside it, up to the bound for large orders', async (t) => {
  const length = 8 * 1024 * 1024;
  const response = Buffer.concat([
    Buffer.from(`HTTP/1.1 200 OK\r\ncontent-length: ${length}\r\n\r\n`),
    Buffer.alloc(length),
  ]);
  const server = createServer((socket) => {
    socket.on('error', () => undefined).on('data', () => socket.write(response));
  }).listen(0, '127.0.0.1');
  await once(server, 'listening');
  const control = newControl();
  const samplers = new Set<unknown>();
  const take = control.take.bind(control);
  control.take = (name, sample, source) => {
    if (sample.bytes > 0) samplers.add(source);
    return take(name, sample, source);
  };
  const threads = new LaneThreads({
    onReplaced: () => undefined,
    control,
    threadCount: 1,
    largeThreadCount: 2,
    directIo: 'off',
    laneMaxCount: 4,
    socketMaxCount: { readers: 4, loads: 4 },
    openFileMaxCount: 4,
    bandwidth: new BandwidthBuckets().memory,
    demands: new DemandCount().memory,
    logger: silentLogger,
  });
  t.teardown(async () => {
    await threads.close();
    server.close();
  });
  const endpoint = { address: '127.0.0.1', port: (server.address() as AddressInfo).port };
  const order = {
    request: { endpoint, head: 'GET' },
    watch: patientWatch(DEADLINE_MS),
    target: { path: '/dev/null', offset: 0, length, ownsPages: false, isDirect: false },
    start: 0,
    // This sum is computed in JavaScript, and more slowly than the server sends.
    sum: 'crc64nvme',
  } as const;
  const keepBusy = async (): Promise<void> => {
    for (let count = 0; count < 200 && samplers.size < 2; count++)
      t.is((await threads.run(order, new AbortController().signal)).kind, 'moved');
  };
  await Promise.all(Array.from({ length: 4 }, keepBusy));
  t.is(samplers.size, 2);
});
