/**
 * Reads the files of the whole cluster on any peer: byte ranges that are put together from segments.
 * What is not loaded is filled on the way.
 *
 * A range belongs to exactly one version of its file.
 */
import { toRingloadError } from '../base/errors.ts';
import type { ByteRange } from '../base/http/byte-range.ts';
import type { FileCatalog, FileRecord } from '../cache/file-catalog.ts';
import {
  storePiece,
  type HeldReads,
  type Piece,
  type Pieces,
  type StoreRanges,
} from '../data/pieces.ts';
import { FileFinder, type FileFinderOptions, type MarkedFile } from './file-finder.ts';
import { listFiles, placementOf, type FilePage, type FilePlacement } from './file-lists.ts';
import { RangeBody, RangePieces } from './range-body.ts';
import { AheadBudget } from './read-ahead.ts';
import type { SegmentSources } from './segment-sources.ts';
import { stitch, type StitchOptions } from './stitch.ts';
import type { FileSource, OpenRange } from './door.ts';

export interface FileReaderOptions extends FileFinderOptions, StoreRanges {
  readonly catalog: Pick<FileCatalog, 'get' | 'scan'>;
  readonly sources: SegmentSources;
  /** Called with chunks whose memory may be used again. */
  readonly recycle?: (chunk: Uint8Array) => void;
  /** Called with the bytes of each range of a file that is never cached, for metrics. */
  readonly onPassedThrough?: (bytes: number) => void;
}

export class FileReader extends FileFinder implements FileSource {
  readonly #options: FileReaderOptions;
  readonly #ahead = new AheadBudget();

  constructor(options: FileReaderOptions) {
    super(options);
    this.#options = options;
  }

  async open(
    { source: _source, attributes: _attributes, mark: _mark, ...record }: MarkedFile,
    { offset, length }: ByteRange,
    via?: HeldReads,
  ): Promise<OpenRange> {
    const controller = new AbortController();
    const isSkipped = this.#options.freshnessOf?.(record.path) === 'skip';
    const given = isSkipped
      ? this.#passThrough(record, offset, length, controller)
      : this.#stitch({ record, offset, length, ...(via && { via }) }, controller);
    const pieces = new RangePieces(await given.next(), given, controller);
    return { record, offset, length, body: new RangeBody(pieces), pieces };
  }

  /** A serving thread has read `count` ranges of a segment from another peer by itself. */
  noteRead(read: {
    readonly record: FileRecord;
    readonly index: number;
    readonly count: number;
    readonly bytes: number;
  }): void {
    const { record, index, count, bytes: length } = read;
    this.#options.sources.noteRead({ record, index, offset: 0, length }, count);
  }

  /** A chunk of a body, or a part of it, was sent: its memory may be used again. */
  recycle(chunk: Uint8Array): void {
    this.#options.recycle?.(chunk);
  }

  /** Cached files of the cluster at or below `root`, in order of UTF-8 bytes, 1,000 at most. */
  list(asked: { root: string; after?: string; limit: number }): Promise<FilePage> {
    return listFiles(this.#options, asked);
  }

  /**
   * The owners of each segment, and the peers that hold it: one page.
   * @param from index of the first segment
   */
  async placement(path: string, from = 0): Promise<FilePlacement> {
    const { source: _, ...record } = await this.stat(path);
    return placementOf(this.#options, record, from);
  }

  /** Reads from the under store, past all caches. */
  async *#passThrough(
    record: FileRecord,
    offset: number,
    length: number,
    { signal }: AbortController,
  ): Pieces {
    if (length === 0) return;
    const { path, version, sizeBytes } = record;
    const range = { path, version, sizeBytes, offset, length };
    let piece: Piece | undefined;
    try {
      piece = await storePiece(this.#options, range, signal);
      const { failure, sentBytes } = yield piece;
      this.#options.onPassedThrough?.(sentBytes);
      if (failure) throw failure;
    } catch (thrown) {
      if (toRingloadError(thrown).code === 'ufs_changed') this.forgetHead(path);
      throw thrown;
    } finally {
      piece?.close();
    }
  }

  async *#stitch(
    range: Pick<StitchOptions, 'record' | 'offset' | 'length' | 'via'>,
    controller: AbortController,
  ): Pieces {
    const { sources } = this.#options;
    try {
      yield* stitch({ ...range, sources, budget: this.#ahead }, controller);
    } catch (thrown) {
      if (toRingloadError(thrown).code === 'ufs_changed') this.noteIncomplete(range.record);
      throw thrown;
    }
  }
}
