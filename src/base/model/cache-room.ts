/** How much room the caches have left, and which snapshots could make more. */

/** A snapshot counts as unread after so many days. */
export const UNREAD_DAYS = 7;

/** A cache is tight from this protected share on. `RingloadProtectedDataFillsCache` has the same. */
export const TIGHT_SHARE = 0.8;

/** Of one cache, with the padding of segments. */
export interface CacheRoomFigures {
  readonly capacityBytes: number;
  readonly usedBytes: number;
  /** What snapshots and pins keep from eviction. */
  readonly protectedBytes: number;
}

/** All snapshots of one directory. */
export interface UnreadSnapshots {
  readonly path: string;
  /** Of all copies, without the parts that are pinned. */
  readonly bytes: number;
  /** Of the current snapshot. */
  readonly loadedAtMs: number;
  /** Absent: no read is known. */
  readonly lastReadAtMs?: number;
}

/** The directory whose snapshots take the most room. */
export interface LargestSnapshots {
  readonly path: string;
  readonly bytes: number;
  /** Of its snapshots. */
  readonly count: number;
}
