/** Buffers that are used again, because fresh memory costs a page fault for each page. */
const MIN_BYTES = 64 * 1024;
const SPARE_MAX_BYTES = 16 * 1024 * 1024;

export class SpareBuffers {
  /** By their size, a power of two. */
  readonly #spare = new Map<number, ArrayBufferLike[]>();
  #spareBytes = 0;

  /** It may have the bytes of an earlier use. */
  take(length: number): Buffer {
    const size = Math.max(MIN_BYTES, 2 ** (32 - Math.clz32(length - 1)));
    const spare = this.#spare.get(size)?.pop();
    if (spare) this.#spareBytes -= size;
    return Buffer.from(spare ?? new ArrayBuffer(size), 0, length);
  }

  giveBack({ buffer }: Uint8Array): void {
    const size = buffer.byteLength;
    if (this.#spareBytes + size > SPARE_MAX_BYTES) return;
    this.#spareBytes += size;
    if (!this.#spare.get(size)?.push(buffer)) this.#spare.set(size, [buffer]);
  }
}
