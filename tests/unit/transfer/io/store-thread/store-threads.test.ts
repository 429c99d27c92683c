import test, { type ExecutionContext } from 'ava';
import { RingloadError } from '../../../../../src/base/errors.ts';
import { silentLogger } from '../../../../../src/base/logger.ts';
import { StoreThreads } from '../../../../../src/transfer/io/store-thread/store-threads.ts';
import type { Spread } from '../../../../../src/transfer/io/store-thread/thread-calls.ts';
import { listenerWarningsOf } from '../../../../support/listener-warnings.ts';
import { waitFor } from '../../../../support/wait-for.ts';
import { CRASH, GO_ON, HOLD, TAKE, THREAD_ID, WAIT } from './trial-worker.ts';

function threadFor(t: ExecutionContext, idleMs?: number) {
  const seen = { startCount: 0, errors: [] as unknown[] };
  const thread = new StoreThreads({
    program: new URL('trial-worker.js', import.meta.url),
    maxCount: 3,
    idleMs,
    workerData: () => {
      seen.startCount++;
      return 'trial';
    },
    logger: { ...silentLogger, error: (_, fields) => seen.errors.push(fields?.['reason']) },
  });
  t.teardown(() => thread.close());
  return { thread, seen };
}

test('store thread: only a call starts it, and none does after it was closed', async (t) => {
  const { thread, seen } = threadFor(t);
  thread.notify(CRASH, undefined);
  t.is(seen.startCount, 0);
  await thread.call(THREAD_ID, undefined).result;
  await thread.close();
  await t.throwsAsync(thread.call(THREAD_ID, undefined).result, { code: 'cancelled' });
  t.deepEqual(seen, { startCount: 1, errors: [] });
});

test('store thread: a cancelled call ends only when its handler has, with the reason', async (t) => {
  const { thread } = threadFor(t);
  const controller = new AbortController();
  const events: string[] = [];
  const call = thread.call(WAIT, undefined, {
    signal: controller.signal,
    onEvent: (event) => events.push(event),
  });
  const failure = t.throwsAsync(call.result.finally(() => events.push('ended')));
  await waitFor(() => events.length > 0, { what: 'the handler' });
  controller.abort(new RingloadError('deadline_exceeded', 'too late'));
  await waitFor(() => events.length > 1, { what: 'the abort' });
  t.deepEqual(events, ['begun', 'aborted']);
  thread.notify(GO_ON, undefined);
  t.like(await failure, { code: 'deadline_exceeded', details: { receivedBytes: 7 } });
});

test.serial('store thread: many calls may share a signal', async (t) => {
  const { thread } = threadFor(t);
  const { signal } = new AbortController();
  const call = () => thread.call(THREAD_ID, undefined, { signal }).result;
  t.deepEqual(await listenerWarningsOf(() => Promise.all(Array.from({ length: 45 }, call))), []);
});

test('store thread: a crash fails its calls, releases what it held, and it comes back', async (t) => {
  const { thread, seen } = threadFor(t);
  const released = new Promise((resolve) => {
    thread.handle(HOLD, async (_, { emit, reply, signal }) => {
      emit(true);
      resolve([await reply, signal.aborted]);
    });
  });
  const first = await thread.call(THREAD_ID, undefined).result;
  await thread.call(TAKE, undefined).result;
  const { result } = await thread.open(WAIT, undefined);
  thread.notify(CRASH, undefined);
  t.like(await t.throwsAsync(result), { code: 'ufs_unavailable', retryable: true });
  t.deepEqual(await released, [undefined, true]);
  t.not(await thread.call(THREAD_ID, undefined).result, first);
  t.deepEqual(seen, { startCount: 2, errors: ['a planted crash'] });
});

test('store threads: calls spread, and a series keeps its thread while an idle one ends', async (t) => {
  const { thread, seen } = threadFor(t, 20);
  const idOf = (spread?: Spread) => thread.call(THREAD_ID, undefined, { spread }).result;
  const series = { isLong: true, key: 'file', keepMs: 600_000 };
  // A handler of the main thread sees the end of the thread that has called it.
  let hasEnded = false;
  thread.handle(HOLD, async (_, { emit, reply }) => {
    emit(true);
    await reply;
    hasEnded = true;
  });
  const ids = await Promise.all([
    idOf(),
    idOf(series),
    thread.call(TAKE, undefined, { spread: { isLong: true } }).result,
    idOf(),
    idOf(series),
  ]);
  t.not(ids[0], ids[1]);
  t.is(seen.startCount, 3);
  t.deepEqual(ids.slice(3), ids.slice(0, 2));

  await waitFor(() => hasEnded, { what: 'the end of the idle thread' });
  t.deepEqual([await idOf(), await idOf(series)], [ids[0], ids[1]]);
  t.deepEqual(seen.errors, []);
});
