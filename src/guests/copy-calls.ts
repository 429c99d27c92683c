/** The calls in which guests ask members about segments. The rules of `peer-calls.ts` apply. */
import { call, message, type BoundCalls } from '../base/calls/peer-call.ts';
import type { SegmentCache, SegmentKey } from '../cache/segment-cache.ts';
import type { PeerId } from '../base/ids.ts';
import type { FileRecord, ScanRequest } from '../cache/file-catalog.ts';

/** Longest wait of a guest for its turn at a source. */
export const TURN_MAX_MS = 10_000;

export const COPY_CALLS = {
  /** The CRC32C of each segment; null for one that the peer lacks. */
  sums: call<readonly SegmentKey[], readonly (number | null)[]>('guest.sums', 5000),
  turn: call<TurnRequest, Turn>('guest.turn', TURN_MAX_MS + 2000),
  progress: message<{ name: string; stage: 'begun' | 'whole' | 'failed' }>('guest.progress'),
  /** Asks a member which files its guests have. */
  offers: call<OfferRequest, readonly (Offer & { id: PeerId; keptBytes: number })[]>(
    'guests.offers',
    5000,
  ),
  /** Asks one guest which files it has. Null: the guest has not applied the log far enough. */
  offer: call<OfferRequest, Offer | null>('guest.offer', 3000),
};

export type CopyCalls = BoundCalls<typeof COPY_CALLS>;

/** The response to `sums`. */
export async function sumsIn(
  cache: Pick<SegmentCache, 'lookup'>,
  keys: readonly SegmentKey[],
): Promise<(number | null)[]> {
  const found = await Promise.all(keys.map((key) => cache.lookup(key)));
  return found.map((segment) => segment?.crc32c ?? null);
}

/**
 * A guest asks where to copy a *unit* from. A unit is one large segment, or `count` small ones that begin
 * with `key`.
 */
export interface TurnRequest {
  readonly key: SegmentKey;
  readonly count: number;
  /** The data endpoint of the guest. */
  readonly endpoint: string;
  readonly zone: string;
  readonly waitMs: number;
  /**
   * The guest may queue behind one that is still receiving the unit. That needs a large segment for which no
   * reader waits.
   */
  readonly mayQueue: boolean;
}

export interface Turn {
  /** The name of the unit, which the guest uses to report its progress. */
  readonly name: string;
  /** The data endpoints of the guest to copy from, and then of that guest's sources. Empty: copy from the ring. */
  readonly endpoints: readonly string[];
}

/** A guest asks for the files that other guests have at and below a name. */
export interface OfferRequest
  extends Pick<FileRecord, 'path' | 'space'>, Pick<ScanRequest, 'after' | 'limit'> {
  readonly by: PeerId;
  /** The guest to ask. Absent: the member chooses some guests. */
  readonly of?: PeerId;
  /** A guest responds only if it has applied the log up to this index. */
  readonly index: number;
}

export interface Offer {
  /** The data endpoint of the guest. */
  readonly endpoint: string;
  /** The records of the files of which the guest has all segments. */
  readonly records: readonly FileRecord[];
  /** `after` of the next page. Absent: this is the last one. */
  readonly next?: string;
}
