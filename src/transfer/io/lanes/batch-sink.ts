/**
 * Receives the response to a request for many small segments (see `batch-request.ts`) and writes each
 * segment to its own place.
 *
 * A segment counts as stored when its bytes match the checksum of its frame and are written. Every
 * other one is left out, and the others do not suffer from it. Receiving pauses while 2 MiB wait to
 * be written.
 */
import { FRAME_HEAD_BYTES, readFrameHead } from '../../../base/http/frames.ts';
import { CHECKSUM_BLOCK_BYTES } from '../../../cache/segment-cache.ts';
import { checksumsOf } from '../../../cache/io/checksums/checksummer.ts';
import { PART, type BatchReport, type LaneTarget } from './lane-orders.ts';
import { TargetSink, type BodySink, type SinkFacts, type SinkParts } from './target-sink.ts';

const UNWRITTEN_MAX_BYTES = 2 * 1024 * 1024;
const SKIPPED_MAX_BYTES = 64 * 1024;

export class BatchSink implements BodySink {
  /** No reader waits for the segments. */
  isAhead = false;
  readonly #targets: readonly LaneTarget[];
  readonly #parts: SinkParts;
  readonly #states: Uint8Array;
  /** CRC32C of the blocks, by segment. */
  readonly #blocks: (Uint32Array | undefined)[] = [];
  readonly #writes: Promise<void>[] = [];
  #bodyBytes = 0;
  #receivedBytes = 0;
  /** Number of the frame that arrives now. */
  #index = 0;
  readonly #head = Buffer.allocUnsafe(FRAME_HEAD_BYTES);
  #headBytes = 0;
  #crc32c = 0;
  /** Takes the bytes of the frame. */
  #sink: TargetSink | undefined;
  /** Bytes of the frame that are still to come and belong to no segment. */
  #skippedBytes = 0;
  #unwrittenBytes = 0;
  #failure: BatchReport['failure'];
  #wake: (() => void) | undefined;

  constructor(targets: readonly LaneTarget[], parts: SinkParts) {
    this.#targets = targets;
    this.#parts = parts;
    this.#states = new Uint8Array(targets.length);
  }

  takes(bodyBytes: number): boolean {
    this.#bodyBytes = bodyBytes;
    const headBytes = FRAME_HEAD_BYTES * this.#targets.length;
    const wantedBytes = this.#targets.reduce((sum, { length }) => sum + length, 0);
    return bodyBytes >= headBytes && bodyBytes <= headBytes + wantedBytes;
  }

  get isFull(): boolean {
    return this.#receivedBytes === this.#bodyBytes;
  }

  get receivedBytes(): number {
    return this.#receivedBytes;
  }

  get missingBytes(): number {
    return this.#bodyBytes - this.#receivedBytes;
  }

  get room(): Buffer {
    return this.#frameRoom().subarray(0, this.missingBytes);
  }

  received(byteCount: number): Promise<void> | undefined {
    this.#receivedBytes += byteCount;
    if (this.#sink) {
      void this.#sink.received(byteCount);
      if (this.#sink.isFull) {
        this.#writes.push(this.#store(this.#sink, this.#index, this.#crc32c));
        this.#next();
      }
    } else if (this.#skippedBytes > 0) {
      this.#skippedBytes -= byteCount;
      if (this.#skippedBytes === 0) this.#next();
    } else {
      this.#headBytes += byteCount;
      if (this.#headBytes === FRAME_HEAD_BYTES) this.#begin();
    }
    return this.#unwrittenBytes < UNWRITTEN_MAX_BYTES ? undefined : this.#untilWritten();
  }

  async finish(): Promise<void> {
    const sink = this.#sink;
    this.#sink = undefined;
    // The body ended within a segment.
    await sink?.stop().catch(() => undefined);
    await Promise.all(this.#writes);
  }

  async stop(): Promise<number> {
    await this.finish();
    return 0;
  }

  facts(): SinkFacts {
    const crcs = this.#targets.flatMap(({ length }, index) => [
      ...(this.#blocks[index] ?? new Uint32Array(Math.ceil(length / CHECKSUM_BLOCK_BYTES))),
    ]);
    const failure = this.#failure;
    return {
      blocks: { first: 0, crc32c: crcs },
      states: this.#states,
      ...(failure && { failure }),
    };
  }

  #frameRoom(): Buffer {
    if (this.#sink) return this.#sink.room;
    if (this.#skippedBytes === 0) return this.#head.subarray(this.#headBytes);
    return Buffer.allocUnsafe(Math.min(this.#skippedBytes, SKIPPED_MAX_BYTES));
  }

  /** The head of a frame is there. */
  #begin(): void {
    const { lengthBytes, crc32c, isAbsent } = readFrameHead(this.#head);
    const target = this.#targets[this.#index];
    if (lengthBytes === 0) {
      this.#next();
    } else if (!target || isAbsent || lengthBytes !== target.length) {
      this.#skippedBytes = lengthBytes;
    } else {
      this.#crc32c = crc32c;
      this.#sink = new TargetSink(target, 0, this.#parts);
      this.#sink.isAhead = this.isAhead;
    }
  }

  #next(): void {
    this.#sink = undefined;
    this.#headBytes = 0;
    this.#index++;
  }

  async #store(sink: TargetSink, index: number, expectedCrc32c: number): Promise<void> {
    const { receivedBytes } = sink;
    this.#unwrittenBytes += receivedBytes;
    try {
      await sink.finish();
      const crc32c = new Uint32Array(sink.blocks().crc32c);
      if (checksumsOf(crc32c, receivedBytes).crc32c === expectedCrc32c) {
        this.#blocks[index] = crc32c;
        this.#states[index] = PART.stored;
      }
    } catch (thrown) {
      const { code = 'EIO', message } = thrown as NodeJS.ErrnoException;
      this.#failure ??= { systemCode: code, message };
      this.#states[index] = PART.unwritten;
    }
    this.#unwrittenBytes -= receivedBytes;
    if (this.#unwrittenBytes < UNWRITTEN_MAX_BYTES) this.#wake?.();
  }

  #untilWritten(): Promise<void> {
    return new Promise((resolve) => (this.#wake = resolve));
  }
}
