/** What the model is told of the cluster, in the forms of `docs/reference/rest.md`, and what it tells back. */
import type { Content } from './steps.ts';

export interface Spec {
  readonly path: string;
  readonly paths?: readonly string[] | undefined;
  readonly index?: unknown;
  readonly owner?: string | undefined;
  readonly replicaCount: number;
  readonly on?: readonly string[] | undefined;
  readonly segmentSizeBytes: number;
  readonly segmented: boolean;
  readonly reload: boolean;
  readonly metadataOnly: boolean;
  readonly keepDeleted?: true | undefined;
  readonly fit?: true | number | undefined;
  readonly snapshot?: true | undefined;
  readonly keepSnapshots?: number | undefined;
  readonly ignoreNew?: true | undefined;
  readonly republish?: string | undefined;
  readonly tag?: string | undefined;
  readonly stage?: true | undefined;
  readonly bandwidthBps?: number | undefined;
  readonly when?: string | undefined;
  readonly fileFilterRegex?: string | undefined;
  readonly include?: readonly string[] | undefined;
  readonly exclude?: readonly string[] | undefined;
  readonly minSizeBytes?: number | undefined;
  readonly maxSizeBytes?: number | undefined;
  readonly modifiedAfterMs?: number | undefined;
  readonly modifiedBeforeMs?: number | undefined;
  readonly modifiedAfterAgeMs?: number | undefined;
  readonly modifiedBeforeAgeMs?: number | undefined;
}

export interface Job {
  readonly id: string;
  readonly spec: Spec;
  readonly state: string;
  readonly createdAtMs: number;
  /** What its busiest peer has fetched from the store. */
  readonly mostFetchedBytes: number;
  readonly stagedId?: string | undefined;
  readonly scheduleId?: string | undefined;
  readonly failure?: { readonly code: string; readonly message: string } | undefined;
}

export interface ListedSnapshot {
  readonly id: string;
  readonly root: string;
  readonly jobId: string;
  readonly current: boolean;
}

export interface PathState {
  readonly paths: readonly string[];
  readonly snapshot?: string | undefined;
  readonly pathState: string;
  readonly reason?: string | undefined;
}

export interface Finding {
  readonly level: string;
  readonly subject: string;
  readonly text: string;
  readonly path?: string | undefined;
  readonly remedy?: string | undefined;
}

export interface Schedule {
  readonly spec: Spec;
  readonly paused?: boolean | undefined;
  readonly behind: boolean;
  readonly failure?: unknown;
}

/** What the disks of the running hosts have. */
export interface Disks {
  /** For each cached version and segment size, its segments. */
  readonly cached: readonly {
    readonly path: string;
    readonly content: Content;
    readonly segments: readonly {
      readonly bytes: number;
      readonly copies: number;
      /** Those of them whose version is replaced, so that their room is free. */
      readonly retired: number;
    }[];
  }[];
  /** The files of whose load a running host has the metadata. */
  readonly loadedNames: readonly string[];
  /** Each cached segment of the bulk. */
  readonly bulk: readonly { readonly path: string; readonly bytes: number }[];
  /** What pins protect, and what snapshots or loads protect. */
  readonly pinnedBytes: number;
  readonly leasedBytes: number;
}

export interface AtRest extends Disks {
  readonly hostCount: number;
  /** Addresses of the hosts that have died, and were not removed. */
  readonly dead: readonly string[];
  readonly states: readonly PathState[];
  readonly findings: readonly Finding[];
  readonly schedules: readonly Schedule[];
  readonly rules: readonly { readonly path: string; readonly pinned?: boolean | undefined }[];
}

/**
 * A promise that is broken, with its number:
 *
 * 1. An ordinary read gets a state that the store had within a minute, none older than its peer has shown, and the
 *    store's after a listing or a load. A snapshot never changes. A read of an unchanged loaded file costs the store
 *    at most one lookup, and none just after its load. An idle cluster costs nothing. Only a difference enters the log.
 * 2. The bucket changes only while its store is live, and only as somebody has asked.
 * 3. A request that succeeds has had the effect of each of its options, or has said that it does less. A job
 *    has no option that its request lacks. A refusal, a failed load and a failed read have a cause that the
 *    manual gives, and that holds at that moment.
 * 4. Each state of a path and each finding is true, nothing that is missing lacks its finding, and the printed
 *    remedy ends it for good.
 * 5. At rest, the protected bytes are those that were asked for, a pinned file that no fault has hit is
 *    cached, and a snapshot has what the manual promises to restore.
 */
export interface Broken {
  readonly promise: `${1 | 2 | 3 | 4 | 5} ${string}`;
  readonly text: string;
  readonly path: string;
  readonly snapshot?: string | undefined;
}
