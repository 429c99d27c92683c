/**
 * Opens a range of one version of a file as pieces, from whatever source has them (`sources/`). Each
 * serving thread has one for its clients. That of the main thread serves no client: it reads the indexes
 * of repositories, and the files of snapshots that are copied.
 *
 * A response that meets lost bytes after its head can only be cut, and clients repeat a cut request. So a
 * range over bytes that were found lost asks for them first, and fails while it can still have a status.
 */
import { fromWireError, toRingloadError, toWireError, type WireError } from '../../base/errors.ts';
import type { ByteRange } from '../../base/http/byte-range.ts';
import type { OuterRoom } from '../../base/limits/byte-room.ts';
import { livePathOf } from '../../base/model/snapshots/snapshot-path.ts';
import type { FileRecord } from '../../cache/file-catalog.ts';
import type { OpenReads } from '../../cache/index/open-reads.ts';
import type { OpenStoreRange, PieceFlow, Pieces } from '../../transfer/pieces.ts';
import type { AheadLimits } from './sources/ahead-room.ts';
import { RangePieces, stitch } from './sources/range-pieces.ts';
import type { SegmentSources } from './sources/segment-sources.ts';
import type { ReadHints, ServedFrom } from './sources/source-ways.ts';
import { BoundedMap } from '../../base/collections/bounded-map.ts';

const LOST_MAX_COUNT = 1000;

export interface RangeWatch {
  /** Called for each segment, or part of one, that a principal has got. */
  readonly onRead: (reader: string, path: string, from: ServedFrom, bytes: number) => void;
  /** Called with the bytes of each range of a file that is never cached, for metrics. */
  readonly onPassedThrough: (bytes: number) => void;
}

export interface RangeReaderOptions extends RangeWatch, Pick<AheadLimits, 'paced'> {
  readonly sources: SegmentSources;
  readonly openStoreRange: OpenStoreRange;
  /** For what is ordered ahead of readers. */
  readonly ahead: OuterRoom;
  /** Absent: the caller keeps the version. */
  readonly reads?: Pick<OpenReads, 'begin'> | undefined;
  /** Called when the store lacks the version. @returns the error that the reader is to get */
  readonly explainLoss: (loss: Loss) => Promise<WireError>;
}

export interface WantedRange {
  readonly file: FileRecord;
  readonly range: ByteRange;
  /** The bytes have to come from the store, by the rule of the path. */
  readonly skipsCaches: boolean;
  /** The principal for which the bytes count. */
  readonly reader: string | undefined;
  /** As in `FileRequest`. */
  readonly isBareRange?: boolean | undefined;
  /** The client has got the head of the response. */
  readonly hasBegun?: boolean | undefined;
}

/** No reachable peer has a segment, and the store lacks its version. */
export interface Loss extends Pick<WantedRange, 'file' | 'isBareRange' | 'hasBegun'> {
  readonly index: number;
  readonly error: WireError;
}

export class RangeReader {
  readonly #options: RangeReaderOptions;
  /** By path, the segment at which a response was cut. */
  readonly #lost = new BoundedMap<string, { version: string; index: number }>(LOST_MAX_COUNT);

  constructor(options: RangeReaderOptions) {
    this.#options = options;
  }

  /**
   * Resolves when the first piece is open, so that an early failure can still get an error response.
   * @throws ufs_changed if that version cannot be read any more
   */
  async open(wanted: WantedRange): Promise<PieceFlow> {
    const offset = this.lostByteIn(wanted.file, wanted.range);
    if (offset !== undefined) {
      await (await this.#open({ ...wanted, range: { offset, length: 1 } })).return();
      this.#lost.delete(wanted.file.path);
    }
    return this.#open(wanted);
  }

  /** The offset behind the start of the range at which an earlier response was cut. */
  lostByteIn(file: FileRecord, { offset, length }: ByteRange): number | undefined {
    const lost = this.#lost.size > 0 ? this.#lost.get(file.path) : undefined;
    if (lost?.version !== file.version) return undefined;
    const at = lost.index * file.segmentSizeBytes;
    return at > offset && at < offset + length ? at : undefined;
  }

  async #open(wanted: WantedRange): Promise<PieceFlow> {
    const controller = new AbortController();
    let hasBegun = wanted.hasBegun === true;
    const pieces = this.#piecesOf(wanted, controller, () => hasBegun);
    const first = await pieces.next();
    hasBegun = true;
    return new RangePieces(first, pieces, controller);
  }

  async *#piecesOf(
    wanted: WantedRange,
    controller: AbortController,
    hasBegun: () => boolean,
  ): Pieces {
    const { sources, ahead, paced, reads, onRead, explainLoss } = this.#options;
    const { file, range, reader, isBareRange } = wanted;
    let index = 0;
    const onSegment = (reached: number): void => void (index = reached);
    // The bytes of a snapshot's file are the segments of its live path.
    const record = { ...file, path: livePathOf(file.path) };
    const onSent: ReadHints['onSent'] = (from, bytes) => {
      if (reader !== undefined) onRead(reader, record.path, from, bytes);
    };
    const release = reads?.begin(record, range);
    try {
      yield* wanted.skipsCaches
        ? this.#passThrough(record, range, onSent, controller.signal)
        : stitch(
            { record, ...range, onSent, onSegment, sources, budget: ahead, paced },
            controller,
          );
    } catch (thrown) {
      const { code } = toRingloadError(thrown);
      if (code !== 'ufs_changed' && code !== 'ufs_not_found') throw thrown;
      if (hasBegun()) this.#lost.set(file.path, { version: file.version, index });
      const error = toWireError(thrown);
      throw fromWireError(
        file.ifMissing ??
          (await explainLoss({ file, index, error, isBareRange, hasBegun: hasBegun() })),
      );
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
      onPassedThrough(sentBytes);
      onSent('ufs', sentBytes);
      if (failure) throw failure;
    } finally {
      piece.close();
    }
  }
}
