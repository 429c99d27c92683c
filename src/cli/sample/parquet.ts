/**
 * Parquet files with one row group of two plain columns: `id` (INT64) and `value` (DOUBLE), which is half
 * the id. The format is that of github.com/apache/parquet-format; its metadata are in Thrift's compact
 * protocol.
 */
import { filler, fixed, lengthOf, type Piece, rows } from './virtual-bytes.ts';

const MAGIC = 'PAR1';
const VALUE_BYTES = 8;
/** More than everything but the values takes. */
const FRAME_BYTES = 512;
const INT64 = 2;
const DOUBLE = 5;
const PLAIN = 0;
const RLE = 3;
const REQUIRED = 0;

export function parquetPieces(sizeBytes: number): readonly Piece[] | undefined {
  const count = Math.floor((sizeBytes - FRAME_BYTES) / (2 * VALUE_BYTES));
  // A page has at most 2 GiB.
  if (count < 1 || count * VALUE_BYTES >= 2 ** 31) return undefined;
  const page = fixed(pageHeader(count));
  const ids = rows(count, VALUE_BYTES, (number) => {
    const value = Buffer.alloc(VALUE_BYTES);
    value.writeBigInt64LE(BigInt(number));
    return value;
  });
  const values = rows(count, VALUE_BYTES, (number) => {
    const value = Buffer.alloc(VALUE_BYTES);
    value.writeDoubleLE(number / 2);
    return value;
  });
  const start = fixed(MAGIC);
  const chunkBytes = page.lengthBytes + ids.lengthBytes;
  const footer = metadata(count, chunkBytes, start.lengthBytes);
  const length = Buffer.alloc(4);
  length.writeUInt32LE(footer.length);
  const end = fixed(Buffer.concat([footer, length, Buffer.from(MAGIC)]));
  const data = [start, page, ids, page, values];
  // Readers find everything by its place, so there may be a gap before the metadata.
  return [...data, filler(sizeBytes - lengthOf([...data, end]), 0), end];
}

function pageHeader(count: number): Buffer {
  const bytes = count * VALUE_BYTES;
  return struct([
    [1, i32(0)],
    [2, i32(bytes)],
    [3, i32(bytes)],
    [
      5,
      nested([
        [1, i32(count)],
        [2, i32(PLAIN)],
        [3, i32(RLE)],
        [4, i32(RLE)],
      ]),
    ],
  ]);
}

function metadata(count: number, chunkBytes: number, start: number): Buffer {
  const column = (name: string, type: number, position: number): Value => {
    const offset = start + position * chunkBytes;
    const facts = nested([
      [1, i32(type)],
      [2, list([i32(PLAIN)])],
      [3, list([text(name)])],
      [4, i32(0)],
      [5, i64(count)],
      [6, i64(chunkBytes)],
      [7, i64(chunkBytes)],
      [9, i64(offset)],
    ]);
    return nested([
      [2, i64(offset)],
      [3, facts],
    ]);
  };
  const leaf = (name: string, type: number): Value =>
    nested([
      [1, i32(type)],
      [3, i32(REQUIRED)],
      [4, text(name)],
    ]);
  const root = nested([
    [4, text('schema')],
    [5, i32(2)],
  ]);
  const columns = list([column('id', INT64, 0), column('value', DOUBLE, 1)]);
  const group = nested([
    [1, columns],
    [2, i64(2 * chunkBytes)],
    [3, i64(count)],
  ]);
  return struct([
    [1, i32(1)],
    [2, list([root, leaf('id', INT64), leaf('value', DOUBLE)])],
    [3, i64(count)],
    [4, list([group])],
    [6, text('ringload sample store')],
  ]);
}

// --- Thrift's compact protocol ---

interface Value {
  readonly type: number;
  readonly bytes: Buffer;
}
type Fields = readonly (readonly [id: number, value: Value])[];

const i32 = (value: number): Value => ({ type: 5, bytes: zigzag(value) });
const i64 = (value: number): Value => ({ type: 6, bytes: zigzag(value) });
const nested = (fields: Fields): Value => ({ type: 12, bytes: struct(fields) });

function text(value: string): Value {
  const bytes = Buffer.from(value);
  return { type: 8, bytes: Buffer.concat([varint(bytes.length), bytes]) };
}

/** At most 14 items of one type. */
function list(items: readonly Value[]): Value {
  const head = Buffer.of((items.length << 4) | (items[0]?.type ?? 0));
  return { type: 9, bytes: Buffer.concat([head, ...items.map(({ bytes }) => bytes)]) };
}

function struct(fields: Fields): Buffer {
  let last = 0;
  const parts = fields.flatMap(([id, { type, bytes }]) => {
    const head = Buffer.of(((id - last) << 4) | type);
    last = id;
    return [head, bytes];
  });
  return Buffer.concat([...parts, Buffer.of(0)]);
}

const zigzag = (value: number): Buffer => varint(2 * value);

/** Also for more than 32 bits. */
function varint(value: number): Buffer {
  const bytes: number[] = [];
  let rest = value;
  while (rest >= 128) {
    bytes.push((rest % 128) | 128);
    rest = Math.floor(rest / 128);
  }
  return Buffer.from([...bytes, rest]);
}
