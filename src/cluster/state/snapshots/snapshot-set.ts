/** What the cluster state has of the snapshots of one directory. `snapshot-record.ts` has the rules. */
import type { JobId } from '../../../base/ids.ts';
import type { Copies } from '../../../base/model/copies.ts';
import type { SnapshotSettings } from '../records/job-record.ts';

/** Somebody who keeps a snapshot from being dropped, such as a mounted folder. */
export interface SnapshotHolder {
  readonly name: string;
  /** The principal. */
  readonly by: string;
  /** The hold ends if it is not renewed for this time. */
  readonly leaseMs: number;
  /** By the wall clock of the peer that has proposed it. */
  readonly renewedAtMs: number;
  readonly job?: JobHold;
  /** It stands for the principal's open jobs, and ends with them: see `snapshots/apply-named-job.ts`. */
  readonly isOfNamedJobs?: true;
}

/** The hosts that share the hold of a training job: see `snapshots/apply-job-hold.ts`. From format 11 on. */
export interface JobHold {
  readonly hostCount: number;
  /** The hosts that have got the snapshot. The hold waits for the others. */
  readonly arrived: readonly number[];
  readonly running: readonly HostStart[];
  /** Hosts that have failed before all had come, and have not started again. */
  readonly failed?: readonly number[];
  /** Late hosts that wait for a renewal after a rollback. */
  readonly asking?: readonly HostStart[];
  /** No later job has its name, so a rollback does not concern it. */
  readonly isUnique?: true;
  /** A rollback has chosen another snapshot. */
  readonly isRolledBack?: true;
}

export interface HostStart {
  /** Counted from 0. */
  readonly host: number;
  /** New each time that the host starts the job. */
  readonly start: string;
}

/** Keeps a snapshot from being dropped, until somebody removes it: see `apply-tag.ts`. */
export interface SnapshotTag {
  /** Of a pin: the pinned path. */
  readonly name: string;
  /** The principal. Empty for a pin without an owner. */
  readonly by: string;
  readonly isPin?: true;
  /** The tag has moved from this snapshot to another one. From format 13 on. */
  readonly isFormer?: true;
  /** The selectors of the peers that keep a copy for the tag. From format 13 on. Never empty. */
  readonly on?: readonly string[];
}

/** The bytes that a snapshot has in common with others of its directory, with all copies: see `addedBytesOf`. */
export type SharedBytes = readonly (readonly [id: string, bytes: number])[];

export interface SnapshotRecord extends Copies {
  readonly id: string;
  /** Writes that ended before this number was taken are in the snapshot. */
  readonly number: number;
  /** So are the writes up to this change number: its listing has seen them. From format 10 on. */
  readonly afterChange?: number;
  readonly jobId: JobId;
  readonly space: string;
  readonly createdAtMs: number;
  readonly fileCount: number;
  readonly bytes: number;
  /** Sum of the digests of its records, each once. */
  readonly digest: string;
  /** Sum of the digests of its symbolic links with their targets, which decide rights. Absent: none, or unknown. */
  readonly links?: string;
  /** `startsDigestOf` the cluster that has certified it. */
  readonly starts: number;
  /** The principal that has loaded it, or to which it was handed over. */
  readonly madeBy: string;
  readonly holders: readonly SnapshotHolder[];
  /** From format 11 on. Never empty. */
  readonly tags?: readonly SnapshotTag[];
  /** Id of the snapshot that readers were on when these files were published. From format 8 on. */
  readonly predecessor?: string;
  /** From format 10 on. `snapshotSettingsOf` also knows those of earlier snapshots. */
  readonly settings?: SnapshotSettings;
  /** The count of copies that its load has wanted, if it has fewer. From format 12 on. */
  readonly wantedCount?: number;
  /** Present in an import: `lockNameOf` its load. From format 11 on. */
  readonly imported?: string;
  /** From format 12 on, where a principal with `maxKept` keeps snapshots. */
  readonly shared?: SharedBytes;
  /** Newer ones of its maker have pushed it out: it goes with its last holder or tag. Never the current one. */
  readonly isSurplus?: true;
  /** It waits for its promotion, and is surplus until then: see `apply-stage.ts`. From format 13 on. */
  readonly isStaged?: true;
  /** Its place among the publications, if the number of its id does not give that. From format 13 on. */
  readonly rank?: number;
}

/** The ids of snapshots with the same files: see `snapshot-ids.ts`. */
export interface IdSeries {
  /** As `filesOf` gives them. */
  readonly files: string;
  /** The random digits of its ids. */
  readonly digits: string;
  /** No id with a lower number is part of it. */
  readonly first: number;
  /** Ranges, oldest first, in which the root got no other snapshot. The last ends with the newest id. */
  readonly numbers: readonly (readonly [from: number, to: number])[];
  /** The newest snapshot that the root got is part of it, so the last range may grow. */
  readonly isOpen?: true;
  /** Numbers of the ids that somebody has removed, in order. */
  readonly removed?: readonly number[];
}

/** The files of a snapshot, which may be gone. */
export interface NamedFiles {
  readonly id: string;
  /** As `filesOf` gives them. */
  readonly files: string;
}

/** The snapshots of one root. */
export interface SnapshotSet {
  readonly root: string;
  /** Id of the snapshot that the root shows. From format 12 on, a root that has only imports or staged ones may show none. */
  readonly current?: string;
  /** See `../directory-owners.ts`. From format 7 on. */
  readonly owner?: string;
  /** In the order in which they were made or promoted; never empty. */
  readonly snapshots: readonly SnapshotRecord[];
  /** From format 10 on. */
  readonly series?: readonly IdSeries[];
  /** See `rejected-files.ts`. From format 13 on. Never empty. */
  readonly rejected?: readonly NamedFiles[];
}

/** No such root is below another one. Any other root is an ordinary path, and may lie anywhere. */
export interface PublishedSet extends SnapshotSet {
  readonly current: string;
}

export function isPublished(set: SnapshotSet | undefined): set is PublishedSet {
  return set?.current !== undefined;
}
