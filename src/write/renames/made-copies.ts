/**
 * The copies that the store has confirmed to the attempts of one rename of a directory.
 *
 * The store does not tell a copy that somebody has deleted from one that is yet to be made. So the log gets each
 * copy before another one takes its turn, and only those that were under way at a crash are in doubt.
 */
import type { UfsObject } from '../../stores/under-store.ts';
import { hashesIn, hashOfPath } from './listed-tree.ts';

export class MadeCopies {
  readonly #hashes: Set<string>;
  readonly #record: (hashes: string) => Promise<void>;
  #unrecorded = '';
  #recording = Promise.resolve();

  /** @param recorded by earlier attempts @param record resolves when the log has these */
  constructor(recorded: string, record: (hashes: string) => Promise<void>) {
    this.#hashes = hashesIn(recorded);
    this.#record = record;
  }

  has(path: string): boolean {
    return this.#hashes.has(hashOfPath(path));
  }

  /** Resolves when the log has it. Copies that end together share an entry. */
  add(path: string): Promise<void> {
    const hash = hashOfPath(path);
    if (!this.#hashes.has(hash)) this.#unrecorded += hash;
    this.#hashes.add(hash);
    return (this.#recording = this.#recording.then(async () => {
      const hashes = this.#unrecorded;
      this.#unrecorded = '';
      if (hashes !== '') await this.#record(hashes);
    }));
  }

  /** This attempt takes its copies back. */
  clear(): void {
    this.#hashes.clear();
  }

  /** @param list the files below the new name */
  async missingCount(list: () => Promise<readonly UfsObject[]>): Promise<number> {
    const missing = new Set(this.#hashes);
    if (missing.size > 0) for (const { path } of await list()) missing.delete(hashOfPath(path));
    return missing.size;
  }
}
