/**
 * One walk of a guest through the files that are selected for it. It copies what is missing, and leases all
 * their segments, so that neither readers nor further copies evict them.
 *
 * It takes whole files in the order of the walk, as long as they fit. All guests walk in the same order, so
 * guests that start together want the same units at the same time, and can pass them on to each other.
 */
import type { StopSignal } from '../base/stop-signal.ts';
import type { RingloadError } from '../base/errors.ts';
import type { JobId } from '../base/ids.ts';
import { isInPart } from '../base/model/part.ts';
import { formatSize } from '../base/units.ts';
import type { FileRecord, Span } from '../cache/file-catalog.ts';
import {
  segmentKeysOf,
  segmentLengthOf,
  type SegmentCache,
  type SegmentKey,
  type HashedSegments,
} from '../cache/segment-cache.ts';
import { SpanList, nameAfter, spansOf } from '../cache/sums/spans.ts';
import type { SegmentCopier } from '../transfer/copier.ts';
import type { CopyShelf } from '../versions/copies/copy-shelf.ts';
import { hashesIn } from '../versions/sums/shelf-sum.ts';
import type { GuestCopies, WantedSegment } from './guest-copies.ts';
import { KEY_MAX_COUNT, type RingCopies } from './ring-copies.ts';
import type { CopyProgress } from './copy-progress.ts';

/**
 * The name of each walk's lease begins with this. The lease lasts until a later walk is complete or needs the
 * room.
 */
const KEPT = 'guest';
/** The lease for segments that a rule lets expire. It lasts only until the end of the walk. */
const EXPIRING = 'guest-walk' as JobId;

export interface SelectionWalkOptions {
  readonly progress: Pick<CopyProgress, 'failed'>;
  readonly cache: Pick<SegmentCache, 'lease' | 'releaseLease'> & {
    leasesOf(key: SegmentKey): readonly JobId[];
    lacks(key: SegmentKey): boolean;
    leaseHolders(): ReadonlySet<JobId>;
  };
  readonly ring: Pick<RingCopies, 'find'>;
  readonly copier: Pick<SegmentCopier, 'inUnits'>;
  readonly copies: Pick<GuestCopies, 'inBackground'>;
  /**
   * The most bytes that selected files may take. For a file that is already here, the limit does not shrink
   * when the disk has less room than configured.
   */
  readonly roomBytes: (isHere: boolean) => number;
  readonly regionSizeBytes: number;
  /** Undefined while all cache directories are in service. */
  readonly diskFault: () => string | undefined;
  /** Whether a rule lets the file's bytes expire. */
  readonly expires: (path: string) => boolean;
  /** The paths that have rules. `expires` can change only at these paths. */
  readonly rulePaths: () => readonly string[];
  readonly hasQuota: (path: string) => boolean;
}

/** Bytes of the selected files. Those in none of the other four figures are still being copied. */
export interface WalkTally {
  selectedBytes: number;
  keptBytes: number;
  leftOutBytes: number;
  /** Bytes that no reachable peer has sent. */
  missedBytes: number;
  /** Bytes that the cache cannot store because of a fault. */
  refusedBytes: number;
}

type Wanted = WantedSegment & { readonly key: SegmentKey; readonly lengthBytes: number };

export class SelectionWalk {
  readonly tally: WalkTally = {
    selectedBytes: 0,
    keptBytes: 0,
    leftOutBytes: 0,
    missedBytes: 0,
    refusedBytes: 0,
  };
  /** The last fault of the cache that has kept a file out. */
  fault: string | undefined;
  /** The last reason for which a copy has failed. */
  failure: RingloadError | undefined;
  /** The first reason for which a file is missing that the guest should have, and has room for. */
  obstacle: RingloadError | undefined;
  /** Some selected segments have no lease after the walk. */
  hasExpiring = false;
  readonly #options: SelectionWalkOptions;
  readonly #signal: StopSignal;
  readonly #lease: JobId;
  readonly #earlier: JobId[];
  /** The names at which the path of a rule begins or ends. */
  readonly #ruleEdges = new SpanList<Span>();
  #takenBytes = 0;
  #isFull = false;

  constructor(options: SelectionWalkOptions, signal: StopSignal) {
    this.#options = options;
    this.#signal = signal;
    this.#earlier = [...options.cache.leaseHolders()].filter(
      (holder) => holder.startsWith(KEPT) && holder !== EXPIRING,
    );
    const leaseOf = (number: number): JobId => `${KEPT}-${String(number)}` as JobId;
    let number = 0;
    while (this.#earlier.includes(leaseOf(number))) number += 1;
    this.#lease = leaseOf(number);
    for (const { from, to } of options.rulePaths().flatMap(spansOf))
      for (const edge of [from, to]) this.#ruleEdges.put({ from: edge, to: nameAfter(edge) });
  }

  /** Resolves when no copy runs any more. @throws what `pages` throws, and the signal's reason */
  async take(pages: AsyncIterable<readonly FileRecord[]>): Promise<void> {
    await this.#options.copier.inUnits(this.#missingIn(pages), (unit) => this.#copy(unit));
    this.#signal.throwIfAborted();
  }

  /**
   * Handles a whole shelf without reading its records. That works if all its files are cached and fit, or if
   * none of them fits. Returns false if the caller has to go through the records.
   */
  takesAll({ keys, bytes, firstPath, lastPath }: CopyShelf, segments: HashedSegments): boolean {
    const { roomBytes, regionSizeBytes, expires } = this.#options;
    const inside = { from: nameAfter(firstPath), to: nameAfter(lastPath) };
    if (this.#ruleEdges.overlapping(inside).length > 0) return false;
    const lease = expires(firstPath) ? EXPIRING : this.#lease;
    let [count, hereCount, leasedCount] = [0, 0, 0];
    for (const hash of hashesIn([keys])) {
      count += 1;
      if (!segments.has(hash)) continue;
      hereCount += 1;
      leasedCount += Number(segments.isProtected(hash, lease));
    }
    // Another selection of this walk has the files too.
    if (leasedCount > 0) return leasedCount === count;
    const leftBytes = roomBytes(true) - this.#takenBytes;
    if (hereCount === count && bytes.all <= leftBytes) {
      for (const hash of hashesIn([keys])) segments.protect(hash, lease);
      this.hasExpiring ||= lease === EXPIRING;
      this.#takenBytes += bytes.all;
      this.tally.keptBytes += bytes.all;
    } else if (bytes.min > leftBytes && bytes.max <= regionSizeBytes) this.#leaveOut(bytes.all);
    else return false;
    this.tally.selectedBytes += bytes.all;
    return true;
  }

  /** Lets the cache evict what only earlier walks have taken, such as the version that servers still use. */
  releaseEarlier(): void {
    for (const holder of this.#earlier.splice(0)) this.#options.cache.releaseLease(holder);
  }

  end(): void {
    this.#options.cache.releaseLease(EXPIRING);
  }

  async *#missingIn(
    pages: AsyncIterable<readonly FileRecord[]>,
  ): AsyncGenerator<readonly Wanted[]> {
    for await (const records of pages) {
      const taken = records.filter((record) => this.#takes(record));
      const segments = taken.flatMap(segmentsOf);
      for (let at = 0; at < segments.length; at += KEY_MAX_COUNT) {
        this.#signal.throwIfAborted();
        yield await this.#missingAmong(segments.slice(at, at + KEY_MAX_COUNT));
      }
    }
  }

  #takes(record: FileRecord): boolean {
    const { roomBytes, regionSizeBytes, cache } = this.#options;
    const segments = segmentsOf(record);
    const isLeased = ({ key }: Wanted): boolean =>
      cache.leasesOf(key).some((holder) => holder === this.#lease || holder === EXPIRING);
    // Another selection of this walk has the file too.
    if (segments.length > 0 && segments.every(isLeased)) return false;
    const bytes = bytesOf(segments);
    this.tally.selectedBytes += bytes;
    const large = segments.find((segment) => segment.lengthBytes > regionSizeBytes);
    if (large) {
      const fault = `a segment of ${formatSize(large.lengthBytes)} does not fit into its cache files of ${formatSize(regionSizeBytes)} (cache.regionSizeBytes)`;
      this.#leaveOut(bytes, fault);
      return false;
    }
    const isHere = !segments.some(({ key }) => cache.lacks(key));
    const fits = (isHere || !this.#isFull) && this.#takenBytes + bytes <= roomBytes(isHere);
    if (fits) this.#takenBytes += bytes;
    else this.#leaveOut(bytes);
    return fits;
  }

  /** Counts bytes that are not copied. Without a fault, the reason is that the cache is too small. */
  #leaveOut(bytes: number, fault = this.#options.diskFault()): void {
    this.fault = fault ?? this.fault;
    this.tally[fault === undefined ? 'leftOutBytes' : 'refusedBytes'] += bytes;
  }

  async #missingAmong(segments: readonly Wanted[]): Promise<Wanted[]> {
    const missing = segments.filter((segment) => !this.#keep(segment));
    const copies = await this.#options.ring.find(missing);
    return missing.map((segment, at) => ({ ...segment, holders: copies[at]?.holders ?? [] }));
  }

  async #copy(unit: readonly Wanted[]): Promise<void> {
    this.#signal.throwIfAborted();
    if (this.#isFull) {
      this.#leaveOut(bytesOf(unit));
      return;
    }
    const hadEarlier = this.#earlier.length > 0;
    const failures = await this.#options.copies.inBackground(unit, this.#signal);
    if (hadEarlier && failures.some((failure) => failure?.code === 'cache_full')) {
      this.releaseEarlier();
      return this.#copy(unit);
    }
    for (const [at, segment] of unit.entries()) {
      const failure = failures[at];
      if (!failure && this.#keep(segment)) continue;
      this.failure = failure ?? this.failure;
      const hasNoRoom = failure?.code === 'cache_full';
      // A full quota refuses only its own path, so other files may still fit.
      this.#isFull ||= hasNoRoom && !this.#options.hasQuota(segment.key.path);
      if (hasNoRoom) this.#leaveOut(segment.lengthBytes);
      else this.tally.missedBytes += segment.lengthBytes;
      const hasExpired = failure?.code === 'not_found' && this.#options.expires(segment.key.path);
      if (failure && !hasNoRoom && !hasExpired && !this.#signal.aborted)
        this.#options.progress.failed((this.obstacle ??= failure));
    }
  }

  /** Leases a segment. Returns false if it is not in the cache. */
  #keep({ key, lengthBytes }: Wanted): boolean {
    const { cache, expires } = this.#options;
    const isExpiring = expires(key.path);
    this.hasExpiring ||= isExpiring;
    const isKept = cache.lease(key, isExpiring ? EXPIRING : this.#lease);
    if (isKept) this.tally.keptBytes += lengthBytes;
    return isKept;
  }
}

function segmentsOf(record: FileRecord): Wanted[] {
  return [...segmentKeysOf(record)].flatMap((key) => {
    const { index } = key;
    const lengthBytes = segmentLengthOf(record, index);
    return isInPart(record, index) ? { key, record, index, lengthBytes, holders: [] } : [];
  });
}

function bytesOf(segments: readonly Wanted[]): number {
  return segments.reduce((sum, { lengthBytes }) => sum + lengthBytes, 0);
}
