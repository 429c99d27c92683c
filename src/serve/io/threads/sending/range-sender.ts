/**
 * Sends one range of a stored segment to a client: read, check, send, one piece after another.
 * The next piece is read when the kernel has taken the one before, so a slow reader costs one piece.
 *
 * Invariant: no byte leaves before the checksum of its block was compared.
 */
import { CHECKSUM_BLOCK_BYTES } from '../../../../cache/segment-store.ts';
import type { ReadBudget } from '../../../../cache/read-budget.ts';
import type { ServedRange } from '../../../served-range.ts';
import { crc32cOf } from '../../../../data/io/folding-memory.ts';
import type { Outlet } from '../../../../data/io/peer-read.ts';
import type { HotBlocks, HotPiece } from './hot-blocks.ts';
import { HEAD_ROOM_BYTES, SEND_MAX_BYTES, type SendBuffers } from './send-buffers.ts';
import type { Turns } from './serving-turns.ts';
import type { SourceFiles } from './source-files.ts';

export interface SenderParts {
  readonly files: SourceFiles;
  readonly buffers: SendBuffers;
  readonly room: ReadBudget;
  readonly hot: HotBlocks;
}

export interface SentRange {
  readonly range: ServedRange;
  /** Sent in front of the first byte, in one piece with it. */
  readonly head: string;
  /** Absent: it is as urgent as all others. */
  readonly turns?: Turns;
  /** The reader stores the bytes itself, so they are not kept in memory here. */
  readonly isCopy?: boolean;
}

/** Sent at once from memory, and up to a chunk more. */
const HOT_MAX_BYTES = 1024 * 1024;

/** Begins at once, and lets other connections have their turn between two pieces. */
const ALIKE: Turns = {
  take: (step) => {
    setImmediate(step);
  },
  read: (read) => read(),
};

export type SendEnd =
  | { readonly kind: 'sent' }
  | { readonly kind: 'damaged' }
  | { readonly kind: 'unread'; readonly systemCode: string; readonly message: string };

export class RangeSender {
  readonly #outlet: Outlet;
  readonly #range: ServedRange;
  readonly #head: string;
  readonly #parts: SenderParts;
  readonly #turns: Turns;
  readonly #isCopy: boolean;
  readonly #onEnd: (end: SendEnd) => void;
  #position: number;
  #hasBegun = false;
  #isStopped = false;
  /** On its way to the client. */
  #sending: Buffer | readonly HotPiece[] | undefined;

  /**
   * `onEnd` is called once, unless the sender is stopped before.
   */
  constructor(
    outlet: Outlet,
    wanted: SentRange,
    parts: SenderParts,
    onEnd: (end: SendEnd) => void,
  ) {
    this.#outlet = outlet;
    this.#range = wanted.range;
    this.#head = wanted.head;
    this.#turns = wanted.turns ?? ALIKE;
    this.#isCopy = wanted.isCopy === true;
    this.#parts = parts;
    this.#onEnd = onEnd;
    this.#position = wanted.range.from;
  }

  /** Whether a part of the answer has left. */
  get hasBegun(): boolean {
    return this.#hasBegun;
  }

  /** Of the range. */
  get sentBytes(): number {
    return this.#position - this.#range.from;
  }

  start(): void {
    if (this.#range.length === 0) this.#sendHeadOnly();
    else if (this.#turns === ALIKE) this.#step();
    else this.#turns.take(this.#step);
  }

  /** The client is gone. */
  stop(): void {
    if (this.#isStopped) return;
    this.#isStopped = true;
    // Not given back to the buffers: the system may still read it.
    if (Buffer.isBuffer(this.#sending)) this.#parts.room.giveBack(this.#sending.length);
    else for (const { lost } of this.#sending ?? []) lost();
  }

  /** An arrow function, because it is passed to `Turns`. */
  readonly #step = (): void => {
    if (this.#isStopped) return;
    const hot = this.#parts.hot.find(this.#range, this.#position, this.#end);
    if (hot) this.#sendHot(hot);
    else this.#read();
  };

  get #end(): number {
    return this.#range.from + this.#range.length;
  }

  #read(): void {
    const { segmentBytes, path, offset } = this.#range;
    const { room, buffers, files, hot } = this.#parts;
    const start = this.#position - (this.#position % CHECKSUM_BLOCK_BYTES);
    const end = Math.min(this.#end, start + Math.min(SEND_MAX_BYTES, room.chunkBytes));
    const blocksEnd = Math.min(
      segmentBytes,
      Math.ceil(end / CHECKSUM_BLOCK_BYTES) * CHECKSUM_BLOCK_BYTES,
    );
    const buffer = buffers.take(blocksEnd - start);
    room.take(buffer.length);
    const blocks = buffer.subarray(HEAD_ROOM_BYTES, HEAD_ROOM_BYTES + blocksEnd - start);
    const isSmall = segmentBytes <= SEND_MAX_BYTES;
    const goOn = (isWhole: boolean): void => {
      const isGood = !this.#isStopped && isWhole && this.#isSound(blocks, start);
      if (isGood) {
        if (!this.#isCopy) hot.offer(this.#range, start, blocks);
        this.#send(buffer, start, end);
        return;
      }
      this.#giveBack(buffer);
      if (!this.#isStopped) this.#finish({ kind: 'damaged' });
    };
    const fail = (thrown: unknown): void => {
      this.#giveBack(buffer);
      if (this.#isStopped) return;
      const { code = 'EIO', message } = thrown as NodeJS.ErrnoException;
      this.#finish({ kind: 'unread', systemCode: code, message });
    };
    try {
      const read = (): boolean | Promise<boolean> =>
        this.#isStopped ? false : files.read(path, blocks, offset + start, isSmall);
      const reading = this.#turns.read(read);
      if (typeof reading === 'boolean') goOn(reading);
      else reading.then(goOn, fail);
    } catch (thrown) {
      fail(thrown);
    }
  }

  #isSound(blocks: Buffer, start: number): boolean {
    const { from, blocks: expected } = this.#range;
    const first = Math.floor(from / CHECKSUM_BLOCK_BYTES);
    let index = start / CHECKSUM_BLOCK_BYTES - first;
    for (let at = 0; at < blocks.length; at += CHECKSUM_BLOCK_BYTES) {
      if (crc32cOf(blocks.subarray(at, at + CHECKSUM_BLOCK_BYTES)) !== expected[index++])
        return false;
    }
    return true;
  }

  #send(buffer: Buffer, start: number, end: number): void {
    let begin = HEAD_ROOM_BYTES + this.#position - start;
    const isFirst = !this.#hasBegun;
    this.#hasBegun = true;
    if (isFirst && this.#head.length <= begin) {
      // The head takes the place in front of the first byte, which is free.
      begin -= this.#head.length;
      buffer.write(this.#head, begin, 'latin1');
    } else if (isFirst) {
      this.#outlet.write(Buffer.from(this.#head, 'latin1'), () => undefined);
    }
    this.#position = end;
    this.#sending = buffer;
    const bytes = buffer.subarray(begin, HEAD_ROOM_BYTES + end - start);
    const done = (error?: Error | null): void => {
      if (error || this.#isStopped) return;
      this.#giveBack(buffer);
      this.#sent();
    };
    this.#outlet.write(bytes, done, buffer.subarray(0, begin));
  }

  /** Sends what follows in memory together: that takes fewer turns of the event loop. */
  #sendHot(first: HotPiece): void {
    const outlet = this.#outlet;
    const pieces = [first];
    let byteCount = first.bytes.length;
    this.#position += first.bytes.length;
    while (this.#position < this.#end && byteCount < HOT_MAX_BYTES) {
      const piece = this.#parts.hot.find(this.#range, this.#position, this.#end);
      if (!piece) break;
      pieces.push(piece);
      byteCount += piece.bytes.length;
      this.#position += piece.bytes.length;
    }
    this.#sending = pieces;
    // In one write with the head, so that the client is woken once.
    outlet.cork?.();
    if (!this.#hasBegun && this.#head !== '') {
      outlet.write(Buffer.from(this.#head, 'latin1'), () => undefined);
    }
    this.#hasBegun = true;
    const last = pieces.at(-1);
    for (const piece of pieces) {
      outlet.write(piece.bytes, (error) => {
        if (error || this.#isStopped || piece !== last) return;
        for (const { sent } of pieces) sent();
        this.#sent();
      });
    }
    outlet.uncork?.();
  }

  #sent(): void {
    this.#sending = undefined;
    if (this.#position < this.#end) this.#turns.take(this.#step);
    else this.#finish({ kind: 'sent' });
  }

  #sendHeadOnly(): void {
    this.#hasBegun = true;
    this.#outlet.write(Buffer.from(this.#head, 'latin1'), (error) => {
      if (!error) this.#finish({ kind: 'sent' });
    });
  }

  #giveBack(buffer: Buffer): void {
    this.#parts.room.giveBack(buffer.length);
    this.#parts.buffers.giveBack(buffer);
  }

  #finish(end: SendEnd): void {
    if (this.#isStopped) return;
    this.#isStopped = true;
    this.#onEnd(end);
  }
}
