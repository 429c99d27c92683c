/**
 * Which blocks were read a short while ago: a table of marks in small sets. The hash of a block chooses
 * the set, and a new mark pushes the oldest one out of it. Two blocks may pass for one another about
 * once in four billion times, and then one of them is kept in memory a read too early.
 */
import { hashOfText } from '../../../../base/change-marks.ts';

/** Marks for each block that fits into the memory. A block that returns later would not have stayed. */
const SEEN_PER_ROOM = 4;
const SEEN_MAX_COUNT = 2 ** 22;
/**
 * Marks in a set, half a cache line. With a single one, two blocks that are read in turns would push
 * each other out for ever, and neither would come into memory.
 */
const SET_SIZE = 8;

export class SeenOnce {
  readonly #count: number;
  readonly #hashes = new Map<string, number>();
  #marks: Uint32Array | undefined;

  /** @param roomCount blocks that there is room for. */
  constructor(roomCount: number) {
    const wanted = Math.min(SEEN_MAX_COUNT, SEEN_PER_ROOM * roomCount);
    this.#count = 2 ** Math.ceil(Math.log2(Math.max(SET_SIZE, wanted)));
  }

  /** Whether the block that begins there was asked about a while ago. It is remembered. */
  isAgain(path: string, position: number, generation: number): boolean {
    const marks = (this.#marks ??= new Uint32Array(this.#count));
    const where = Math.imul(position, 0x9e3779b1) ^ Math.imul(generation, 0x85ebca6b);
    const hash = mixed(this.#hashOf(path) ^ where);
    const first = hash & (this.#count - SET_SIZE);
    const mark = (mixed(hash ^ 0x5bd1e995) | 1) >>> 0;
    for (let at = first; at < first + SET_SIZE; at++) if (marks[at] === mark) return true;
    // A loop, because `copyWithin` costs more than all the rest.
    for (let at = first + SET_SIZE - 1; at > first; at--) marks[at] = marks[at - 1] ?? 0;
    marks[first] = mark;
    return false;
  }

  #hashOf(path: string): number {
    let hash = this.#hashes.get(path);
    if (hash === undefined) this.#hashes.set(path, (hash = hashOfText(path)));
    return hash;
  }
}

/** MurmurHash3's finalizer. */
function mixed(hash: number): number {
  let bits = Math.imul(hash ^ (hash >>> 16), 0x85ebca6b);
  bits = Math.imul(bits ^ (bits >>> 13), 0xc2b2ae35);
  return bits ^ (bits >>> 16);
}
