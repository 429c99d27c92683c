/**
 * The latest blocks of a fill that other peers follow, in memory shared by two threads: the lane
 * thread puts received blocks there, the serving thread sends them on.
 *
 * The lane thread never waits for followers. Blocks are kept in a ring and overwrite each other; a
 * follower that is too slow reads them from the region file. Invariant: every received block is in
 * the ring or written to the file, because a lane holds at most two unwritten buffers. A follower
 * compares each block with its CRC32C, so it notices a block that was overwritten while it was
 * copied.
 */
import { CHECKSUM_BLOCK_BYTES } from '../cache/segment-cache.ts';

/**
 * Two buffers of a lane (32 blocks), and 8 blocks more so that a follower can still read while the
 * lane goes on.
 */
const RING_MAX_BLOCKS = 40;

/**
 * Followers are woken once for so many blocks. Waking them for each block would cost more than
 * sending it, unless the blocks come slowly.
 */
export const PIECE_BLOCKS = 4;

const RECEIVED = 0;
const WRITTEN = 1;
const IS_CUT = 2;
/** The same count as `RECEIVED`. Followers that wait here are woken for each block. */
const LATEST = 3;
const WORDS = 4;

export class TrailMemory {
  readonly memory: SharedArrayBuffer;
  readonly blockCount: number;
  readonly #lengthBytes: number;
  readonly #words: Int32Array;
  readonly #crc32c: Uint32Array;
  readonly #ring: Uint8Array;
  readonly #ringBlocks: number;

  constructor(lengthBytes: number, memory?: SharedArrayBuffer) {
    const blockCount = Math.ceil(lengthBytes / CHECKSUM_BLOCK_BYTES);
    this.#lengthBytes = lengthBytes;
    this.blockCount = blockCount;
    this.#ringBlocks = Math.min(RING_MAX_BLOCKS, blockCount);
    const ringAt = 4 * (WORDS + blockCount);
    this.memory = memory ?? new SharedArrayBuffer(ringAt + this.#ringBlocks * CHECKSUM_BLOCK_BYTES);
    this.#words = new Int32Array(this.memory, 0, WORDS);
    this.#crc32c = new Uint32Array(this.memory, 4 * WORDS, blockCount);
    this.#ring = new Uint8Array(this.memory, ringAt);
  }

  /** Received blocks, counted from the first one without a gap. */
  get receivedBlocks(): number {
    return Atomics.load(this.#words, RECEIVED);
  }

  /** Blocks that can be read from the file, counted from the first one without a gap. */
  get writtenBlocks(): number {
    return Atomics.load(this.#words, WRITTEN);
  }

  /** The fill failed: no more blocks will come, and the received ones may be wrong. */
  get isCut(): boolean {
    return Atomics.load(this.#words, IS_CUT) === 1;
  }

  lengthOf(block: number): number {
    const missing = this.#lengthBytes - block * CHECKSUM_BLOCK_BYTES;
    return Math.min(CHECKSUM_BLOCK_BYTES, missing);
  }

  crc32cOf(block: number): number {
    return this.#crc32c[block] ?? 0;
  }

  // --- the lane thread ---

  /** Stores the next block. `bytes` absent: the block is written to the file already. */
  put(block: number, crc32c: number, bytes?: Uint8Array): void {
    this.#crc32c[block] = crc32c;
    if (bytes) this.#ring.set(bytes, this.#placeOf(block));
  }

  /** Publishes the first `blockCount` blocks, and wakes followers when a piece is complete. */
  received(blockCount: number): void {
    const before = this.receivedBlocks;
    Atomics.store(this.#words, RECEIVED, blockCount);
    Atomics.store(this.#words, LATEST, blockCount);
    if (blockCount > before) Atomics.notify(this.#words, LATEST);
    const isPiece = Math.floor(before / PIECE_BLOCKS) < Math.floor(blockCount / PIECE_BLOCKS);
    if (isPiece || blockCount === this.blockCount) Atomics.notify(this.#words, RECEIVED);
  }

  written(blockCount: number): void {
    Atomics.store(this.#words, WRITTEN, blockCount);
    this.#wakeAll();
  }

  /** The first blocks, or all, are written to the file with these checksums. */
  complete(blockCrc32c: Uint32Array): void {
    this.#crc32c.set(blockCrc32c);
    this.written(blockCrc32c.length);
    this.received(blockCrc32c.length);
  }

  cut(): void {
    Atomics.store(this.#words, IS_CUT, 1);
    this.#wakeAll();
  }

  #wakeAll(): void {
    Atomics.notify(this.#words, RECEIVED);
    Atomics.notify(this.#words, LATEST);
  }

  // --- the serving thread ---

  /**
   * Whether the ring may still hold the block. Compare its checksum after copying: it may have been
   * overwritten meanwhile.
   */
  mayHold(block: number): boolean {
    return block + this.#ringBlocks > this.receivedBlocks;
  }

  /** Copies what the ring holds at the block's place. */
  copy(block: number, target: Uint8Array): void {
    const at = this.#placeOf(block);
    target.set(this.#ring.subarray(at, at + target.length));
  }

  /** Resolves when a piece or a block behind `seenBlocks` was received, or after `waitMs`. */
  async changed(seenBlocks: number, by: 'piece' | 'block', waitMs: number): Promise<void> {
    const word = by === 'piece' ? RECEIVED : LATEST;
    const wait = Atomics.waitAsync(this.#words, word, seenBlocks, waitMs);
    if (wait.async) await wait.value;
  }

  #placeOf(block: number): number {
    return (block % this.#ringBlocks) * CHECKSUM_BLOCK_BYTES;
  }
}
