/**
 * The interface of the segment cache: a log-structured store of immutable segments. The core of the
 * cache does not handle the bytes of a segment: it reserves an extent, the data plane fills it, and
 * `commit` makes the whole segment visible at once.
 */
import type { CombinableSum } from '../base/checksums/crc-combine.ts';
import type { DiskShortage } from '../base/model/reports/disk-shortage.ts';
import type { RingloadError } from '../base/errors.ts';
import type { JobId } from '../base/ids.ts';
import type { Admission, Retention } from './index/retention.ts';
import { livePathOf } from '../base/model/snapshots/snapshot-path.ts';

/** Names one segment of one version of one file. */
export interface SegmentKey {
  readonly path: string;
  readonly version: string;
  /**
   * Segment size with which the file was cut. The same file cut differently has different segments.
   */
  readonly segmentSizeBytes: number;
  /** 0-based. */
  readonly index: number;
  /** The time of the file in seconds. It is no part of the segment's name: see {@link isOtherUpload}. */
  readonly timeS?: number;
}

/** A segment that a peer is asked for. */
export interface AskedKey extends SegmentKey {
  /** The asker relies on the copy from now on, so the peer revives it if it is retired. */
  readonly isCounted?: true;
}

/** The path of segments that hold written bytes for a load. It is below no mount, so no rule applies. */
export const HELD_PATH = 'written://held';

type SegmentedFile = Omit<SegmentKey, 'index' | 'timeS'> & { readonly mtimeMs?: number };

/** The key of the `index`-th segment of a file, from the file's record. */
export function segmentKeyOf(file: SegmentedFile, index: number): SegmentKey {
  const { version, segmentSizeBytes, mtimeMs = 0 } = file;
  const path = livePathOf(file.path);
  const timeS = Math.floor(mtimeMs / 1000) >>> 0;
  return timeS === 0
    ? { path, version, segmentSizeBytes, index }
    : { path, version, segmentSizeBytes, index, timeS };
}

/**
 * Whether a segment was stored for another time of its file than the one that is asked for. Some stores keep a
 * version when the bytes change, so the cache does not find such a segment if it was only read through. For a
 * loaded one the record vouches, and a load compares its bytes (`load/job/owner/rewritten-files.ts`).
 */
export function isOtherUpload(storedS = 0, askedS = 0): boolean {
  return storedS !== askedS && storedS !== 0 && askedS !== 0;
}

export function* segmentKeysOf(
  file: SegmentedFile & { readonly sizeBytes: number },
): Generator<SegmentKey> {
  for (let index = 0; index * file.segmentSizeBytes < file.sizeBytes; index += 1) {
    yield segmentKeyOf(file, index);
  }
}

export function isSameKey(left: SegmentKey, right: SegmentKey): boolean {
  return (
    left.path === right.path &&
    left.version === right.version &&
    left.segmentSizeBytes === right.segmentSizeBytes &&
    left.index === right.index
  );
}

/** Length of the `index`-th segment of a file: the last one may be shorter. */
export function segmentLengthOf(
  {
    sizeBytes,
    segmentSizeBytes,
  }: { readonly sizeBytes: number; readonly segmentSizeBytes: number },
  index: number,
): number {
  return Math.min(segmentSizeBytes, sizeBytes - index * segmentSizeBytes);
}

/** The key as one text, for maps in memory. Different keys have different names. */
export function segmentName({ path, version, segmentSizeBytes, index }: SegmentKey): string {
  return `${String(index)}\0${String(segmentSizeBytes)}\0${version}\0${path}`;
}

/** Bytes of a file that one checksum of {@link SegmentChecksums.blockCrc32c} covers. */
export const CHECKSUM_BLOCK_BYTES = 64 * 1024;

/** Of the checksums of all blocks of a segment, those that a range from that byte on needs. */
export function blocksFrom(blockCrc32c: Uint32Array, from: number): Uint32Array {
  // A view of a short array would move the array out of the heap, which takes microseconds.
  return from < CHECKSUM_BLOCK_BYTES
    ? blockCrc32c
    : blockCrc32c.subarray(Math.floor(from / CHECKSUM_BLOCK_BYTES));
}

export interface SegmentChecksums {
  /** CRC32C of the whole segment. */
  readonly crc32c: number;
  /** CRC32C of each block of {@link CHECKSUM_BLOCK_BYTES}, the last one possibly shorter. */
  readonly blockCrc32c: Uint32Array;
}

/** The place of a segment's bytes: a range in one region file of one cache directory. */
export interface Extent {
  readonly directoryIndex: number;
  readonly regionId: number;
  /** Byte offset in the region file. */
  readonly offset: number;
  readonly lengthBytes: number;
}

export interface ResidentSegment {
  readonly key: SegmentKey;
  readonly lengthBytes: number;
  readonly crc32c: number;
  /** The job that loaded it; absent when a reader caused the load. */
  readonly loadedBy?: JobId;
  /** That of the key with which it was stored. */
  readonly timeS?: number;
  /** Only in a listing: see {@link SegmentCache.retire}. */
  readonly isRetired?: true;
}

/**
 * Reserved space for one segment, which is invisible until it is committed. Call exactly one of
 * commit and abort.
 */
export interface Reservation {
  readonly extent: Extent;
  /** Of the segment (see `segmentDigestText`), if its commit has computed it. */
  readonly digest?: string | undefined;
  /**
   * Resolves when the data and the index record are durable and the segment is visible. Commits
   * that follow each other may return the same promise.
   * @param urgency whether a reader waits for the segment; it can change until the commit is
   *   written. Absent: as if a reader waited.
   */
  commit(checksums: SegmentChecksums, urgency?: { readonly isUrgent: boolean }): Promise<void>;
  abort(): void;
  /**
   * Before the commit: keeps the next misses from overwriting the segment, until the result is called.
   * Undefined: they would not.
   */
  hold?(): (() => void) | undefined;
}

/** The result of a check of a segment's bytes on the disk. */
export type SegmentCheck =
  | { readonly state: 'sound'; readonly lengthBytes: number; readonly crc32c: number }
  | { readonly state: 'damaged' }
  | { readonly state: 'missing' };

export interface SegmentPlace {
  readonly path: string;
  /**
   * Number of the region file's content. As long as it is the same, the bytes at a place in the
   * file do not change. It only grows.
   */
  readonly generation: number;
  readonly offset: number;
  readonly blockCrc32c: Uint32Array;
}

/**
 * A segment that a serving thread found in the shared index. It keeps its place until `close`, which
 * may be called again.
 */
export interface HeldSegment extends SegmentPlace {
  /** Number of its entry in the index; told to the main thread when it was read. */
  readonly id: number;
  readonly lengthBytes: number;
  /** Of the whole segment. */
  readonly crc32c: number;
  readonly close: () => void;
}

/** A segment that keeps its place while another thread reads it from its file. */
export interface PlacedSegment {
  readonly lengthBytes: number;
  /** Of the whole segment. */
  readonly crc32c: number;
  /** The place of its bytes, and the checksums of its blocks. */
  place(): SegmentPlace;
  /**
   * Call it when a block does not match its checksum. Drops and counts the copy.
   * @returns the error to respond with.
   */
  damaged(): RingloadError;
  /**
   * Call it when the file cannot be read. Counts the error against the cache directory.
   * @returns the error to respond with.
   */
  unread(systemCode: string, message: string): RingloadError;
  /** Ends the use: the segment may be moved or overwritten. */
  close(): void;
}

/** A segment that is open for reading. Its extent is not reused until `close`. */
export interface SegmentReader extends ResidentSegment {
  /**
   * The bytes `[offset, offset + length)` of the segment, in chunks of at most 1 MiB. Every block
   * that contains some of them is checked first.
   * @throws segment_corrupt after dropping the segment; cache_io.
   */
  read(offset: number, length: number): AsyncIterable<Uint8Array>;
  /**
   * The place of the segment for a reader in another thread; absent when the segment is not in a
   * file.
   */
  readonly placed?: PlacedSegment;
  close(): void;
}

/**
 * The segments of a job on this peer as count and sums. They do not depend on the order, so any
 * peer can compute them again.
 */
export interface Inventory {
  readonly segmentCount: number;
  readonly bytes: number;
  /**
   * Sum modulo 2^64 of the digests of the segments (see `segmentDigest`), 16 lower-case hex digits.
   */
  readonly digest: string;
}

export type { Admission };

export interface CacheUsage {
  readonly capacityBytes: number;
  readonly usedBytes: number;
  readonly segmentCount: number;
  /** Bytes that must not be evicted because they are leased. */
  readonly leasedBytes: number;
  /** Bytes that must not be evicted because a rule pins them. */
  readonly pinnedBytes: number;
  readonly evictedSegmentCount: number;
  readonly corruptSegmentCount: number;
  readonly directories: readonly {
    readonly path: string;
    readonly state: 'ok' | 'failed';
    /** Absent while the disk has room for the configured size. */
    readonly shortage?: DiskShortage;
  }[];
}

export function hasNoDisk({ directories }: Pick<CacheUsage, 'directories'>): boolean {
  return directories.every(({ state }) => state !== 'ok');
}

export interface HashedSegment {
  readonly lengthBytes: number;
  /** The two halves of its digest. */
  readonly high: number;
  readonly low: number;
  readonly loadedBy: JobId | undefined;
}

/** The segments that count as loaded, by `hashSegmentKey`. */
export interface HashedSegments {
  /** Of all resident segments, also those that do not count as loaded. */
  readonly residentCount: number;
  /** While it stays the same, so do the results of {@link has}. */
  readonly changeCount: number;
  /** While it stays the same, {@link has} goes on finding what it has found without a holder. */
  readonly lossCount: number;
  /** @param holder it counts only with this lease */
  has(hash: Uint32Array, holder?: JobId): boolean;
  find(hash: Uint32Array): HashedSegment | undefined;
  /** Leases a segment that was just found. The lease ends with the process. */
  protect(hash: Uint32Array, holder: JobId): void;
  /** Whether the holder leases a segment that was just found. */
  isProtected(hash: Uint32Array, holder: JobId): boolean;
}

export interface KeptCopy {
  readonly isPinned: boolean;
  readonly isLeased: boolean;
  /** False: it was read through. */
  readonly isLoaded: boolean;
}

/** What protects the copies in a cache. */
export interface KeptCopies {
  /** False while the index, the rules or the leases are incomplete. Nothing else counts then. */
  isKnown(): boolean;
  /** See {@link SegmentCache.confirmFiles}. */
  confirm(): Promise<void>;
  /** Undefined for a segment that is not resident, or is retired. */
  find(key: SegmentKey): KeptCopy | undefined;
  /** The segments that nothing but a pin protects. @param roots as for {@link SegmentCache.segments} */
  pinned(roots: readonly string[]): AsyncIterable<SegmentKey>;
  /** Drops the segment in this turn, unless it is leased. */
  drop(key: SegmentKey): Promise<boolean>;
}

/** For `inventory`: names the segments that the job had leased and that are still resident. */
export function endedLease(job: JobId): JobId {
  return `~${job}` as JobId;
}

/** Relative to the segment. */
export interface SegmentRange {
  readonly offset: number;
  readonly length: number;
}

export interface WalkedSegment {
  readonly path: string;
  readonly lengthBytes: number;
  /** Present if it is kept. */
  readonly leases?: readonly JobId[];
}

export interface SegmentCache {
  /**
   * Whether a missed range is better read past the cache, which would not keep its segment.
   */
  declines(key: SegmentKey, lengthBytes: number, range: SegmentRange): boolean;
  /** Looks the segment up in memory. Undefined when it is not resident. */
  lookup(key: SegmentKey): Promise<ResidentSegment | undefined>;
  /**
   * Reserves space for a segment and evicts others if necessary.
   * @throws cache_full when leases, pins, quotas, readers and open reservations leave no space;
   *   cache_io.
   */
  reserve(
    key: SegmentKey,
    lengthBytes: number,
    loadedBy?: JobId,
    admission?: Admission,
  ): Promise<Reservation>;
  /** Whether it is known without a wait that the segment is not resident. */
  lacks(key: SegmentKey): boolean;
  /** As {@link reserve}, without waiting. Undefined when space has to be made first. */
  reserveNow(
    key: SegmentKey,
    lengthBytes: number,
    loadedBy?: JobId,
    admission?: Admission,
  ): Reservation | undefined;
  open(key: SegmentKey): Promise<SegmentReader | undefined>;
  /**
   * From now on {@link open} first awaits `step`, which may drop the segment or fail, and other threads open
   * no segment by themselves. Undefined ends that.
   */
  beforeOpen(step: ((key: SegmentKey) => Promise<void>) | undefined): void;
  /**
   * Reads the segment and its record from the disk and checks both, without the copies in memory.
   * Drops the segment when it is damaged or cannot be read.
   */
  check(key: SegmentKey): Promise<SegmentCheck>;
  /** Drops the segment. True when it was resident. */
  drop(key: SegmentKey): Promise<boolean>;
  /**
   * Drops the segment unless it is leased. No lease can be taken between the check and the drop.
   */
  free(key: SegmentKey): Promise<'freed' | 'leased' | 'missing'>;
  /**
   * Frees the segments whose paths pass `isFreed`, and yields them in batches when that is durable, with those
   * that it keeps. A kept one may come twice. A directory that is out of service frees its own when it returns.
   * @param roots segments that are not at or below one of them may be left out
   */
  freeAll(
    roots: readonly string[],
    isFreed: (path: string) => boolean,
  ): AsyncIterable<readonly WalkedSegment[]>;
  /**
   * As {@link free}, but the segment stays readable until its room is needed, and a lease brings it back.
   * `missing` also stands for one that is retired already. A restart forgets that it is retired.
   */
  retire(key: SegmentKey): Promise<'freed' | 'leased' | 'missing'>;
  /** If the segment is retired, it counts as loaded again. */
  revive(key: SegmentKey): void;
  /**
   * Leases the segment for `job`, so that it is not evicted until {@link releaseLease}. False when
   * it is not resident.
   */
  lease(key: SegmentKey, job: JobId): boolean;
  /** Resolves when the index is complete. */
  hashed(): Promise<HashedSegments>;
  releaseLease(job: JobId): void;
  /**
   * Sets the rules of what to keep and for how long. Resolves when they apply to all resident
   * segments.
   */
  setRetention(rules: Retention): Promise<void>;
  /**
   * Evicts segments that have been in the cache for longer than their rule allows. Returns their
   * number.
   */
  expire(): Promise<number>;
  /**
   * The segments that `job` leases on this peer. Only those count that are
   * in the index. For an {@link endedLease} it may miss segments, and does so after a restart.
   */
  inventory(job: JobId): Promise<Inventory>;
  /**
   * Every resident segment, in no particular order. The cache may change during the iteration.
   * @param roots segments that are not at or below one of them may be left out
   * @param isFreed the paths that the caller frees. A directory that is out of service frees them when it returns
   */
  segments(
    roots?: readonly string[],
    isFreed?: (path: string) => boolean,
  ): AsyncIterable<ResidentSegment>;
  /** Resolves when no segment counts as resident whose cache file was deleted before the call. Never rejects. */
  confirmFiles(): Promise<void>;
  usage(): CacheUsage;
  close(): Promise<void>;
}

/**
 * The CRC32C (Castagnoli) function that the core of the cache uses. It is passed in, because the
 * fast implementation is native code. `crc(b, crc(a))` is the checksum of `a` followed by `b`.
 */
export type Crc32c = (bytes: Uint8Array, initial?: number) => number;

export interface ScanOrder extends SegmentChecksums, Pick<SegmentPlace, 'path' | 'offset'> {
  readonly lengthBytes: number;
  readonly sum?: CombinableSum | undefined;
  readonly copyTo?: Pick<SegmentPlace, 'path' | 'offset'>;
}

/**
 * Lets another thread read a stored segment and check every block. Undefined: the segment is small, or
 * something has failed. The caller then reads it by itself, and so finds and counts the cause.
 */
export type ScanSegment = (
  order: ScanOrder,
) => Promise<{ readonly sum: string | undefined } | undefined>;
