/**
 * A range of a file as a xorb, the unit that clients of xet download: chunks, each with a header of eight
 * bytes. Chunks have a fixed size and no compression, so all lengths follow from the range.
 */
import { RingloadError } from '../../../base/errors.ts';
import type { ByteRange } from '../../../base/http/byte-range.ts';
import { KIB, MIB } from '../../../base/units.ts';
import type { Principal } from '../../../read/rights/principal.ts';
import { BlockPacker } from '../../rest/doors/blocks.ts';
import { readInner, type InnerEngine } from '../../rest/doors/inner-read.ts';
import type { FoundFile } from '../request.ts';

/** The largest that the protocol allows. */
const CHUNK_BYTES = 128 * KIB;
const HEADER_BYTES = 8;
/** Of the file. The protocol allows 64 MiB with the headers. */
export const XORB_MAX_BYTES = 32 * MIB;

/** What a route sends to the serving thread that has the connection. Plain values. */
export interface XorbOrder extends Pick<FoundFile, 'path' | 'found'> {
  readonly principal: Principal;
  readonly range: ByteRange;
}

/** Cuts a range at the multiples of the largest xorb, where segments usually end too. */
export function xorbRanges({ offset, length }: ByteRange): ByteRange[] {
  const ranges: ByteRange[] = [];
  for (let at = offset; at < offset + length;) {
    const end = Math.min(offset + length, at - (at % XORB_MAX_BYTES) + XORB_MAX_BYTES);
    ranges.push({ offset: at, length: end - at });
    at = end;
  }
  return ranges;
}

export function chunkCountOf({ length }: ByteRange): number {
  return Math.ceil(length / CHUNK_BYTES);
}

export function xorbBytesOf(range: ByteRange): number {
  return range.length + HEADER_BYTES * chunkCountOf(range);
}

/** @throws as {@link readInner} */
export async function* xorbBlocks(
  { principal, path, found, range }: XorbOrder,
  engine: InnerEngine,
): AsyncGenerator<Uint8Array> {
  const { chunks: pieces } = await readInner(engine, principal, { path, range }, { given: found });
  const packer = new BlockPacker();
  let doneBytes = 0;
  for await (const piece of pieces) {
    for (let at = 0; at < piece.length;) {
      const within = doneBytes % CHUNK_BYTES;
      if (within === 0)
        yield* packer.add(headerOf(Math.min(CHUNK_BYTES, range.length - doneBytes)));
      const part = piece.subarray(at, at + CHUNK_BYTES - within);
      yield* packer.add(part);
      at += part.length;
      doneBytes += part.length;
    }
    engine.recycle(piece);
  }
  if (doneBytes !== range.length) {
    const message = `read ${doneBytes} bytes of ${path} where ${range.length} were announced`;
    throw new RingloadError('internal', message);
  }
  yield* packer.end();
}

/** Version 0, the length as it is sent, compression 0, and the length after decompression. */
function headerOf(lengthBytes: number): Uint8Array {
  const header = Buffer.alloc(HEADER_BYTES);
  header.writeUIntLE(lengthBytes, 1, 3);
  header.writeUIntLE(lengthBytes, 5, 3);
  return header;
}
