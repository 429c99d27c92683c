/** How a segment is named in a request to a peer's data endpoint: `/segment?k=…`. */
import { RingloadError } from '../../base/errors.ts';
import type { SegmentKey } from '../../cache/segment-cache.ts';

export const SEGMENT_PATH = '/segment';
/** Response header: CRC32C of the whole segment, decimal. */
export const CRC_HEADER = 'x-ringload-crc32c';
/** Request header: what the bytes are for. Absent: a reader waits for them. */
export const PURPOSE_HEADER = 'x-ringload-purpose';
export const COPY_PURPOSE = 'copy';
/**
 * Request header: the receiver compares the checksum of the whole segment, so the sender need not check.
 * After a mismatch the receiver asks again without this header, and the sender drops a damaged copy.
 */
export const CHECKED_BY_HEADER = 'x-ringload-checked-by';
export const CHECKED_BY_RECEIVER = 'receiver';
/**
 * Request header: the token of the previous secret of the cluster. Peers that know only one of the
 * two secrets accept the request then, too.
 */
export const PREVIOUS_TOKEN_HEADER = 'x-ringload-previous-token';
/**
 * Response header: the number of bytes that follow the segment. They are its CRC32C in hex digits,
 * sent after the fill that this response follows was judged good.
 */
export const TAIL_HEADER = 'x-ringload-crc32c-behind';
export const TAIL_BYTES = 8;

export interface SegmentRequest {
  readonly key: SegmentKey;
  readonly offset: number;
  /** Absent: to the end of the segment. */
  readonly length?: number;
  /**
   * Fill the segment from the under store when it is missing: its length, and the size of its file.
   */
  readonly fill?: { readonly lengthBytes: number; readonly fileSizeBytes: number };
  /** The peer may decline that fill. */
  readonly mayDecline?: boolean;
  /** If a fill of the segment runs, send its bytes as they arrive. */
  readonly follows?: boolean;
}

export function formatSegmentRequest(request: SegmentRequest): string {
  const { path, version, segmentSizeBytes, index, timeS } = request.key;
  const key = JSON.stringify([path, version, segmentSizeBytes, index]);
  const start = `${SEGMENT_PATH}?k=${Buffer.from(key).toString('base64url')}`;
  const parts = [start, `o=${String(request.offset)}`];
  if (request.length !== undefined) parts.push(`l=${String(request.length)}`);
  if (request.fill)
    parts.push(
      `f=${String(request.fill.lengthBytes)}.${String(request.fill.fileSizeBytes)}${request.mayDecline ? '.1' : ''}`,
    );
  if (timeS !== undefined) parts.push(`t=${String(timeS)}`);
  if (request.follows === true) parts.push('c=1');
  return parts.join('&');
}

/** @throws invalid_argument for anything that {@link formatSegmentRequest} does not write */
export function parseSegmentRequest(url: string): SegmentRequest {
  const query = new URLSearchParams(url.slice(url.indexOf('?') + 1));
  const length = query.get('l');
  const fill = query.get('f')?.split('.');
  const [key, time] = [parseKey(query.get('k') ?? ''), query.get('t')];
  return {
    key: time === null ? key : { ...key, timeS: parseCount(time) },
    offset: parseCount(query.get('o') ?? '0'),
    ...(query.get('c') === '1' && { follows: true }),
    ...(length !== null && { length: parseCount(length) }),
    ...(fill?.[2] === '1' && { mayDecline: true }),
    ...(fill && {
      fill: { lengthBytes: parseCount(fill[0] ?? ''), fileSizeBytes: parseCount(fill[1] ?? '') },
    }),
  };
}

function parseKey(text: string): SegmentKey {
  let parts: unknown;
  try {
    parts = JSON.parse(Buffer.from(text, 'base64url').toString());
  } catch {
    parts = undefined;
  }
  if (Array.isArray(parts)) {
    const [path, version, segmentSizeBytes, index] = parts as unknown[];
    if (
      typeof path === 'string' &&
      typeof version === 'string' &&
      isCount(segmentSizeBytes) &&
      isCount(index)
    ) {
      return { path, version, segmentSizeBytes, index };
    }
  }
  throw new RingloadError('invalid_argument', 'the request names no segment');
}

function parseCount(text: string): number {
  const value = /^\d{1,16}$/.test(text) ? Number(text) : Number.NaN;
  if (!isCount(value))
    throw new RingloadError('invalid_argument', `'${text}' is not a count of bytes`);
  return value;
}

function isCount(value: unknown): value is number {
  return typeof value === 'number' && Number.isSafeInteger(value) && value >= 0;
}
