import type { Readable } from 'node:stream';

/** Takes all that a paused stream holds. `read()` without a length would take only its first chunk. */
export function takeBuffered(stream: Readable): Buffer {
  return (stream.read(stream.readableLength) as Buffer | null) ?? Buffer.alloc(0);
}
