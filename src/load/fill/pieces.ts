/**
 * A byte range as a sequence of pieces, each opened by the source that holds it.
 *
 * The consumer of the range sends the pieces, in its own way and on any thread. It reports how many
 * bytes of a piece were sent before it takes the next one. So a source that breaks is replaced at
 * the byte that was reached.
 */
import { RingloadError } from '../../base/errors.ts';
import type { PlacedSegment } from '../../cache/segment-cache.ts';
import type { RangeRequest, UnderStores } from '../../stores/under-store.ts';
import type { BodyWatch } from './peers/peer-segments.ts';
import type { SegmentRequest } from './peers/segment-request.ts';

export interface Piece {
  readonly length: number;
  /**
   * The bytes on this thread: exactly `length`, or an error. May be called once, and only if
   * none of `placed`, `held` and `remote` is used.
   */
  chunks(): AsyncIterable<Uint8Array>;
  /**
   * Present for a part of a resident segment: another thread may read it from its file and check
   * it.
   */
  readonly placed?: { readonly segment: PlacedSegment; readonly from: number };
  /** Present when a thread was asked to read the bytes from another peer, and receives them. */
  readonly held?: {
    /** The thread's number for this read. */
    readonly id: number;
  };
  /** Present when another thread has the bytes. Connects to it, and returns the port for a receiver. */
  readonly remote?: { connect(): unknown };
  close(): void;
}

/** How a piece ended. Missing bytes without a failure mean that the source ended early. */
export interface PieceReport {
  readonly sentBytes: number;
  readonly failure?: RingloadError;
}

/** The argument of the first `next` is ignored. The source of a piece closes it. */
export type Pieces = AsyncGenerator<Piece, void, PieceReport>;

/** Pieces in order. The call for the next piece reports how the last one ended. */
export interface PieceFlow {
  next(report?: PieceReport): Promise<IteratorResult<Piece, void>>;
  return(): Promise<void>;
}

/** Reads from other peers for one client. The bytes stay in the thread that serves the client. */
export interface HeldReads {
  /** Resolves when the peer has begun to respond. @throws peer_unreachable, or its error. */
  open(
    endpoint: string,
    request: SegmentRequest,
    signal: AbortSignal,
    watch?: BodyWatch,
  ): Promise<Piece>;
}

/** How to wait for a piece of another peer, and which thread reads it. */
export interface PieceWatch extends BodyWatch {
  readonly via?: HeldReads;
}

/** Opens a range of an under store as one piece whose first chunk has arrived. @throws ufs_* */
export type OpenStoreRange = (range: RangeRequest, signal: AbortSignal) => Promise<Piece>;

export interface StoreRanges {
  readonly stores: UnderStores;
  /** Absent: this thread reads the range from `stores`. */
  readonly openStoreRange?: OpenStoreRange | undefined;
}

export function storePiece(
  { stores, openStoreRange }: StoreRanges,
  range: RangeRequest,
  signal: AbortSignal,
): Promise<Piece> {
  if (openStoreRange) return openStoreRange(range, signal);
  return beginPiece(range.length, stores.storeOf(range.path).readRange(range, signal));
}

/** A piece whose first chunk has arrived. @throws the error that came instead */
export async function beginPiece(
  length: number,
  chunks: AsyncIterable<Uint8Array>,
): Promise<Piece> {
  const iterator = chunks[Symbol.asyncIterator]();
  const first = await iterator.next();
  return {
    length,
    chunks: () => withFirst(first, iterator),
    close: () => {
      // Not awaited: a read under way may wait for the network, and has its own time-out.
      iterator.return?.().catch(() => undefined);
    },
  };
}

async function* withFirst(
  first: IteratorResult<Uint8Array>,
  rest: AsyncIterator<Uint8Array>,
): AsyncGenerator<Uint8Array> {
  for (let step = first; !step.done; step = await rest.next()) yield step.value;
}

/**
 * Holds the last chunk back until the body has ended, because its source may still find it wrong. So a
 * reader that gets `length` bytes has the right ones. @throws ufs_bad_response, or what the body throws
 */
export async function* exactly(
  length: number,
  body: AsyncIterable<Uint8Array>,
): AsyncGenerator<Uint8Array> {
  let receivedBytes = 0;
  let last: Uint8Array | undefined;
  for await (const chunk of body) {
    receivedBytes += chunk.length;
    if (receivedBytes > length) break;
    if (receivedBytes < length) yield chunk;
    else last ??= chunk;
  }
  if (receivedBytes !== length) {
    const message = `a source sent ${receivedBytes} bytes, not the ${length} that were asked for`;
    throw new RingloadError('ufs_bad_response', message);
  }
  if (last) yield last;
}
