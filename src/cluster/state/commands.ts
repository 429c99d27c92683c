/**
 * Commands of the replicated log. A kind never changes its meaning. A peer stops at a kind that it does
 * not know, because its state would differ from the others if it skipped the entry: CONTRIBUTING.md
 * tells how to add a kind.
 */
import type { CredentialRecord, UserRecord, UserRights } from './records/user-record.ts';
import type { WireError } from '../../base/errors.ts';
import type { ClusterId, JobId, PeerId, Term } from '../../base/ids.ts';
import type { RuleChanges } from '../../base/model/path-rule.ts';
import type { PlacementKind } from '../../base/model/placement.ts';
import type { PrincipalLimits } from '../../base/model/principal-limits.ts';
import type { ChangeGroup } from './records/changes.ts';
import type { JobCheckpoint, RecordedSpec, RecordedState } from './records/job-record.ts';
import type { Announcement, Slowness } from './records/member.ts';
import type { MountChanges, MountRecord } from './records/mount-record.ts';
import type { NamedJobKey } from './snapshots/named-jobs.ts';
import type { RenameCommand } from './records/renames.ts';
import type { RunFailure, ScheduleRecord, ScheduleSettings } from './records/schedule-record.ts';
import type { SnapshotHolder, SnapshotRecord } from './snapshots/snapshot-record.ts';
import type { SharedBytes } from './snapshots/snapshot-set.ts';
import type { HostStart, JobHold } from './snapshots/snapshot-set.ts';
import type { RequestKey } from './records/requests.ts';

export type Command = Change & {
  /** The command is refused if it takes the principal beyond these. The proposer adds them. */
  readonly limits?: PrincipalLimits & { readonly owner: string };
  /** Only the first command of this request is applied. Ignored below format 8. */
  readonly request?: RequestKey;
};

type Change =
  | {
      readonly kind: 'cluster.create';
      readonly clusterId: ClusterId;
      readonly founder: Announcement;
      /** Set by versions that know zones. Older versions ignore it. */
      readonly placement?: 'new';
      readonly atMs: number;
    }
  | { readonly kind: 'cluster.place'; readonly placement: PlacementKind }
  /**
   * From now on the log and the state may hold what was added up to that format. Refused when a
   * member was admitted or started again since the proposer looked at what the members read.
   */
  | {
      readonly kind: 'cluster.useFormat';
      readonly format: number;
      /** Start generation of each member, as the proposer saw them. */
      readonly starts: readonly (readonly [PeerId, number])[];
      /** For the operator: a peer of an older version stops here, and its log shows this entry. */
      readonly advice: string;
    }
  | { readonly kind: 'member.admit'; readonly member: Announcement; readonly atMs: number }
  | { readonly kind: 'member.announce'; readonly member: Announcement; readonly atMs: number }
  /** Whether a member is alive, as the leader judged it, for one start generation of the member. */
  | {
      readonly kind: 'member.judge';
      readonly id: PeerId;
      readonly generation: number;
      readonly verdict: 'up' | 'suspect' | 'down';
      readonly atMs: number;
    }
  /** Without `slow`, the member is taken back. */
  | {
      readonly kind: 'member.slow';
      readonly id: PeerId;
      readonly generation: number;
      readonly slow?: Slowness;
    }
  /** See `planned-restarts.ts`. 0 ends their plans. */
  | {
      readonly kind: 'member.plan';
      readonly ids: readonly PeerId[];
      readonly withinMs: number;
      readonly atMs: number;
    }
  | { readonly kind: 'member.drain'; readonly id: PeerId; readonly atMs: number }
  | { readonly kind: 'member.remove'; readonly id: PeerId; readonly atMs: number }
  /** Takes a dead member out of the state, unless it is back. It is admitted again when it asks. */
  | {
      readonly kind: 'member.drop';
      readonly id: PeerId;
      readonly atMs: number;
      /** The member stays listed: see `Member.isDropped`. */
      readonly keepsVote?: true;
    }
  /** Drops those of the members that have left. Their Raft ids stay used up. */
  | { readonly kind: 'member.prune'; readonly ids: readonly PeerId[] }
  | {
      readonly kind: 'job.submit';
      readonly jobId: JobId;
      readonly spec: RecordedSpec;
      readonly activeMaxCount: number;
      /** Pins the paths until then, on the account of the job's owner. */
      readonly keepUntilMs?: number;
      /** It is refused if it would publish the directory of another principal. Admins leave it out. */
      readonly asOwner?: true;
      /** It gets no follow-up. */
      readonly joinsOnly?: true;
      /** It is refused unless its paths are missing: see `presence.ts`. From format 10 on. */
      readonly ifMissing?: { readonly lackingUpTo: number; readonly followsRemoval?: true };
      /** The spec has the default number of snapshots, which an inherited one may replace. */
      readonly omitsKeptCount?: true;
      /** See `snapshots/published.ts`. */
      readonly livePaths?: readonly string[];
      readonly atMs: number;
    }
  /** The job will keep so many bytes from eviction: see `pin-record.ts`. */
  | {
      readonly kind: 'job.claim';
      readonly jobId: JobId;
      readonly run: number;
      readonly bytes: number;
      readonly newBytes?: number;
      readonly shared?: SharedBytes;
    }
  | {
      readonly kind: 'job.stop';
      readonly jobId: JobId;
      /** The principal, whose follow-ups end too. */
      readonly by?: string | undefined;
      readonly atMs: number;
      /** Milliseconds that this run has taken, by the proposer's monotonic clock. */
      readonly elapsedMs?: number;
    }
  | {
      readonly kind: 'job.retry';
      readonly jobId: JobId;
      /** As in `job.submit`, as is the next field. */
      readonly asOwner?: true;
      readonly livePaths?: readonly string[];
      readonly atMs: number;
    }
  /** The run ends with its leases. The next one waits for the job `to`, which needs their room. */
  | {
      readonly kind: 'job.yield';
      readonly jobId: JobId;
      readonly run: number;
      readonly term: Term;
      readonly to: JobId;
      readonly atMs: number;
      /** As in `job.stop`. */
      readonly elapsedMs?: number;
    }
  /** A pass is about to ask the store, and takes the next number of the log of changes. */
  | { readonly kind: 'job.pass'; readonly jobId: JobId; readonly run: number; readonly term: Term }
  /** The newest pass has ended without reaching these members: see `load-marks.ts`. */
  | {
      readonly kind: 'job.missed';
      readonly jobId: JobId;
      readonly run: number;
      readonly term: Term;
      readonly paths: readonly string[];
      readonly missed: readonly PeerId[];
      /** The run stops or fails next. Only guests read this, and it changes no state. */
      readonly isUnfinished?: true;
    }
  | {
      readonly kind: 'job.checkpoint';
      readonly jobId: JobId;
      readonly run: number;
      readonly term: Term;
      readonly state: Extract<RecordedState, 'RUNNING' | 'VERIFYING'>;
      readonly checkpoint: JobCheckpoint;
      /** As in `job.stop`. */
      readonly elapsedMs?: number;
    }
  | {
      readonly kind: 'job.finish';
      readonly jobId: JobId;
      readonly run: number;
      readonly term: Term;
      readonly state: Extract<RecordedState, 'SUCCEEDED' | 'FAILED'>;
      readonly checkpoint: JobCheckpoint;
      readonly failure?: WireError;
      readonly digest?: string;
      /** The announced step that this command takes. */
      readonly step?: string;
      /** Of a load that makes a snapshot: its files. */
      readonly listed?: Pick<SnapshotRecord, 'fileCount' | 'bytes' | 'digest' | 'links'>;
      /** As in that snapshot. Formats before 10 ignore it. */
      readonly afterChange?: number;
      /**
       * Number of the newest free that the verdict takes into account: SUCCEEDED is refused when a
       * later free names the job. Absent: the proposer's version does not look at frees.
       */
      readonly afterFree?: number;
      readonly atMs: number;
      /** As in `job.stop`. */
      readonly elapsedMs?: number;
    }
  /** Drops those of the jobs that have ended. */
  | { readonly kind: 'job.prune'; readonly jobIds: readonly JobId[] }
  | {
      readonly kind: 'schedule.set';
      /** Used if no schedule loads the same. */
      readonly id: string;
      readonly settings: ScheduleSettings;
      /** Starts a run at once. If its job is refused, so is the command. */
      readonly start?: RunStart;
      /** As in `job.submit`. */
      readonly asOwner?: true;
      readonly atMs: number;
    }
  /** A run needs a job, has failed before it got one, or has found no change in so much time. */
  | {
      readonly kind: 'schedule.run';
      readonly id: string;
      /** Of the schedule when the run began. */
      readonly revision: number;
      readonly outcome:
        | { readonly start: RunStart }
        | { readonly failure: RunFailure }
        | { readonly elapsedMs: number };
      readonly atMs: number;
    }
  | { readonly kind: 'schedule.remove'; readonly id: string }
  /** A command with this `step` will change what a root shows, unless the step is withdrawn. */
  | { readonly kind: 'snapshot.announce'; readonly name: string }
  | { readonly kind: 'snapshot.withdraw'; readonly name: string }
  | {
      readonly kind: 'snapshot.rollback';
      readonly root: string;
      readonly id: string;
      readonly atMs: number;
      readonly step?: string;
    }
  /** From format 13 on. */
  | {
      readonly kind: 'snapshot.promote';
      readonly root: string;
      readonly id: string;
      /** The principal, who has to own the directory. Admins leave it out. */
      readonly asOwner?: string;
      /** As in a load. */
      readonly republish?: string;
      readonly step?: string;
    }
  /** Without `id`: all snapshots of the root, and what would make more. `force`: also held ones. */
  | {
      readonly kind: 'snapshot.remove';
      readonly root: string;
      readonly id?: string;
      readonly force: boolean;
      /** In place of `id`: all of a directory that is not published. From format 12 on. */
      readonly onlyImports?: true;
      readonly atMs: number;
      readonly step?: string;
    }
  | {
      readonly kind: 'snapshot.hold';
      readonly root: string;
      readonly id: string;
      readonly holder: SnapshotHolder;
      /** The holder is a training job, and this host of it asks. From format 11 on. */
      readonly job?: HostStart &
        Pick<JobHold, 'hostCount' | 'isUnique'> & { readonly isRenewal?: true };
    }
  /** With `renewedAtMs`: the lease has run out, unless the hold was renewed since. */
  | {
      readonly kind: 'snapshot.release';
      readonly root: string;
      readonly id: string;
      readonly name: string;
      readonly by: string;
      readonly renewedAtMs?: number;
      /** Only this start of a host leaves the hold of its job. From format 11 on. */
      readonly start?: string;
      /** With `start`: its command has not succeeded. */
      readonly hasFailed?: boolean;
    }
  | (HostStart & {
      readonly kind: 'namedJob.start';
      readonly job: NamedJobKey;
      /** What the job gets if it has no snapshot. */
      readonly id: string;
      readonly hostCount: number;
      readonly keepMs: number;
      readonly batch?: string;
      /** The hold that the hosts of this attempt share. */
      readonly attempt?: { readonly holder: string; readonly leaseMs: number } & Pick<
        JobHold,
        'isUnique'
      >;
      readonly atMs: number;
    })
  | (HostStart & {
      readonly kind: 'namedJob.report';
      readonly job: NamedJobKey;
      /** Of the snapshot that this start reads. */
      readonly id: string;
      readonly outcome: 'running' | 'failed' | 'succeeded';
      /** Its program has begun. From format 13 on. */
      readonly hasRun?: true;
      readonly atMs: number;
    })
  | { readonly kind: 'namedJob.expire'; readonly job: NamedJobKey; readonly seenAtMs: number }
  | { readonly kind: 'namedJob.forget'; readonly jobs: readonly NamedJobKey[] }
  | {
      readonly kind: 'snapshot.tag';
      readonly root: string;
      readonly id: string;
      readonly name: string;
      /** The maker of the tag, also if an admin moves or places it. */
      readonly by: string;
      /** The tag may come from another snapshot. This and the next two are from format 13 on. */
      readonly move?: true;
      /** Replaces the places of the tag. */
      readonly on?: readonly string[];
      readonly step?: string;
    }
  | {
      readonly kind: 'snapshot.handOver';
      readonly root: string;
      readonly to: string;
      readonly atMs: number;
    }
  /** What snapshots of the root, named by their spaces, share with others: see `shared-bytes.ts`. */
  | {
      readonly kind: 'snapshot.measure';
      readonly root: string;
      readonly shares: readonly (readonly [space: string, shared: SharedBytes])[];
    }
  /** `by` is the maker of the tag, so that the command spares a later tag that another has made. */
  | {
      readonly kind: 'snapshot.untag';
      readonly root: string;
      readonly name: string;
      readonly by: string;
    }
  | {
      readonly kind: 'rule.set';
      readonly path: string;
      readonly changes: RuleChanges;
      /** Of the pin that it sets. */
      readonly owner?: string;
    }
  | { readonly kind: 'pin.end'; readonly path: string; readonly owner: string }
  | {
      readonly kind: 'pin.measure';
      readonly owner: string;
      readonly sizes: readonly (readonly [path: string, bytes: number])[];
      /** The same if the pins were narrowed. From cluster format 9 on. */
      readonly ownSizes?: readonly (readonly [path: string, bytes: number])[];
      /** Jobs with claims that had ended before the caches were asked. */
      readonly settled: readonly JobId[];
      readonly maxKept?: number;
    }
  /** Pins the path until a time. Null: takes back the pin whose time is over. */
  | {
      readonly kind: 'rule.keep';
      readonly path: string;
      readonly untilMs: number | null;
      /** From cluster format 9 on. */
      readonly owner?: string;
      readonly atMs: number;
    }
  | { readonly kind: 'mount.add'; readonly mount: MountRecord }
  | {
      readonly kind: 'user.add';
      readonly user: Omit<UserRecord, 'credentials'>;
      readonly credential: CredentialRecord;
    }
  /** The other limits stay. */
  | {
      readonly kind: 'user.set';
      readonly user: Pick<UserRecord, 'name' | 'limits'> & { readonly rights?: UserRights };
    }
  | { readonly kind: 'user.revoke'; readonly name: string; readonly id?: string }
  /** The seals of key pairs, by their ids. */
  | { readonly kind: 'user.seal'; readonly keys: readonly (readonly [string, readonly string[]])[] }
  /** The store has kept an ETag for other bytes, in a file of that time: see `stores/timed-versions.ts`. */
  | { readonly kind: 'mount.time'; readonly path: string; readonly fromMs: number }
  | { readonly kind: 'mount.set'; readonly path: string; readonly changes: MountChanges }
  | {
      readonly kind: 'mount.remove';
      readonly path: string;
      /** Mounts at and below the path that peers go on to have by their configuration. */
      readonly kept: readonly string[];
      readonly atMs: number;
    }
  | ({ readonly kind: 'changes.add' } & ChangeGroup)
  /** The peer has checked its records under this mark of a load, and from format 8 on under all earlier ones. */
  | {
      readonly kind: 'changes.removed';
      readonly job: JobId;
      readonly number: number;
      readonly peer: PeerId;
    }
  | RenameCommand
  /** From here on the state keeps what guests need. Loads may have these selectors without a member. */
  | { readonly kind: 'guests.expect'; readonly selectors: readonly string[] }
  | {
      readonly kind: 'cache.free';
      readonly path: string;
      readonly evenPinned: boolean;
      /** The principal. Counts from format 7 on. */
      readonly owner?: string;
    }
  /** The peer has dropped everything that the frees up to that number cover. */
  | {
      readonly kind: 'cache.freed';
      readonly peer: PeerId;
      readonly number: number;
      /** Further peers that have done the same. From format 5 on. */
      readonly others?: readonly PeerId[];
    };

export type CommandOf<Kind extends Command['kind']> = Extract<Command, { kind: Kind }>;

/** The commands that may change what a root shows, or what a tag means. */
export type StepCommand = CommandOf<
  'job.finish' | 'snapshot.rollback' | 'snapshot.promote' | 'snapshot.remove' | 'snapshot.tag'
>;

export type SubmitResult = {
  readonly jobId: JobId;
  readonly outcome: 'created' | 'already-running' | 'resumed';
  /** Does what the job that was joined does not cover. */
  readonly followUpJobId?: JobId;
};

/** The job of a run. Its id is made from this random one: see `runIdOf`. */
export interface RunStart {
  /** As in `job.submit`. */
  readonly livePaths?: readonly string[];
  readonly jobId: JobId;
  readonly spec: RecordedSpec;
  readonly activeMaxCount: number;
}

export interface ScheduleResult {
  readonly schedule: ScheduleRecord;
  /** Only for a command that starts a run. */
  readonly job?: SubmitResult;
}

/** What `apply` returns to the proposer. A refusal is the same on every peer, too. */
export type CommandResult =
  | { readonly ok: true; readonly value: unknown }
  | { readonly ok: false; readonly error: WireError };
