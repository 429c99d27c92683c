/**
 * What a door gives the engine. A door is a protocol in which clients read files: S3, REST, the hub,
 * batches, Alluxio's pages. It parses a request into a {@link FileRequest}, and formats the head of the
 * response for a version of the file, or an error. The engine of the serving thread (`thread-files.ts`)
 * does the rest, and calls the main thread for what it does not know.
 *
 * Invariant: the head of a response and its bytes come from one record, so they belong to one version.
 */
import type { ResolveLinks } from '../rights/link-rights.ts';
import type { Principal } from '../rights/principal.ts';
import { RingloadError, toRingloadError } from '../../base/errors.ts';
import type { ByteRange, RangeSpec } from '../../base/http/byte-range.ts';
import type { Field } from '../../base/http/header-map.ts';
import type { PeerId } from '../../base/ids.ts';
import type { DescribedFile, FileRecord, ScanRequest } from '../../cache/file-catalog.ts';
import type { HeldReads, PieceFlow } from '../../load/fill/pieces.ts';
import type { BrowsePage, BrowseRequest } from '../../stores/under-store.ts';
import type { FixedFields, RangeOrder } from '../read-plan.ts';
import type { FileFinder, MarkedFile } from './records/file-finder.ts';

/** Each of them has a row in the test of all doors. */
export const DOORS = ['s3', 'rest', 'hub', 'batch', 'alluxio'] as const;

export interface FileResponse {
  readonly status: number;
  readonly headers: readonly Field[];
  /** Further header fields. */
  readonly fixed?: FixedFields | undefined;
  /** The bytes of the file that are the body. */
  readonly range?: ByteRange | undefined;
  /** In place of `range`, in a serving thread: a body that the door has made of the record. */
  readonly bytes?: Uint8Array | undefined;
}

/** Where doors keep their fields of one record, for as long as the thread keeps the record. */
export type KeptFields = Record<'s3' | 'rest', FixedFields | undefined>;

export interface FileRequest {
  readonly path: string;
  readonly principal: Principal;
  /** The bytes that the response will probably have, so that a home can send them with the record. */
  readonly range: RangeSpec | undefined;
  /** Only the record is needed. */
  readonly isHead: boolean;
  /** No record of the caches is enough for the response. */
  readonly needsMainThread?: boolean;
  /** For a record that the threads share, or that a home has sent. @throws if it is not enough */
  respond(record: DescribedFile, kept: KeptFields): FileResponse;
  /** Absent: only its route knows how to find the file, so it goes there if `respond` is not enough. */
  readonly found?: FoundResponder | undefined;
  /** Called when the response has ended, unless the request went to its route. */
  onDone?(): void;
}

/** How a door responds when the main thread has looked for the file. */
export interface FoundResponder {
  /** @throws the error that the client is to get */
  respondFound(found: MarkedFile, store: StoreFacts): FileResponse | Promise<FileResponse>;
  refuse(thrown: unknown): FileResponse;
}

/** What only the under store knows of a version. */
export type StoreFacts = Pick<FileFinder, 'attributesAtStore' | 'partAtStore'>;

/** What a serving thread asks of the main thread. No rights are applied there. */
export interface MainThreadFiles extends StoreFacts {
  /** @throws as {@link FileSource.find} */
  find(path: string): Promise<{ readonly found: MarkedFile; readonly skipsCaches: boolean }>;
  readonly resolveLinks: ResolveLinks;
}

export interface OpenRange {
  readonly record: FileRecord;
  readonly offset: number;
  readonly length: number;
  /** The bytes, read and checked on this thread. */
  readonly body: AsyncIterable<Uint8Array>;
  /** The same range for a thread that reads and sends it. Use either `body` or `pieces`, and close it. */
  readonly pieces: PieceFlow;
}

/** The engine in the main thread, which knows every source. */
export interface FileSource {
  /** @throws path_not_mounted, ufs_not_found, ufs_* */
  find(path: string): Promise<MarkedFile>;
  /**
   * Resolves when the first piece is open, so that an early failure can still get an error response.
   * @param via the serving thread, which reads from other peers itself
   * @param reader the principal for which the bytes count
   * @throws ufs_changed if that version cannot be read any more
   */
  open(found: MarkedFile, range: ByteRange, via?: HeldReads, reader?: string): Promise<OpenRange>;
}

export interface SegmentPlacement {
  readonly index: number;
  readonly lengthBytes: number;
  readonly owners: readonly PeerId[];
  /** Peers that have the segment now. Contains only peers that responded. */
  readonly residentOn: readonly PeerId[];
}

export interface FilePlacement {
  readonly record: FileRecord;
  /** Segments of the whole file. Absent in responses of peers that do not count them. */
  readonly segmentCount?: number;
  /** At most 10,000, in order. */
  readonly segments: readonly SegmentPlacement[];
  /** Index of the first segment of the next page; absent on the last page. */
  readonly next?: number;
  /** Members that did not respond. They may have segments too. */
  readonly unanswered: readonly PeerId[];
}

export interface FilePage {
  readonly files: readonly FileRecord[];
  /** The path after which the next page begins; absent on the last page. */
  readonly next?: string;
  /** Members that did not respond. Files that only they know are missing in the page. */
  readonly unanswered?: readonly PeerId[];
}

export interface LevelRequest extends BrowseRequest {
  /** The mount whose store is asked. Default: the innermost one that has the prefix. */
  readonly mount?: string;
}

export interface NameLevel extends BrowsePage {
  /** The page was made from the caches, because the store is unreachable. */
  readonly isCached?: true;
}

/** Pages of names, before any rights are applied: see `names.ts`. */
export interface NameSource {
  /** Cached files of the whole cluster at or below `root`, in order of UTF-8 bytes. */
  list(request: ScanRequest): Promise<FilePage>;
  /** A text is the page as JSON, which threads pass on without parsing it. @throws ufs_* */
  browse(request: LevelRequest): Promise<NameLevel | string>;
}

/** All operations of the engine in the main thread. Doors get them through `permitted-files.ts`. */
export interface FileService extends FileSource, NameSource {
  /** Where each segment is and where it belongs, one page from segment `from` on (default 0). */
  placement(path: string, from?: number): Promise<FilePlacement>;
}

/** How often a file may change between its lookup and its read before the request fails. */
export const ATTEMPT_MAX_COUNT = 3;

/** Opens what a serving thread has ordered. @throws as {@link FileSource} */
export async function openOrdered(
  files: FileSource,
  { path, version, found, range, reader }: RangeOrder,
  via: HeldReads,
): Promise<PieceFlow> {
  const file = (found as MarkedFile | undefined) ?? (await files.find(path));
  if (file.version !== version) {
    throw new RingloadError('ufs_changed', 'the file has changed since the response began');
  }
  return (await files.open(file, range, via, reader)).pieces;
}

/** For the main thread: finds the file, lets the caller make its response, and opens the bytes of that. */
export async function openResponse<Response extends Pick<FileResponse, 'range'>>(
  files: FileSource,
  { path, via }: { readonly path: string; readonly via?: HeldReads | undefined },
  respond: (found: MarkedFile) => Response,
): Promise<Response & { readonly opened?: OpenRange }> {
  for (let attempt = 1; ; attempt++) {
    const found = await files.find(path);
    const response = respond(found);
    if (!response.range) return response;
    try {
      return { ...response, opened: await files.open(found, response.range, via) };
    } catch (thrown) {
      const isChanged = toRingloadError(thrown).code === 'ufs_changed';
      if (!isChanged || attempt === ATTEMPT_MAX_COUNT) throw thrown;
    }
  }
}

/** A part of a file. Without `length` it reaches to the end. */
export interface WantedPart {
  readonly offset: number;
  readonly length?: number;
}

/** The part, cut at the end of the file. Default: the whole file. @throws range_not_satisfiable */
export function rangeOf({ sizeBytes }: FileRecord, part?: WantedPart): ByteRange {
  const offset = part?.offset ?? 0;
  const length = Math.min(part?.length ?? Infinity, sizeBytes - offset);
  if (!part || length > 0) return { offset, length };
  const details = { sizeBytes };
  throw new RingloadError('range_not_satisfiable', `the file has ${sizeBytes} bytes`, { details });
}

/** Opens a file, or a part of it. @throws as {@link rangeOf} and {@link FileSource} */
export async function readRange(
  files: FileSource,
  path: string,
  part?: WantedPart,
  via?: HeldReads,
): Promise<OpenRange> {
  const { opened } = await openResponse(files, { path, via }, (found) => ({
    range: rangeOf(found, part),
  }));
  return opened as OpenRange;
}
