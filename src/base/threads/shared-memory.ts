/** Memory that one thread writes and other threads read. */

/**
 * Shared memory in pieces of one size, which grows while threads use it. Addresses for all of it are
 * reserved at once; memory is taken piece by piece. Beyond its full size the pieces belong to the
 * thread that adds them, and other threads do not see them.
 */
export class GrowingMemory {
  /** Give this to each thread that uses the memory. */
  readonly buffer: SharedArrayBuffer;
  readonly #pieceBytes: number;
  readonly #pieces: Uint32Array[] = [];

  /**
   * @param pieceBytes a multiple of 4
   * @param from the buffer of another thread, or the full size of a new one: less than 4 GiB
   */
  constructor(pieceBytes: number, from: SharedArrayBuffer | { readonly maxBytes: number }) {
    this.#pieceBytes = pieceBytes;
    this.buffer =
      from instanceof SharedArrayBuffer
        ? from
        : new SharedArrayBuffer(0, { maxByteLength: from.maxBytes - (from.maxBytes % pieceBytes) });
  }

  /** Adds a piece of zeros. Only for the one thread that writes. */
  grow(): void {
    const { byteLength, maxByteLength } = this.buffer;
    if (byteLength < maxByteLength) this.buffer.grow(byteLength + this.#pieceBytes);
    else this.#pieces.push(new Uint32Array(this.#pieceBytes / 4));
  }

  /** Undefined where this thread sees no such piece. */
  piece(number: number): Uint32Array | undefined {
    return this.#pieces[number] ?? this.#map(number);
  }

  /** Why fixed views: those that follow the size of the buffer are ten times slower. */
  #map(number: number): Uint32Array | undefined {
    const begin = number * this.#pieceBytes;
    if (begin + this.#pieceBytes > this.buffer.byteLength) return undefined;
    for (let next = this.#pieces.length; next <= number; next++) {
      const at = next * this.#pieceBytes;
      this.#pieces.push(new Uint32Array(this.buffer, at, this.#pieceBytes / 4));
    }
    return this.#pieces[number];
  }
}

/** After so many failed attempts the writer is probably waiting for a processor. */
const ATTEMPT_MAX_COUNT = 64;

/**
 * Lets threads read shared memory that one thread changes, without making that thread wait
 * (a "seqlock").
 *
 * The writer makes the counter odd before a change and even after it. A reader takes the counter,
 * reads, and takes it again: if it is even and the same, no change overlapped with the read. The
 * reader takes it the second time by an atomic write of the same value. In the memory model of
 * JavaScript this orders its reads before every later change; an atomic read would not.
 */
export class SequenceLock {
  readonly #words: Int32Array;
  readonly #at: number;

  /** @param at the word of the counter; it starts with 0 */
  constructor(words: Int32Array, at: number) {
    this.#words = words;
    this.#at = at;
  }

  /** Only for the one thread that writes. Call `end` after the change. */
  begin(): void {
    Atomics.add(this.#words, this.#at, 1);
  }

  end(): void {
    Atomics.add(this.#words, this.#at, 1);
  }

  /**
   * The result of `reader`, which read a state that was there at one moment. `reader` may meet half a
   * change: it must end and not throw whatever it reads. Undefined when changes are under way all
   * the time.
   */
  read<T>(reader: () => T): { readonly value: T } | undefined {
    for (let attempt = 0; attempt < ATTEMPT_MAX_COUNT; attempt++) {
      const before = Atomics.load(this.#words, this.#at);
      if (before % 2 !== 0) continue;
      const value = reader();
      if (Atomics.add(this.#words, this.#at, 0) === before) return { value };
    }
    return undefined;
  }
}
