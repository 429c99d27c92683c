/** Interfaces of the services that the routes call. `src/admin/services` implements them. */
import type { AuditEntry } from '../../base/model/audit.ts';
import type { ReaderRow } from '../../base/waits/reader-rows.ts';
import type { Readers } from './schemas/readers.ts';
import type { FuseReport } from './requests.ts';
import type { Writes } from '../../write/objects/writes.ts';
import type { Principal } from '../../read/rights/principal.ts';
import type { ResolveLinks } from '../../read/rights/link-rights.ts';
import type { JobId, LogIndex, PeerId } from '../../base/ids.ts';
import type { FileRecord } from '../../cache/file-catalog.ts';
import type { ClusterEvent } from '../../cluster/state/cluster-events.ts';
import type { SubmitResult } from '../../cluster/state/commands.ts';
import type { JobRef } from '../../cluster/state/records/job-record.ts';
import type { MountRecord } from '../../cluster/state/records/mount-record.ts';
import type { Rename } from '../../cluster/state/records/renames.ts';
import type { FileService } from '../../read/engine/door.ts';
import type { JobState, JobStatus } from '../../load/job/report/job-status.ts';
import type { LoadPlan } from '../../load/job/report/load-plan.ts';
import type { JobSpec } from '../../load/job/spec/spec.ts';
import type { PathRule, RuleChanges } from '../../base/model/path-rule.ts';
import type {
  CheckEvent,
  CheckList,
  FreeEvent,
  FreeStatus,
  FreeRequest,
} from '../../retention/cache-report.ts';
import type { LinkLimit } from '../../stores/under-store.ts';
import type { VerifyEvent } from '../../repair/verify/verify-report.ts';
import type { PlaceOffer } from '../../base/net/places.ts';
import type { ScheduleService, SetupService } from './setup-services.ts';
import type { BenchService } from './schemas/bench.ts';
import type * as schemas from './schemas/cluster.ts';
import type { renamed, written } from './schemas/files.ts';
import type { ValueOf } from '../../base/model/json-schema.ts';
import type { Usage } from './schemas/usage.ts';
import type { SnapshotService } from './snapshot-services.ts';
import type { PathLoad, UnfinishedLoad } from '../../load/job/report/path-load.ts';
import type { Attempt, Attempts } from '../../write/once/attempt.ts';

export type { JobRef, MountRecord };

export type SubmitOutcome = SubmitResult['outcome'];

export interface Submitted extends SubmitResult {
  /** What the active job that was joined does not do of this load. */
  readonly shortfall?: string;
}

export interface JobService {
  /**
   * Resolves when the job is committed. If an active job loads the same, returns that job.
   * @param mayLoad throws for a path that the caller may not load. Called for the lines of an index file.
   * @throws invalid_argument, overloaded, path_not_mounted, no_leader, deadline_exceeded
   */
  submit(spec: JobSpec, mayLoad?: (path: string) => void, attempt?: Attempt): Promise<Submitted>;
  /** Undefined if the job does not exist. */
  status(ref: JobRef): Promise<JobStatus | undefined>;
  list(filter: { readonly states?: readonly JobState[] }): Promise<readonly JobStatus[]>;
  /** The ended loads of the path and of directories above it, as this peer knows them; the newest first. */
  loadsOf(path?: string): Promise<readonly PathLoad[]>;
  unfinishedAt(path: string): UnfinishedLoad | undefined;
  /** Resolves after the stop is committed. False if the job was not running. @param by the principal */
  stop(ref: JobRef, attempt?: Attempt, by?: string): Promise<boolean>;
  /**
   * Loads the failed files again.
   * @param mayLoad as for {@link submit}
   * @throws not_found; conflict if the job runs or no file failed
   */
  retry(
    ref: JobRef,
    mayLoad?: (path: string) => void,
    attempt?: Attempt,
  ): Promise<{ readonly jobId: JobId }>;
  /**
   * Recomputes the job's certificate from the disks. With `repair`, restores missing and damaged copies.
   * @throws not_found; conflict if the job has no certificate; overloaded
   */
  verify(
    ref: JobRef,
    options: { readonly repair: boolean },
    signal: AbortSignal,
  ): Promise<AsyncIterable<VerifyEvent>>;
}

export interface PlanService {
  /**
   * Tells what a submit of this load would do, and does nothing of it.
   * @param withinMs after this time the response covers the part of the listing that came so far
   * @param mayLoad as for {@link JobService.submit}
   * @throws as a submit, and the reason of the signal once it is aborted
   */
  plan(
    spec: JobSpec,
    withinMs: number,
    signal: AbortSignal,
    mayLoad?: (path: string) => void,
  ): Promise<LoadPlan>;
}

export interface JobWaitService {
  /**
   * Resolves when the job has ended, after `maxMs`, or when the signal aborts. A job that is not known
   * yet counts as running.
   */
  untilEnded(id: JobId, maxMs: number, signal: AbortSignal): Promise<void>;
}

export type ClusterView = ValueOf<typeof schemas.cluster>;
export type MemberView = ClusterView['members'][number];
export type RepairView = ClusterView['repair'][number];
export type FullDiskView = NonNullable<ClusterView['fullDisks']>[number];
export type DifferenceView = NonNullable<ClusterView['differences']>[number];

export type PlacementChange = ValueOf<typeof schemas.placementChange>;
export type RecoveryPlan = ValueOf<typeof schemas.recoveryPlan>;

export interface ClusterService {
  view(): Promise<ClusterView>;
  /** Facts about this peer. Needs no quorum. */
  self(): ValueOf<typeof schemas.self>;
  transferLeadership(to: PeerId): Promise<void>;
  /** Drains and removes a member. `force` removes a dead member without a drain. */
  remove(id: PeerId, options: { readonly force: boolean }, attempt?: Attempt): Promise<void>;
  /** Changes how owners are chosen, and tells what will move. @throws conflict, no_leader */
  place(
    placement: PlacementChange['placement'],
    dryRun: boolean,
    attempt?: Attempt,
  ): Promise<PlacementChange>;
  /** Makes a cluster of the survivors. Without `lost` it only returns the plan. @throws conflict */
  recover(lost?: readonly PeerId[]): Promise<RecoveryPlan>;
}

export interface FileStat extends FileRecord {
  /** Members that may have another loaded version do not respond. */
  readonly isUnsure?: true;
  /** Whether the record comes from a catalogue of the cluster or from the under store. */
  readonly source: 'catalog' | 'ufs';
}

export type { FilePlacement, FileService, SegmentPlacement } from '../../read/engine/door.ts';
export type { ChildrenPage } from '../../read/engine/permitted-files.ts';

export interface CheckRequest extends LinkLimit {
  readonly path: string;
  /** Whether a cached file is reported. Default: all are. */
  readonly shows?: (record: FileRecord) => Promise<boolean>;
  /** False: the files come from the catalogues of the peers. */
  readonly asksStore: boolean;
  readonly list: CheckList;
}

export interface CacheService {
  /**
   * Removes all cached data of a path on all peers. The under store does not change.
   * @throws path_not_mounted
   */
  free(request: FreeRequest, signal: AbortSignal, attempt?: Attempt): AsyncIterable<FreeEvent>;
  /** Starts the same and returns at once. @throws path_not_mounted */
  submitFree(request: FreeRequest, attempt?: Attempt): FreeStatus;
  /** The newest free of a path. Undefined if no peer knows one. */
  freeStatus(path: string): Promise<FreeStatus | undefined>;
  /** False if this peer runs no free of the path. */
  stopFree(path: string): boolean;
  /** How much of each file of a path is cached. @throws path_not_mounted */
  check(request: CheckRequest, signal: AbortSignal): AsyncIterable<CheckEvent>;
  /** All rules that this peer knows, including the rules of the mounts. */
  rules(): readonly PathRule[];
  /** Null if the rule has no fields left. @throws path_not_mounted, conflict, no_leader */
  setRule(
    path: string,
    changes: RuleChanges,
    owner?: string,
    attempt?: Attempt,
  ): Promise<PathRule | null>;
  /** Ends the pin that a load of the principal has set. @returns undefined if there is no such pin */
  endPin(path: string, owner: string, attempt?: Attempt): Promise<PathRule | null | undefined>;
  /** Pins the path for at least this time. */
  keep(path: string, keepMs: number, owner?: string, attempt?: Attempt): Promise<PathRule | null>;
}

/** The last changes that clients made at any peer, oldest first. */
export type AuditView = ValueOf<typeof schemas.audit>;

export interface AuditService {
  /** Writes the entry to the log, and keeps it. */
  note(entry: AuditEntry): void;
  view(): Promise<AuditView>;
}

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

/** The first line has `ring` and `freshness`; later ones have what has changed, or nothing. */
/** A reload or a free, after which files may have other bytes under the same versions. */
export interface Refetch {
  /** Names the reload or the free, alike at all peers. */
  readonly id: string;
  readonly path: string;
  /** Some of the files do have other bytes. */
  readonly hasOtherBytes?: true;
}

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
  /** In every line while the peer is cut off, and so may not know of all changes. */
  readonly isCutOff?: true;
}

export interface ChangeService {
  /** Changes at and below a directory, until the signal aborts or the peer closes. */
  follow(root: string, signal: AbortSignal): AsyncIterable<FileChanges>;
}

export interface EventService {
  /** @param after absent: from what there is now on */
  since(after: LogIndex | undefined): EventPage;
  /** Resolves when there is something after that number, the signal aborts, or the peer closes. */
  untilNewer(number: LogIndex, signal: AbortSignal): Promise<void>;
  readonly isClosed: boolean;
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
}

export type RemovedMount = ValueOf<typeof schemas.mountRemoved>;

/**
 * Settings as a client sent them. Null stands for the default. The service checks them, and none of its
 * messages repeats a value, because it may be a secret.
 */
export type SentSettings = Readonly<Record<string, unknown>>;

export interface MountService {
  list(): Promise<MountList>;
  /**
   * Resolves when the mount is in force on all peers that respond. Adding the same mount again changes
   * nothing.
   * @throws invalid_argument; conflict if the cluster has the mount with other settings, or a member is
   *   too old; no_leader
   */
  add(path: string, settings: SentSettings, attempt?: Attempt): Promise<MountAnswer>;
  /** Changes the settings that are named. @throws as `add`; not_found */
  set(path: string, changes: SentSettings, attempt?: Attempt): Promise<MountAnswer>;
  /** Also ends the loads below the mount and frees what is cached of it. @throws conflict, no_leader */
  remove(path: string, attempt?: Attempt): Promise<RemovedMount>;
}

export type ClusterChecks = ValueOf<typeof schemas.checks>;
export type PeerChecks = ClusterChecks['peers'][number];
export type CheckResult = PeerChecks['checks'][number];
export type CheckLevel = CheckResult['level'];

export interface DoctorService {
  /** Takes 10 seconds at most. Each peer reads and writes some MiB at its disks and stores. */
  run(): Promise<ClusterChecks>;
  /** What {@link run} finds wrong, up to half a minute ago. It measures no speeds. */
  faults(): Promise<readonly CheckResult[]>;
}

export type ClusterHistory = ValueOf<typeof schemas.history>;
export type HistorySeries = (typeof schemas.HISTORY_SERIES)[number];

/** Steps that a peer keeps: one hour. */
export const HISTORY_MAX_COUNT = 360;

export interface HistoryService {
  /** @param count the newest steps, 1 to {@link HISTORY_MAX_COUNT} */
  view(count: number): Promise<ClusterHistory>;
}

export interface UsageService {
  /** An admin sees all principals, any other principal itself. */
  view(viewer: Principal): Promise<Usage>;
}

/** A principal sees the reads of its own paths. */
export interface ReaderService {
  view(viewer: Principal): Promise<Readers>;
  report(by: Principal, report: FuseReport): void;
  /** The parameters are those of the schema `WaitQuestion`. */
  explain(viewer: Principal, fuse?: FuseReport, runMs?: number): Promise<ReaderRow>;
}

export type PeerReport = ValueOf<typeof schemas.peerReport>;

export interface SupportService {
  /**
   * @param peer default: the peer that is asked
   * @throws not_found, peer_unreachable, deadline_exceeded
   */
  report(peer?: PeerId): Promise<PeerReport>;
}

export interface HealthService {
  /** Empty if the peer is ready. `reads` checks only what reads of cached files need. */
  notReadyReasons(purpose: 'loads' | 'reads', isSyncNeeded?: boolean): readonly string[];
  /** Undefined if this peer has all loaded files of the path on its own disk. */
  lackOf(path: string): Promise<string | undefined>;
  /** Troubles with which the peer still works, such as a disk that is too full. */
  warnings(): readonly string[];
  /** @returns whether the peer was cut off at any moment since this call */
  watchCutOff(): () => boolean;
}

export interface MetricsService {
  contentType: string;
  /** Prometheus text exposition. */
  render(): Promise<string>;
}

export type WriteOutcome = ValueOf<typeof written>;

/** The route checks the caller's rights. */
export interface RenameService {
  /** @throws unless the cluster can begin a rename now */
  ready(mayWait: boolean): Promise<void>;
  rename(rename: Rename, principal: string): Promise<ValueOf<typeof renamed>>;
}

/**
 * The writes, for a client that names these paths.
 * @throws unless it could write them at the S3 port, or has a token
 */
export type WriteService = (paths: readonly string[], isOverLoopback: boolean) => Writes;

export interface HttpServices {
  /** Absent: keys are ignored, and this process never stands still. */
  readonly attempts?: Attempts;
  /** Absent: the requests for any cluster are served. */
  readonly clusterId?: string;
  readonly write: WriteService;
  readonly renames: RenameService;
  readonly jobs: JobService;
  readonly schedules: ScheduleService;
  readonly snapshots: SnapshotService;
  readonly plans: PlanService;
  readonly waits: JobWaitService;
  readonly cluster: ClusterService;
  readonly files: FileService;
  readonly cache: CacheService;
  readonly audit: AuditService;
  readonly events: EventService;
  readonly changes: ChangeService;
  readonly history: HistoryService;
  readonly usage: UsageService;
  readonly readers: ReaderService;
  readonly doctor: DoctorService;
  readonly bench: BenchService;
  readonly support: SupportService;
  readonly mounts: MountService;
  readonly setup: SetupService;
  readonly resolveLinks: ResolveLinks;
  /** The path in a store for `/bucket/key` of the S3 port; undefined without such a bucket. */
  readonly pathOfBucket?: (name: string) => string | undefined;
  /** Undefined: this peer has no local socket. */
  readonly offerPlaces?: () => PlaceOffer | undefined;
  readonly health: HealthService;
  readonly metrics: MetricsService;
  /** Limits of requests, and the default segment size. */
  readonly limits: {
    readonly bodyMaxBytes: number;
    readonly queryMaxBytes: number;
    readonly defaultSegmentSizeBytes: number;
  };
}
