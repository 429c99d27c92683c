/**
 * A fill that other peers may follow while it runs, as the main thread sees it: from the first byte
 * of the body until the segment can be opened like any other.
 *
 * Invariant: followers learn the segment's checksum only after the fill was judged good. A copy
 * without that checksum is thrown away.
 */
import { RingloadError } from '../base/errors.ts';
import { CHECKSUM_BLOCK_BYTES, type SegmentChecksums } from '../cache/segment-cache.ts';
import { TrailMemory } from './trail-memory.ts';

export interface TrailPlace {
  readonly path: string;
  /** Where the segment begins in the file. */
  readonly offset: number;
}

/** What one following peer needs. */
export interface Following extends TrailPlace {
  readonly lengthBytes: number;
  readonly memory: SharedArrayBuffer;
  /** CRC32C of the segment, once the fill was judged good. Rejects when the fill failed. */
  readonly judged: Promise<number>;
  close(): void;
}

/** The first blocks of a segment, which earlier sources have sent and which are written. */
export interface KeptBlocks {
  blockCount: number;
  /** Has room for all blocks of the segment. */
  readonly blockCrc32c: Uint32Array;
}

/** A segment that is not evicted until it is closed. */
export interface OpenSegment {
  close(): void;
}

export class FillTrail {
  readonly #lengthBytes: number;
  readonly #onBegun: () => void;
  #place: TrailPlace | undefined;
  #trail: TrailMemory | undefined;
  /** Tells the lane thread that receives the body to share its blocks through this memory. */
  #attach: ((memory: SharedArrayBuffer) => void) | undefined;
  #checksums: SegmentChecksums | undefined;
  #isOver = false;
  #segment: OpenSegment | undefined;
  #followerCount = 0;
  readonly #judged = Promise.withResolvers<number>();

  constructor(lengthBytes: number, onBegun: () => void) {
    this.#lengthBytes = lengthBytes;
    this.#onBegun = onBegun;
    this.#judged.promise.catch(() => undefined);
  }

  /** Shared memory for the blocks; undefined: no peer follows yet. */
  get memory(): SharedArrayBuffer | undefined {
    return this.#trail?.memory;
  }

  /** Undefined when the body has not begun, or when the fill has ended. */
  follow(): Following | undefined {
    if (!this.#place || this.#isOver) return undefined;
    const { memory } = this.#share();
    this.#followerCount++;
    let isClosed = false;
    return {
      ...this.#place,
      lengthBytes: this.#lengthBytes,
      memory,
      judged: this.#judged.promise,
      close: () => {
        if (isClosed) return;
        isClosed = true;
        this.#followerCount--;
        this.#letGo();
      },
    };
  }

  /** The bytes received so far. They are counted in the shared memory, from the first call on. */
  watch(): number | undefined {
    if (!this.#place || this.#isOver) return undefined;
    return Math.min(this.#lengthBytes, this.#share().receivedBlocks * CHECKSUM_BLOCK_BYTES);
  }

  #share(): TrailMemory {
    if (this.#trail) return this.#trail;
    this.#trail = new TrailMemory(this.#lengthBytes);
    if (this.#checksums) this.#trail.complete(this.#checksums.blockCrc32c);
    else this.#attach?.(this.#trail.memory);
    return this.#trail;
  }

  // --- the fill ---

  /** Another source sends the rest. The thread that receives it does not know the kept blocks. */
  resume({ blockCount, blockCrc32c }: KeptBlocks): void {
    if (blockCount === 0 || this.#isOver) return;
    const trail = this.#share();
    if (trail.receivedBlocks < blockCount) trail.complete(blockCrc32c.subarray(0, blockCount));
  }

  /**
   * The body has begun, with the promised length. `attach` tells the receiving thread of followers.
   */
  begin(place: TrailPlace, attach: (memory: SharedArrayBuffer) => void): void {
    const isFirst = !this.#place;
    this.#place = place;
    this.#attach = attach;
    if (this.#isOver) return;
    if (isFirst) this.#onBegun();
  }

  /** No thread receives the body at the moment: a response has ended, or broke off. */
  rest(): void {
    this.#attach = undefined;
  }

  /** The whole segment was received and is good. */
  judge(checksums: SegmentChecksums): void {
    this.#checksums = checksums;
    this.#trail?.complete(checksums.blockCrc32c);
    this.#judged.resolve(checksums.crc32c);
  }

  /**
   * The segment is stored and can be opened. Followers still read it from the region file, so it is
   * kept open until the last of them has closed.
   */
  async keep(open: () => Promise<OpenSegment | undefined>): Promise<void> {
    this.#isOver = true;
    if (this.#followerCount === 0) return;
    this.#segment = await open();
    this.#letGo();
  }

  /** The fill failed; its followers fail with it. */
  fail(): void {
    this.#isOver = true;
    this.#trail?.cut();
    this.#judged.reject(
      new RingloadError('not_found', 'the transfer that this copy followed has failed'),
    );
  }

  #letGo(): void {
    if (this.#followerCount > 0) return;
    this.#segment?.close();
    this.#segment = undefined;
  }
}
