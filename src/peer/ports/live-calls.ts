/** The calls of `live-files.ts` to the main thread, and both their ends. */
import { type Clock, withTimeout } from '../../base/clock.ts';
import type { ShortTimers } from '../../base/short-timers.ts';
import { unlessAborted } from '../../base/stop-signal.ts';
import type { SharedRecords } from '../../cache/index/shared-records.ts';
import type { CallName, ThreadCalls } from '../../transfer/io/store-thread/thread-calls.ts';
import type { UnderStores } from '../../stores/under-store.ts';

const LEND_HEADS: CallName<string, object | undefined> = 'lend-heads';
const UNSHARE: CallName<string> = 'unshare';

export interface LiveCalls {
  /** Undefined if the store of the file cannot lend them at once. */
  readonly lendHeads: (path: string) => Promise<object | undefined>;
  /** Drops a shared record, before later calls are handled. */
  readonly unshare: (path: string) => void;
}

interface MainParts {
  readonly stores: UnderStores;
  readonly shared: Pick<SharedRecords, 'forget'>;
  readonly clock: Clock;
  readonly timers: ShortTimers;
}

/** For the main thread. */
export function handleLiveCalls(
  thread: ThreadCalls,
  { stores, shared, clock, timers }: MainParts,
): void {
  thread.handle(LEND_HEADS, (path) =>
    withTimeout(clock, timers.findMs, (signal) =>
      unlessAborted(Promise.resolve(stores.storeOf(path).lendHeads?.(path)), signal),
    ).catch(() => undefined),
  );
  thread.on(UNSHARE, (path) => shared.forget(path));
}

/** For a serving thread. */
export function liveCalls(main: ThreadCalls): LiveCalls {
  return {
    lendHeads: (path) => main.call(LEND_HEADS, path).result,
    unshare: (path) => main.notify(UNSHARE, path, true),
  };
}
