/**
 * Reads the bytes of one segment, from this cache or by the other ways (`source-ways.ts`).
 *
 * A source that fails or stalls is replaced by the next one at the byte that was reached. So a
 * reader gets every byte of one version, or an error.
 */
import { RingloadError, toRingloadError } from '../../../base/errors.ts';
import { isDiskFull } from '../../../base/model/reports/disk-shortage.ts';
import type { PeerId } from '../../../base/ids.ts';
import type { Logger } from '../../../base/logger.ts';
import { isInPart } from '../../../base/model/part.ts';
import { isDeclined } from '../../../transfer/load-request.ts';
import type { Piece, PieceReport, Pieces } from '../../../transfer/pieces.ts';
import { Opening, WayQueue } from './opening.ts';
import { forBytesOf, type ReadPlacement } from '../../../base/model/placement.ts';
import { fillOf, keyOf, type SegmentSlice } from './segment-slice.ts';
import {
  SourceWays,
  type ReadProgress,
  type OpenSource,
  type ReadHints,
  type ServedFrom,
  type WaysOptions,
} from './source-ways.ts';

export interface SourceOptions extends WaysOptions, SourceWatch {
  readonly placement: () => ReadPlacement;
  readonly logger: Logger;
}

export interface SourceWatch extends Pick<WaysOptions, 'onTrouble'> {
  /** Called for each range, for metrics: where its bytes came from. */
  readonly onServed: (from: ServedFrom, bytes: number, slice: SegmentSlice, count: number) => void;
  /** Called with the bytes that were given out from another peer, for metrics. */
  readonly onRelayed: (peer: PeerId, bytes: number) => void;
  /** Called when no source could provide the segment, for metrics. */
  readonly onUnreadable: () => void;
}

export class SegmentSources {
  readonly #options: SourceOptions;
  readonly #ways: SourceWays;

  constructor(options: SourceOptions) {
    this.#options = options;
    this.#ways = new SourceWays(options);
  }

  /** The bytes of the slice, piece by piece. @throws ufs_changed, ufs_*, peer_unreachable, … */
  async *pieces(slice: SegmentSlice, signal: AbortSignal, hints: ReadHints = {}): Pieces {
    const all = this.#options.placement();
    // A replaced version is read from no slow member, and may have no other source.
    const placement = slice.record.ifMissing ? all : forBytesOf(all, slice.record.path);
    const progress: ReadProgress = {
      slice,
      hints,
      placement,
      done: 0,
      hasStoreFailed: false,
      stalled: new Set(),
    };
    let source: OpenSource | undefined = await this.#openHere(progress);
    const ways = new WayQueue(this.#ways.of(progress));
    let failure: RingloadError | undefined;
    while (progress.done < slice.length) {
      source ??= await this.#openOther(progress, ways, signal, failure);
      failure = undefined;
      try {
        const report = yield* this.#give(source, progress);
        progress.done += report.sentBytes;
        if (report.failure) throw report.failure;
        if (progress.done < slice.length) throw endedEarly(slice);
      } catch (thrown) {
        signal.throwIfAborted();
        failure = toRingloadError(thrown);
        this.#note(failure, progress, source.peer);
        // Also thrown after the last byte: a checksum failed, and the bytes were given out already.
        if (isFinal(failure) || progress.done === slice.length) throw failure;
      }
      source = undefined;
    }
  }

  /** Has the segment filled into a cache, unless this peer holds it. @throws as `pieces` */
  async prepare(slice: SegmentSlice, signal: AbortSignal): Promise<void> {
    const placement = this.#options.placement();
    if (!isInPart(slice.record, slice.index)) return;
    if (await this.#options.cache.has(keyOf(slice))) return;
    const copy = this.#ways.copyOf(placement);
    if (copy) await copy(slice, signal);
    else if ((await this.fillAtOwner(slice, signal)) === undefined)
      await this.#options.cache.fill(fillOf(slice), signal);
  }

  /** Has the peer that fills for all readers do so, and resolves with it. Undefined: it is this one, or none. */
  async fillAtOwner(slice: SegmentSlice, signal: AbortSignal): Promise<PeerId | undefined> {
    const placement = this.#options.placement();
    const [filler] = this.#ways.fillersOf(slice, placement);
    if (filler === undefined || filler === placement.self) return undefined;
    await this.#ways.askToFill(filler, slice, signal);
    return filler;
  }

  /** A serving thread has read `count` ranges of the segment from another peer, at its first try. */
  noteRead(slice: SegmentSlice, count: number): void {
    this.#options.onServed('peer', slice.length, slice, count);
  }

  async *#give(
    source: OpenSource,
    { slice, hints }: ReadProgress,
  ): AsyncGenerator<Piece, PieceReport, PieceReport> {
    try {
      const report = yield source;
      const isWhole = report.sentBytes === source.length && !report.failure;
      if (source.from !== 'ufs') this.#ways.noteHit(slice.record.path);
      if (source.peer) this.#options.onRelayed(source.peer, report.sentBytes);
      if (isWhole) {
        this.#options.onServed(source.from, source.length, slice, 1);
        hints.onSent?.(source.from, source.length);
      }
      return report;
    } finally {
      source.close();
    }
  }

  /** This cache comes first and alone: most reads need no other source. */
  async #openHere({ slice, done }: ReadProgress): Promise<OpenSource | undefined> {
    try {
      return await this.#ways.local(slice, done, 'local');
    } catch (thrown) {
      const { code, message } = toRingloadError(thrown);
      this.#options.logger.debug('could not read a segment from this cache', {
        code,
        reason: message,
      });
      return undefined;
    }
  }

  async #openOther(
    progress: ReadProgress,
    ways: WayQueue<OpenSource>,
    signal: AbortSignal,
    failure: RingloadError | undefined,
  ): Promise<OpenSource> {
    const { clock, onTrouble } = this.#options;
    const opening = new Opening<OpenSource>({
      clock,
      ways,
      signal,
      onSecond: () => onTrouble('hedge'),
      onFailed: (error) => {
        this.#note(error, progress);
        return isFinal(error);
      },
      failure: () => failure ?? noSource(progress.slice),
    });
    return opening.first().catch((thrown: unknown) => {
      if (!signal.aborted) this.#options.onUnreadable();
      throw thrown;
    });
  }

  #note(error: RingloadError, progress: ReadProgress, peer?: PeerId): void {
    const { logger, choice, onTrouble } = this.#options;
    const { code, message } = error;
    if (code.startsWith('ufs_') && peer === undefined) progress.hasStoreFailed = true;
    if (isDiskFull(error)) progress.hasDiskRefused = true;
    if (isDeclined(error)) progress.isDeclined = true;
    else if (code !== 'not_found') onTrouble('failure');
    if (code === 'deadline_exceeded' && peer !== undefined) {
      progress.stalled.add(peer);
      const sinceMs = this.#options.clock.nowMs() - choice.bodyPatienceMs(peer);
      if (choice.isSilent(peer, sinceMs)) choice.noteSilence(peer);
      onTrouble('stall');
    }
    logger.debug('a source of a segment has failed', { code, reason: message });
  }
}

function isFinal({ code }: RingloadError): boolean {
  return code === 'ufs_changed' || code === 'ufs_not_found';
}

function noSource(slice: SegmentSlice): RingloadError {
  if (!slice.record.ifMissing) return endedEarly(slice);
  return new RingloadError('ufs_changed', 'no cache has this part of the replaced version');
}

function endedEarly({ index, record }: SegmentSlice): RingloadError {
  const message = `segment ${String(index)} of ${record.path}: its sources ended early`;
  return new RingloadError('ufs_bad_response', message);
}
