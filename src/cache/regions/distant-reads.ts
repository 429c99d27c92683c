/** Lets reads in one cache count in others. A segment is named by the hash of its key, which all peers share. */
import { ReadEntries } from '../index/read-entries.ts';
import { NO_ENTRY } from '../index/segment-index.ts';
import type { SegmentTable } from '../index/segment-table.ts';
import type { ReadPolicy } from './read-policy.ts';

const RADIX = 36;

export class DistantReads {
  readonly #table: SegmentTable;
  readonly #policy: Pick<ReadPolicy, 'setTime'>;

  constructor(table: SegmentTable, policy: Pick<ReadPolicy, 'setTime'>) {
    this.#table = table;
    this.#policy = policy;
  }

  /** Collects the reads from now on. The returned function takes the names of segments that were read. */
  collect(): (maxCount: number) => string[] {
    const { index } = this.#table;
    const entries = new ReadEntries();
    this.#table.onRead = (id) => entries.add(id);
    return (maxCount) =>
      entries
        .take(maxCount)
        .filter((id) => index.isLive(id))
        .map((id) => Array.from(index.hashOf(id), (word) => word.toString(RADIX)).join(' '));
  }

  /** Counts a read of those segments that this cache has. */
  count(names: readonly string[]): void {
    this.#policy.setTime();
    for (const name of names) {
      const hash = Uint32Array.from(name.split(' '), (word) => parseInt(word, RADIX));
      const id = this.#table.index.find(hash);
      if (id !== NO_ENTRY) this.#table.touch(id);
    }
  }
}
