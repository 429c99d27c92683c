/**
 * The engine in the main thread. It finds, lists and reads the files of the whole cluster on any peer.
 * A byte range is put together from segments, and what is not loaded is filled on the way.
 *
 * A range belongs to exactly one version of its file.
 */
import { ownersOfCopies } from '../../base/model/copies.ts';
import { ByteRoom } from '../../base/limits/byte-room.ts';
import { toRingloadError } from '../../base/errors.ts';
import type { ByteRange } from '../../base/http/byte-range.ts';
import type { PeerId } from '../../base/ids.ts';
import type { ObjectAttributes } from '../../base/model/object-attributes.ts';
import type { FileCatalog, FileRecord, ScanRequest } from '../../cache/file-catalog.ts';
import { segmentKeyOf, segmentLengthOf } from '../../cache/segment-cache.ts';
import {
  storePiece,
  type HeldReads,
  type Piece,
  type Pieces,
  type StoreRanges,
} from '../../load/fill/pieces.ts';
import type { FilePage, FilePlacement, FileService, LevelRequest, OpenRange } from './door.ts';
import { FileFinder, type FileFinderOptions, type MarkedFile } from './records/file-finder.ts';
import { RangeBody, RangePieces, stitch, type StitchOptions } from './sources/range-pieces.ts';
import { AHEAD_MAX_BYTES } from './sources/read-ahead.ts';
import { listFiles, type LeftOut, storeBrowser, type BrowserOptions } from './records/names.ts';
import type { SegmentSources } from './sources/segment-sources.ts';
import { livePathOf } from '../../base/model/snapshot-path.ts';
import type { ReadHints, ServedFrom } from './sources/source-ways.ts';

export interface FileReaderOptions extends FileFinderOptions, StoreRanges, BrowserOptions {
  readonly catalog: Pick<FileCatalog, 'get' | 'scan'>;
  readonly sources: SegmentSources;
  /** Holds back what would show half a rename of a directory. */
  readonly renames?: {
    find<T>(path: string, work: () => Promise<T>): Promise<T>;
    browse<T>(request: LevelRequest, work: () => Promise<T>): Promise<T>;
  };
  /** Called with each file that is found, and again with attributes that its record lacks. */
  readonly onFound?: (found: MarkedFile, learned?: ObjectAttributes) => void;
  /** Called for each segment, or part of one, that a principal has got. */
  readonly onRead?: (reader: string, path: string, from: ServedFrom, bytes: number) => void;
  /** Called with the bytes of each range of a file that is never cached, for metrics. */
  readonly onPassedThrough?: (bytes: number) => void;
}

/** Most segments of one page of `placement`. */
const PLACEMENT_MAX_COUNT = 10_000;

export class FileReader extends FileFinder implements FileService {
  readonly #browse: FileService['browse'];
  readonly #options: FileReaderOptions;
  readonly #ahead = new ByteRoom(AHEAD_MAX_BYTES);

  constructor(options: FileReaderOptions) {
    super(options);
    this.#options = options;
    this.#browse = storeBrowser(options);
  }

  browse(request: LevelRequest): ReturnType<FileService['browse']> {
    const browse = () => this.#browse(request);
    return this.#options.renames?.browse(request, browse) ?? browse();
  }

  /** While the store is unreachable, a file that the cached names lack is missing. */
  override async find(path: string): Promise<MarkedFile> {
    const { names, renames, onFound } = this.#options;
    const find = () => names?.orMissing(path, () => super.find(path)) ?? super.find(path);
    const found = await (renames?.find(path, find) ?? find());
    onFound?.(found);
    return found;
  }

  override async attributesAtStore(found: MarkedFile): Promise<ObjectAttributes | undefined> {
    const attributes = await super.attributesAtStore(found);
    if (attributes && attributes !== found.attributes) this.#options.onFound?.(found, attributes);
    return attributes;
  }

  async open(
    { source: _source, attributes: _attributes, mark: _mark, ...record }: MarkedFile,
    { offset, length }: ByteRange,
    via?: HeldReads,
    reader?: string,
  ): Promise<OpenRange> {
    const controller = new AbortController();
    const onSent: ReadHints['onSent'] = (from, bytes) => {
      if (reader !== undefined) this.#options.onRead?.(reader, record.path, from, bytes);
    };
    const given = this.skipsCaches(record)
      ? this.#passThrough(record, { offset, length }, onSent, controller)
      : this.#stitch({ record, offset, length, onSent, ...(via && { via }) }, controller);
    const pieces = new RangePieces(await given.next(), given, controller);
    return { record, offset, length, body: new RangeBody(pieces), pieces };
  }

  /** Whether the bytes have to come from the store, by the rule of the path. */
  skipsCaches({ path, snapshot }: FileRecord): boolean {
    return !snapshot && this.#options.freshnessOf?.(path) === 'skip';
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

  /** Cached files of the cluster at or below `root`, in order of UTF-8 bytes, 1,000 at most. */
  list(asked: ScanRequest): Promise<FilePage> {
    return this.listRecords(asked);
  }

  /** The same as the catalogues have them, whatever readers see. */
  listRecords(asked: ScanRequest, leftOut?: LeftOut): Promise<FilePage> {
    return listFiles(this.#options, asked, leftOut);
  }

  /**
   * The owners of each segment, and the peers that hold it: one page.
   * @param from index of the first segment
   */
  async placement(path: string, from = 0): Promise<FilePlacement> {
    const record = await this.recordOrMark(path);
    const { network } = this.#options;
    const placement = this.#options.placement();
    const segmentCount = Math.ceil(record.sizeBytes / record.segmentSizeBytes);
    const next = Math.min(from + PLACEMENT_MAX_COUNT, segmentCount);
    const keys = Array.from({ length: Math.max(0, next - from) }, (_unused, position) =>
      segmentKeyOf(record, from + position),
    );
    const { members } = placement;
    const held = new Map<PeerId, readonly boolean[]>();
    await Promise.all(
      members.map(async (peer) => {
        if (peer !== placement.self && !placement.isReachable(peer)) return;
        const response = await network.holds(peer, keys).catch(() => undefined);
        if (response) held.set(peer, response);
      }),
    );
    const segments = keys.map(({ index }, position) => ({
      index,
      lengthBytes: segmentLengthOf(record, index),
      owners: ownersOfCopies(
        placement,
        { path: livePathOf(path), index, segmented: record.segmented },
        record,
      ),
      residentOn: members.filter((peer) => held.get(peer)?.[position] === true),
    }));
    return {
      record,
      segmentCount,
      segments,
      unanswered: members.filter((peer) => !held.has(peer)),
      ...(next < segmentCount && { next }),
    };
  }

  /** Reads from the under store, past all caches. */
  async *#passThrough(
    record: FileRecord,
    { offset, length }: ByteRange,
    onSent: NonNullable<ReadHints['onSent']>,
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
      onSent('ufs', sentBytes);
      if (failure) throw failure;
    } catch (thrown) {
      if (toRingloadError(thrown).code === 'ufs_changed') this.forgetHead(path);
      throw thrown;
    } finally {
      piece?.close();
    }
  }

  async *#stitch(
    range: Pick<StitchOptions, 'record' | 'offset' | 'length' | 'via' | 'onSent'>,
    controller: AbortController,
  ): Pieces {
    const { sources, shared } = this.#options;
    const release = shared?.reads.begin(range.record, range);
    try {
      yield* stitch({ ...range, sources, budget: this.#ahead }, controller);
    } catch (thrown) {
      if (toRingloadError(thrown).code === 'ufs_changed') this.noteIncomplete(range.record);
      throw thrown;
    } finally {
      release?.();
    }
  }
}
