/** What was dropped or freed while a directory was out of service, and must not come back with it. */
import { shortHash, type KeyHash } from '../../index/key-hash.ts';

/** With more than these, everything counts as freed. */
const HASH_MAX_COUNT = 1_000_000;
const RULE_MAX_COUNT = 1000;

export class MissedDrops {
  /** By short hash. True: the segment goes even if it is leased. */
  readonly #hashes = new Map<number, boolean>();
  readonly #rules = new Set<(path: string) => boolean>();

  add(hash: KeyHash, how: 'dropped' | 'freed'): void {
    if (this.#hashes.size < HASH_MAX_COUNT)
      this.#hashes.set(shortHash(hash), how === 'dropped' || this.isDropped(hash));
  }

  addRule(isFreed: (path: string) => boolean): void {
    if (this.#rules.size < RULE_MAX_COUNT) this.#rules.add(isFreed);
  }

  isDropped(hash: KeyHash): boolean {
    return this.#hashes.get(shortHash(hash)) === true;
  }

  /** Such a segment goes unless it is leased. */
  isFreed(hash: KeyHash, path: string): boolean {
    if (this.#hashes.size === HASH_MAX_COUNT || this.#rules.size === RULE_MAX_COUNT) return true;
    return this.#hashes.has(shortHash(hash)) || [...this.#rules].some((isFreed) => isFreed(path));
  }

  clear(): void {
    this.#hashes.clear();
    this.#rules.clear();
  }
}
