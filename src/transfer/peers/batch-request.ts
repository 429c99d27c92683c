/**
 * How a peer asks another one for many small segments at once: `/segments?h=…`.
 *
 * The request names each segment by the hash of its key. The response has a frame (`base/http/frames.ts`)
 * for each of them, in the order of the request. A segment whose frame says that it is absent is
 * asked for alone: that response says why.
 *
 * Peers that read only cluster format 1 do not know this request.
 */

const BATCH_START = '/segments?h=';
/** Most segments of a request: its target then has 5,500 characters. */
export const BATCH_MAX_COUNT = 256;
/** Bytes of all segments of a request. */
export const BATCH_MAX_BYTES = 8 * 1024 * 1024;
/** Larger segments are asked for alone: for them a request costs little. */
export const BATCHED_MAX_BYTES = 256 * 1024;

const HASH_WORDS = 4;
const HASH_BYTES = 4 * HASH_WORDS;

/** @param hashes four words each, at most {@link BATCH_MAX_COUNT} */
export function formatBatchRequest(hashes: readonly Uint32Array[]): string {
  const bytes = Buffer.allocUnsafe(HASH_BYTES * hashes.length);
  let at = 0;
  for (const hash of hashes) for (const word of hash) at = bytes.writeUInt32LE(word, at);
  return BATCH_START + bytes.toString('base64url');
}

export function isBatchRequest(target: string): boolean {
  return target.startsWith(BATCH_START);
}

/** Undefined for anything that {@link formatBatchRequest} does not write. */
export function parseBatchRequest(target: string): readonly Uint32Array[] | undefined {
  const bytes = Buffer.from(target.slice(BATCH_START.length), 'base64url');
  const count = bytes.length / HASH_BYTES;
  if (!Number.isInteger(count) || count < 1 || count > BATCH_MAX_COUNT) return undefined;
  return Array.from({ length: count }, (_, index) =>
    Uint32Array.from({ length: HASH_WORDS }, (_word, word) =>
      bytes.readUInt32LE(index * HASH_BYTES + 4 * word),
    ),
  );
}
