export type OuterRoom = Pick<ByteRoom, 'fits' | 'take'>;

/** Counts bytes against a limit, and against that of an outer room. */
export class ByteRoom {
  readonly #maxBytes: number;
  readonly #outer: OuterRoom | undefined;
  #bytes = 0;

  constructor(maxBytes: number, outer?: OuterRoom) {
    this.#maxBytes = maxBytes;
    this.#outer = outer;
  }

  get bytes(): number {
    return this.#bytes;
  }

  fits(bytes: number): boolean {
    return this.#bytes + bytes <= this.#maxBytes && (this.#outer?.fits(bytes) ?? true);
  }

  /** Counts the bytes, also if they do not fit. */
  take(bytes: number): void {
    this.#bytes += bytes;
    this.#outer?.take(bytes);
  }

  giveBack(bytes: number): void {
    this.take(-bytes);
  }
}
