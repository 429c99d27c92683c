/** How a repairing peer reaches the other peers. */
import type { PeerId } from '../base/ids.ts';
import type { FileRecord } from '../cache/file-catalog.ts';
import type { SegmentKey } from '../cache/segment-cache.ts';

/** Some segments of one file. */
export interface FileSegments {
  readonly record: FileRecord;
  readonly indexes: readonly number[];
}

/** Asks a peer to copy segments of one file from peers that hold them. */
export interface CopyOrder extends FileSegments {
  /** Peers to copy from. They are tried in this order for each segment. */
  readonly sources: readonly PeerId[];
  /** Another owner has these segments or gets them, so a copy that finds no room is left out. */
  readonly isFurther?: boolean;
  /** `last`: the only copy of a segment of a snapshot. Absent: the store has the data, and no pin keeps it. */
  readonly risk?: 'last' | 'pinned';
}

/** The number of the order's segments that the peer holds now, and of further copies without room. */
export type CopyResult =
  | number
  | {
      readonly copiedCount: number;
      readonly leftOutCount: number;
      /** The peer has refused a segment because its disk is full. */
      readonly isDiskFull?: boolean;
    };

export interface RepairNetwork {
  holds(peer: PeerId, keys: readonly SegmentKey[]): Promise<readonly boolean[]>;
  /** @throws peer_unreachable, … */
  copy(peer: PeerId, order: CopyOrder): Promise<CopyResult>;
  /**
   * Offers records to `peer`, which is a home of these files. Resolves with the newer records that
   * the peer has instead.
   */
  handOver(peer: PeerId, records: readonly FileRecord[]): Promise<readonly FileRecord[]>;
  /**
   * Lets the peer keep those of these segments of snapshots that it has. Resolves with their indexes,
   * for each file. Absent: there are no snapshots.
   */
  readonly keep?: (
    peer: PeerId,
    files: readonly FileSegments[],
  ) => Promise<readonly (readonly number[])[]>;
}
