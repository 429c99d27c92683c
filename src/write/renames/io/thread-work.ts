/** Runs the copies and comparisons of renames in the pool of store threads. */
import type { Clock } from '../../../base/clock.ts';
import type { CallName, ThreadCalls } from '../../../transfer/io/store-thread/thread-calls.ts';
import { checkChange, checkedSignal } from '../../../stores/change-checks.ts';
import type { UfsObject, UnderStores } from '../../../stores/under-store.ts';
import { spreadOf } from '../../objects/io/thread-writes.ts';
import { byteWorkIn, type ByteWork, type ObjectCopyOrder } from '../byte-work.ts';

/** The number names the copy for {@link CHECK}. */
const COPY: CallName<readonly [ObjectCopyOrder, number], string> = 'rename-copy';
const CHECK: CallName<number> = 'rename-check';
const ARE_SAME: CallName<readonly [UfsObject, UfsObject], boolean> = 'rename-compare';

/** Runs in the main thread, and hands each copy and comparison to a store thread. */
export function byteWorkOver(threads: ThreadCalls): ByteWork {
  const signals = new Map<number, AbortSignal>();
  let lastNumber = 0;
  threads.handle(CHECK, (number) => checkChange(signals.get(number) ?? AbortSignal.abort()));
  return {
    copy: (order, signal) => {
      const number = ++lastNumber;
      signals.set(number, signal);
      const { result } = threads.call(COPY, [order, number], {
        signal,
        spread: spreadOf(order.path),
      });
      return result.finally(() => signals.delete(number));
    },
    areSame: (pair, signal) => threads.call(ARE_SAME, pair, { signal, spread: {} }).result,
  };
}

/** Runs in a store thread, and carries out the copies and comparisons. */
export function handleByteWork(
  main: ThreadCalls,
  stores: () => Promise<UnderStores>,
  clock: Clock,
): void {
  main.handle(COPY, async ([order, number], { signal }) => {
    const checked = checkedSignal(() => main.call(CHECK, number).result, signal);
    return byteWorkIn(await stores(), clock).copy(order, checked);
  });
  main.handle(ARE_SAME, async (pair, { signal }) =>
    byteWorkIn(await stores(), clock).areSame(pair, signal),
  );
}
