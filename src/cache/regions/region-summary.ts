/**
 * The summary of a full region: where the records of its segments are, in the order of their hashes.
 * A peer that starts reads the summaries, 8 bytes a segment, and then finds each segment on the disk.
 *
 * The file, little-endian: a header, then for each segment the offset of its record and the first
 * word of its hash. It only saves time: a region without a valid summary is read as a whole.
 */
import type { Crc32c } from '../segment-cache.ts';
import type { KeyHash } from '../index/key-hash.ts';

const MAGIC = 0x534c_5231;
const FORMAT_VERSION = 1;
const HEADER_WORDS = 16;
const HEADER_BYTES = 4 * HEADER_WORDS;
const ENTRY_BYTES = 8;

/** Words of the header. */
const REGION_ID = 2;
const SALT = 3;
const SEQUENCE = 4;
const RECORD_TAIL = 6;
const CONTENT_CRC = 14;
const HEADER_CRC = 15;

/** Which content of the region a summary belongs to. */
export interface SummarizedRegion {
  readonly id: number;
  readonly sequence: number;
  readonly salt: number;
}

export class RegionSummary {
  /** The summary covers the records before this offset. */
  readonly indexTail: number;
  readonly #words: Uint32Array;

  constructor(words: Uint32Array, indexTail: number) {
    this.#words = words;
    this.indexTail = indexTail;
  }

  /** Offsets of the records whose segments have a hash that begins like this one. */
  find(hash: KeyHash): readonly number[] {
    const words = this.#words;
    const first = hash[0] ?? 0;
    let low = 0;
    let high = words.length / 2;
    while (low < high) {
      const middle = (low + high) >>> 1;
      if ((words[2 * middle + 1] ?? 0) < first) low = middle + 1;
      else high = middle;
    }
    const offsets: number[] = [];
    for (; words[2 * low + 1] === first; low++) offsets.push(words[2 * low] ?? 0);
    return offsets;
  }
}

/** @param entries for each segment the offset of its record, and the first word of its hash */
export function encodeSummary(
  region: SummarizedRegion & { readonly indexTail: number },
  entries: readonly number[],
  crc32c: Crc32c,
): Uint8Array {
  // As numbers of 64 bits, of which the hash is the higher half, they are sorted without a call for
  // each comparison.
  const sorted = new BigUint64Array(new Uint32Array(entries).buffer).sort();
  const content = new Uint8Array(sorted.buffer);
  const bytes = new Uint8Array(HEADER_BYTES + content.length);
  bytes.set(content, HEADER_BYTES);
  const header = new Uint32Array(bytes.buffer, 0, HEADER_WORDS);
  header.set([MAGIC, FORMAT_VERSION, region.id, region.salt]);
  header[SEQUENCE] = region.sequence;
  header[SEQUENCE + 1] = Math.floor(region.sequence / 2 ** 32);
  header[RECORD_TAIL] = region.indexTail;
  header[CONTENT_CRC] = crc32c(content);
  header[HEADER_CRC] = crc32c(bytes.subarray(0, 4 * HEADER_CRC));
  return bytes;
}

/** Undefined when it is damaged, or of another content of the region, or of another format. */
export function decodeSummary(
  bytes: Uint8Array,
  region: SummarizedRegion,
  crc32c: Crc32c,
): RegionSummary | undefined {
  if (bytes.length < HEADER_BYTES || bytes.length % ENTRY_BYTES !== 0) return undefined;
  const header = new Uint32Array(bytes.buffer, bytes.byteOffset, HEADER_WORDS);
  const content = bytes.subarray(HEADER_BYTES);
  const isValid =
    header[0] === MAGIC &&
    header[1] === FORMAT_VERSION &&
    header[HEADER_CRC] === crc32c(bytes.subarray(0, 4 * HEADER_CRC)) &&
    header[REGION_ID] === region.id &&
    header[SALT] === region.salt &&
    (header[SEQUENCE] ?? 0) + (header[SEQUENCE + 1] ?? 0) * 2 ** 32 === region.sequence &&
    header[CONTENT_CRC] === crc32c(content);
  if (!isValid) return undefined;
  const words = new Uint32Array(bytes.buffer, content.byteOffset, content.length / 4);
  return new RegionSummary(words, header[RECORD_TAIL] ?? 0);
}
