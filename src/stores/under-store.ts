/**
 * The interface of an under store, as the rest of Ringload uses it.
 *
 * A path is a canonical URI, `scheme://authority/key`. Its key is exactly the key in the store, never
 * percent-encoded and never normalised. Paths are ordered by their UTF-8 bytes.
 */
import type { HashAlgorithm } from '../base/checksums/crc-combine.ts';
import type { RingloadError, WireError } from '../base/errors.ts';
import type { ObjectAttributes } from '../base/model/object-attributes.ts';
import type { StopSignal } from '../base/stop-signal.ts';
import type { ObjectChecksum, ObjectSum } from './object-sums.ts';
import type { DirectReads, RangeMover, RangeRequest } from './range-reads.ts';
import type { StoreWriter, WriteField } from './store-writer.ts';

/** One version of one object in an under store. */
export interface UfsObject {
  readonly path: string;
  readonly sizeBytes: number;
  /** Identifies the content: the ETag, or size and mtime if the store has no ETags. */
  readonly version: string;
  /** Milliseconds since 1970; 0 if unknown. */
  readonly mtimeMs: number;
  /**
   * True if it is worth calling {@link UnderStore.checksum}: the store may have a checksum. A `stat` has
   * to tell it like a listing, because a load knows a changed file only from that.
   */
  readonly mayHaveChecksum?: boolean;
  /** The store's hash of the whole object. A `stat` may leave it out if all files have one. */
  readonly hash?: ObjectSum & { readonly algorithm: HashAlgorithm };
  /** Content type, user metadata and so on. Absent if unknown. */
  readonly attributes?: ObjectAttributes;
  /**
   * Only in stores with symbolic links: the path that links lead this one to. Empty if there is no link
   * on the way.
   */
  readonly linkTarget?: string;
  /** True if the store tells neither a tag nor a time, so that only another size is another version. */
  readonly isUnversioned?: boolean;
  /** Why the object must not be loaded. Only in listings. */
  readonly refusal?: WireError;
}

export interface WholeObject {
  readonly object: UfsObject;
  readonly bytes: Uint8Array;
}

/** Limits the symbolic links that a listing follows. Stores without links ignore it. */
export interface LinkLimit {
  /** Links that lead outside these paths are left out. Absent: no limit. */
  readonly linksWithin?: readonly string[] | undefined;
}

/** A place where a listing may lack files. `absence.ts` says what follows from it. */
export interface ListingGap {
  /** A file, or a directory without a slash at its end. */
  readonly path: string;
  readonly reason: string;
  /** True if the store tells by name whether a file exists there. Absent: it cannot tell. */
  readonly needsLookup?: true;
}

interface GapRequest {
  /** True: the page names its gaps, and may end early because it has many. */
  readonly namesGaps?: boolean;
}

export interface ListRequest extends LinkLimit, GapRequest {
  /** A file or a directory: lists the object `root` itself, if it exists, and all below `root/`. */
  readonly root: string;
  /** Only objects whose path is greater than this (UTF-8 bytes). Absent: from the start. */
  readonly after?: string;
  /** Most objects in the page, 1 to 1,000. */
  readonly limit: number;
  /**
   * True if `after` is not the cursor of a page but a guessed path. A page with `hasOwnOrder` then has no
   * objects: the guess has no place in that order.
   */
  readonly isGuess?: boolean;
  /**
   * True: the page names what the store cannot list ({@link ListPage.unlisted}), and the listing goes
   * on behind it. Absent: the call fails there.
   */
  readonly namesUnlisted?: boolean;
  /**
   * True: an empty page is taken as proof that the root was deleted. A store that has reason to doubt
   * this names the root as a gap.
   */
  readonly provesAbsence?: boolean;
  /**
   * Saves a store of keys a round trip at the start, where it looks for the object `root` and then below it.
   * `any`: the caller only asks whether the root has something, and does not list on. `many`: the root is
   * probably a directory, so both requests are sent at once.
   */
  readonly expects?: 'any' | 'many';
  /**
   * The same object in all requests of one listing of a load. A store that keeps what it has listed asks
   * anew for each, and gives it one state of the files.
   */
  readonly listing?: object;
}

/** A path that a listing covers but cannot list, with the reason. */
export interface UnlistedPath {
  readonly path: string;
  readonly error: WireError;
  /** True if a rule of the store excludes the path, such as a link that leads outside the mount. */
  readonly isExcluded?: boolean;
  /** Of a link that leads outside the store: what its target is. A load that wants it fails. */
  readonly outside?: 'file' | 'directory';
  /** True if it may be excluded only for this load, so that other listings have files there. */
  readonly mayHideFiles?: boolean;
  /** True if the store names it as a file, so that a load's filters of names apply to it. */
  readonly isFile?: boolean;
}

export interface ListPage {
  /**
   * In order, without duplicates, unless `hasOwnOrder` is set. May be empty although more pages follow.
   */
  readonly objects: readonly UfsObject[];
  /** True if this is the last page. */
  readonly done: boolean;
  /**
   * Pass it as `after` to get the next page. Everything up to the cursor has been listed. Absent if
   * there is nothing below the root.
   */
  readonly cursor?: string;
  /** In order; each has its place between the objects by its path. */
  readonly unlisted?: readonly UnlistedPath[];
  /** Each is named no later than the first object behind it, and may be named again. */
  readonly gaps?: readonly ListingGap[];
  /**
   * True if the store does not list in the order of paths. Then `after` means the place of that path in
   * the store's order. If the object with that path is gone, objects may be listed twice. A listing may
   * begin in order of paths and go on with such pages.
   */
  readonly hasOwnOrder?: boolean;
  /** In the listing of a load at a hub: the path of the repository, and the commit that is listed. */
  readonly repository?: { readonly root: string; readonly commit: string };
}

/** Asks for one level of the objects whose paths begin with a prefix. */
export interface BrowseRequest extends LinkLimit, GapRequest, Pick<ListRequest, 'isGuess'> {
  /** May end within a name: `s3://bucket/phot`, `file:///data/`. */
  readonly prefix: string;
  /**
   * Paths with this text after the prefix form groups: a group is the path up to and including the
   * first delimiter after the prefix. Empty: no groups.
   */
  readonly delimiter: string;
  /** Only objects and groups that are greater than this (UTF-8 bytes). */
  readonly after?: string | undefined;
  /** Most objects and groups together, 1 to 1,000. */
  readonly limit: number;
  readonly withOwner?: boolean;
  /** True: asks for {@link BrowsePage.mtimeMs}. */
  readonly withTime?: boolean;
}

export interface BrowsedObject extends UfsObject {
  readonly storageClass?: string;
  readonly owner?: { readonly id: string; readonly displayName?: string | undefined };
  readonly checksums?: { readonly algorithm: string; readonly type: string };
}

export interface BrowsePage {
  /** In order. */
  readonly objects: readonly BrowsedObject[];
  /** In order. Each ends with the delimiter. */
  readonly groups: readonly string[];
  /** As in {@link ListPage}. Only stores of keys tell it. */
  readonly hasOwnOrder?: boolean;
  /** Of the directory of the prefix, in a store whose directories have times. */
  readonly mtimeMs?: number;
  /** As in {@link ListPage}. Only a listing without a delimiter has all of them. */
  readonly gaps?: readonly ListingGap[];
  /** True if this is the last page. */
  readonly done: boolean;
  /**
   * Pass it as `after` to get the next page: the last object or group in the order of the store.
   * Absent: the greatest object or group.
   */
  readonly cursor?: string;
}

export interface ObjectPart {
  readonly offset: number;
  readonly length: number;
  readonly partCount: number;
}

/** A response of a store's own API. */
export interface ApiResponse {
  /** Its JSON, which has the form that the question calls for. */
  readonly value: unknown;
  readonly headers: Readonly<Record<string, string>>;
}

export interface UnderStore {
  /**
   * True if a listing can begin at any key at the same cost: then several pages are requested at the
   * same time. Absent: pages are requested one after another, each from the end of the previous one.
   */
  readonly listsByKey?: boolean;
  /** True if objects have attributes, such as a content type. Absent: files are only bytes. */
  readonly hasAttributes?: boolean;
  /** Absent: objects have nothing that a copy would lose. @throws as `stat` */
  propertiesOf?(path: string, signal: AbortSignal): Promise<DescribedObject>;
  /** True if `list` and `stat` may respond from memory, so that their success shows no health. */
  readonly respondsFromMemory?: boolean;
  /**
   * Why requests cannot be sent at the moment: the source of credentials has failed, or has yet to respond.
   * For callers whose deadline ends before a call does, and who would otherwise blame the store.
   */
  lackOfCredentials?(): RingloadError | undefined;
  /** Absent if the mount refuses writes. */
  readonly writer?: StoreWriter;
  /** Returns one empty page with `done` if the root does not exist. @throws ufs_* */
  list(request: ListRequest, signal: AbortSignal): Promise<ListPage>;
  /**
   * Absent: `browse.ts` does the same with `list`. Returns an empty page if no path has the prefix.
   * @throws ufs_*
   */
  browse?(request: BrowseRequest, signal: AbortSignal): Promise<BrowsePage>;
  /**
   * Where one part of a multipart object is, counted from 1, and how many parts there are. Undefined
   * if the store does not say. `whole` if it declines the question: the object then counts as one part.
   * Absent if the store has no multipart objects.
   * @throws as `stat`, and range_not_satisfiable
   */
  part?(
    request: { readonly path: string; readonly version: string; readonly partNumber: number },
    signal: AbortSignal,
  ): Promise<ObjectPart | 'whole' | undefined>;
  /**
   * The path that symbolic links lead this one to now, whether something exists there or not. Absent
   * if the store has no links. @throws ufs_forbidden for a link that leaves the mount, ufs_unavailable
   */
  resolve?(path: string, signal: AbortSignal): Promise<string>;
  /**
   * A cheap request that shows whether the store responds and accepts the credentials. Absent: listing
   * one object of the mount shows it. @throws as `list`
   */
  probe?(signal: AbortSignal): Promise<void>;
  /**
   * Tries what reading an old version of the object needs, and names a right that is refused. Undefined also if the
   * object has no version id. Absent if old versions need no rights of their own. @throws as `stat`
   */
  lackingVersionRight?(path: string, signal: AbortSignal): Promise<string | undefined>;
  /** The store's clock, rounded down to a second. Undefined or absent: it tells none. @throws as `list` */
  timeMs?(root: string, signal: AbortSignal): Promise<number | undefined>;
  /** Asks the store's own API about a path, for the door that speaks its protocol. @throws ufs_* */
  askApi?(path: string, question: string, signal: AbortSignal): Promise<ApiResponse>;
  /** The hub's xet ids of the files of a commit, by their names. @throws ufs_* */
  xetIdsAt?(root: string, commit: string): Promise<ReadonlyMap<string, string>>;
  /** @throws ufs_not_found, ufs_forbidden, ufs_unavailable, … */
  stat(path: string, signal: AbortSignal): Promise<UfsObject>;
  /**
   * Lets another thread send the request of `stat`, for this file and others like it. Undefined: not at the moment.
   * @returns plain values, which `kit/head-askers.ts` reads @throws as `stat`
   */
  lendHeads?(path: string): Promise<object | undefined>;
  /**
   * Describes and reads an object in one step, so that no writer comes between. Undefined if it is longer than
   * `maxBytes`, or the store cannot do that for it. @throws as `readRange`
   */
  readLatest?(
    path: string,
    maxBytes: number,
    signal: AbortSignal,
  ): Promise<WholeObject | undefined>;
  /**
   * Yields exactly `length` bytes of exactly that version. If the body breaks off, the store resumes
   * it, within the limits of its retries. If the consumer stops early, the connection is closed.
   * @throws ufs_changed if the object has another version now, ufs_not_found, ufs_throttled,
   * ufs_bad_response, ufs_unavailable, …
   */
  readRange(request: RangeRequest, signal: AbortSignal): AsyncIterable<Uint8Array>;
  /**
   * Does the same as {@link readRange}, but `mover` receives the bytes. Returns false if this range
   * needs `readRange` instead. Absent if the store supports only `readRange`.
   */
  moveRange?(request: RangeRequest, mover: RangeMover, signal: StopSignal): Promise<boolean>;
  /**
   * Prepares what the requests for many ranges of the bucket of this path share. Undefined if they
   * need {@link readRange}. Absent together with {@link moveRange}.
   */
  directReads?(path: string): Promise<DirectReads | undefined>;
  /**
   * The store's checksum of that version of the whole object; undefined if the store has none, or
   * none of a kind that can be compared. @throws as `stat`, and ufs_changed
   */
  checksum(
    object: Pick<RangeRequest, 'path' | 'version' | 'importer'>,
    signal: AbortSignal,
  ): Promise<ObjectChecksum | undefined>;
  close(): Promise<void>;
}

/** A mount at the S3 port. The path of a key is `base` and the key. */
export type NamedMount = { readonly path: string; readonly base: string } & (
  | { readonly bucket: string; readonly whyNoBucket?: never }
  | { readonly bucket?: never; readonly whyNoBucket: string }
);

/** What an object has besides its bytes and metadata, as fields of a write to its own bucket. */
export interface ObjectProperties {
  /** Its encryption key and its storage class. */
  readonly fields: readonly WriteField[];
  /** A copy may do without these. */
  readonly dispensable?: readonly WriteField[];
  /** The value of `x-amz-tagging`. Absent if it has no tags, or the mount may not read them. */
  readonly tagging?: string | undefined;
}

export type DescribedObject = ObjectProperties &
  Pick<UfsObject, 'version' | 'sizeBytes' | 'attributes'>;

/** Finds the store of the mount that contains a path. */
export interface UnderStores {
  /** @throws path_not_mounted naming the path and the configured mounts. */
  storeOf(path: string): UnderStore;
  /**
   * Prefixes of the mounts, canonical, without trailing slash: the same array until a mount is added or
   * removed.
   */
  readonly mounts: readonly string[];
  /** Their places at the S3 port: the same array until a mount changes. Absent: their paths give them. */
  readonly named?: readonly NamedMount[] | undefined;
}
