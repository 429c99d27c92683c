/** Reads past the caches between a reader, a main thread that counts its messages, and real store threads. */
import { buffer } from 'node:stream/consumers';
import { MessageChannel } from 'node:worker_threads';
import test, { type ExecutionContext } from 'ava';
import { silentLogger } from '../../../../../src/base/logger.ts';
import { KIB, MIB } from '../../../../../src/base/units.ts';
import {
  connectPorts,
  StorePorts,
} from '../../../../../src/transfer/io/store-thread/store-ports.ts';
import { StoreThreads } from '../../../../../src/transfer/io/store-thread/store-threads.ts';
import { PortCalls } from '../../../../../src/transfer/io/store-thread/thread-calls.ts';
import { RingloadError } from '../../../../../src/base/errors.ts';
import { ManualClock } from '../../../../support/memory/manual-clock.ts';
import { waitFor } from '../../../../support/wait-for.ts';
import { CRASH, HOLD, STALLED, TAKE, THREAD_ID, WAIT, type TrialPath } from './trial-worker.ts';

function stage(t: ExecutionContext, idleMs?: number) {
  const seen = { messageCount: 0, stalledCount: 0 };
  const threads = new StoreThreads({
    program: new URL('trial-worker.js', import.meta.url),
    ...{ maxCount: 2, idleMs, workerData: () => 'trial', logger: silentLogger },
  });
  threads.on(STALLED, (step) => (seen.stalledCount += step));
  const { port1, port2 } = new MessageChannel();
  const reader = new PortCalls(port1);
  port1.on('message', () => seen.messageCount++);
  connectPorts(reader, threads);
  const clock = new ManualClock();
  const ports = new StorePorts(new PortCalls(port2), clock);
  t.teardown(async () => {
    ports.renew();
    threads.notify(CRASH, undefined);
    await threads.close();
    port1.close();
  });
  const open = (path: TrialPath, length: number, signal = new AbortController().signal) =>
    ports.openRange({ path, version: 'v', sizeBytes: length, offset: 0, length }, signal);
  /** @returns the id of the thread that has read the bytes */
  const read = async (length = 4 * KIB, path: TrialPath = 'sound'): Promise<number> => {
    const bytes = await buffer((await open(path, length)).chunks());
    t.true(bytes.equals(Buffer.alloc(length, bytes.subarray(0, 4))));
    return bytes.readUInt32LE();
  };
  const stalled = (count: number) =>
    waitFor(() => seen.stalledCount === count, { what: `${count} stalled reads` });
  /** @returns the id of the second thread */
  const grow = (): Promise<number> =>
    threads.call(THREAD_ID, undefined, { spread: { isLong: true } }).result;
  const keepFirstBusy = (): Promise<unknown> =>
    Promise.all([threads.open(WAIT, undefined), threads.open(WAIT, undefined)]);
  return { seen, threads, reader, clock, open, read, stalled, grow, keepFirstBusy };
}

test('store ports: one message to the main thread serves many reads of any size', async (t) => {
  const { seen, read } = stage(t);
  for (let round = 0; round < 20; round++)
    await Promise.all(Array.from({ length: 16 }, () => read()));
  for (const length of [256 * KIB, 256 * KIB + 4, 5 * MIB]) await read(length);
  t.true(seen.messageCount <= 2, `${seen.messageCount} messages`);
});

test('store ports: a small body that breaks gives its bytes, and then the error', async (t) => {
  const chunks = (await stage(t).open('breaks', 8 * KIB)).chunks()[Symbol.asyncIterator]();
  t.like((await chunks.next()).value, { length: 4 * KIB });
  await t.throwsAsync(chunks.next(), { code: 'ufs_unavailable', message: 'broken' });
});

test('store ports: a read ends at the store when it is cancelled, or its thread is gone', async (t) => {
  const { reader, open, stalled } = stage(t);
  const controller = new AbortController();
  const cancelled = t.throwsAsync(open('stalls', 8 * KIB, controller.signal));
  const large = await open('stalls', MIB);
  const last = t.throwsAsync(open('stalls', 8 * KIB));
  const chunks = large.chunks()[Symbol.asyncIterator]();
  await chunks.next();
  await stalled(3);
  controller.abort();
  t.like(await cancelled, { code: 'cancelled' });
  await stalled(2);
  large.close();
  await stalled(1);
  reader.endAll(new RingloadError('cancelled', 'the serving thread has ended'));
  await stalled(0);
  await last;
});

test('store ports: the reads of a thread that fails may be repeated, and succeed then', async (t) => {
  const { threads, open, read, stalled } = stage(t);
  const first = await read();
  const failures = [
    t.throwsAsync(open('stalls', 8 * KIB)),
    t.throwsAsync(buffer((await open('stalls', MIB)).chunks())),
  ];
  await stalled(2);
  threads.notify(CRASH, undefined);
  for (const failure of failures)
    t.like(await failure, { code: 'ufs_unavailable', retryable: true });
  t.not(await waitFor(() => read(), { what: 'a read in another thread' }), first);
});

test('store ports: large reads spread over the threads, and only the first one spools', async (t) => {
  const { read, grow } = stage(t);
  const first = await read();
  const second = await grow();
  t.deepEqual(await Promise.all([read(MIB), read(MIB)]), [first, second]);
  const spooled = await Promise.all([read(MIB, 'needs a spool'), read(MIB, 'needs a spool')]);
  t.deepEqual(spooled, [first, first]);
});

test('store ports: small reads move to a thread that has joined the pool', async (t) => {
  const { seen, read, grow, keepFirstBusy } = stage(t);
  const first = await read();
  const second = await grow();
  await keepFirstBusy();
  const ids = new Set<number>();
  for (let round = 0; round < 70; round++)
    for (const id of await Promise.all(Array.from({ length: 15 }, () => read()))) ids.add(id);
  t.deepEqual([...ids], [first, second]);
  t.true(seen.messageCount <= 3, `${seen.messageCount} messages`);
});

test('store ports: an unused port is closed, and its thread then ends', async (t) => {
  const { threads, clock, read, keepFirstBusy } = stage(t, 20);
  let hasEnded = false;
  // A handler of the main thread sees the end of the thread that has called it.
  threads.handle(HOLD, async (_, { emit, reply }) => {
    emit(true);
    await reply;
    hasEnded = true;
  });
  await keepFirstBusy();
  const spread = { isLong: true, key: 'second' };
  await threads.call(TAKE, undefined, { spread: { ...spread, keepMs: 600_000 } }).result;
  const second = await read();
  t.is(await threads.call(THREAD_ID, undefined, { spread }).result, second);
  t.is(await read(), second);
  t.false(hasEnded);
  clock.advance(1000);
  await waitFor(() => hasEnded, { what: 'the end of the second thread' });
  t.not(await read(), second);
});
