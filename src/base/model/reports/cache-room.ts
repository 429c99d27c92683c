/** How much room the caches have left, and which snapshots could make more. */
import { formatSize } from '../../units.ts';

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
  /** The caller may not remove them. */
  readonly isOfOthers?: boolean;
}

/** The directory whose snapshots take the most room. */
export interface LargestSnapshots {
  readonly path: string;
  readonly bytes: number;
}

/** One snapshot that the caller may remove, and what that would free. */
export interface SpareSnapshot {
  readonly path: string;
  readonly id: string;
  readonly bytes: number;
}

interface TakenRoom {
  readonly capacityBytes: number;
  /** Who holds `heldBytes`, with the verb. */
  readonly holders: string;
  readonly heldBytes: number;
  readonly pinnedBytes: number;
  readonly pinnedPaths: readonly string[];
}

const NAMED_MAX_COUNT = 3;

/** What takes the room of one cache. It leaves out what takes none. */
export function takenRoomText(room: TakenRoom): string {
  const { capacityBytes, holders, heldBytes, pinnedBytes, pinnedPaths } = room;
  const more = pinnedPaths.length > NAMED_MAX_COUNT ? ['…'] : [];
  const names = [...pinnedPaths.slice(0, NAMED_MAX_COUNT), ...more].join(', ');
  const takers = [
    heldBytes > 0 ? `${holders} ${formatSize(heldBytes)}` : [],
    pinnedBytes > 0 ? `rules pin ${formatSize(pinnedBytes)}${names && ` (${names})`}` : [],
  ].flat();
  const size = formatSize(capacityBytes);
  return takers.length > 0 ? `of its ${size}, ${takers.join(' and ')}` : `its size is ${size}`;
}
