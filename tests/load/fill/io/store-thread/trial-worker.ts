/** A store thread that does what a test orders. */
import { once } from 'node:events';
import { parentPort, threadId, workerData, type MessagePort } from 'node:worker_threads';
import { RingloadError } from '../../../../../src/base/errors.ts';
import {
  PortCalls,
  type CallName,
} from '../../../../../src/load/fill/io/store-thread/thread-calls.ts';

export const THREAD_ID: CallName<undefined, number> = 'thread-id';
export const CRASH: CallName<undefined> = 'crash';
/** Ends when it is aborted, and then only after `GO_ON`. */
export const WAIT: CallName<undefined, void, 'begun' | 'aborted'> = 'wait';
export const GO_ON: CallName<undefined> = 'go-on';
/** Calls `HOLD` in the main thread, and never replies. */
export const TAKE: CallName<undefined> = 'take';
export const HOLD: CallName<undefined, void, true, true> = 'hold';

// The test imports the names of the calls, in a thread of its own.
if (workerData === 'trial') {
  const main = new PortCalls(parentPort as MessagePort);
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
