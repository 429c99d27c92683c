/** Asks the stores for the present versions of files. */
import { type Clock, withTimeout } from '../base/clock.ts';
import { type RingloadError, toRingloadError } from '../base/errors.ts';
import type { UnderStores, UnderStore } from './under-store.ts';

const STAT_TIMEOUT_MS = 5000;

/** A store that has failed is left alone for a while, so that a round does not wait for each file. */
export function versionsAt(
  stores: UnderStores,
  clock: Clock,
): (path: string) => Promise<string | undefined> {
  const failures = new WeakMap<UnderStore, { error: RingloadError; untilMs: number }>();
  return async (path) => {
    const store = stores.storeOf(path);
    const failure = failures.get(store);
    if (failure && clock.nowMs() < failure.untilMs) throw failure.error;
    try {
      return (await withTimeout(clock, STAT_TIMEOUT_MS, (signal) => store.stat(path, signal)))
        .version;
    } catch (thrown) {
      const error = toRingloadError(thrown);
      if (error.code === 'ufs_not_found') return undefined;
      if (error.retryable) failures.set(store, { error, untilMs: clock.nowMs() + STAT_TIMEOUT_MS });
      throw error;
    }
  };
}
