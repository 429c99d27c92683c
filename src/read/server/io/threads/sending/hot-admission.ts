/**
 * Chooses the blocks that come into the memory of `hot-blocks.ts`. Bringing one in takes new pages, and
 * costs about as much as sending it. So the rule depends on what a later hit would save:
 *
 * - If a hit saves a wait for the disk, or both copies by `sendfile`, a block can come in from its second
 *   read on. A data set that is read through once leaves nothing behind.
 * - Otherwise a hit saves little more than the checksum, and a memory with many blocks loses that again to
 *   misses of the processor's caches. Then only blocks that get a large share of all reads come in, and the
 *   page cache alone serves the epochs over a large data set.
 */
import { hashOfText } from '../../../../../base/collections/change-marks.ts';
import type { ServedRange } from '../../../../read-plan.ts';

/**
 * One of so many repeated reads brings its blocks into the memory, so those that are read often come in
 * soon. Epochs over a large data set pay an eighth of the cost, and have as many hits with any blocks in a
 * full memory.
 */
export const READS_PER_ADMISSION = 8;
/**
 * A block is frequent if it gets so many of the reads of one period. Up to 4,096 blocks can be, and in whole
 * chunks those are the default size of the memory.
 */
export const FREQUENT_COUNT = 16;
const PERIOD_READ_COUNT = 2 ** 16;
const COUNTER_COUNT = 2 * PERIOD_READ_COUNT;

/** Marks for each block that fits into the memory. A block that returns later would not have stayed. */
const MARKS_PER_ROOM = 4;
const MARK_MAX_COUNT = 2 ** 22;
/**
 * Marks in a set, half a cache line. With a single one, two blocks that are read in turns would push
 * each other out for ever, and neither would come into memory.
 */
const SET_SIZE = 8;

type Segment = Pick<ServedRange, 'path' | 'offset' | 'generation'>;

/** It knows blocks by their hashes. If one passes for another, it merely comes in too early. */
export class HotAdmission {
  readonly #markCount: number;
  readonly #pathHashes = new Map<string, number>();
  /** Of the blocks that were read a short while ago. A new mark pushes the oldest one out of its set. */
  #marks: Uint32Array | undefined;
  #repeatedCount = 0;
  /** Reads in this period. */
  #counters: Uint8Array | undefined;
  #readCount = 0;

  /** @param roomCount blocks that there is room for */
  constructor(roomCount: number) {
    const wanted = Math.min(MARK_MAX_COUNT, MARKS_PER_ROOM * roomCount);
    this.#markCount = 2 ** Math.ceil(Math.log2(Math.max(SET_SIZE, wanted)));
  }

  /** Notes a read from `start` on that a hit would make much cheaper. @returns whether its blocks come in */
  isRepeated(segment: Segment, start: number): boolean {
    const marks = (this.#marks ??= new Uint32Array(this.#markCount));
    const hash = this.#hashOf(segment, start);
    const first = hash & (this.#markCount - SET_SIZE);
    const mark = (mixed(hash ^ 0x5bd1e995) | 1) >>> 0;
    for (let at = first; at < first + SET_SIZE; at++)
      if (marks[at] === mark) return ++this.#repeatedCount % READS_PER_ADMISSION === 0;
    // A loop, because `copyWithin` costs more than all the rest.
    for (let at = first + SET_SIZE - 1; at > first; at--) marks[at] = marks[at - 1] ?? 0;
    marks[first] = mark;
    return false;
  }

  /** As {@link isRepeated}, for a read that a hit would make only a little cheaper. */
  isFrequent(segment: Segment, start: number): boolean {
    const counters = (this.#counters ??= new Uint8Array(COUNTER_COUNT));
    if (++this.#readCount % PERIOD_READ_COUNT === 0) counters.fill(0);
    const at = this.#hashOf(segment, start) & (COUNTER_COUNT - 1);
    counters[at] = ((counters[at] ?? 0) + 1) % FREQUENT_COUNT;
    return counters[at] === 0;
  }

  #hashOf({ path, offset, generation }: Segment, start: number): number {
    const hash = this.#pathHashes.getOrInsertComputed(path, () => hashOfText(path));
    return mixed(hash ^ Math.imul(offset + start, 0x9e3779b1) ^ Math.imul(generation, 0x85ebca6b));
  }
}

/** MurmurHash3's finalizer. */
function mixed(hash: number): number {
  let bits = Math.imul(hash ^ (hash >>> 16), 0x85ebca6b);
  bits = Math.imul(bits ^ (bits >>> 13), 0xc2b2ae35);
  return bits ^ (bits >>> 16);
}
