/**
 * What a door gives the engine. A door is a protocol in which clients read files: S3, REST, the hub,
 * batches, Alluxio's pages. It parses a request into a {@link FileRequest}, and formats the head of the
 * response for a version of the file, or an error. The engine of the serving thread (`thread-files.ts`)
 * does the rest, and calls the main thread for what it does not know.
 *
 * Invariant: the head of a response and its bytes come from one record, so they belong to one version.
 *
 * A new protocol adds its name to `DOORS`. A test then fails until `tests/e2e/fault/doors.ts` describes how a
 * client reads, stats and lists with it. A protocol that accepts writes calls `Writes`, and only translates
 * requests and errors.
 */
import type { WrittenMount } from '../../stores/live-paths.ts';
import type { Eviction } from '../../cache/index/evictions.ts';
import type { ResolveLinks } from '../rights/link-rights.ts';
import type { Principal } from '../rights/principal.ts';
import { RingloadError } from '../../base/errors.ts';
import type { ByteRange, RangeSpec } from '../../base/http/byte-range.ts';
import type { Field } from '../../base/http/header-map.ts';
import type { OpenedVersion } from '../../base/http/opened-version.ts';
import type { Checked } from '../../base/model/checked.ts';
import type { PeerId } from '../../base/ids.ts';
import type { DescribedFile, FileRecord, ScanRequest } from '../../cache/file-catalog.ts';
import type {
  BrowsedObject,
  BrowsePage,
  BrowseRequest,
  ObjectPart,
} from '../../stores/under-store.ts';
import type { FixedFields, PlannedHead } from '../read-plan.ts';
import type { MarkedFile } from './records/store-lookups.ts';
import type { ObjectAttributes } from '../../base/model/object-attributes.ts';
import type { Wanted } from './records/wanted.ts';
import type { LookupBy } from '../../base/http/lookup-by.ts';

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

export interface FileRequest {
  readonly path: string;
  readonly principal: Principal;
  /** The bytes that the response will probably have, so that a home can send them with the record. */
  readonly range: RangeSpec | undefined;
  /** It asks for a range and names no version, so the client may join the bytes with those of another one. */
  readonly isBareRange?: boolean;
  /** The client wants this version, even if it was replaced. @throws invalid_argument */
  readonly opened?: OpenedVersion | undefined;
  readonly lookupBy?: LookupBy | undefined;
  /** Of such a lookup, as `Wanted` has it. */
  readonly maxAgeMs?: number | undefined;
  /** No client gets the response, so the record needs no word of its store. */
  readonly isTrial?: boolean;
  /** Only the record is needed. */
  readonly isHead: boolean;
  /** No record of the caches is enough for the response. */
  readonly needsMainThread?: boolean;
  /** The response has the attributes of the file, so the main thread sends them along with the record. */
  readonly needsAttributes?: boolean;
  /** Its client cannot be told that a rename makes progress, so the request itself waits for the end. */
  readonly awaitsRenames?: boolean;
  /** The version that a route has found, within the rights of the principal. `path` is for further attempts. */
  readonly given?: MarkedFile | undefined;
  /**
   * For a record that the threads share, or that a home has sent. @throws if it is not enough
   * @param lines those of the S3 port, as the threads share them. Empty: there are none.
   */
  respond(record: DescribedFile, lines: string): FileResponse;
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
export interface StoreFacts {
  /** Both as `FileFinder` has them. */
  attributesAtStore(found: MarkedFile): Promise<ObjectAttributes | undefined>;
  partAtStore(
    file: Pick<FileRecord, 'path' | 'version'>,
    partNumber: number,
  ): Promise<ObjectPart | 'whole' | undefined>;
}

export interface FoundForThread {
  readonly found: MarkedFile;
  readonly skipsCaches: boolean;
  /** Present if the record lacks attributes that are needed: the result of `attributesAtStore`. */
  readonly atStore?: { readonly attributes: ObjectAttributes | undefined };
  /** All bytes of that version, if the store has sent them with it. */
  readonly bytes?: Uint8Array;
}

/** What a serving thread asks of the main thread. No rights are applied there. */
export interface MainThreadFiles extends StoreFacts {
  /** @throws as {@link FileSource.find} */
  find(
    path: string,
    opened?: OpenedVersion,
    wanted?: Wanted,
    needsAttributes?: boolean,
  ): Promise<FoundForThread>;
  /** As `find` with the bytes, for a small file of a live store. Undefined: the store cannot do that. */
  readLatest(path: string): Promise<FoundForThread | undefined>;
  /** Whether the bytes have to come from the store, by the rule of the path. */
  skipsCaches(file: FileRecord): Promise<boolean>;
  readonly resolveLinks: ResolveLinks;
}

export type AskedRange = ByteRange & Pick<FileRequest, 'isBareRange'>;

export interface OpenRange {
  readonly record: FileRecord;
  readonly offset: number;
  readonly length: number;
  /** The bytes, read and checked on this thread. */
  readonly body: AsyncIterable<Uint8Array>;
}

/** Finds files in the main thread, and reads those that the peer needs for itself. */
export interface FileSource {
  /** @throws path_not_mounted, ufs_not_found, ufs_* */
  find(path: string): Promise<MarkedFile>;
  /**
   * @param reader the principal for which the bytes count
   * @throws ufs_changed if that version cannot be read any more
   */
  open(found: MarkedFile, range: AskedRange, reader?: string): Promise<OpenRange>;
}

export interface SegmentPlacement {
  readonly index: number;
  readonly lengthBytes: number;
  readonly owners: readonly PeerId[];
  /** Peers that have the segment now. Contains only peers that responded. */
  readonly residentOn: readonly PeerId[];
  /** Owners that remember why they have evicted it. Absent: none. */
  readonly evictions?: readonly (Eviction & { readonly peer: PeerId })[];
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
  /** The store has `writes=live`. */
  readonly isLive?: true;
}

export interface FilePage {
  readonly files: readonly FileRecord[];
  /** The path after which the next page begins; absent on the last page. */
  readonly next?: string;
  /** Members that did not respond. Files that only they know are missing in the page. */
  readonly unanswered?: readonly PeerId[];
  /** True if the page lacks nothing although members did not respond. Only after `check`. */
  readonly isComplete?: true;
  /** On the first page, as `LivePaths.around` gives them. Readers of a live store get other files than these. */
  readonly liveStores?: readonly Required<WrittenMount>[];
}

interface OfPrincipal {
  /** The name of the principal, whose share of the peer's work the request uses. */
  readonly by?: string | undefined;
}

/** Which snapshots a listing shows. Default: the current ones. */
export interface OfSnapshots {
  /** As a principal has them. */
  readonly snapshots?: string | undefined;
  /** The id of the snapshot in which the page before has ended. */
  readonly continues?: string | undefined;
}

export interface FilesRequest extends ScanRequest, OfPrincipal, OfSnapshots {
  /** True: if members do not respond, find out whether the others know all files. That reads all records of the load. */
  readonly check?: boolean;
}

export interface LevelRequest extends BrowseRequest, OfPrincipal, OfSnapshots {
  /** The mount whose store is asked. Default: the innermost one that has the prefix. */
  readonly mount?: string;
  /** True: the store's own page, whatever is loaded. It waits for the store, and fails with it. */
  readonly needsStore?: boolean;
  /** True: files at any depth that a read gets without the store, which is not asked. The page may lack some. */
  readonly isLoadedOnly?: boolean;
}

/** Where the segments of a loaded file are. */
export type Layout = Pick<FileRecord, 'segmentSizeBytes' | 'segmented' | 'replicaCount' | 'on'>;

/** A loaded file has these fields of its record. */
export type ShownObject = BrowsedObject &
  Partial<Layout> &
  Pick<FileRecord, 'loadedBy'> & { readonly checked?: Checked };

/** What a client has to know of a page of names. */
export interface Caveats {
  /** The store is unreachable. The page has the names of the last load, and proves nothing about the store. */
  readonly isCached?: true;
}

export function caveatsOf({ isCached }: Caveats): Caveats {
  return {
    ...(isCached && { isCached }),
  };
}

export interface NameLevel extends BrowsePage, Caveats {
  readonly objects: readonly ShownObject[];
  /**
   * The snapshot directory or versioned path that the page is from. At and below it, pages without a delimiter
   * have exactly the names of the levels.
   */
  readonly walkRoot?: string;
  /** Only of such a page: at and below these paths it shows the store, because they were written since the snapshot. */
  readonly written?: readonly string[];
  /** The id of the snapshot in which the page ends, unless its path names that. */
  readonly endsIn?: string;
}

export function parsedLevel(page: NameLevel | string): NameLevel {
  return typeof page === 'string' ? (JSON.parse(page) as NameLevel) : page;
}

/** Pages of names, before any rights are applied: see `listing/lister.ts`. */
export interface NameSource {
  /** Cached files of the whole cluster at or below `root`, in order of UTF-8 bytes. */
  list(request: FilesRequest): Promise<FilePage>;
  /** A text is the page as JSON, which threads pass on without parsing it. @throws ufs_* */
  browse(request: LevelRequest): Promise<NameLevel | string>;
}

/** All operations of the main thread. Doors get them through `permitted-files.ts`. */
export interface FileService extends FileSource, NameSource, Partial<StoreFacts> {
  /** Where each segment is and where it belongs, one page from segment `from` on (default 0). */
  placement(path: string, from?: number): Promise<FilePlacement>;
}

/** How often a file may change between its lookup and its read before the request fails. */
export const ATTEMPT_MAX_COUNT = 3;

/** What a bare range gets in place of bytes that its client might join with those of the loaded version. */
export function versionGone(
  path: string,
  message = `the caches lack this range of ${path}, and the store has another version: open the file again`,
): RingloadError {
  return new RingloadError('ufs_changed', message, { details: { final: true } });
}

/** A range that begins inside a file is not the first request of its client. */
export function wantedBy(request: FileRequest): Wanted {
  const { isHead, range, isBareRange, lookupBy: by, opened } = request;
  if (by) return { by, maxAgeMs: request.maxAgeMs };
  const isFirstRange = isBareRange === true && !(range?.kind === 'from' && range.first > 0);
  return { opened: opened?.version, opens: isHead || isFirstRange };
}

/** Whether a read that has failed before its first byte looks the file up again. */
export function takesOtherVersion({ code, details }: RingloadError): boolean {
  return code === 'ufs_changed' && details['final'] !== true;
}

export function plannedHead({ status, headers, fixed, bytes }: FileResponse): PlannedHead {
  const fields: string[] = [];
  for (const field of headers) fields.push(field[0], field[1]);
  return { status, headers: fields, fixed, bytes };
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
