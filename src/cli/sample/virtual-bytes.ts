/**
 * Contents of objects that are computed and not stored. Each byte depends only on key, version and
 * position.
 *
 * An object consists of blocks of 256 KiB. Each block is a view into one shared pseudo-random pattern; key,
 * version and block number decide where the view starts. So no byte has to be copied or computed, and any
 * range of a 50 TB object can be read directly. Two blocks are equal with a probability of 1 in 4 million.
 */

const BLOCK_BYTES = 256 * 1024;
const START_COUNT = 4 * 1024 * 1024;

let sharedPattern: Uint8Array | undefined;

/** Yields the bytes in pieces of at most 256 KiB. The pieces are shared memory: never change them. */
export function* virtualBytes(
  key: string,
  version: number,
  offset: number,
  length: number,
): Generator<Uint8Array> {
  const pattern = (sharedPattern ??= createPattern());
  const seed = hashText(key, Math.imul(version, 0x9e3779b1));
  const end = offset + length;
  for (let position = offset; position < end;) {
    // Divide instead of shifting, because positions may have more than 32 bits.
    const block = Math.floor(position / BLOCK_BYTES);
    const blockStart = block * BLOCK_BYTES;
    const windowStart = startOfWindow(seed, block);
    const from = position - blockStart;
    const to = Math.min(BLOCK_BYTES, end - blockStart);
    yield pattern.subarray(windowStart + from, windowStart + to);
    position = blockStart + to;
  }
}

function startOfWindow(seed: number, block: number): number {
  const high = Math.floor(block / 0x1_0000_0000);
  return mix(mix(seed ^ (block >>> 0)) ^ Math.imul(high + 1, 0x85ebca6b)) % START_COUNT;
}

/** xorshift32 words; quick, and without visible repetition over a few megabytes. */
function createPattern(): Uint8Array {
  const words = new Uint32Array((START_COUNT + BLOCK_BYTES) / 4);
  let state = 0x2545f491;
  for (let i = 0; i < words.length; i++) {
    state ^= state << 13;
    state ^= state >>> 17;
    state ^= state << 5;
    words[i] = state;
  }
  return new Uint8Array(words.buffer);
}

/** FNV-1a over UTF-16 units. */
function hashText(text: string, seed: number): number {
  let hash = 0x811c9dc5 ^ seed;
  for (let i = 0; i < text.length; i++) hash = Math.imul(hash ^ text.charCodeAt(i), 0x01000193);
  return mix(hash);
}

/** Finalizer of MurmurHash3 (Austin Appleby, public domain). */
function mix(value: number): number {
  let mixed = value ^ (value >>> 16);
  mixed = Math.imul(mixed, 0x85ebca6b);
  mixed = Math.imul(mixed ^ (mixed >>> 13), 0xc2b2ae35);
  return (mixed ^ (mixed >>> 16)) >>> 0;
}

// Contents that are computed for any range. An object is a row of pieces, each of a known length: a piece
// is a few bytes that are there, or rows of equal length that are made when they are read.

export interface Piece {
  readonly lengthBytes: number;
  /** The bytes `[from, to)` of the piece. */
  read(from: number, to: number): Iterable<Uint8Array>;
}

/** Rows are joined to chunks of about this size. */
const CHUNK_BYTES = 64 * 1024;

export function fixed(content: string | Uint8Array): Piece {
  const bytes = typeof content === 'string' ? Buffer.from(content) : content;
  return { lengthBytes: bytes.length, read: (from, to) => [bytes.subarray(from, to)] };
}

/** The same byte again and again. */
export function filler(lengthBytes: number, byte: number): Piece {
  return rows(Math.max(0, lengthBytes), 1, () => Buffer.of(byte));
}

/** @param row the row of that number; `rowBytes` bytes */
export function rows(count: number, rowBytes: number, row: (number: number) => Uint8Array): Piece {
  return {
    lengthBytes: count * rowBytes,
    *read(from, to) {
      const perChunk = Math.max(1, Math.floor(CHUNK_BYTES / rowBytes));
      for (let position = from; position < to;) {
        const first = Math.floor(position / rowBytes);
        const last = Math.min(first + perChunk, Math.ceil(to / rowBytes));
        const made = Buffer.concat(Array.from({ length: last - first }, (_, n) => row(first + n)));
        const start = first * rowBytes;
        const end = Math.min(to, last * rowBytes);
        yield made.subarray(position - start, end - start);
        position = end;
      }
    },
  };
}

/** The bytes `[offset, offset + length)` of all pieces together. */
export function* readPieces(
  pieces: readonly Piece[],
  offset: number,
  length: number,
): Generator<Uint8Array> {
  let start = 0;
  for (const piece of pieces) {
    const from = Math.max(0, offset - start);
    const to = Math.min(piece.lengthBytes, offset + length - start);
    if (from < to) yield* piece.read(from, to);
    start += piece.lengthBytes;
  }
}

export function lengthOf(pieces: readonly Piece[]): number {
  return pieces.reduce((sum, { lengthBytes }) => sum + lengthBytes, 0);
}
