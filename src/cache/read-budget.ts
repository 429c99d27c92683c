/** The memory that reads use: its budget, the pool of chunks, and the records of hot segments. */
import { BoundedMap } from '../base/collections/bounded-map.ts';
import { ByteRoom } from '../base/limits/byte-room.ts';
import type { SegmentBody } from './regions/sidecar-format.ts';
import { CHECKSUM_BLOCK_BYTES } from './segment-cache.ts';

/** Largest chunk. */
export const READ_CHUNK_BYTES = 1024 * 1024;

/** The memory that chunks share. Chunks have the full size until only 8 MiB of it are free. */
const ROOM_BYTES = 64 * 1024 * 1024;
/** A new chunk takes at most one eighth of the free memory. */
const SHARE = 8;

/**
 * Limits the memory of chunks that readers have received and not finished with. A chunk stays in
 * memory as long as its client needs to receive it, and there can be thousands of slow clients. So
 * the next chunks get smaller as more memory is in use, down to one block, the smallest unit that
 * can be checked. The memory of slow clients then grows with their number, not with the size of
 * what they read.
 */
export class ReadBudget extends ByteRoom {
  constructor() {
    super(ROOM_BYTES);
  }

  /** Largest size of the next chunk, in whole blocks. */
  get chunkBytes(): number {
    const share = (ROOM_BYTES - this.bytes) / SHARE;
    const blocks = Math.floor(share / CHECKSUM_BLOCK_BYTES);
    return Math.min(READ_CHUNK_BYTES, Math.max(1, blocks) * CHECKSUM_BLOCK_BYTES);
  }
}

/** Largest total size of free chunks. */
const FREE_MAX_BYTES = 16 * 1024 * 1024;

/**
 * Reuses the memory of chunks that readers get. Fresh memory costs a page fault for each page,
 * which takes longer than reading the data into it.
 *
 * A reader can give a chunk back when it has finished with it. It does not have to: the garbage
 * collector frees chunks that are not given back.
 */
export class ChunkPool {
  /**
   * Free chunks by length, which is a power of two of blocks. The chunk that was given back last is
   * used first.
   */
  readonly #free = new Map<number, ArrayBuffer[]>();
  readonly #lent = new WeakSet<ArrayBufferLike>();
  #freeBytes = 0;

  /** @returns exactly `lengthBytes` bytes; their content is undefined. */
  take(lengthBytes: number): Uint8Array<ArrayBuffer> {
    const roomBytes = roomFor(lengthBytes);
    const memory = this.#free.get(roomBytes)?.pop();
    if (memory) this.#freeBytes -= roomBytes;
    const lent = memory ?? Buffer.allocUnsafeSlow(roomBytes).buffer;
    this.#lent.add(lent);
    return new Uint8Array(lent, 0, lengthBytes);
  }

  /**
   * Takes back a chunk, or a part of it, that no code uses any more. Ignores memory that is not
   * from this pool.
   */
  giveBack({ buffer }: Uint8Array): void {
    if (!this.#lent.delete(buffer) || !(buffer instanceof ArrayBuffer)) return;
    if (this.#freeBytes + buffer.byteLength > FREE_MAX_BYTES) return;
    this.#freeBytes += buffer.byteLength;
    const free = this.#free.get(buffer.byteLength);
    if (free) free.push(buffer);
    else this.#free.set(buffer.byteLength, [buffer]);
  }
}

function roomFor(lengthBytes: number): number {
  let roomBytes = CHECKSUM_BLOCK_BYTES;
  while (roomBytes < lengthBytes) roomBytes *= 2;
  return roomBytes;
}

/** Estimated memory of the map entry and the objects of one record. */
const OVERHEAD_BYTES = 256;

/**
 * Caches the sidecar records of segments that were read a short while ago, so that opening a hot
 * segment does not read the disk. Its size in bytes is bounded; the least recently used record is
 * dropped first.
 */
export class RecordCache extends BoundedMap<string, SegmentBody> {
  constructor(maxBytes: number) {
    super(maxBytes, { weightOf });
  }
}

function weightOf(body: SegmentBody): number {
  const textBytes = 2 * (body.key.path.length + body.key.version.length);
  return OVERHEAD_BYTES + textBytes + body.blockCrc32c.byteLength;
}
