/** Contents that are what the name of the object says, so that the sample data can be worked with. */
import { crc32, deflateSync } from 'node:zlib';
import type { VirtualObject } from './object-set.ts';
import {
  filler,
  fixed,
  lengthOf,
  type Piece,
  readPieces,
  rows,
  virtualBytes,
} from './virtual-bytes.ts';
import { parquetPieces } from './parquet.ts';

/** By the end of the key. Undefined: an object of this size cannot have the format. */
const FORMATS: Readonly<Record<string, (object: VirtualObject) => readonly Piece[] | undefined>> = {
  txt: ({ sizeBytes }) => textPieces(sizeBytes),
  csv: ({ sizeBytes }) => csvPieces(sizeBytes),
  json: ({ sizeBytes }) => jsonPieces(sizeBytes),
  tar: ({ sizeBytes }) => tarPieces(sizeBytes),
  parquet: ({ sizeBytes }) => parquetPieces(sizeBytes),
  safetensors: tensorPieces,
};

/** Yields the bytes `[offset, offset + length)` of the object. Other names have random bytes. */
export function* readableBytes(
  object: VirtualObject,
  offset: number,
  length: number,
): Generator<Uint8Array> {
  const ending = /\.([a-z]+)$/.exec(object.key)?.[1] ?? '';
  const pieces = Object.hasOwn(FORMATS, ending) ? FORMATS[ending]?.(object) : undefined;
  if (pieces) yield* readPieces(pieces, offset, length);
  else yield* virtualBytes(object.key, object.version, offset, length);
}

const HEADER_BYTES = 256;

/** One tensor of random 8-bit integers. */
function tensorPieces({ key, version, sizeBytes }: VirtualObject): readonly Piece[] | undefined {
  const count = sizeBytes - 8 - HEADER_BYTES;
  if (count < 0) return undefined;
  const length = Buffer.alloc(8);
  length.writeUInt32LE(HEADER_BYTES);
  const tensor = { dtype: 'I8', shape: [count], data_offsets: [0, count] };
  const header = JSON.stringify({ 'model.weight': tensor }).padEnd(HEADER_BYTES);
  return [
    fixed(length),
    fixed(header),
    { lengthBytes: count, read: (from, to) => virtualBytes(key, version, from, to - from) },
  ];
}

const BLOCK_BYTES = 512;
const SIDE = 32;
const COLOURS = ['red', 'green', 'blue', 'grey'];
/** An archive ends with two blocks of zeros. */
const END_BYTES = 2 * BLOCK_BYTES;

/** Tar archives of small pictures with their labels in the names, as data sets come in shards. */
function tarPieces(sizeBytes: number): readonly Piece[] | undefined {
  const entryBytes = entry(0).length;
  const count = Math.floor((sizeBytes - END_BYTES) / entryBytes);
  if (count < 1 || sizeBytes % BLOCK_BYTES !== 0) return undefined;
  const pictures = rows(count, entryBytes, entry);
  return [pictures, filler(sizeBytes - lengthOf([pictures]), 0)];
}

function entry(number: number): Buffer {
  const picture = png(number);
  const name = `${String(number).padStart(6, '0')}.${COLOURS[number % COLOURS.length] ?? ''}.png`;
  const padded = Buffer.alloc(Math.ceil(picture.length / BLOCK_BYTES) * BLOCK_BYTES);
  picture.copy(padded);
  return Buffer.concat([header(name, picture.length), padded]);
}

/** POSIX.1-1988 (ustar). */
function header(name: string, sizeBytes: number): Buffer {
  const block = Buffer.alloc(BLOCK_BYTES);
  block.write(name, 0);
  block.write('0000644\0', 100);
  block.write('0000000\0', 108);
  block.write('0000000\0', 116);
  block.write(`${sizeBytes.toString(8).padStart(11, '0')}\0`, 124);
  block.write('15125430000\0', 136);
  block.write(' '.repeat(8), 148);
  block.write('0', 156);
  block.write('ustar\x0000', 257);
  const sum = block.reduce((total, byte) => total + byte, 0);
  block.write(`${sum.toString(8).padStart(6, '0')}\0 `, 148);
  return block;
}

/** A gradient in the colour of the label. Not compressed, so that all pictures have the same length. */
function png(number: number): Buffer {
  const raw = Buffer.alloc(SIDE * (1 + 3 * SIDE));
  const colour = number % COLOURS.length;
  for (let y = 0; y < SIDE; y++) {
    for (let x = 0; x < SIDE; x++) {
      for (let part = 0; part < 3; part++) {
        const isLit = colour === 3 || colour === part;
        const shade = isLit ? 255 - ((x * y + number) % 200) : (number * 13) % 60;
        raw[y * (1 + 3 * SIDE) + 1 + 3 * x + part] = shade;
      }
    }
  }
  const size = Buffer.alloc(13);
  size.writeUInt32BE(SIDE, 0);
  size.writeUInt32BE(SIDE, 4);
  size.set([8, 2, 0, 0, 0], 8);
  return Buffer.concat([
    Buffer.from('\x89PNG\r\n\x1a\n', 'latin1'),
    pngChunk('IHDR', size),
    pngChunk('IDAT', deflateSync(raw, { level: 0 })),
    pngChunk('IEND', Buffer.alloc(0)),
  ]);
}

function pngChunk(type: string, data: Buffer): Buffer {
  const body = Buffer.concat([Buffer.from(type), data]);
  const frame = Buffer.alloc(8);
  frame.writeUInt32BE(data.length, 0);
  frame.writeUInt32BE(crc32(body), 4);
  return Buffer.concat([frame.subarray(0, 4), body, frame.subarray(4)]);
}

const LINE_FEED = 0x0a;
const LABELS = ['cat', 'dog', 'bird', 'fish', 'tree', 'car', 'boat', 'house'];
const CITIES = ['Berlin', 'Kyoto', 'Lima', 'Nairobi', 'Oslo', 'Perth', 'Quito', 'Toronto'];
const WORDS = ['each', 'peer', 'keeps', 'a', 'part', 'of', 'this', 'file', 'near', 'its', 'reader'];

/** Text, CSV and JSON of any size. Every row is as long as the others, so each can be made by itself. */
function textPieces(sizeBytes: number): readonly Piece[] {
  return filled(sizeBytes, 'This file is computed as it is read.\n', (number) => {
    const words = Array.from({ length: 6 }, (_, n) => WORDS[(number * 7 + n * 3) % WORDS.length]);
    return `${String(number + 1).padStart(8)}  ${words.join(' ')}`;
  });
}

function csvPieces(sizeBytes: number): readonly Piece[] {
  return filled(sizeBytes, 'id,city,people,code\n', (number) => {
    const people = 10_000 + ((number * 7919) % 900_000);
    // The code fills the row: blanks at its end would make the number before them a text.
    const row = `${number},${CITIES[number % CITIES.length] ?? ''},${people},`;
    return row.padEnd(TEXT_ROW_BYTES - 1, `k${number}`);
  });
}

/** An array of objects. */
function jsonPieces(sizeBytes: number): readonly Piece[] | undefined {
  const row = (number: number): string => {
    const label = LABELS[(number * 5) % LABELS.length] ?? '';
    const text = `{"image": ${number}, "label": "${label}", "score": 0.${50 + (number % 50)}}`;
    return text.padEnd(JSON_ROW_BYTES - 2);
  };
  const end = `${row(0).trimEnd()}\n]\n`;
  const count = Math.floor((sizeBytes - 2 - end.length) / JSON_ROW_BYTES);
  if (count < 0) return undefined;
  const pieces = [
    fixed('[\n'),
    rows(count, JSON_ROW_BYTES, (number) => Buffer.from(`${row(count - number)},\n`)),
    fixed(end),
  ];
  return [...pieces, filler(sizeBytes - lengthOf(pieces), LINE_FEED)];
}

const TEXT_ROW_BYTES = 48;
const JSON_ROW_BYTES = 64;

/** The head, rows with blanks before their ends, and empty lines up to the size. */
function filled(
  sizeBytes: number,
  head: string,
  row: (number: number) => string,
): readonly Piece[] {
  const first = fixed(head.slice(0, sizeBytes));
  const count = Math.floor((sizeBytes - first.lengthBytes) / TEXT_ROW_BYTES);
  const lines = rows(count, TEXT_ROW_BYTES, (number) =>
    Buffer.from(
      `${row(number)
        .slice(0, TEXT_ROW_BYTES - 1)
        .padEnd(TEXT_ROW_BYTES - 1)}\n`,
    ),
  );
  return [first, lines, filler(sizeBytes - lengthOf([first, lines]), LINE_FEED)];
}
