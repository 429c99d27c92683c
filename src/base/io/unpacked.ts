/** Reads bytes that may be compressed with gzip. */
import { pipeline, Readable } from 'node:stream';
import { createGunzip } from 'node:zlib';
import { RingloadError } from '../errors.ts';

const CHUNK_BYTES = 256 * 1024;

export function isGzip([first, second]: Uint8Array): boolean {
  return first === 0x1f && second === 0x8b;
}

/** @throws the errors of `chunks`; invalid_argument with the detail `isGzipFault` for damaged gzip */
export async function* unpacked(chunks: AsyncIterable<Uint8Array>): AsyncGenerator<Uint8Array> {
  const iterator = chunks[Symbol.asyncIterator]();
  const first = await iterator.next();
  if (first.done === true) return;
  const all = async function* (): AsyncGenerator<Uint8Array> {
    yield first.value;
    yield* { [Symbol.asyncIterator]: () => iterator };
  };
  if (!isGzip(first.value)) {
    yield* all();
    return;
  }
  const gunzip = createGunzip({ chunkSize: CHUNK_BYTES });
  try {
    // An error of either stream reaches the reader.
    yield* pipeline(Readable.from(all(), { highWaterMark: 1 }), gunzip, () => undefined);
  } catch (thrown) {
    if (!(thrown as NodeJS.ErrnoException).code?.startsWith('Z_')) throw thrown;
    const details = { isGzipFault: true };
    throw new RingloadError('invalid_argument', (thrown as Error).message, { details });
  }
}
