/**
 * Checks a table file of LevelDB: every block against its checksum. LevelDB does not check them
 * when it reads. A flipped bit would give a wrong value or key, or end the process with a failed
 * assertion. So all tables are checked before LevelDB opens them.
 *
 * Format: blocks, each followed by one byte of compression type and a masked CRC32C of both. A
 * footer of 48 bytes gives the places of the index block and the meta index block, and the entries
 * of these two give the places of all other blocks.
 */
import { readFile } from 'node:fs/promises';

import { nativeCrc32c } from '../checksums/native-crc32c.ts';

const FOOTER_BYTES = 48;
const TRAILER_BYTES = 5;
const MAGIC = 0xdb47_7524_8b80_fb57n;
const MASK_DELTA = 0xa282_ead8;
const SNAPPY = 1;

interface BlockHandle {
  readonly offset: number;
  readonly sizeBytes: number;
}

class DamagedTable extends Error {}

/**
 * Describes the damage of a table, with its offset; undefined when the table is sound.
 * @throws errors of the disk
 */
export async function damageOfTable(path: string): Promise<string | undefined> {
  // Whole tables, which have a few megabytes: a read for each block would take a hundred times as long.
  const table = await readFile(path);
  try {
    checkTable(table);
    return undefined;
  } catch (error) {
    if (error instanceof DamagedTable) return error.message;
    throw error;
  }
}

function checkTable(table: Buffer): void {
  if (table.length < FOOTER_BYTES) {
    throw new DamagedTable(`the file has only ${table.length} bytes`);
  }
  const footer = table.subarray(table.length - FOOTER_BYTES);
  if (footer.readBigUInt64LE(FOOTER_BYTES - 8) !== MAGIC) {
    throw new DamagedTable(`the footer at offset ${table.length - FOOTER_BYTES} is damaged`);
  }
  const reader = new VarintReader(footer);
  const metaIndex = handleFrom(reader);
  const index = handleFrom(reader);
  for (const directory of [metaIndex, index]) {
    const handles = contentOf(checkedBlock(table, directory));
    for (const block of handlesIn(handles)) checkedBlock(table, block);
  }
}

/** The block with its compression type, after a check against its checksum. */
function checkedBlock(table: Buffer, { offset, sizeBytes }: BlockHandle): Buffer {
  if (offset + sizeBytes + TRAILER_BYTES > table.length) {
    throw new DamagedTable(`the file ends within the block at offset ${offset}`);
  }
  const block = table.subarray(offset, offset + sizeBytes + 1);
  const crc = nativeCrc32c(block);
  const masked = (((crc >>> 15) | (crc << 17)) + MASK_DELTA) >>> 0;
  if (table.readUInt32LE(offset + sizeBytes + 1) !== masked) {
    throw new DamagedTable(`the block at offset ${offset} fails its checksum`);
  }
  return block;
}

function contentOf(block: Buffer): Buffer {
  const content = block.subarray(0, -1);
  return block.at(-1) === SNAPPY ? snappyDecode(content) : content;
}

/** The values of an index block: the places of other blocks. */
function* handlesIn(block: Buffer): Generator<BlockHandle> {
  const restartCount = block.readUInt32LE(block.length - 4);
  const reader = new VarintReader(block.subarray(0, block.length - 4 - 4 * restartCount));
  while (!reader.isAtEnd) {
    reader.next();
    const keyBytes = reader.next();
    const valueBytes = reader.next();
    reader.take(keyBytes);
    yield handleFrom(new VarintReader(reader.take(valueBytes)));
  }
}

function handleFrom(reader: VarintReader): BlockHandle {
  return { offset: reader.next(), sizeBytes: reader.next() };
}

class VarintReader {
  readonly #bytes: Buffer;
  #at = 0;

  constructor(bytes: Buffer) {
    this.#bytes = bytes;
  }

  get isAtEnd(): boolean {
    return this.#at >= this.#bytes.length;
  }

  next(): number {
    let value = 0;
    for (let factor = 1; ; factor *= 128) {
      const byte = this.#bytes[this.#at++];
      if (byte === undefined || factor > Number.MAX_SAFE_INTEGER / 128) {
        throw new DamagedTable('a block handle is damaged');
      }
      value += (byte & 0x7f) * factor;
      if (byte < 0x80) return value;
    }
  }

  take(count: number): Buffer {
    this.#at += count;
    return this.#bytes.subarray(this.#at - count, this.#at);
  }
}

/** Decodes Snappy's block format. The input must have passed its checksum. */
function snappyDecode(input: Buffer): Buffer {
  const reader = new VarintReader(input);
  const output = Buffer.alloc(reader.next());
  let end = 0;
  const copy = (distance: number, count: number): void => {
    // Copy byte by byte, because a copy can include bytes that it writes itself.
    for (let left = count; left > 0; left--, end++) output[end] = output[end - distance] ?? 0;
  };
  const littleEndian = (count: number): number => reader.take(count).readUIntLE(0, count);
  while (!reader.isAtEnd) {
    const tag = littleEndian(1);
    const [kind, high] = [tag & 3, tag >> 2];
    if (kind === 0)
      end += reader.take((high < 60 ? high : littleEndian(high - 59)) + 1).copy(output, end);
    else if (kind === 1) copy(((tag >> 5) << 8) | littleEndian(1), (high & 7) + 4);
    else copy(littleEndian(kind === 2 ? 2 : 4), high + 1);
  }
  return output;
}
