/**
 * A byte range as a sequence of pieces, each opened by the source that holds it.
 *
 * The consumer of the range sends the pieces. It reports how many bytes of a piece were sent before it
 * takes the next one. So a source that breaks is replaced at the byte that was reached.
 */
import { RingloadError } from '../base/errors.ts';
import type { ObjectAttributes } from '../base/model/object-attributes.ts';
import type { RangeRequest } from '../stores/range-reads.ts';
import type { UnderStores } from '../stores/under-store.ts';

/** Where bytes are sent to. */
export interface Outlet {
  /** Whether `write` also takes bytes that the kernel sends from a file or a pipe. */
  readonly takesFiles?: boolean | undefined;
  /**
   * `done` is called when the bytes were taken; never, when the client is gone.
   * @param room free memory right in front of the bytes, for a head
   */
  write(bytes: Buffer, done: (error?: Error | null) => void, room?: Buffer): void;
}

export interface Chunks extends AsyncIterable<Uint8Array> {
  /** The chunk was sent: its memory may be used again. */
  recycle?(chunk: Uint8Array): void;
}

export interface Piece {
  readonly length: number;
  /** Of the object, if the piece comes from a store whose response has them. */
  readonly attributes?: ObjectAttributes | undefined;
  /** Exactly `length` bytes, or an error. May be called once, and only on a piece without `sendTo`. */
  chunks(): Chunks;
  /** In a serving thread: sends the bytes without copying them. Never settles once the piece is closed. */
  readonly sendTo?: (outlet: Outlet) => Promise<PieceReport>;
  close(): void;
}

/** {@link Piece.chunks} of a piece with `sendTo`. */
export function noChunks(): never {
  throw new RingloadError('internal', 'the piece sends its bytes by itself');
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
  /** Those of the first piece. */
  readonly attributes?: ObjectAttributes | undefined;
  next(report?: PieceReport): Promise<IteratorResult<Piece, void>>;
  return(): Promise<void>;
}

/** Opens a range of an under store as one piece whose first chunk has arrived. @throws ufs_* */
export type OpenStoreRange = (range: RangeRequest, signal: AbortSignal) => Promise<Piece>;

/** Reads the ranges in this thread. */
export function rangesOf(stores: Pick<UnderStores, 'storeOf'>): OpenStoreRange {
  return (range, signal) =>
    beginPiece(range.length, stores.storeOf(range.path).readRange(range, signal));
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

/** A piece whose chunks have all arrived. One that has broken gives what it has, and then its error. */
export function pieceInMemory(
  length: number,
  chunks: readonly Uint8Array[],
  failure: RingloadError | undefined,
): Piece {
  async function* again(): AsyncGenerator<Uint8Array> {
    for (const chunk of chunks) yield await Promise.resolve(chunk);
    if (failure) throw failure;
  }
  return { length, chunks: again, close: () => undefined };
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
