/** The parts of a peer that the routes call. */
import type { BenchService } from '../../admin/doctor/bench/bench-service.ts';
import type { DoctorService } from '../../admin/doctor/doctor-service.ts';
import type { SupportService } from '../../admin/doctor/support-service.ts';
import type { MountService } from '../../admin/mounts/mount-service.ts';
import type { Metrics } from '../../admin/obs/metrics.ts';
import type { AppendRelay } from '../../services/append-relay.ts';
import type { CacheService } from '../../services/cache-service.ts';
import type { ChangeFeed } from '../../services/change-feed.ts';
import type { ClusterService } from '../../services/cluster-service.ts';
import type { EventBook } from '../../services/event-book.ts';
import type { HealthService } from '../../services/health-service.ts';
import type { HistoryService } from '../../services/history-service.ts';
import type { JobService } from '../../services/job-service.ts';
import type { JobWaits } from '../../services/job-waits.ts';
import type { PlanService } from '../../services/plan-service.ts';
import type { ReaderService } from '../../services/reader-service.ts';
import type { ScheduleService } from '../../services/schedule-service.ts';
import type { SetupService } from '../../services/setup/setup-service.ts';
import type { NamedJobService } from '../../services/snapshots/named-job-service.ts';
import type { SnapshotService } from '../../services/snapshots/snapshot-service.ts';
import type { UserService } from '../../services/user-service.ts';
import type { UsageService } from '../../services/usage-service.ts';
import type { AuditEntry } from '../../base/model/reports/audit.ts';
import type { Principal } from '../../read/rights/principal.ts';
import type { PlaceOffer } from '../../base/net/places.ts';
import type { AuditView } from '../../contract/values.ts';
import type { Attempts } from '../../write/once/attempt.ts';
import type { FileService } from '../../read/engine/door.ts';
import type { ResolveLinks } from '../../read/rights/link-rights.ts';
import type { Writes } from '../../write/objects/writes.ts';
import type { Renamer } from '../../write/renames/renamer.ts';

/** The public members of a class, without its end. */
type Calls<Service> = Omit<Service, 'close' | symbol>;

interface AuditService {
  /** Writes the entry to the log, and keeps it. */
  note(entry: AuditEntry): void;
  view(): Promise<AuditView>;
}

/**
 * The writes, for a client that names these paths.
 * @throws unless it could write them at the S3 port, or has a token
 */
export type WriteService = (paths: readonly string[], isOverLoopback: boolean) => Writes;

export interface HttpServices {
  readonly attempts: Attempts;
  /** Absent: the requests for any cluster are served. */
  readonly clusterId?: string;
  readonly write: WriteService;
  readonly renames: Pick<Renamer, 'ready' | 'rename'>;
  readonly jobs: Calls<JobService>;
  readonly schedules: Omit<Calls<ScheduleService>, 'listingOf'>;
  readonly snapshots: Calls<SnapshotService>;
  readonly namedJobs: Calls<NamedJobService>;
  readonly plans: Calls<PlanService>;
  readonly waits: Calls<JobWaits>;
  readonly cluster: Calls<ClusterService>;
  readonly files: FileService;
  readonly cache: Calls<CacheService>;
  readonly audit: AuditService;
  readonly events: Calls<EventBook>;
  readonly changes: Pick<ChangeFeed, 'follow'>;
  readonly appends: Calls<AppendRelay>;
  readonly history: Pick<HistoryService, 'view'>;
  readonly usage: Calls<UsageService>;
  readonly readers: Omit<ReaderService, 'reports'>;
  readonly doctor: Calls<DoctorService>;
  readonly bench: Calls<BenchService>;
  readonly support: Calls<SupportService>;
  readonly mounts: Omit<Calls<MountService>, 'change'>;
  readonly users: Omit<Calls<UserService>, 'keepSealed'>;
  readonly setup: Calls<SetupService>;
  readonly resolveLinks: ResolveLinks;
  /** The path in a store for `/bucket/key` of the S3 port; undefined without such a bucket. */
  readonly pathOfBucket: (name: string) => string | undefined;
  /** The name of a directory at the hub's routes; undefined if it has none. */
  readonly repositoryAt: (path: string) => Promise<string | undefined>;
  /** Undefined: this peer has no local socket. */
  readonly offerPlaces?: (caller: Principal) => PlaceOffer | undefined;
  /** Whether the S3 port takes a key pair with this id. */
  readonly hasKey?: (id: string) => boolean;
  readonly health: Calls<HealthService>;
  readonly metrics: Pick<Metrics, 'contentType' | 'render' | 'seenBy'>;
  /** Limits of requests, and the default segment size. */
  readonly limits: {
    readonly bodyMaxBytes: number;
    readonly queryMaxBytes: number;
    readonly defaultSegmentSizeBytes: number;
  };
}
