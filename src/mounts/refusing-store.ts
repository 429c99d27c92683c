/** An under store that cannot be used: each call fails with the reason. */
import type { UnderStore } from '../ufs/under-store.ts';

export function refusingStore(reason: () => Error): UnderStore {
  const refuse = (): Promise<never> => Promise.reject(reason());
  return {
    list: refuse,
    stat: refuse,
    checksum: refuse,
    readRange: () => ({ [Symbol.asyncIterator]: () => ({ next: refuse }) }),
    close: () => Promise.resolve(),
  };
}
