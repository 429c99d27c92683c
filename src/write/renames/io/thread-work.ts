/** Runs the copies and comparisons of renames in the pool of store threads. */
import type { Clock } from '../../../base/clock.ts';
import type { CallName, ThreadCalls } from '../../../load/fill/io/store-thread/thread-calls.ts';
import type { UfsObject, UnderStores } from '../../../stores/under-store.ts';
import { spreadOf } from '../../objects/io/thread-writes.ts';
import { byteWorkIn, type ByteWork, type ObjectCopyOrder } from '../byte-work.ts';

const COPY: CallName<ObjectCopyOrder, string> = 'rename-copy';
const ARE_SAME: CallName<readonly [UfsObject, UfsObject], boolean> = 'rename-compare';

/** Runs in the main thread, and hands each copy and comparison to a store thread. */
export function byteWorkOver(threads: ThreadCalls): ByteWork {
  return {
    copy: (order, signal) =>
      threads.call(COPY, order, { signal, spread: spreadOf(order.path) }).result,
    areSame: (pair, signal) => threads.call(ARE_SAME, pair, { signal, spread: {} }).result,
  };
}

/** Runs in a store thread, and carries out the copies and comparisons. */
export function handleByteWork(
  main: ThreadCalls,
  stores: () => Promise<UnderStores>,
  clock: Clock,
): void {
  main.handle(COPY, async (order, { signal }) =>
    byteWorkIn(await stores(), clock).copy(order, signal),
  );
  main.handle(ARE_SAME, async (pair, { signal }) =>
    byteWorkIn(await stores(), clock).areSame(pair, signal),
  );
}
