/**
 * Fills segments before their reader reaches them. A reader that meets misses one after another
 * will meet more. With each miss one more segment is ordered ahead, up to a limit for the reader
 * and one for all readers of this peer. The segments go to caches on disk, not to memory.
 */
import { ByteRoom, type OuterRoom } from '../../../base/limits/byte-room.ts';
import type { SegmentSlice } from './segment-slice.ts';

export const READER_MAX_BYTES = 64 * 1024 * 1024;
export const AHEAD_MAX_BYTES = 256 * 1024 * 1024;

export interface ReadAheadOptions {
  /** The segments that the reader will need, in order. */
  readonly slices: Iterator<SegmentSlice>;
  readonly prepare: (slice: SegmentSlice, signal: AbortSignal) => Promise<void>;
  /** Bytes that all readers of this peer have ordered ahead. */
  readonly budget: OuterRoom;
  readonly readerMaxBytes?: number;
}

export class ReadAhead {
  readonly #options: ReadAheadOptions;
  /**
   * Segments that are ordered and not filled yet, and ordered segments that the reader has not
   * reached.
   */
  readonly #underWay = new Set<number>();
  readonly #foreseen = new Set<number>();
  /** One for each order: with one signal for all, Node would warn of a leak of listeners. */
  readonly #orders = new Set<AbortController>();
  readonly #room: ByteRoom;
  #next: SegmentSlice | undefined;
  #missCount = 0;

  constructor(options: ReadAheadOptions) {
    this.#options = options;
    this.#room = new ByteRoom(options.readerMaxBytes ?? READER_MAX_BYTES, options.budget);
    this.#step();
  }

  /**
   * The reader has opened segment `index` and the next one. `isMiss`: segment `index` was in no
   * cache.
   */
  opened(index: number, isMiss: boolean): void {
    const wasForeseen = this.#foreseen.delete(index);
    this.#missCount = isMiss || wasForeseen ? this.#missCount + 1 : 0;
    while (this.#next && this.#next.index <= index + 1) this.#step();
    while (this.#next && this.#underWay.size < this.#missCount) {
      if (!this.#order(this.#next)) return;
      this.#step();
    }
  }

  /** The reader has ended: cancels its orders. */
  end(reason: Error): void {
    for (const order of this.#orders) order.abort(reason);
  }

  /** False when a limit is reached. */
  #order(slice: SegmentSlice): boolean {
    const { index, record } = slice;
    const bytes = record.segmentSizeBytes;
    if (!this.#room.fits(bytes)) return false;
    this.#room.take(bytes);
    this.#underWay.add(index);
    this.#foreseen.add(index);
    const order = new AbortController();
    this.#orders.add(order);
    const done = (): void => {
      this.#orders.delete(order);
      this.#underWay.delete(index);
      this.#room.giveBack(bytes);
    };
    // Failures are ignored: the reader will try again, with more sources.
    this.#options.prepare(slice, order.signal).then(done, done);
    return true;
  }

  #step(): void {
    const next = this.#options.slices.next();
    this.#next = next.done === true ? undefined : next.value;
  }
}
