/** How a repairing peer reaches the other peers. */
import type { PeerId, JobId } from '../base/ids.ts';
import type { FileRecord, FileRef } from '../cache/file-catalog.ts';
import type { AskedKey } from '../cache/segment-cache.ts';

/** Some segments of one file. A peer that lacks the record of a snapshot has to get all of it. */
export interface FileSegments<File = FileRecord | FileRef> {
  readonly record: File;
  readonly indexes: readonly number[];
}

export interface RecordSegment {
  readonly record: FileRecord;
  readonly index: number;
}

/** Asks a peer to copy a segment. */
export interface CopyOrder extends Pick<FileSegments, 'record'> {
  readonly index: number;
  /** Peers to copy from, in the order in which they are tried. */
  readonly sources: readonly PeerId[];
  /** Another owner has the segment or gets it, so a copy that finds no room is left out. */
  readonly isFurther?: boolean;
  /** Only with `isFurther`: the copy evicts no loaded data at all. */
  readonly isSparing?: true;
  /** The copy counts as loaded by this job, and so not toward a pin. */
  readonly job?: JobId;
  /** No peer has it, so it comes from the store, in the version of the record. */
  readonly isFetch?: true;
  /** `last`: the only copy of a segment of a snapshot. Absent: the store has the data, and no pin keeps it. */
  readonly risk?: 'last' | 'pinned';
}

/** `gone`: the store has another version, or none. */
export type CopyResult = 'held' | 'no-room' | 'disk-full' | 'failed' | 'gone' | 'store-failed';

export interface Refusal {
  readonly path: string;
  readonly result: Exclude<CopyResult, 'held'>;
}

/** For each order of a batch. Null or absent: it has to be sent again. */
export type Results<Result> = readonly (Result | null)[];

export interface RepairNetwork {
  holds(peer: PeerId, keys: readonly AskedKey[]): Promise<readonly boolean[]>;
  /** @throws peer_unreachable, … */
  copy(peer: PeerId, orders: readonly CopyOrder[]): Promise<Results<CopyResult>>;
  /**
   * Offers records to `peer`, which is a home of these files. Resolves with the newer records that
   * the peer has instead.
   */
  handOver(peer: PeerId, records: readonly FileRecord[]): Promise<readonly FileRecord[]>;
  /** The same, but the peer leaves these files to the caller. */
  move(peer: PeerId, records: readonly FileRecord[]): Promise<readonly FileRecord[]>;
  /**
   * Lets the peer keep those of these segments of snapshots that it has. Resolves with their indexes,
   * for each file.
   */
  readonly keep: (
    peer: PeerId,
    files: readonly FileSegments[],
  ) => Promise<readonly (readonly number[])[]>;
}
