/**
 * Answers a request for many small segments (`batch-request.ts`) with a frame for each, in pieces of
 * up to 256 KiB. The next piece is read when the kernel has taken the one before.
 *
 * Invariant: no byte of a segment leaves before its checksum was compared. A segment that is damaged
 * or cannot be read is sent as absent. The other peer then asks for it alone, and the main thread
 * deals with the damage.
 */
import { crc32cOf } from '../../../../data/io/folding-memory.ts';
import { FRAME_HEAD_BYTES, writeFrameHead } from '../../../../base/http/frames.ts';
import type { HeldSegment } from '../../../../cache/segment-store.ts';
import type { Outlet } from '../../../../data/io/peer-read.ts';
import type { SenderParts } from '../sending/range-sender.ts';
import { HEAD_ROOM_BYTES, SEND_MAX_BYTES } from '../sending/send-buffers.ts';
import type { Turns } from '../sending/serving-turns.ts';

export interface BatchAnswer {
  /** Undefined: absent. They are closed by the caller. */
  readonly segments: readonly (HeldSegment | undefined)[];
  /** Sent in front of the frames. */
  readonly headOf: (bodyBytes: number) => string;
  readonly turns: Turns;
}

const ABSENT = { lengthBytes: 0, crc32c: 0, isAbsent: true };

export class BatchSender {
  readonly #outlet: Outlet;
  readonly #answer: BatchAnswer;
  readonly #parts: SenderParts;
  readonly #onSent: () => void;
  #sentCount = 0;
  #hasBegun = false;
  #isStopped = false;
  #sending: Buffer | undefined;

  /** `onSent` is called once, unless the sender is stopped before. */
  constructor(outlet: Outlet, answer: BatchAnswer, parts: SenderParts, onSent: () => void) {
    this.#outlet = outlet;
    this.#answer = answer;
    this.#parts = parts;
    this.#onSent = onSent;
  }

  /** Whether a part of the answer has left. */
  get hasBegun(): boolean {
    return this.#hasBegun;
  }

  start(): void {
    const { segments, turns } = this.#answer;
    const head = this.#answer.headOf(segments.reduce((sum, each) => sum + frameBytes(each), 0));
    this.#hasBegun = true;
    this.#outlet.write(Buffer.from(head, 'latin1'), () => undefined);
    turns.take(this.#step);
  }

  /** No peer waits for it any more. */
  stop(): void {
    if (this.#isStopped) return;
    this.#isStopped = true;
    // Not given back to the buffers: the system may still read it.
    if (this.#sending) this.#parts.room.giveBack(this.#sending.length);
  }

  #wasStopped(): boolean {
    return this.#isStopped;
  }

  readonly #step = (): void => {
    void this.#sendPiece();
  };

  async #sendPiece(): Promise<void> {
    if (this.#wasStopped()) return;
    const { room, buffers } = this.#parts;
    const piece = this.#nextPiece(Math.min(SEND_MAX_BYTES, room.chunkBytes));
    const byteCount = piece.reduce((sum, each) => sum + frameBytes(each), 0);
    const buffer = buffers.take(Math.min(SEND_MAX_BYTES, byteCount));
    const giveBack = (): void => {
      room.giveBack(buffer.length);
      buffers.giveBack(buffer);
    };
    room.take(buffer.length);
    await this.#fill(buffer, piece);
    if (this.#wasStopped()) {
      giveBack();
      return;
    }
    this.#sentCount += piece.length;
    this.#sending = buffer;
    this.#outlet.write(buffer.subarray(0, byteCount), (error) => {
      if (error || this.#isStopped) return;
      this.#sending = undefined;
      giveBack();
      if (this.#sentCount < this.#answer.segments.length) {
        this.#answer.turns.take(this.#step);
        return;
      }
      this.#isStopped = true;
      this.#onSent();
    });
  }

  /** The next segments, at least one, with up to so many bytes. The room for a head has theirs. */
  #nextPiece(maxBytes: number): readonly (HeldSegment | undefined)[] {
    const rest = this.#answer.segments.slice(this.#sentCount);
    let byteCount = 0;
    const end = rest.findIndex((segment, index) => {
      byteCount += frameBytes(segment);
      return index > 0 && byteCount > maxBytes + HEAD_ROOM_BYTES;
    });
    return end < 0 ? rest : rest.slice(0, end);
  }

  async #fill(buffer: Buffer, piece: readonly (HeldSegment | undefined)[]): Promise<void> {
    let at = 0;
    const reads = piece.map((segment) => {
      const frame = buffer.subarray(at, (at += frameBytes(segment)));
      return { segment, frame };
    });
    await this.#answer.turns.read(async () => {
      await Promise.all(reads.map(({ segment, frame }) => this.#fillFrame(frame, segment)));
      return true;
    });
  }

  async #fillFrame(frame: Buffer, segment: HeldSegment | undefined): Promise<void> {
    if (!segment) {
      writeFrameHead(frame, 0, ABSENT);
      return;
    }
    const { path, offset, lengthBytes } = segment;
    const bytes = frame.subarray(FRAME_HEAD_BYTES);
    let isRead = false;
    try {
      isRead = await this.#parts.files.read(path, bytes, offset);
    } catch {
      // The main thread meets the error again when the segment is asked for alone.
    }
    const isAbsent = !isRead || crc32cOf(bytes) !== segment.crc32c;
    // Whatever the buffer held before is not for the other peer.
    if (isAbsent) bytes.fill(0);
    writeFrameHead(frame, 0, { lengthBytes, crc32c: segment.crc32c, isAbsent });
  }
}

function frameBytes(segment: HeldSegment | undefined): number {
  return FRAME_HEAD_BYTES + (segment?.lengthBytes ?? 0);
}
