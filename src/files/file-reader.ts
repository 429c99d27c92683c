/**
 * Reads the files of the whole cluster on any peer: byte ranges that are put together from segments.
 * What is not loaded is filled on the way.
 *
 * A range belongs to exactly one version of its file.
 */
import { toRingloadError } from '../base/errors.ts';
import type { ByteRange } from '../base/http/byte-range.ts';
import type { PeerId } from '../base/ids.ts';
import { isCorrupt, type FileCatalog, type FileRecord } from '../cache/file-catalog.ts';
import { segmentKeyOf, segmentLengthOf } from '../cache/segment-store.ts';
import {
  storePiece,
  type HeldReads,
  type Piece,
  type Pieces,
  type StoreRanges,
} from '../data/pieces.ts';
import { comparePaths } from '../ufs/path.ts';
import type { FilePage, FilePlacement, FileSource, OpenRange } from './door.ts';
import { FileFinder, type FileFinderOptions, type MarkedFile } from './file-finder.ts';
import { RangeBody, RangePieces, stitch, type StitchOptions } from './range-pieces.ts';
import { AheadBudget } from './read-ahead.ts';
import type { ReadNetwork, ReadPlacement } from './read-network.ts';
import type { SegmentSources } from './segment-sources.ts';

export interface FileReaderOptions extends FileFinderOptions, StoreRanges {
  readonly catalog: Pick<FileCatalog, 'get' | 'scan'>;
  readonly sources: SegmentSources;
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

  /** Cached files of the cluster at or below `root`, in order of UTF-8 bytes, 1,000 at most. */
  list(asked: { root: string; after?: string; limit: number }): Promise<FilePage> {
    return listFiles(this.#options, asked);
  }

  /**
   * The owners of each segment, and the peers that hold it: one page.
   * @param from index of the first segment
   */
  async placement(path: string, from = 0): Promise<FilePlacement> {
    return placementOf(this.#options, await this.recordOrMark(path), from);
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

export interface ListParts {
  readonly catalog: Pick<FileCatalog, 'scan'>;
  readonly network: ReadNetwork;
  readonly placement: () => ReadPlacement;
  readonly isFreed?: (record: FileRecord) => boolean;
}

/** Most files of one page. A peer answers no more than these, so a larger page would have gaps. */
const LIST_MAX_COUNT = 1000;
/** Most segments of one page of `placement`. */
const PLACEMENT_MAX_COUNT = 10_000;

/** Cached files of the cluster at or below `root`, in order of UTF-8 bytes, 1,000 at most. */
export async function listFiles(
  { network, catalog, isFreed, placement: placementNow }: ListParts,
  asked: { root: string; after?: string; limit: number },
): Promise<FilePage> {
  const placement = placementNow();
  const { members, self } = placement;
  const limit = Math.min(LIST_MAX_COUNT, asked.limit);
  const request = { ...asked, limit };
  const asks = (peer: PeerId): boolean => peer === self || placement.isReachable(peer);
  const unanswered = members.filter((peer) => !asks(peer));
  const pages = await Promise.all(
    members
      .filter(asks)
      .map((peer) => (peer === self ? catalog.scan(request) : network.listAt(peer, request))),
  );
  const byPath = new Map<string, FileRecord>();
  for (const record of pages.flat())
    if (isFreed?.(record) !== true && !isCorrupt(record)) byPath.set(record.path, record);
  // A full page may have freed records. What its peer has behind it is not known yet.
  const [end] = pages.flatMap((page) => page[limit - 1]?.path ?? []).sort(comparePaths);
  const merged = [...byPath.values()]
    .filter(({ path }) => end === undefined || comparePaths(path, end) <= 0)
    .sort((a, b) => comparePaths(a.path, b.path));
  const files = merged.slice(0, limit);
  const next = merged.length > limit ? files.at(-1)?.path : end;
  return {
    files,
    ...(next !== undefined && { next }),
    ...(unanswered.length > 0 && { unanswered }),
  };
}

/**
 * The owners of each segment, and the peers that hold it: one page.
 * @param from index of the first segment
 */
async function placementOf(
  { network, placement: placementNow }: Pick<ListParts, 'network' | 'placement'>,
  record: FileRecord,
  from: number,
): Promise<FilePlacement> {
  const { path } = record;
  const placement = placementNow();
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
      const answer = await network.holds(peer, keys).catch(() => undefined);
      if (answer) held.set(peer, answer);
    }),
  );
  const segments = keys.map(({ index }, position) => ({
    index,
    lengthBytes: segmentLengthOf(record, index),
    owners: placement.ownersOf({ path, index, segmented: record.segmented }, record.replicaCount),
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
