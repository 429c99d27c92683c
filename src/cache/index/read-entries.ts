/** The index entries that were read since they were last taken: one byte for each segment. */
import type { EntryId } from './segment-memory.ts';

export class ReadEntries {
  #flags = new Uint8Array(0);
  #nextId = 0;

  add(id: EntryId): void {
    if (id >= this.#flags.length) {
      const grown = new Uint8Array(2 * id);
      grown.set(this.#flags);
      this.#flags = grown;
    }
    this.#flags[id] = 1;
  }

  /** Goes on behind the last entry that was taken, so entries that are read all the time hide no others. */
  take(maxCount: number): EntryId[] {
    const ids: EntryId[] = [];
    while (ids.length < maxCount) {
      const ahead = this.#flags.indexOf(1, this.#nextId);
      const id = ahead < 0 ? this.#flags.indexOf(1) : ahead;
      if (id < 0) break;
      ids.push(id);
      this.#flags[id] = 0;
      this.#nextId = id + 1;
    }
    return ids;
  }
}
