/** A store thread that does what a test orders. */
import { once } from 'node:events';
import { parentPort, threadId, workerData, type MessagePort } from 'node:worker_threads';
import { RingloadError } from '../../../../../src/base/errors.ts';
import {
  PortCalls,
  type CallName,
} from '../../../../../src/transfer/io/store-thread/thread-calls.ts';
import { acceptPorts } from '../../../../../src/transfer/io/store-thread/store-ports.ts';
import { handleRanges } from '../../../../../src/transfer/io/store-thread/thread-ranges.ts';
import type { RangeRequest } from '../../../../../src/stores/range-reads.ts';
import type { UnderStore, UnderStores } from '../../../../../src/stores/under-store.ts';

export const THREAD_ID: CallName<undefined, number> = 'thread-id';
export const CRASH: CallName<undefined> = 'crash';
/** Ends when it is aborted, and then only after `GO_ON`. */
export const WAIT: CallName<undefined, void, 'begun' | 'aborted'> = 'wait';
export const GO_ON: CallName<undefined> = 'go-on';
/** Calls `HOLD` in the main thread, and never replies. */
export const TAKE: CallName<undefined> = 'take';
export const HOLD: CallName<undefined, void, true, true> = 'hold';
/** 1: a read has stalled. -1: it has ended. */
export const STALLED: CallName<number> = 'stalled';

/** What the store does after the first chunk of a range, or before it. Each word of a body is the id of the thread. */
export type TrialPath = 'sound' | 'breaks' | 'stalls' | 'needs a spool';

function trialStores(main: PortCalls): UnderStores {
  async function* readRange(range: RangeRequest, signal: AbortSignal): AsyncGenerator<Uint8Array> {
    const path = range.path as TrialPath;
    if (path === 'needs a spool' && range.refusesSpool === true)
      throw new RingloadError('ufs_bad_response', 'no ranges', { details: { needsSpool: true } });
    const body = Buffer.alloc(range.length, new Uint8Array(Uint32Array.of(threadId).buffer));
    yield body.subarray(0, 4096);
    if (path === 'breaks') throw new RingloadError('ufs_unavailable', 'broken');
    if (path === 'stalls') {
      main.notify(STALLED, 1);
      await once(signal, 'abort');
      main.notify(STALLED, -1);
      signal.throwIfAborted();
    }
    if (body.length > 4096) yield body.subarray(4096);
  }
  return { mounts: [], storeOf: () => ({ readRange }) as unknown as UnderStore };
}

// The test imports the names of the calls, in a thread of its own.
if (workerData === 'trial') {
  const main = new PortCalls(parentPort as MessagePort);
  acceptPorts(main);
  handleRanges(
    main,
    () => Promise.resolve(trialStores(main)),
    () => undefined,
  );
  main.handle(THREAD_ID, () => threadId);
  main.on(CRASH, () => {
    throw new Error('a planted crash');
  });
  main.handle(WAIT, async (_, { signal, emit }) => {
    emit('begun');
    await once(signal, 'abort');
    emit('aborted');
    await new Promise((resolve) => {
      main.on(GO_ON, resolve);
    });
    const { code, message } = signal.reason as RingloadError;
    throw new RingloadError(code, message, { details: { receivedBytes: 7 } });
  });
  main.handle(TAKE, async () => {
    await main.open(HOLD, undefined);
  });
}
