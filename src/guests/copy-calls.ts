/** What guests ask the peers of the ring about segments. The rules of `peer-calls.ts` apply. */
import { call, message, type BoundCalls } from '../base/calls/peer-call.ts';
import type { SegmentKey } from '../cache/segment-cache.ts';
import type { PeerId } from '../base/ids.ts';
import type { FileRecord, ScanRequest } from '../cache/file-catalog.ts';

/** Longest wait of a guest for its turn at a source. */
export const TURN_MAX_MS = 10_000;

export const COPY_CALLS = {
  /** The CRC32C of each segment; null for one that the peer lacks. */
  sums: call<readonly SegmentKey[], readonly (number | null)[]>('guest.sums', 5000),
  turn: call<TurnRequest, Turn>('guest.turn', TURN_MAX_MS + 2000),
  progress: message<{ name: string; stage: 'begun' | 'whole' | 'failed' }>('guest.progress'),
  /** The member asks its guests. */
  offers: call<OfferRequest, readonly (Offer & { id: PeerId; keptBytes: number })[]>(
    'guests.offers',
    5000,
  ),
  /** Null: the guest has not applied the log far enough. */
  offer: call<OfferRequest, Offer | null>('guest.offer', 3000),
};

export type CopyCalls = BoundCalls<typeof COPY_CALLS>;

/** A guest wants a *unit*: one large segment, or so many small ones from this one on. */
export interface TurnRequest {
  readonly key: SegmentKey;
  readonly count: number;
  /** The data endpoint of the guest. */
  readonly endpoint: string;
  readonly zone: string;
  readonly waitMs: number;
  /** The guest can follow a copy that arrives, and no reader waits. */
  readonly mayQueue: boolean;
}

export interface Turn {
  /** Of the unit, for reports of progress. */
  readonly name: string;
  /** The guest to copy from, and those that it copies from. Empty: the ring is the source. */
  readonly endpoints: readonly string[];
}

/** A guest asks for the files that other guests have at and below a name. */
export interface OfferRequest
  extends Pick<FileRecord, 'path' | 'space'>, Pick<ScanRequest, 'after' | 'limit'> {
  readonly by: PeerId;
  /** Absent: the member chooses some guests. */
  readonly of?: PeerId;
  /** They must have applied the log up to here. */
  readonly index: number;
}

export interface Offer {
  /** The data endpoint of the guest. */
  readonly endpoint: string;
  /** Of files that it has whole. */
  readonly records: readonly FileRecord[];
  /** `after` of the next page. Absent: this is the last one. */
  readonly next?: string;
}
