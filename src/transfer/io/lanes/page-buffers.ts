/**
 * Page-aligned buffers for direct I/O, which are used again and again. The buffer that was given
 * back last is taken first, because it is still in the processor's cache.
 */
import { foldingMemory } from '../../../cache/io/checksums/folding-memory.ts';
import { whenUntouched } from '../../../base/io/io-queue.ts';
import { addressSpaceLimit } from '../../../base/limits/process-limits.ts';

export const PAGE_BYTES = 4096;
export const MEDIUM_BUFFER_BYTES = 256 * 1024;
export const LARGE_BUFFER_BYTES = 1024 * 1024;
/** In growing order: a small segment takes a small buffer. */
const SIZES_BYTES = [64 * 1024, MEDIUM_BUFFER_BYTES, LARGE_BUFFER_BYTES] as const;
/** So much memory is shared out in each of the two larger sizes. */
export const SHARED_MAX_BYTES = 32 * LARGE_BUFFER_BYTES;
/**
 * Buffers are cut from pieces. The system provides the memory of a piece only as it is used, but each new
 * piece makes V8 collect the thread's whole heap. So a thread that takes many buffers has one piece for all.
 */
const PIECE_BYTES = { few: 8 * LARGE_BUFFER_BYTES, many: 3 * SHARED_MAX_BYTES } as const;

export class PageBuffers {
  readonly #free = new Map<number, Buffer[]>(SIZES_BYTES.map((size) => [size, []]));
  /** By size: the bytes of all buffers. */
  readonly #cutBytes = new Map<number, number>();
  readonly #pieceBytes: number;
  #piece: Buffer | undefined;
  #usedBytes = 0;

  constructor(expected: keyof typeof PIECE_BYTES = 'few') {
    // A limit of the address space also counts memory that is not used.
    this.#pieceBytes = PIECE_BYTES[addressSpaceLimit() < Infinity ? 'few' : expected];
  }

  /** The smallest buffer for so many bytes, at most 1 MiB. */
  take(neededBytes: number): Buffer {
    const sizeBytes = SIZES_BYTES.find((size) => neededBytes <= size) ?? LARGE_BUFFER_BYTES;
    return this.#free.get(sizeBytes)?.pop() ?? this.#cut(sizeBytes);
  }

  /**
   * As {@link take}, but a smaller buffer if many are in use. So a connection more costs little memory,
   * and connections that are many, and therefore slow, do not hold their bytes for long.
   */
  takeShared(neededBytes: number): Buffer {
    const [small, medium] = SIZES_BYTES;
    if (neededBytes > medium && this.#has(LARGE_BUFFER_BYTES)) return this.take(neededBytes);
    return this.take(neededBytes > small && this.#has(medium) ? medium : small);
  }

  #has(sizeBytes: number): boolean {
    const isFree = (this.#free.get(sizeBytes)?.length ?? 0) > 0;
    return isFree || (this.#cutBytes.get(sizeBytes) ?? 0) < SHARED_MAX_BYTES;
  }

  giveBack(buffer: Buffer): void {
    whenUntouched(buffer, () => this.#free.get(buffer.length)?.push(buffer));
  }

  #cut(sizeBytes: number): Buffer {
    if (!this.#piece || this.#usedBytes + sizeBytes > this.#pieceBytes) {
      this.#piece = foldingMemory(this.#pieceBytes);
      this.#usedBytes = 0;
    }
    this.#cutBytes.set(sizeBytes, (this.#cutBytes.get(sizeBytes) ?? 0) + sizeBytes);
    const at = this.#usedBytes;
    this.#usedBytes += sizeBytes;
    return this.#piece.subarray(at, at + sizeBytes);
  }
}
