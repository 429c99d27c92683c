/**
 * Buffers that ranges are read into and sent from, used again and again. Each has room for the head
 * of a response in front of the blocks, so that head and first bytes are sent in one piece.
 */
import { CHECKSUM_BLOCK_BYTES } from '../../../../../cache/segment-cache.ts';
import { whenUntouched } from '../../../../../base/io/io-queue.ts';

export const HEAD_ROOM_BYTES = 512;
/** What stays in the processor's cache between reading, checking and sending. */
export const SEND_MAX_BYTES = 256 * 1024;
/** Buffers of each size that wait for the next reader. */
const FREE_MAX_COUNT = 32;

export class SendBuffers {
  readonly #free = new Map<number, Buffer[]>();
  readonly #freeBytes: number;

  /** @param freeBytes more buffers of a size wait, as long as they have less than this together */
  constructor(freeBytes = 0) {
    this.#freeBytes = freeBytes;
  }

  /** Room for a head and so many bytes. Bytes beyond {@link SEND_MAX_BYTES} use the room for the head. */
  take(bodyBytes: number): Buffer {
    const roomBytes = roomFor(bodyBytes);
    return this.#free.get(roomBytes)?.pop() ?? Buffer.allocUnsafeSlow(roomBytes);
  }

  giveBack(buffer: Buffer): void {
    whenUntouched(buffer, () => this.#keep(buffer));
  }

  #keep(buffer: Buffer): void {
    const free = this.#free.get(buffer.length);
    if (!free) this.#free.set(buffer.length, [buffer]);
    else if (free.length < Math.max(FREE_MAX_COUNT, this.#freeBytes / buffer.length)) {
      free.push(buffer);
    }
  }
}

function roomFor(bodyBytes: number): number {
  let blocksBytes = CHECKSUM_BLOCK_BYTES;
  while (blocksBytes < Math.min(bodyBytes, SEND_MAX_BYTES)) blocksBytes *= 2;
  return HEAD_ROOM_BYTES + blocksBytes;
}
