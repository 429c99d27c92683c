/**
 * The summary of a full region: where the records of its segments are, in the order of their hashes.
 * A peer that starts reads the summaries, 8 bytes a segment, and then finds each segment on the disk.
 *
 * The file, little-endian: a header, then for each segment the offset of its record and the first
 * word of its hash. It only saves time: a region without a valid summary is read as a whole.
 */
import { SCAN_SLICE_ENTRIES, type SegmentTable } from '../index/segment-table.ts';
import type { Crc32c } from '../segment-cache.ts';
import type { KeyHash } from '../index/key-hash.ts';
import type { Region } from './region.ts';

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

/** The bytes of the summary, made with pauses. Undefined: the region is emptied meanwhile. */
export async function summaryOf(
  { id, sequence, salt, indexTail, slot }: SummarizedRegion & Pick<Region, 'indexTail' | 'slot'>,
  { table: { index }, crc32c, pause }: SummaryParts,
): Promise<Uint8Array | undefined> {
  const takeCount = index.takeCountOf(slot);
  const isEmptied = (): boolean => takeCount !== index.takeCountOf(slot);
  // By the highest byte of the hash, so each part is sorted by itself.
  const parts = Array.from({ length: 256 }, (): number[] => []);
  let stepCount = 0;
  for (const entry of index.inRegion(slot)) {
    const word = index.hashStartOf(entry);
    if (index.isLive(entry)) parts[word >>> 24]?.push(index.indexOffsetOf(entry), word);
    if (++stepCount % SCAN_SLICE_ENTRIES === 0 && (await pause().then(isEmptied))) return undefined;
  }
  const words = new Uint32Array(parts.reduce((sum, { length }) => sum + length, HEADER_WORDS));
  let [at, pausedAt] = [HEADER_WORDS, 0];
  for (const part of parts) {
    words.set(part, at);
    // As numbers of 64 bits, of which the hash is the higher half, they are sorted without a call for
    // each comparison.
    new BigUint64Array(words.buffer, 4 * at, part.length / 2).sort();
    at += part.length;
    if (at - pausedAt < 2 * SCAN_SLICE_ENTRIES) continue;
    if (await pause().then(isEmptied)) return undefined;
    pausedAt = at;
  }
  return withHeader({ id, sequence, salt, indexTail }, new Uint8Array(words.buffer), crc32c);
}

interface SummaryParts {
  readonly table: Pick<SegmentTable, 'index'>;
  readonly crc32c: Crc32c;
  readonly pause: () => Promise<void>;
}

function withHeader(
  region: SummarizedRegion & { readonly indexTail: number },
  bytes: Uint8Array,
  crc32c: Crc32c,
): Uint8Array {
  const content = bytes.subarray(HEADER_BYTES);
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
