/**
 * Sends on a segment while this peer still receives it. Each block comes from the ring in which the lane
 * leaves it, or from the region file if the follower is too slow for the ring. The checksum of the
 * segment follows when the fill was judged good.
 *
 * Invariant: no byte leaves before the checksum of its block was compared, and no checksum of the
 * segment before the main thread has confirmed it.
 */
import { crc32cOf } from '../../../../data/io/folding-memory.ts';
import { CHECKSUM_BLOCK_BYTES } from '../../../../cache/segment-store.ts';
import { PIECE_BLOCKS, TrailMemory } from '../../../../data/trail-memory.ts';
import type { Outlet } from '../../../../data/io/peer-read.ts';
import type { SenderParts } from '../sending/range-sender.ts';
import { HEAD_ROOM_BYTES, SEND_MAX_BYTES } from '../sending/send-buffers.ts';
import type { FollowedFill } from './serving-messages.ts';
import type { Turns } from '../sending/serving-turns.ts';

export interface FollowerParts extends SenderParts {
  readonly nowMs: () => number;
  readonly followStallMs: number;
}

export interface FollowedRange {
  readonly fill: FollowedFill;
  /** Sent in front of the first byte, in one piece with it. */
  readonly head: string;
  readonly turns: Turns;
}

export interface FollowEnd {
  /** `cut`: the fill failed or stands still, or its bytes cannot be read. */
  readonly kind: 'sent' | 'cut';
  readonly ringBytes: number;
  readonly diskBytes: number;
}

/** Blocks that were checked, behind the room for a head. */
interface Piece {
  readonly buffer: Buffer;
  readonly blockCount: number;
}

const LOOK_MS = 1000;

export class FillFollower {
  readonly #outlet: Outlet;
  readonly #fill: FollowedFill;
  readonly #head: string;
  readonly #turns: Turns;
  readonly #parts: FollowerParts;
  readonly #onEnd: (end: FollowEnd) => void;
  readonly #trail: TrailMemory;
  /** Blocks that were sent. */
  #sentBlocks = 0;
  #hasBegun = false;
  #isStopped = false;
  #sending: Buffer | undefined;
  #tail: string | undefined;
  #wake: () => void = () => undefined;
  #progressMs: number;
  #ringBytes = 0;
  #diskBytes = 0;

  /** `onEnd` is called once, unless the follower is stopped before. */
  constructor(
    outlet: Outlet,
    wanted: FollowedRange,
    parts: FollowerParts,
    onEnd: (end: FollowEnd) => void,
  ) {
    this.#outlet = outlet;
    this.#fill = wanted.fill;
    this.#head = wanted.head;
    this.#turns = wanted.turns;
    this.#parts = parts;
    this.#onEnd = onEnd;
    this.#trail = new TrailMemory(wanted.fill.lengthBytes, wanted.fill.memory);
    this.#progressMs = parts.nowMs();
  }

  /** Whether a part of the answer has left. */
  get hasBegun(): boolean {
    return this.#hasBegun;
  }

  start(): void {
    void this.#run();
  }

  /** The fill is good: its checksum is sent behind the segment. */
  judged(tail: string): void {
    this.#tail = tail;
    this.#wake();
  }

  /** The follower is gone. */
  stop(): void {
    if (this.#isStopped) return;
    this.#isStopped = true;
    this.#wake();
    // Not given back to the buffers: the system may still read it.
    if (this.#sending) this.#parts.room.giveBack(this.#sending.length);
  }

  async #run(): Promise<void> {
    try {
      while (this.#sentBlocks < this.#trail.blockCount) {
        await new Promise<void>((resolve) => {
          this.#turns.take(resolve);
        });
        const piece = await this.#next();
        if (!piece) {
          this.#finish('cut');
          return;
        }
        await this.#send(piece.buffer, piece.blockCount);
      }
      this.#finish(await this.#sendTail());
    } catch {
      this.#finish('cut');
    }
  }

  /** The next blocks, when they have arrived; undefined: they never will. */
  async #next(): Promise<Piece | undefined> {
    while (!this.#isStopped && !this.#trail.isCut) {
      const seenBlocks = this.#trail.receivedBlocks;
      if (this.#isWorthIt(seenBlocks)) {
        const piece = this.#fromRing(seenBlocks) ?? (await this.#fromDisk());
        if (piece) return piece;
      }
      if (this.#parts.nowMs() - this.#progressMs > this.#parts.followStallMs) return undefined;
      await this.#trail.changed(seenBlocks, LOOK_MS);
    }
    return undefined;
  }

  /** Up to the next border of a piece: the lane wakes this thread there. */
  #isWorthIt(receivedBlocks: number): boolean {
    const pieceEnd = PIECE_BLOCKS * (Math.floor(this.#sentBlocks / PIECE_BLOCKS) + 1);
    return receivedBlocks >= Math.min(pieceEnd, this.#trail.blockCount);
  }

  #fromRing(receivedBlocks: number): Piece | undefined {
    const buffer = this.#take(receivedBlocks);
    if (!buffer) return undefined;
    let blockCount = 0;
    for (const { block, bytes } of this.#blocksOf(buffer, receivedBlocks)) {
      if (!this.#trail.mayHold(block)) break;
      this.#trail.copy(block, bytes);
      if (crc32cOf(bytes) !== this.#trail.crc32cOf(block)) break;
      blockCount++;
      this.#ringBytes += bytes.length;
    }
    return this.#pieceOf(buffer, blockCount);
  }

  async #fromDisk(): Promise<Piece | undefined> {
    const { writtenBlocks } = this.#trail;
    const buffer = this.#take(writtenBlocks);
    if (!buffer) return undefined;
    const blocks = [...this.#blocksOf(buffer, writtenBlocks)];
    const byteCount = blocks.reduce((sum, { bytes }) => sum + bytes.length, 0);
    const target = buffer.subarray(HEAD_ROOM_BYTES, HEAD_ROOM_BYTES + byteCount);
    const at = this.#fill.offset + this.#sentBlocks * CHECKSUM_BLOCK_BYTES;
    let blockCount = 0;
    try {
      const read = (): boolean | Promise<boolean> =>
        this.#parts.files.read(this.#fill.path, target, at);
      if (await this.#turns.read(read)) {
        for (const { block, bytes } of blocks) {
          if (crc32cOf(bytes) !== this.#trail.crc32cOf(block)) break;
          blockCount++;
          this.#diskBytes += bytes.length;
        }
      }
    } catch (error) {
      this.#giveBack(buffer);
      throw error;
    }
    return this.#pieceOf(buffer, blockCount);
  }

  /** Room for the blocks that follow, up to `endBlock`; undefined: there are none. */
  #take(endBlock: number): Buffer | undefined {
    const blocks = endBlock - this.#sentBlocks;
    if (blocks <= 0) return undefined;
    const { room, buffers } = this.#parts;
    const wanted = Math.min(blocks * CHECKSUM_BLOCK_BYTES, SEND_MAX_BYTES, room.chunkBytes);
    const buffer = buffers.take(wanted);
    room.take(buffer.length);
    return buffer;
  }

  *#blocksOf(buffer: Buffer, endBlock: number): Generator<{ block: number; bytes: Buffer }> {
    let at = HEAD_ROOM_BYTES;
    for (let block = this.#sentBlocks; block < endBlock; block++) {
      const end = at + this.#trail.lengthOf(block);
      if (end > buffer.length) return;
      yield { block, bytes: buffer.subarray(at, end) };
      at = end;
    }
  }

  #pieceOf(buffer: Buffer, blockCount: number): Piece | undefined {
    if (blockCount > 0) return { buffer, blockCount };
    this.#giveBack(buffer);
    return undefined;
  }

  /** Resolves when the kernel has taken them; never, when the client is gone. */
  #send(buffer: Buffer, blockCount: number): Promise<void> {
    const end = Math.min(
      this.#fill.lengthBytes,
      (this.#sentBlocks + blockCount) * CHECKSUM_BLOCK_BYTES,
    );
    const byteCount = end - this.#sentBlocks * CHECKSUM_BLOCK_BYTES;
    let begin = HEAD_ROOM_BYTES;
    if (!this.#hasBegun) {
      // Head and first bytes are sent in one piece.
      begin -= this.#head.length;
      buffer.write(this.#head, begin, 'latin1');
      this.#hasBegun = true;
    }
    this.#sentBlocks += blockCount;
    this.#progressMs = this.#parts.nowMs();
    if (this.#isStopped) this.#giveBack(buffer);
    else this.#sending = buffer;
    return new Promise((resolve) => {
      if (this.#isStopped) return;
      this.#outlet.write(buffer.subarray(begin, HEAD_ROOM_BYTES + byteCount), (error) => {
        if (error || this.#isStopped) return;
        this.#sending = undefined;
        this.#giveBack(buffer);
        resolve();
      });
    });
  }

  async #sendTail(): Promise<FollowEnd['kind']> {
    if (this.#tail === undefined) await this.#untilJudged();
    const tail = this.#tail;
    if (tail === undefined || this.#isStopped) return 'cut';
    return new Promise((resolve) => {
      this.#outlet.write(Buffer.from(tail, 'latin1'), (error) => {
        resolve(error ? 'cut' : 'sent');
      });
    });
  }

  /** Or until that has taken too long. */
  #untilJudged(): Promise<void> {
    return new Promise((resolve) => {
      const timer = setTimeout(resolve, this.#parts.followStallMs);
      this.#wake = () => {
        clearTimeout(timer);
        resolve();
      };
    });
  }

  #giveBack(buffer: Buffer): void {
    this.#parts.room.giveBack(buffer.length);
    this.#parts.buffers.giveBack(buffer);
  }

  #finish(kind: FollowEnd['kind']): void {
    if (this.#isStopped) return;
    this.#isStopped = true;
    this.#onEnd({ kind, ringBytes: this.#ringBytes, diskBytes: this.#diskBytes });
  }
}
