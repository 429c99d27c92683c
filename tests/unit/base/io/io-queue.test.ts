import { once } from 'node:events';
import { setImmediate as turn } from 'node:timers/promises';
import { Worker } from 'node:worker_threads';
import test from 'ava';
import { HUNG } from '../../../../src/base/errors.ts';
import { diskQueueOf, openDiskQueues } from '../../../../src/base/io/disk-queues.ts';
import {
  CALL_MAX_MS,
  IoQueue,
  queueMemory,
  SILENCE_MAX_MS,
  TICK_MS,
  type CallKind,
  type CallOptions,
} from '../../../../src/base/io/io-queue.ts';
import { IoSlots } from '../../../../src/base/io/io-slots.ts';
import { poolShares } from '../../../../src/base/io/thread-pool.ts';
import { PageBuffers } from '../../../../src/transfer/io/lanes/page-buffers.ts';
import { SendBuffers } from '../../../../src/read/server/io/threads/sending/send-buffers.ts';

const quick = (): Promise<string> => Promise.resolve('done');

/** A call that runs until it is told to end. */
function hang(queue: IoQueue, kind: CallKind, options?: CallOptions<string>) {
  let finish: ((result: string) => void) | undefined;
  const outcome = queue
    .run(kind, () => new Promise<string>((resolve) => (finish = resolve)), options)
    .catch((thrown: unknown) => (thrown as NodeJS.ErrnoException).code);
  const end = (): Promise<void> => turn(finish?.('late'));
  return { outcome, end, hasStarted: () => finish !== undefined };
}

/** @param meanwhile calls of this kind end all the time */
async function pass(queue: IoQueue, ms: number, meanwhile?: CallKind): Promise<void> {
  for (let left = ms; left > 0; left -= TICK_MS) {
    if (meanwhile) await queue.run(meanwhile, quick);
    queue.tick();
  }
}

function threadWith(body: string, workerData?: unknown): Worker {
  const url = (name: string): string =>
    JSON.stringify(new URL(`../../../../src/base/io/${name}.js`, import.meta.url));
  return new Worker(
    `const { workerData, parentPort } = require('node:worker_threads');
    Promise.all([import(${url('io-queue')}), import(${url('disk-queues')})])
      .then(async ([{ IoQueue }, { diskQueueOf }]) => { ${body} });`,
    { eval: true, workerData },
  );
}

test('queue: a hung disk fails the calls of all threads, until the last abandoned one is back', async (t) => {
  const memory = queueMemory('/disk', 2);
  const [here, there] = [new IoQueue(memory), new IoQueue(memory)];
  const discarded: string[] = [];
  const first = hang(here, 'read', { discard: (late) => Promise.resolve(discarded.push(late)) });
  const [second, waiting, close] = [
    hang(there, 'write'),
    hang(there, 'write'),
    hang(there, 'close'),
  ];
  await pass(here, SILENCE_MAX_MS);
  there.tick();
  for (const call of [first, second, waiting, close]) t.is(await call.outcome, HUNG);
  await first.end();
  await t.throwsAsync(here.run('write', quick), { code: HUNG, message: /\/disk/ });
  await second.end();
  t.is(await there.run('write', quick), 'done');
  t.deepEqual([waiting.hasStarted(), close.hasStarted(), discarded], [false, true, ['late']]);
});

for (const [kind, meanwhile, ms, isHung] of [
  ['sync', 'write', 2 * CALL_MAX_MS, false],
  ['read', 'read', CALL_MAX_MS - TICK_MS, false],
  ['read', 'read', CALL_MAX_MS, true],
  ['write', 'read', SILENCE_MAX_MS, true],
] as const) {
  test(`queue: a ${kind} of ${ms} ms beside quick ${meanwhile}s ${isHung ? 'hangs' : 'is only slow'}`, async (t) => {
    const queue = new IoQueue(queueMemory('/disk', 2));
    hang(queue, kind);
    await pass(queue, ms, meanwhile);
    t.is(queue.isHung, isHung);
  });
}

test('queue: on a disk without counters, only the limit of a single call applies', async (t) => {
  const queue = new IoQueue(queueMemory('/overlay', 2));
  queue.identify(42, 0x794c7630);
  hang(queue, 'write');
  await pass(queue, CALL_MAX_MS - TICK_MS);
  t.false(queue.isHung);
  queue.tick();
  t.true(queue.isHung);
});

test('queue: the buffer of an abandoned call is used again only after its end', async (t) => {
  for (const pool of [new PageBuffers(), new SendBuffers()]) {
    const queue = new IoQueue(queueMemory('/disk', 1));
    const buffer = pool.take(100);
    const call = hang(queue, 'read', { buffers: [buffer.subarray(10, 20)] });
    await pass(queue, SILENCE_MAX_MS);
    pool.giveBack(buffer);
    t.false(pool.take(100) === buffer);
    await call.end();
    t.true(pool.take(100) === buffer);
  }
});

test('queue: a store serves beside a file that hangs, and never abandons a rename', async (t) => {
  const queue = new IoQueue(queueMemory('file:///a', 6, IoSlots.memoryFor(24)), 60_000);
  const [read, rename] = [hang(queue, 'read'), hang(queue, 'name')];
  await pass(queue, 61_000, 'read');
  await rename.end();
  t.deepEqual([queue.isHung, await read.outcome, await rename.outcome], [true, HUNG, 'late']);
});

test('queue: a dozen stores that hang leave a slot for another', async (t) => {
  const common = IoSlots.memoryFor(24);
  for (let store = 0; store < 12; store++) {
    const queue = new IoQueue(queueMemory(`file:///${store}`, 6, common));
    const calls = Array.from({ length: 30 }, () => hang(queue, 'read'));
    await pass(queue, SILENCE_MAX_MS);
    t.is(await calls.at(-1)?.outcome, HUNG);
  }
  t.is(await new IoQueue(queueMemory('file:///sound', 6, common)).run('read', quick), 'done');
});

test('queue: threads keep to one bound, and a busy one starves no other', async (t) => {
  const memory = queueMemory('/disk', 2);
  /** Running calls, calls beyond the bound, and threads that have had their turns. */
  const counts = new Int32Array(new SharedArrayBuffer(12));
  const body = `const { memory, counts } = workerData, queue = new IoQueue(memory);
    const work = async () => {
      if (Atomics.add(counts, 0, 1) >= 2) Atomics.add(counts, 1, 1);
      await require('node:fs/promises').stat('/');
      Atomics.sub(counts, 0, 1);
    };
    for (let round = 0; Atomics.load(counts, 2) < 3; round++) {
      await Promise.all([queue.run('read', work), queue.run('read', work)]);
      if (round === 200) Atomics.add(counts, 2, 1);
    }`;
  await Promise.all([1, 2, 3].map(() => once(threadWith(body, { memory, counts }), 'exit')));
  t.deepEqual([...counts], [0, 0, 3]);
});

test('queue: a thread inherits the queues of the disks, and its death frees its slots', async (t) => {
  openDiskQueues(['/one', '/two']);
  const worker = threadWith(`const queue = diskQueueOf('/one/region');
    queue.run('read', () => new Promise(() => {})).catch(() => parentPort.postMessage(0));
    setInterval(() => queue.tick(), 1);`);
  await once(worker, 'message');
  t.deepEqual([diskQueueOf('/one').isHung, diskQueueOf('/two').isHung], [true, false]);
  await worker.terminate();
  t.like(diskQueueOf('/one'), { isHung: false, isIdle: true });
});

test('thread pool: eight disks get 32 threads each, and eight threads are in no share', (t) => {
  const host = { coreCount: 100, diskCount: 8 };
  t.deepEqual(poolShares(392, host), { disks: 256, stores: 128 });
  for (const size of [16, 48, 64, 1024]) {
    const { disks, stores } = poolShares(size, host);
    t.true(disks > 0 && stores > 0 && disks + stores <= size - 8);
  }
});
