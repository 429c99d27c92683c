/**
 * The messages by which the leader finds the listed files that their owners have already. It sends each owner
 * one sum for a range of names. Only where sums differ does it send a digest for each file.
 */
import type { Copies } from '../../base/model/copies.ts';
import type { Span, FileRecord } from '../../cache/file-catalog.ts';
import type { Inventory } from '../../cache/segment-cache.ts';
import type { PassRef } from './protocol.ts';

export interface Comparison extends Copies {
  /** In order, and without overlaps. */
  readonly ranges: readonly (SummedRange | ItemizedRange)[];
  readonly metadataOnly: boolean;
  readonly pass: PassRef & { readonly loadNumber: number };
  /** The pass has counted these files. If not, what its job has stored differs: tasks have to count that. */
  readonly isCatchUp: boolean;
  /** Of the snapshot that the pass makes. */
  readonly space?: string | undefined;
  /** Files whose note the owner has found lacking. */
  readonly noted?: readonly FileRecord[] | undefined;
  /** The owner holds what is equal for the pass, as tasks would. False: it changes nothing. */
  readonly holds: boolean;
  /** The first one of a listing. */
  readonly isFirst: boolean;
  /** Number of the newest free that the leader knows. Default 0. */
  readonly afterFree?: number;
}

export interface ComparedSpan extends Span {
  /** A directory above all names of the span. */
  readonly root: string;
}

/** The owner has to have exactly these records in the span, and the one segment of each. */
export interface SummedRange extends ComparedSpan {
  readonly recordCount: number;
  /** The sum of their `listedDigestText`. */
  readonly digest: string;
  /** One bit for each segment, in base64: the peer is its first owner. */
  readonly firsts: string;
}

export interface ItemizedRange extends ComparedSpan {
  readonly digests: readonly string[];
  /** The key hashes of segments, four words each. */
  readonly keys: readonly number[];
  /** For a snapshot, the `recordDigestText` of the files with segments here and their homes elsewhere. */
  readonly notes?: readonly string[];
}

/** Of an equal range. */
export interface RangeSums {
  readonly all: Inventory;
  readonly firsts: Inventory;
}

export const UNCOMPARABLE = 'none';

/** Null stands for what is lacking. */
export interface RangeItems {
  /** The `comparison` of each record, or {@link UNCOMPARABLE}; empty if it has neither. */
  readonly records: readonly (string | null)[];
  /** The digest of each segment. */
  readonly segments: readonly (string | null)[];
  /** The `notes` that are lacking. */
  readonly unnoted?: readonly string[];
}

/** `lacking`: the owner vouches for nothing in the span. */
export type RangeReply = RangeSums | RangeItems | 'differs' | 'lacking';
