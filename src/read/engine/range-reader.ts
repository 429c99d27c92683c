/**
 * Opens a range of one version of a file as pieces, from whatever source has them (`sources/`). Each
 * serving thread has one for its clients. That of the main thread serves no client: it reads the indexes
 * of repositories, and the files of snapshots that are copied.
 */
import { fromWireError, toRingloadError, toWireError, type WireError } from '../../base/errors.ts';
import type { ByteRange } from '../../base/http/byte-range.ts';
import type { OuterRoom } from '../../base/limits/byte-room.ts';
import { livePathOf } from '../../base/model/snapshot-path.ts';
import type { FileRecord } from '../../cache/file-catalog.ts';
import type { OpenReads } from '../../cache/index/open-reads.ts';
import type { OpenStoreRange, PieceFlow, Pieces } from '../../load/fill/pieces.ts';
import { RangePieces, stitch } from './sources/range-pieces.ts';
import type { SegmentSources } from './sources/segment-sources.ts';
import type { ReadHints, ServedFrom } from './sources/source-ways.ts';

export interface RangeWatch {
  /** Called for each segment, or part of one, that a principal has got. */
  readonly onRead?: (reader: string, path: string, from: ServedFrom, bytes: number) => void;
  /** Called with the bytes of each range of a file that is never cached, for metrics. */
  readonly onPassedThrough?: (bytes: number) => void;
}

export interface RangeReaderOptions extends RangeWatch {
  readonly sources: SegmentSources;
  readonly openStoreRange: OpenStoreRange;
  /** For what is ordered ahead of readers. */
  readonly ahead: OuterRoom;
  /** Absent: the caller keeps the version. */
  readonly reads?: Pick<OpenReads, 'begin'> | undefined;
  /** Called when the store lacks the version. @returns the error that the reader is to get */
  readonly explainLoss: (file: FileRecord, error: WireError) => Promise<WireError>;
}

export interface WantedRange {
  readonly file: FileRecord;
  readonly range: ByteRange;
  /** The bytes have to come from the store, by the rule of the path. */
  readonly skipsCaches: boolean;
  /** The principal for which the bytes count. */
  readonly reader: string | undefined;
}

export class RangeReader {
  readonly #options: RangeReaderOptions;

  constructor(options: RangeReaderOptions) {
    this.#options = options;
  }

  /**
   * Resolves when the first piece is open, so that an early failure can still get an error response.
   * @throws ufs_changed if that version cannot be read any more
   */
  async open(wanted: WantedRange): Promise<PieceFlow> {
    const controller = new AbortController();
    const pieces = this.#piecesOf(wanted, controller);
    return new RangePieces(await pieces.next(), pieces, controller);
  }

  async *#piecesOf(wanted: WantedRange, controller: AbortController): Pieces {
    const { sources, ahead, reads, onRead, explainLoss } = this.#options;
    const { file, range, reader } = wanted;
    // The bytes of a snapshot's file are the segments of its live path.
    const record = { ...file, path: livePathOf(file.path) };
    const onSent: ReadHints['onSent'] = (from, bytes) => {
      if (reader !== undefined) onRead?.(reader, record.path, from, bytes);
    };
    const release = reads?.begin(record, range);
    try {
      yield* wanted.skipsCaches
        ? this.#passThrough(record, range, onSent, controller.signal)
        : stitch({ record, ...range, onSent, sources, budget: ahead }, controller);
    } catch (thrown) {
      const { code } = toRingloadError(thrown);
      if (code !== 'ufs_changed' && code !== 'ufs_not_found') throw thrown;
      throw fromWireError(await explainLoss(file, toWireError(thrown)));
    } finally {
      release?.();
    }
  }

  async *#passThrough(
    { path, version, sizeBytes }: FileRecord,
    { offset, length }: ByteRange,
    onSent: NonNullable<ReadHints['onSent']>,
    signal: AbortSignal,
  ): Pieces {
    if (length === 0) return;
    const { openStoreRange, onPassedThrough } = this.#options;
    const piece = await openStoreRange({ path, version, sizeBytes, offset, length }, signal);
    try {
      const { failure, sentBytes } = yield piece;
      onPassedThrough?.(sentBytes);
      onSent('ufs', sentBytes);
      if (failure) throw failure;
    } finally {
      piece.close();
    }
  }
}
