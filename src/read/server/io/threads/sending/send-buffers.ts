/**
 * Buffers that ranges are read into and sent from, used again and again. Each has room for the head
 * of a response in front of the blocks, so that head and first bytes are sent in one piece.
 */
import { CHECKSUM_BLOCK_BYTES } from '../../../../../cache/segment-cache.ts';
import { whenUntouched } from '../../../../../base/io/io-queue.ts';
import {
  spareFoldingMemory,
  FOLD_MIN_BYTES,
} from '../../../../../cache/io/checksums/folding-memory.ts';

export const HEAD_ROOM_BYTES = 512;
/** What stays in the processor's cache between reading, checking and sending. */
export const SEND_MAX_BYTES = 256 * 1024;
/** Buffers of each size that wait for the next reader. */
const FREE_MAX_COUNT = 32;
const FULL_BYTES = HEAD_ROOM_BYTES + SEND_MAX_BYTES;
const FOLDING_BYTES = 8 * 1024 * 1024;

export class SendBuffers {
  readonly #free = new Map<number, Buffer[]>();
  readonly #freeBytes: number;
  #folding: FoldingBuffers | undefined;

  /** @param freeBytes more buffers of a size wait, as long as they have less than this together */
  constructor(freeBytes = 0) {
    this.#freeBytes = freeBytes;
  }

  /** Room for a head and so many bytes. Bytes beyond {@link SEND_MAX_BYTES} use the room for the head. */
  take(bodyBytes: number): Buffer {
    const roomBytes = roomFor(bodyBytes);
    return this.#free.get(roomBytes)?.pop() ?? Buffer.allocUnsafeSlow(roomBytes);
  }

  /** As {@link take}, for bytes that are to be checked. The buffer may be a part of a larger one. */
  takeForCheck(bodyBytes: number): Buffer {
    const folding = bodyBytes >= FOLD_MIN_BYTES ? (this.#folding ??= foldingBuffers()) : undefined;
    return folding?.free.pop() ?? this.take(bodyBytes);
  }

  /** The buffer does not come back. Folding memory is replaced when half of it is lost. */
  lose({ buffer, length }: Buffer): void {
    if (buffer !== this.#folding?.memory) return;
    if ((this.#folding.lostBytes += length) > FOLDING_BYTES / 2) this.#folding = undefined;
  }

  giveBack(buffer: Buffer): void {
    whenUntouched(buffer, () => this.#keep(buffer));
  }

  #keep(buffer: Buffer): void {
    if (buffer.buffer === this.#folding?.memory) this.#folding.free.push(buffer);
    if (buffer.byteOffset > 0) return;
    const free = this.#free.get(buffer.length);
    if (!free) this.#free.set(buffer.length, [buffer]);
    else if (free.length < Math.max(FREE_MAX_COUNT, this.#freeBytes / buffer.length)) {
      free.push(buffer);
    }
  }
}

/** Buffers of the full size in which blocks are checked without a copy. None begins its memory. */
interface FoldingBuffers {
  readonly memory: ArrayBufferLike | undefined;
  readonly free: Buffer[];
  lostBytes: number;
}

function foldingBuffers(): FoldingBuffers {
  const bytes = spareFoldingMemory(FOLDING_BYTES);
  const free: Buffer[] = [];
  for (let end = FULL_BYTES; end <= FOLDING_BYTES; end += FULL_BYTES)
    if (bytes) free.push(bytes.subarray(end - FULL_BYTES, end));
  return { memory: bytes?.buffer, free, lostBytes: 0 };
}

function roomFor(bodyBytes: number): number {
  let blocksBytes = CHECKSUM_BLOCK_BYTES;
  while (blocksBytes < Math.min(bodyBytes, SEND_MAX_BYTES)) blocksBytes *= 2;
  return HEAD_ROOM_BYTES + blocksBytes;
}
