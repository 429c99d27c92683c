/**
 * Hashes of segments that were evicted on trial a short while ago. If such a segment is loaded
 * again, readers want it, and it is admitted without a trial. The list is bounded, and the oldest
 * hash is forgotten first. If two segments have the same shortened hash, one of them skips its
 * trial; nothing else happens.
 */
import { BoundedMap } from '../../base/bounded-map.ts';
import { shortHash, type KeyHash } from './key-hash.ts';

const ENTRY_MAX_COUNT = 100_000;

export class EvictedTrials {
  readonly #names = new BoundedMap<number, true>(ENTRY_MAX_COUNT);

  add(hash: KeyHash): void {
    this.#names.set(shortHash(hash), true);
  }

  /** Removes the hash. True when it was on the list. */
  take(hash: KeyHash): boolean {
    return this.#names.delete(shortHash(hash));
  }
}
