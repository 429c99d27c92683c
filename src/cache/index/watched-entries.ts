/** Tells whether any of some segments has gone, without a look at each. It takes one bit an entry. */
import type { EntryId } from './segment-memory.ts';

export class WatchedEntries {
  lossCount = 0;
  #bits = new Uint8Array(0);

  add(id: EntryId): void {
    if (id >> 3 >= this.#bits.length) {
      const bits = new Uint8Array(1 + (id >> 2));
      bits.set(this.#bits);
      this.#bits = bits;
    }
    this.#bits[id >> 3] = (this.#bits[id >> 3] ?? 0) | (1 << (id & 7));
  }

  /** Any segment has gone. */
  leave(id: EntryId): void {
    const [byte, bit] = [this.#bits[id >> 3] ?? 0, 1 << (id & 7)];
    if ((byte & bit) === 0) return;
    this.#bits[id >> 3] = byte ^ bit;
    this.lossCount += 1;
  }
}
