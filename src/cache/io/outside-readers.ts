/** Those who read segments without the main thread: serving threads, and the guests of other hosts. */
import type { SharedSegmentCache } from '../index/shared-segments.ts';
import { DistantReads } from '../regions/distant-reads.ts';
import type { ReadPolicy } from '../regions/read-policy.ts';
import type { CacheParts } from './cache-parts.ts';

export class OutsideReaders {
  readonly #parts: CacheParts;
  readonly #policy: ReadPolicy;
  readonly #isRead = new Int32Array(new SharedArrayBuffer(4));
  readonly #isBarred = new Int32Array(new SharedArrayBuffer(4));

  constructor(parts: CacheParts, policy: ReadPolicy) {
    this.#parts = parts;
    this.#policy = policy;
    void parts.reading.done.then(() => Atomics.store(this.#isRead, 0, 1));
  }

  /** For one more thread that finds and reads segments by itself, see {@link SharedSegments}. */
  shareWithThread(): SharedSegmentCache {
    const { table, board, directories } = this.#parts;
    return {
      reader: board.addReader(),
      isRead: this.#isRead,
      isBarred: this.#isBarred,
      segments: table.index.shared,
      reads: table.reads.shared,
      regions: board.memory,
      directories: directories.map(({ files, set }) => ({
        path: files.directoryPath,
        firstSlot: set.regions[0]?.slot ?? 0,
      })),
    };
  }

  /** While they are barred, threads leave it to the main thread to open a segment. */
  barThreads(isBarred: boolean): void {
    Atomics.store(this.#isBarred, 0, Number(isBarred));
  }

  threadGone({ reader }: Pick<SharedSegmentCache, 'reader'>): void {
    this.#parts.board.gone(reader);
  }

  distantReads(): DistantReads {
    return new DistantReads(this.#parts.table, this.#policy);
  }

  /** Serving threads have read these segments, by the number of their entries in the index. */
  noteReads(ids: Iterable<number>): void {
    this.#policy.noteReads(ids);
  }
}
