/** A range of one file version, as the pieces of its segments in order. */
import { isInPart } from '../../../base/model/part.ts';
import { RingloadError, toRingloadError } from '../../../base/errors.ts';
import type { FileRecord } from '../../../cache/file-catalog.ts';
import type { Piece, Pieces, PieceFlow, PieceReport } from '../../../transfer/pieces.ts';
import { AheadRoom, type AheadLimits } from './ahead-room.ts';
import { ReadAhead } from './read-ahead.ts';
import { slicesOf, type SegmentSlice } from './segment-slice.ts';
import type { SegmentSources } from './segment-sources.ts';
import type { ReadHints } from './source-ways.ts';

export interface StitchOptions extends AheadLimits, Pick<ReadHints, 'onSent'> {
  readonly record: FileRecord;
  readonly offset: number;
  readonly length: number;
  readonly sources: Pick<SegmentSources, 'pieces' | 'prepare'>;
  /** Called with the index of each segment when its turn comes. */
  readonly onSegment: (index: number) => void;
}

interface BegunSegment {
  readonly index: number;
  readonly pieces: Pieces;
  readonly first: Promise<IteratorResult<Piece, void>>;
  wasMissed: boolean;
}

/**
 * Made once: every range ends with it, and recording a stack trace would cost more than the rest of
 * the end.
 */
const OVER = new RingloadError('cancelled', 'the range is over');

/** Segments ahead of a reader among which those outside the cached part are looked for. */
const LOOK_AHEAD_MAX_COUNT = 64;

/** Opens the next segment while one is read, and orders more of them ahead after misses. */
export async function* stitch(options: StitchOptions, controller: AbortController): Pieces {
  const { record, offset, length, sources, budget, paced } = options;
  const { signal } = controller;
  const slices = slicesOf(record, offset, length);
  const ahead = new ReadAhead({
    slices: slicesOf(record, offset, length),
    prepare: (slice, order) => sources.prepare(slice, order),
    budget,
    paced,
  });
  const past = record.part === undefined ? undefined : new PastAhead(options, signal);
  const beginNext = (): BegunSegment | undefined => {
    const next = slices.next();
    return next.done
      ? undefined
      : (past?.take(next.value.index) ?? begin(options, next.value, signal));
  };
  let current = beginNext();
  let following: BegunSegment | undefined;
  try {
    while (current) {
      options.onSegment(current.index);
      let next = await current.first;
      past?.reached(current.index);
      following = beginNext();
      ahead.opened(current.index, current.wasMissed);
      while (!next.done) next = await current.pieces.next(yield next.value);
      current = following;
      following = undefined;
    }
  } finally {
    // Before the returns: they wait for a read under way, which may wait for the network.
    controller.abort(OVER);
    ahead.end(OVER);
    await past?.end();
    await current?.pieces.return(undefined);
    await following?.pieces.return(undefined);
  }
}

/**
 * Fetches the segments outside the cached part of a file into memory, before their reader reaches them:
 * one more with each segment that it reads, within the limits of `ahead-room.ts`.
 */
class PastAhead {
  readonly #options: StitchOptions;
  readonly #signal: AbortSignal;
  readonly #slices: Generator<SegmentSlice>;
  readonly #room: AheadRoom;
  readonly #waiting = new Map<number, BegunSegment>();
  /** The segments that take room, in order. */
  readonly #held: { readonly index: number; readonly giveBack: () => void }[] = [];
  #next: SegmentSlice | undefined;
  #depth = 1;

  constructor(options: StitchOptions, signal: AbortSignal) {
    this.#options = options;
    this.#signal = signal;
    this.#slices = slicesOf(options.record, options.offset, options.length);
    this.#room = new AheadRoom(options);
  }

  /** The reader begins with this segment. */
  reached(index: number): void {
    this.#release(index);
    this.#room.noteRead(this.#options.record.segmentSizeBytes);
    this.#depth += 1;
    while (this.#waiting.size < this.#depth) {
      const slice = (this.#next ??= this.#slices.next().value as SegmentSlice | undefined);
      if (!slice || slice.index > index + LOOK_AHEAD_MAX_COUNT) return;
      if (slice.index > index && !isInPart(slice.record, slice.index)) {
        const giveBack = this.#room.take(slice.length);
        if (!giveBack) return;
        this.#held.push({ index: slice.index, giveBack });
        this.#waiting.set(slice.index, begin(this.#options, slice, this.#signal, true));
      }
      this.#next = undefined;
    }
  }

  take(index: number): BegunSegment | undefined {
    const begun = this.#waiting.get(index);
    this.#waiting.delete(index);
    return begun;
  }

  async end(): Promise<void> {
    this.#release(Infinity);
    for (const { pieces } of this.#waiting.values()) await pieces.return(undefined);
  }

  #release(beforeIndex: number): void {
    while ((this.#held[0]?.index ?? Infinity) < beforeIndex) this.#held.shift()?.giveBack();
  }
}

function begin(
  { sources, onSent }: StitchOptions,
  slice: SegmentSlice,
  signal: AbortSignal,
  isAhead = false,
): BegunSegment {
  const onMiss = (): void => {
    begun.wasMissed = true;
  };
  const pieces = sources.pieces(slice, signal, { isAhead, onMiss, onSent });
  const first = pieces.next();
  // A failure is thrown when the segment's turn comes. Without this handler Node would report it as
  // unhandled before that.
  first.catch(() => undefined);
  const begun: BegunSegment = { index: slice.index, pieces, first, wasMissed: false };
  return begun;
}

/**
 * A range whose first piece has been opened.
 *
 * Leaving the range aborts its sources at once, even before the first step and during one. A
 * generator alone would do neither.
 */
export class RangePieces implements PieceFlow {
  readonly attributes: PieceFlow['attributes'];
  readonly #pieces: Pieces;
  readonly #controller: AbortController;
  #first: IteratorResult<Piece, void> | undefined;

  constructor(first: IteratorResult<Piece, void>, pieces: Pieces, controller: AbortController) {
    this.attributes = first.done ? undefined : first.value.attributes;
    this.#first = first;
    this.#pieces = pieces;
    this.#controller = controller;
  }

  next(report: PieceReport = { sentBytes: 0 }): Promise<IteratorResult<Piece, void>> {
    const first = this.#first;
    this.#first = undefined;
    return first ? Promise.resolve(first) : this.#pieces.next(report);
  }

  async return(): Promise<void> {
    this.#first = undefined;
    if (!this.#controller.signal.aborted)
      this.#controller.abort(new RingloadError('cancelled', 'the reader stopped'));
    await this.#pieces.return(undefined).catch(() => undefined);
  }
}

/** The same range as chunks. */
export class RangeBody implements AsyncIterableIterator<Uint8Array> {
  readonly #pieces: PieceFlow;
  readonly #chunks: AsyncGenerator<Uint8Array>;

  constructor(pieces: PieceFlow) {
    this.#pieces = pieces;
    this.#chunks = chunksOf(pieces);
  }

  next(): Promise<IteratorResult<Uint8Array>> {
    return this.#chunks.next();
  }

  async return(): Promise<IteratorResult<Uint8Array>> {
    await this.#pieces.return();
    await this.#chunks.return(undefined).catch(() => undefined);
    return { done: true, value: undefined };
  }

  [Symbol.asyncIterator](): this {
    return this;
  }
}

async function* chunksOf(pieces: PieceFlow): AsyncGenerator<Uint8Array> {
  let report: PieceReport | undefined;
  for (;;) {
    const step = await pieces.next(report);
    if (step.done) return;
    report = yield* chunksOfOne(step.value);
  }
}

async function* chunksOfOne(piece: Piece): AsyncGenerator<Uint8Array, PieceReport> {
  let sentBytes = 0;
  try {
    for await (const chunk of piece.chunks()) {
      if (sentBytes + chunk.length > piece.length) {
        const message = `a source sent more than the ${String(piece.length)} bytes asked for`;
        throw new RingloadError('ufs_bad_response', message);
      }
      sentBytes += chunk.length;
      yield chunk;
    }
  } catch (thrown) {
    return { sentBytes, failure: toRingloadError(thrown) };
  }
  return { sentBytes };
}
