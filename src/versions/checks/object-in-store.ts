/** What the check of a doubted record asks the store. */
import { type Clock, withTimeout } from '../../base/clock.ts';
import { toRingloadError } from '../../base/errors.ts';
import type { UnderStores, UfsObject } from '../../stores/under-store.ts';

const STAT_TIMEOUT_MS = 20_000;

/** Undefined if the store has no such object. */
export async function objectIn(
  stores: UnderStores,
  path: string,
  clock: Clock,
): Promise<UfsObject | undefined> {
  try {
    const stat = (signal: AbortSignal) => stores.storeOf(path).stat(path, signal);
    return await withTimeout(clock, STAT_TIMEOUT_MS, stat);
  } catch (thrown) {
    if (toRingloadError(thrown).code === 'ufs_not_found') return undefined;
    throw thrown;
  }
}
