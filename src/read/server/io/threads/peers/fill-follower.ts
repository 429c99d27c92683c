/**
 * Sends on a segment while this peer still receives it. Each block comes from the ring in which the lane
 * leaves it, or from the region file if the follower is too slow for the ring. The checksum of the
 * segment follows when the fill was judged good.
 *
 * Invariant: no checksum of the segment leaves before the main thread has confirmed it.
 */
import { CHECKSUM_BLOCK_BYTES } from '../../../../../cache/segment-cache.ts';
import type { Following } from '../../../../../transfer/fill-trail.ts';
import { PIECE_BLOCKS, TrailMemory } from '../../../../../transfer/trail-memory.ts';
import {
  type SendEnd,
  Sender,
  type SenderParts,
  type SendOutlet,
  soundBytes,
} from '../sending/sender.ts';
import type { Turns } from '../sending/serving-turns.ts';

/** A segment that this peer is receiving. Plain values. */
export type FollowedFill = Omit<Following, 'judged' | 'close'> & {
  /** The follower has the bytes before this border of a block. */
  readonly from: number;
};

export interface FollowerParts extends SenderParts {
  readonly nowMs: () => number;
  readonly followStallMs: number;
}

const CHECK_MS = 1000;
/** On a slow line, waiting for whole pieces would delay each hop of a chain. */
const PIECE_WAIT_MS = 5;

export class FillFollower extends Sender {
  /** Bytes that were sent from the ring, and from the region file. */
  readonly counts = { ringBytes: 0, diskBytes: 0 };
  readonly #fill: FollowedFill;
  readonly #parts: FollowerParts;
  readonly #trail: TrailMemory;
  #sentBlocks: number;
  #tail: string | undefined;
  #isTailSent = false;
  #wake: () => void = () => undefined;

  constructor(
    outlet: SendOutlet,
    { fill, turns }: { readonly fill: FollowedFill; readonly turns: Turns },
    parts: FollowerParts,
    onEnd: (end: SendEnd) => void,
  ) {
    super(outlet, turns, parts, onEnd);
    this.#fill = fill;
    this.#parts = parts;
    this.#sentBlocks = fill.from / CHECKSUM_BLOCK_BYTES;
    this.#trail = new TrailMemory(fill.lengthBytes, fill.memory);
  }

  /** The fill is good: its checksum is sent behind the segment. */
  judged(tail: string): void {
    this.#tail = tail;
    this.#wake();
  }

  override stop(): void {
    super.stop();
    this.#wake();
  }

  protected get isComplete(): boolean {
    return this.#isTailSent;
  }

  protected next(): Promise<void> {
    return this.#sentBlocks < this.#trail.blockCount ? this.#sendBlocks() : this.#sendTail();
  }

  /** Sends the next blocks when they have arrived. */
  async #sendBlocks(): Promise<void> {
    const trail = this.#trail;
    const { nowMs, followStallMs } = this.#parts;
    const beganMs = nowMs();
    // The lane wakes this thread at the borders of pieces.
    const pieceEnd = PIECE_BLOCKS * (Math.floor(this.#sentBlocks / PIECE_BLOCKS) + 1);
    while (!this.isStopped && !trail.isCut && nowMs() - beganMs <= followStallMs) {
      const isSlow = nowMs() - beganMs >= PIECE_WAIT_MS;
      const { receivedBlocks } = trail;
      const isDue =
        receivedBlocks >= Math.min(isSlow ? this.#sentBlocks + 1 : pieceEnd, trail.blockCount);
      const blocks = isDue && (this.#fromRing(receivedBlocks) ?? (await this.#fromDisk()));
      if (blocks) {
        this.#sentBlocks += Math.ceil(blocks.length / CHECKSUM_BLOCK_BYTES);
        this.send(blocks);
        return;
      }
      if (isSlow) await trail.changed(receivedBlocks, 'block', CHECK_MS);
      else await trail.changed(receivedBlocks, 'piece', PIECE_WAIT_MS);
    }
    throw new Error('the transfer into the cache has failed or stalled');
  }

  #fromRing(receivedBlocks: number): Buffer | undefined {
    if (!this.#trail.mayHold(this.#sentBlocks)) return undefined;
    const blocks = this.#takeUpTo(receivedBlocks);
    for (let at = 0, block = this.#sentBlocks; at < blocks.length; at += CHECKSUM_BLOCK_BYTES) {
      this.#trail.copy(block++, blocks.subarray(at, at + CHECKSUM_BLOCK_BYTES));
    }
    return this.#soundPart(blocks, 'ringBytes');
  }

  async #fromDisk(): Promise<Buffer | undefined> {
    const { writtenBlocks } = this.#trail;
    if (writtenBlocks <= this.#sentBlocks) return undefined;
    const blocks = this.#takeUpTo(writtenBlocks);
    const { path, offset } = this.#fill;
    const position = offset + this.#sentBlocks * CHECKSUM_BLOCK_BYTES;
    const isWhole = await this.parts.files.read(path, blocks, position, 0, true);
    return isWhole ? this.#soundPart(blocks, 'diskBytes') : undefined;
  }

  /** Memory for the blocks that follow, up to `endBlock`. */
  #takeUpTo(endBlock: number): Buffer {
    const end = Math.min(this.#fill.lengthBytes, endBlock * CHECKSUM_BLOCK_BYTES);
    return this.take(Math.min(this.pieceBytes, end - this.#sentBlocks * CHECKSUM_BLOCK_BYTES));
  }

  #soundPart(blocks: Buffer, source: 'ringBytes' | 'diskBytes'): Buffer | undefined {
    const length = soundBytes(blocks, (index) => this.#trail.crc32cOf(this.#sentBlocks + index));
    this.counts[source] += length;
    return length > 0 ? blocks.subarray(0, length) : undefined;
  }

  async #sendTail(): Promise<void> {
    if (this.#tail === undefined) await this.#untilJudged();
    const tail = this.#tail;
    if (tail === undefined) throw new Error('the transfer into the cache was not checked in time');
    this.#isTailSent = true;
    this.send(Buffer.from(tail, 'latin1'));
  }

  /** Also resolves when that has taken too long. */
  #untilJudged(): Promise<void> {
    return new Promise((resolve) => {
      const timer = setTimeout(resolve, this.#parts.followStallMs);
      this.#wake = () => {
        clearTimeout(timer);
        resolve();
      };
    });
  }
}
