/** The segments and open reservations of a memory store, and the space that they take. */
import type { JobId } from '../../../src/base/ids.ts';
import { paddedBytesOf } from '../../../src/cache/regions/layout.ts';
import {
  isOtherUpload,
  segmentName,
  type SegmentChecksums,
  type SegmentKey,
} from '../../../src/cache/segment-cache.ts';

export interface HeldSegment {
  readonly key: SegmentKey;
  readonly lengthBytes: number;
  readonly checksums: SegmentChecksums;
  readonly loadedBy: JobId | undefined;
  readonly leases: Set<JobId>;
  readonly bytes: Uint8Array | undefined;
  /** Time of the commit, in seconds by the clock of the store. */
  readonly stamp: number;
  readerCount: number;
  heat: number;
  isOnTrial: boolean;
}

/** A reservation that is not committed yet, with the bytes written so far. */
export interface OpenReservation {
  readonly lengthBytes: number;
  readonly path: string;
  bytes: Uint8Array | undefined;
}

export class MemoryContents {
  readonly capacityBytes: number;
  /** Oldest first. */
  readonly segments = new Map<string, HeldSegment>();
  /** By offset. */
  readonly reserved = new Map<number, OpenReservation>();
  /**
   * Space of resident segments, of open reservations, and of removed segments that are still being
   * read.
   */
  takenBytes = 0;
  readonly watched = new WeakSet<HeldSegment>();
  watchedLossCount = 0;

  constructor(capacityBytes: number) {
    this.capacityBytes = capacityBytes;
  }

  find(key: SegmentKey): HeldSegment | undefined {
    const held = this.segments.get(segmentName(key));
    return held?.isOnTrial && isOtherUpload(held.key.timeS, key.timeS) ? undefined : held;
  }

  isResident(held: HeldSegment): boolean {
    return this.find(held.key) === held;
  }

  remove(held: HeldSegment): void {
    this.segments.delete(segmentName(held.key));
    if (this.watched.delete(held)) this.watchedLossCount += 1;
    if (held.readerCount === 0) this.takenBytes -= paddedBytesOf(held.lengthBytes);
  }
}
