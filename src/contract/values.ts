/** The types of the values that the services take and return, and that clients get. */
import type * as users from './schemas/users.ts';
import type { Checked } from '../base/model/checked.ts';
import type { Append } from '../base/net/append.ts';
import type { LogIndex, PeerId } from '../base/ids.ts';
import type { FileRecord } from '../cache/file-catalog.ts';
import type { ClusterEvent } from '../cluster/state/cluster-events.ts';
import type { SubmitResult } from '../cluster/state/commands.ts';
import type { JobRef } from '../cluster/state/records/job-record.ts';
import type { MountRecord } from '../cluster/state/records/mount-record.ts';
import type { JobSpec } from '../load/job/spec/spec.ts';
import type { CheckList } from '../retention/cache-report.ts';
import type { LinkLimit } from '../stores/under-store.ts';
import type * as schemas from './schemas/cluster.ts';
import type { LastingFilters } from '../base/model/load-filters.ts';
import type { written } from './schemas/files.ts';
import type { ValueOf } from '../base/model/json-schema.ts';
import type { schedule, setup, setupApplied } from './schemas/setup.ts';
import type { namedJobList, snapshot, snapshotList } from './schemas/snapshots.ts';
import type { RunFailure, ScheduleSettings } from '../cluster/state/records/schedule-record.ts';

export type { JobRef, MountRecord };

export type SubmitOutcome = SubmitResult['outcome'] | 'present';

export interface Submitted extends Omit<SubmitResult, 'outcome'> {
  readonly outcome: SubmitOutcome;
  /** With `present`: the id of the snapshot that has the path. */
  readonly snapshot?: string;
  /** With `present`, if the path follows the store: the fields of a load that brings it up to date. */
  readonly update?: LastingFilters & Partial<Pick<JobSpec, 'segmentSizeBytes' | 'segmented'>>;
  /** What the active job that was joined does not do of this load. */
  readonly shortfall?: string;
  readonly warnings?: readonly string[];
}

export type ClusterView = ValueOf<typeof schemas.cluster>;
export type SelfView = ValueOf<typeof schemas.self>;
export type MemberView = ClusterView['members'][number];
export type RepairView = ClusterView['repair'][number];
export type FullDiskView = NonNullable<ClusterView['fullDisks']>[number];
export type DifferenceView = NonNullable<ClusterView['differences']>[number];

export type PlacementChange = ValueOf<typeof schemas.placementChange>;
export type RecoveryPlan = ValueOf<typeof schemas.recoveryPlan>;

export interface FileStat extends FileRecord {
  /** Only for a FUSE mount, and a loaded file that follows its store. */
  readonly checked?: Checked;
  /** Its store has `writes=live`. */
  readonly isLive?: true;
  /** Whether the record comes from a catalogue of the cluster or from the under store. */
  readonly source: 'catalog' | 'ufs';
}

export type { FilePlacement, FileService, SegmentPlacement } from '../read/engine/door.ts';
export type { ChildrenPage } from '../read/engine/permitted-files.ts';

export interface CheckRequest extends LinkLimit {
  readonly path: string;
  /** Whether a cached file is reported. Default: all are. */
  readonly shows?: (record: FileRecord) => Promise<boolean>;
  /** False: the files come from the catalogues of the peers. */
  readonly asksStore: boolean;
  readonly list: CheckList;
}

/** The last changes that clients made at any peer, oldest first. */
export type AuditView = ValueOf<typeof schemas.audit>;

/** Changes of jobs, members, mounts and rules, by the numbers of their log entries. */
export interface EventPage {
  /** True: `events` tell all that there is, because not every change since the number is known. */
  readonly isWhole: boolean;
  /** Pass it to get the next events. */
  readonly number: LogIndex;
  readonly events: readonly ClusterEvent[];
}

export interface RingPeer {
  readonly id: PeerId;
  readonly address: string;
  readonly weight: number;
  /** It is silent or slow, so other peers are asked first. */
  readonly isSuspect: boolean;
  readonly isSlow?: true;
  /** Present while owners are spread over zones. */
  readonly zone?: string;
}

/** A reload or a free, after which files may have other bytes under the same versions. */
export interface Refetch {
  /** Names the reload or the free, alike at all peers. */
  readonly id: string;
  readonly path: string;
  /** Some of the files do have other bytes. */
  readonly hasOtherBytes?: true;
}

/** The first line has `ring` and `freshness`; later ones have what has changed, or nothing. */
export interface FileChanges {
  /** All that the cluster remembers and that this stream has not had yet. */
  readonly refetched?: readonly Refetch[];
  readonly ring?: readonly RingPeer[];
  /** With `ring`: `host:port` of the peer that sends the line, if it is a guest. */
  readonly guest?: string;
  /** With `ring`: its `liveness.peerPatienceMs`. */
  readonly patienceMs?: number;
  readonly freshness?: readonly { readonly path: string; readonly value: string }[];
  /** Files and directories whose names or versions may have changed. */
  readonly changed?: readonly string[];
  readonly appended?: readonly Append[];
  /** In every line while the peer is cut off, and so may not know of all changes. */
  readonly isCutOff?: true;
}

export type MountAtPeer = ValueOf<typeof schemas.mountAtPeer>;

/** A mount with its settings: those of the cluster, else those of the first peer that has it. */
export interface MountView extends MountRecord {
  /** `configuration`: the mount is only in the configuration of peers. */
  readonly source: 'cluster' | 'configuration';
  /** Contains only the peers that responded and have the mount. */
  readonly peers: readonly MountAtPeer[];
}

export interface MountList {
  readonly mounts: readonly MountView[];
  /** Members that did not respond. */
  readonly unanswered: readonly PeerId[];
}

export interface MountAnswer {
  readonly mount: MountRecord;
  /** Unreachable members, on which the change is not in force yet. */
  readonly waitingFor: readonly PeerId[];
  /** What readers see after a switch to or from `writes=live`. */
  readonly warning?: string;
}

export type RemovedMount = ValueOf<typeof schemas.mountRemoved>;

/**
 * Settings as a client sent them. Null stands for the default. The service checks them, and none of its
 * messages repeats a value, because it may be a secret.
 */
export type SentSettings = Readonly<Record<string, unknown>>;

export type Caller = ValueOf<typeof schemas.caller>;
export type ClusterChecks = ValueOf<typeof schemas.checks>;
export type PeerChecks = ClusterChecks['peers'][number];
export type CheckResult = PeerChecks['checks'][number];
export type CheckLevel = CheckResult['level'];

export type ClusterHistory = ValueOf<typeof schemas.history>;
export type HistorySeries = (typeof schemas.HISTORY_SERIES)[number];

/** Steps that a peer keeps: one hour. */
export const HISTORY_MAX_COUNT = 360;

export type PeerReport = ValueOf<typeof schemas.peerReport>;

export type WriteOutcome = ValueOf<typeof written>;

export type ScheduleRequest = ScheduleSettings<JobSpec>;

export interface ScheduleStatus extends Omit<ValueOf<typeof schedule>, 'spec' | 'failure'> {
  readonly spec: JobSpec;
  readonly failure?: RunFailure;
}

/** The mounts, rules and schedules of a cluster, as people write them. */
export type Setup = Required<ValueOf<typeof setup>>;
export type SetupEntry = Readonly<Record<string, unknown>>;
export type SetupChange = ValueOf<typeof setupApplied>['changes'][number];

export type SnapshotStatus = ValueOf<typeof snapshot>;
export type SnapshotList = ValueOf<typeof snapshotList>;

export type NamedJobList = ValueOf<typeof namedJobList>;
export type NamedJobStatus = NamedJobList['jobs'][number];

export type UserView = ValueOf<typeof users.user>;
export type UserList = ValueOf<typeof users.userList>;
export type NewCredential = ValueOf<typeof users.newCredential>;
