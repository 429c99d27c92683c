/** What a load would do, told before anything moves. */
import type { PeerId } from '../../../base/ids.ts';
import type { Fit } from '../../../cluster/state/records/job-record.ts';
import type { JobSpec } from '../spec/spec.ts';
import type { FailedFile, JobCounters } from './job-status.ts';

/** The counters of a job that a plan can tell. They have the same names and meaning. */
export type PlannedCounters = Pick<
  JobCounters,
  | 'listedFiles'
  | 'loadedFiles'
  | 'skippedFiles'
  | 'failedFiles'
  | 'filteredFiles'
  | 'removedFiles'
  | 'listedBytes'
  | 'loadedBytes'
  | 'skippedBytes'
  | 'failedBytes'
  | 'replicaBytes'
  | 'ufsBytes'
  | 'copiedBytes'
>;

/** Files that a filter leaves out. A file counts for the first filter that refuses it. */
export interface FilteredFiles {
  /** The field of the request, such as `exclude`. */
  readonly filter: string;
  readonly files: number;
  readonly bytes: number;
}

export interface PlannedPeer {
  readonly peerId: PeerId;
  readonly address: string;
  /** Bytes that the caches of the peer can hold. Absent when the peer did not tell. */
  readonly capacityBytes?: number;
  /** Bytes in use before the load. Absent when the peer did not tell. */
  readonly usedBytes?: number;
  /** Bytes in use when the load has ended. Absent when the peer did not tell. */
  readonly usedAfterBytes?: number;
  /** Bytes that the load stores there. */
  readonly storedBytes: number;
  /** Bytes that the load needs there and that are cached already. */
  readonly skippedBytes: number;
  /** Bytes that are evicted there to make room. Absent when the peer did not tell. */
  readonly evictedBytes?: number;
  /** Bytes for which there is no room, whatever is evicted. */
  readonly lackingBytes: number;
}

/** What is evicted of a folder, on all peers together. */
export interface PlannedEviction {
  /** Absent for what the caller may not see. */
  readonly path?: string;
  /** The longest path with a rule that holds there. Absent: there is none. */
  readonly rule?: string;
  readonly priority: 'high' | 'medium' | 'low';
  /** Copies of segments. */
  readonly segments: number;
  readonly bytes: number;
}

export interface LoadPlan {
  readonly spec: JobSpec;
  /** False: the time was over before the end of the listing, and the figures are for a part. */
  readonly complete: boolean;
  /** The last path that the figures cover. Absent when the plan is complete, or covers nothing. */
  readonly coveredTo?: string;
  /** False when the load cannot succeed as the cluster is. */
  readonly fits: boolean;
  /** When the load does not fit, the first one tells why. */
  readonly warnings: readonly string[];
  /** As in the status of the job. */
  readonly caveats?: readonly string[];
  readonly counters: PlannedCounters;
  /** As in the status of the job. */
  readonly fit?: Fit;
  /** The part of `copiedBytes` that goes from one zone to another. Absent with fewer than two zones. */
  readonly crossZoneBytes?: number;
  readonly filtered: readonly FilteredFiles[];
  /** Requests to the store: pages of the listing, questions for checksums, and reads. */
  readonly storeRequests: { readonly list: number; readonly head: number; readonly get: number };
  readonly peers: readonly PlannedPeer[];
  /** The largest ones, at most 100. */
  readonly evictions: readonly PlannedEviction[];
  /** Paths that could not be listed, at most 100. */
  readonly failedFiles: readonly FailedFile[];
  /** Drawn from the newest loads. Absent when none has told a rate. */
  readonly time?: { readonly minMs: number; readonly maxMs: number; readonly jobs: number };
}
