/** What the cluster state has of training jobs with a name. `snapshots/apply-named-job.ts` has the rules. */
import { filesOf } from './snapshot-ids.ts';
import type { HostStart, NamedFiles, SnapshotRecord, SnapshotSet } from './snapshot-set.ts';

/** A job has one record for each directory that it reads, and for each way in which it asks for a snapshot there. */
export interface NamedJobKey {
  readonly name: string;
  /** The principal. */
  readonly by: string;
  readonly root: string;
  /** `current`, or what the job has named: an id, a tag or a lock file. */
  readonly choice: string;
}

export interface NamedJob extends NamedJobKey, NamedFiles {
  /** Only an `open` job holds its snapshot. */
  readonly state: 'open' | 'expired' | 'rolledBack' | 'succeeded';
  /** Its last sign of life, by the wall clock of the peer that has proposed it. */
  readonly seenAtMs: number;
  /** It expires so long after that. */
  readonly keepMs: number;
  readonly hostCount: number;
  /** The starts that have not succeeded, and that no other has replaced. The longest silent one is first. */
  readonly starts: readonly HostStart[];
  /** Unfinished starts that others have replaced in the same batch job, where steps may run side by side. From format 13 on. */
  readonly siblings?: readonly HostStart[];
  /** The other files that its name had last, until a program has run on the present ones. From format 13 on. */
  readonly earlier?: NamedFiles & { readonly isRolledBack?: true };
  readonly succeededHosts: readonly number[];
  /** The run of a batch job in which it has started last. Further steps of that one get the snapshot also after a success. */
  readonly batch?: string;
  /** The name of the hold that the hosts of its last attempt share. */
  readonly holder?: string;
}

export function isSameJob(one: NamedJobKey, other: NamedJobKey): boolean {
  return (
    one.name === other.name &&
    one.by === other.by &&
    one.root === other.root &&
    one.choice === other.choice
  );
}

/** It binds no start. Its record only tells the next job of that name which files it had. From format 13 on. */
export function isOver({ state, batch }: NamedJob): boolean {
  return state === 'succeeded' && batch === undefined;
}

/** Its snapshot, or else another one with the same files. */
export function snapshotOfJob(
  set: SnapshotSet | undefined,
  { id, files }: NamedJob,
): SnapshotRecord | undefined {
  const same = set?.snapshots.filter((it) => filesOf(it) === files) ?? [];
  return same.find((it) => it.id === id) ?? same.at(-1);
}
