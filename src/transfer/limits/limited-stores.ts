/**
 * Under stores whose ranges count against the bandwidth limit when readers read them past the
 * cache.
 */
import type { UnderStore, UnderStores } from '../../stores/under-store.ts';
import { overriding, wrapStores } from '../../stores/wrap-stores.ts';
import type { Bandwidth } from './bandwidth.ts';

export function limitStores(
  stores: UnderStores,
  bandwidth: Pick<Bandwidth, 'limitsUfs' | 'admit'>,
): UnderStores {
  if (!bandwidth.limitsUfs) return stores;
  return wrapStores(stores, (store) => limitStore(store, bandwidth));
}

function limitStore(
  store: UnderStore,
  bandwidth: Pick<Bandwidth, 'limitsUfs' | 'admit'>,
): UnderStore {
  return overriding(store, () => ({
    // Its bytes would not be counted.
    moveRange: undefined,
    directReads: undefined,
    async *readRange(request, signal) {
      const { length } = request;
      const fill = { lengthBytes: length, isFromUfs: true, isPrefetch: false };
      const admission = await bandwidth.admit(fill, signal);
      try {
        for await (const chunk of store.readRange(request, signal)) {
          await admission?.pass(chunk.length, signal);
          yield chunk;
        }
      } finally {
        admission?.done();
      }
    },
  }));
}
