/**
 * Receives one body into buffers that the socket fills directly, checksums the bytes while they are
 * in the processor's cache, and writes them to their place in the region file.
 *
 * One buffer is written while the next is filled. While two are being written, nothing is received.
 * Invariant: bytes are written in order, and no write is under way
 * after `finish` or `stop`.
 */
import type { SumAlgorithm } from '../../../base/checksums/crc-combine.ts';
import { CHECKSUM_BLOCK_BYTES } from '../../../cache/segment-cache.ts';
import type { ObjectSum } from '../../../stores/object-sums.ts';
import { TrailMemory } from '../../trail-memory.ts';
import { ExtraSum } from '../../../base/io/running-sum.ts';
import { checksumsOf } from '../../../cache/io/checksums/checksummer.ts';
import { crc32cOf } from '../../../cache/io/checksums/folding-memory.ts';
import type { BatchReport, BlockRun, LaneTarget } from './lane-orders.ts';
import { PAGE_BYTES, type PageBuffers } from './page-buffers.ts';
import type { TargetFiles } from './target-files.ts';
import { paddedBytesOf } from '../../../cache/regions/layout.ts';

/** The main thread would take long to read and to join so many checksums. */
const MANY_BLOCKS = 32;

export interface SinkParts {
  readonly buffers: PageBuffers;
  readonly files: TargetFiles;
}

/** What was received and written, for the report. */
export interface SinkFacts extends BatchReport {
  readonly blocks: BlockRun;
  /** The second checksum, if one was computed. */
  readonly sum?: ObjectSum;
}

/** Where the body of a response goes. */
export interface BodySink {
  /** No reader waits for the body: its writes come after those that a reader waits for. */
  isAhead: boolean;
  /** Whether a body of that length is what the sink waits for. To be asked before the first byte. */
  takes(bodyBytes: number): boolean;
  readonly isFull: boolean;
  readonly receivedBytes: number;
  readonly missingBytes: number;
  /** The buffer for the next bytes; not empty until the sink is full. */
  readonly room: Buffer;
  /**
   * `byteCount` bytes were written to {@link room}.
   * @returns a promise when all buffers are busy: receive nothing before it resolves
   */
  received(byteCount: number): Promise<void> | undefined;
  /** Resolves when everything is written. @throws the error of a failed write */
  finish(): Promise<void>;
  /**
   * Ends early.
   * @returns up to where the target is written
   * @throws the error of a failed write
   */
  stop(): Promise<number>;
  facts(keptBytes?: number): SinkFacts;
}

/** For bytes that arrived together with the head. @returns as {@link BodySink.received} */
export function copyInto(sink: BodySink, bytes: Uint8Array): Promise<void> | undefined {
  let wait: Promise<void> | undefined;
  for (let at = 0; at < bytes.length;) {
    const { room } = sink;
    const part = bytes.subarray(at, at + room.length);
    room.set(part);
    wait = sink.received(part.length);
    at += part.length;
  }
  return wait;
}

export class TargetSink implements BodySink {
  readonly #target: LaneTarget;
  /** The border of a block from which on this sink writes, and where its body begins behind that. */
  readonly #start: number;
  readonly #bodyStart: number;
  readonly #parts: SinkParts;
  /** CRC32C of the blocks from the start on, which is the border of a block. */
  readonly #checksums: number[] = [];
  readonly #isDirect: boolean;
  readonly #bufferMaxBytes: number;
  isAhead = false;
  /** A second checksum of the whole body, to compare with that of the under store. */
  #sum: ExtraSum | undefined;
  /** Receives a copy of each block for followers. */
  #trail: TrailMemory | undefined;
  /** Up to where the target is written. */
  #writtenTo: number;
  /** Up to where the target was received, and where in it the current buffer begins. */
  #position: number;
  #bufferStart: number;
  #current: Buffer | undefined;
  /** The last full buffer, until it is written. */
  #other: Buffer | undefined;
  #otherStart: number;
  #writing: Promise<void> | undefined;
  #failure: NodeJS.ErrnoException | undefined;

  /** @param carried the bytes between the last border of a block and `bodyStart` */
  constructor(target: LaneTarget, bodyStart: number, parts: SinkParts, carried?: Uint8Array) {
    const start = bodyStart - (carried?.length ?? 0);
    this.#target = target;
    this.#start = start;
    this.#bodyStart = bodyStart;
    this.#parts = parts;
    this.#position = start;
    this.#bufferStart = start;
    this.#writtenTo = start;
    this.#otherStart = start;
    this.#isDirect = parts.files.canGoDirect(target.offset, target.isDirect);
    this.#bufferMaxBytes = parts.files.bestWriteBytes(target.path);
    if (carried) void copyInto(this, carried);
  }

  takes(bodyBytes: number): boolean {
    return bodyBytes === this.#target.length - this.#bodyStart;
  }

  get isFull(): boolean {
    return this.#position === this.#target.length;
  }

  get missingBytes(): number {
    return this.#target.length - this.#position;
  }

  get receivedBytes(): number {
    return this.#position - this.#bodyStart;
  }

  /** Of the whole target. May be called only before the first byte of the body. */
  computeSum(algorithm: SumAlgorithm): void {
    this.#sum = new ExtraSum(algorithm, this.#target.length);
  }

  /**
   * Other peers follow from now on: gives them the blocks that are not written yet, and all later
   * ones.
   */
  follow(memory: SharedArrayBuffer): void {
    const trail = new TrailMemory(this.#target.length, memory);
    // Followers already have blocks that this body repeats. The repeated bytes may differ, and must
    // not be mixed with the first ones.
    if (trail.receivedBlocks > this.#start / CHECKSUM_BLOCK_BYTES) {
      trail.cut();
      return;
    }
    this.#trail = trail;
    trail.written(wholeBlocks(this.#writtenTo));
    this.#leave(this.#start, this.#position);
  }

  get room(): Buffer {
    const used = this.#position - this.#bufferStart;
    const missing = this.#target.length - this.#position;
    this.#current ??= this.#parts.buffers.takeShared(Math.min(missing, this.#bufferMaxBytes));
    return this.#current.subarray(used, Math.min(this.#current.length, used + missing));
  }

  received(byteCount: number): Promise<void> | undefined {
    if (this.#bodyStart === 0) this.#sum?.update(this.room.subarray(0, byteCount));
    const before = this.#position;
    this.#position += byteCount;
    this.#checkBlocks();
    if (this.#trail) this.#leave(before, this.#position);
    const used = this.#position - this.#bufferStart;
    return this.isFull || used === this.#current?.length ? this.#flush(used) : undefined;
  }

  async finish(): Promise<void> {
    await this.#settle();
    if (!this.#sum || this.#bodyStart === 0) return;
    // Earlier bodies have brought the first bytes, and a running sum cannot be handed on.
    await this.#parts.files.readBack(this.#target, (bytes) => this.#sum?.update(bytes));
  }

  /** A copy of the bytes behind the last whole block, which `stop` does not write. */
  partOfBlock(): Uint8Array | undefined {
    const isPart = !this.isFull && this.#position % CHECKSUM_BLOCK_BYTES > 0;
    const part = isPart ? this.#bytesOf(wholeBlocks(this.#position)) : undefined;
    return part && new Uint8Array(part);
  }

  /** Whole blocks are kept and written. */
  async stop(): Promise<number> {
    const keptBytes = wholeBlocks(this.#position) * CHECKSUM_BLOCK_BYTES;
    if (keptBytes > this.#bufferStart) void this.#flush(keptBytes - this.#bufferStart);
    this.#sum = undefined;
    await this.#settle();
    return keptBytes;
  }

  facts(keptBytes = this.#position): SinkFacts {
    const sum = this.#sum && { algorithm: this.#sum.algorithm, value: this.#sum.result() };
    return { blocks: this.blocks(keptBytes), ...(sum && { sum }) };
  }

  /** Checksums of the blocks up to `keptBytes` of the target. */
  blocks(keptBytes = this.#position): BlockRun {
    const count = Math.ceil((keptBytes - this.#start) / CHECKSUM_BLOCK_BYTES);
    const [first, crc32c] = [wholeBlocks(this.#start), this.#checksums.slice(0, count)];
    if (count < MANY_BLOCKS || first > 0 || keptBytes < this.#target.length)
      return { first, crc32c };
    const all = new Uint32Array(crc32c);
    return { first, crc32c: all, joined: checksumsOf(all, keptBytes).crc32c };
  }

  /** Checksums the blocks that are complete by now. A block never spans two buffers. */
  #checkBlocks(): void {
    const to = this.isFull ? this.#position : wholeBlocks(this.#position) * CHECKSUM_BLOCK_BYTES;
    const from = this.#start + this.#checksums.length * CHECKSUM_BLOCK_BYTES;
    for (let at = from; at < to; at += CHECKSUM_BLOCK_BYTES) {
      const block = this.#bytesOf(at / CHECKSUM_BLOCK_BYTES);
      if (block) this.#checksums.push(crc32cOf(block));
    }
  }

  /** Gives the blocks that are complete by now to followers. */
  #leave(from: number, to: number): void {
    const { length } = this.#target;
    const first = wholeBlocks(from);
    const end = to === length ? Math.ceil(to / CHECKSUM_BLOCK_BYTES) : wholeBlocks(to);
    for (let block = first; block < end; block++) {
      const crc32c = this.#checksums[block - wholeBlocks(this.#start)] ?? 0;
      this.#trail?.put(block, crc32c, this.#bytesOf(block));
    }
    if (end > first) this.#trail?.received(end);
  }

  /** Undefined when the block is written and no buffer holds it any more. */
  #bytesOf(block: number): Buffer | undefined {
    const at = block * CHECKSUM_BLOCK_BYTES;
    const end = Math.min(at + CHECKSUM_BLOCK_BYTES, this.#position);
    if (at >= this.#bufferStart)
      return this.#current?.subarray(at - this.#bufferStart, end - this.#bufferStart);
    if (at < this.#otherStart) return undefined;
    return this.#other?.subarray(at - this.#otherStart, end - this.#otherStart);
  }

  /** @returns the write before this one, if that is still under way */
  #flush(byteCount: number): Promise<void> | undefined {
    const full = this.#current;
    if (!full) return undefined;
    const before = this.#other && this.#writing;
    const at = this.#target.offset + this.#bufferStart;
    const end = this.#bufferStart + byteCount;
    const write = (): Promise<void> => this.#write(full, byteCount, at);
    const release = (): void => {
      if (this.#other === full) this.#other = undefined;
      this.#parts.buffers.giveBack(full);
    };
    this.#writing = (before ? before.then(write) : write()).then(
      () => {
        release();
        if (this.#failure) return;
        this.#writtenTo = end;
        this.#trail?.written(wholeBlocks(end));
      },
      (error: unknown) => {
        release();
        this.#failure ??= error as NodeJS.ErrnoException;
      },
    );
    this.#otherStart = this.#bufferStart;
    this.#bufferStart = end;
    this.#current = undefined;
    this.#other = full;
    return before;
  }

  #write(buffer: Buffer, byteCount: number, position: number): Promise<void> {
    if (this.#failure) return Promise.resolve();
    const { path } = this.#target;
    const how = { isAhead: () => this.isAhead, isPart: byteCount < this.#target.length };
    if (!this.#target.ownsPages) {
      // With their padding, small segments lie side by side and leave in one write.
      const bytes = buffer.subarray(0, paddedBytesOf(byteCount)).fill(0, byteCount);
      return this.#parts.files.write(path, bytes, position, { direct: false, ...how });
    }
    if (!this.#isDirect) {
      const bytes = buffer.subarray(0, byteCount);
      return this.#parts.files.write(path, bytes, position, { direct: false, ...how });
    }
    // The last page may be padded: no other segment shares it.
    const paddedBytes = Math.ceil(byteCount / PAGE_BYTES) * PAGE_BYTES;
    const padded = buffer.subarray(0, paddedBytes);
    return this.#parts.files.write(path, padded, position, { direct: true, ...how });
  }

  /** @throws the error of a failed write */
  async #settle(): Promise<void> {
    await this.#writing;
    if (this.#current) this.#parts.buffers.giveBack(this.#current);
    this.#current = undefined;
    if (this.#failure) throw this.#failure;
  }
}

function wholeBlocks(bytes: number): number {
  return Math.floor(bytes / CHECKSUM_BLOCK_BYTES);
}
