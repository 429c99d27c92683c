/**
 * All that a peer takes from the world around it. `host/` has the platform of a real process, and the
 * simulators have theirs. A platform decides nothing: every rule is in a part that `openPeer` builds on it.
 */
import type { PortProbe } from '../admin/doctor/peer-checks.ts';
import type { Environment } from '../admin/config/sources/text-sources.ts';
import type { MeasuredDisk } from '../admin/doctor/bench/bench-calls.ts';
import type { BenchHostOptions } from '../admin/doctor/bench/bench-host.ts';
import type { DiskOptions } from '../admin/doctor/io/disk-checks.ts';
import type { MountsFile } from '../admin/mounts/cluster-mounts.ts';
import type { MountPoints } from '../admin/mounts/io/mount-points.ts';
import type { LiveMounts } from '../admin/mounts/live-mounts.ts';
import type { MountSigns } from '../admin/mounts/mount-signs.ts';
import type { MountHealth } from '../admin/mounts/mount-health.ts';
import type { Metrics } from '../admin/obs/metrics.ts';
import type { ProvenRevision } from '../services/start-sync.ts';
import type { AuditFile } from '../auth/audit-trail.ts';
import type { AccessSource } from '../auth/cluster-users.ts';
import type { Ailments, Ailment } from '../base/ailments.ts';
import type { Clock } from '../base/clock.ts';
import type { ClusterId, JobId, PeerId } from '../base/ids.ts';
import type { IoQueue } from '../base/io/io-queue.ts';
import type { Logger } from '../base/logger.ts';
import type { NoteFile } from '../base/model/note-file.ts';
import type { Random } from '../base/random.ts';
import type { ShortTimers } from '../base/short-timers.ts';
import type { ProcessorTimes } from '../base/stall-watch.ts';
import type { StoredCatalog } from '../cache/file-catalog.ts';
import type { SharedRecords } from '../cache/index/shared-records.ts';
import type { FileSegmentCache } from '../cache/io/file-segment-cache.ts';
import type { FileSegmentCacheOptions } from '../cache/io/open-file-segment-cache.ts';
import type { CacheUsage, ScanSegment } from '../cache/segment-cache.ts';
import type { ReplicatedState } from '../cluster/membership/consensus/replicated-state.ts';
import type { OldPeersOptions } from '../cluster/membership/old-peers.ts';
import type { PeerNetwork } from '../cluster/peer-network.ts';
import type { CheckResult } from '../contract/values.ts';
import type { StateFile } from '../guests/saved-state.ts';
import type { RequestControl } from '../transfer/control/request-control.ts';
import type { DataPlane } from '../transfer/data-plane.ts';
import type { Bandwidth } from '../transfer/limits/bandwidth.ts';
import type { DemandCount } from '../transfer/limits/demand-count.ts';
import type { PeerSegments, HashOrder, HashedBytes } from '../transfer/peers/peer-segments.ts';
import type { OpenStoreRange } from '../transfer/pieces.ts';
import type { SegmentLoader } from '../transfer/segment-loader.ts';
import type { FailureSink } from '../load/job/leader/effects/effect-context.ts';
import type { LogStorage } from '../raft/log/log-storage.ts';
import type { FileFinderOptions } from '../read/engine/records/file-finder.ts';
import type { ListerParts } from '../read/engine/listing/lister.ts';
import type { CachedVersions } from '../read/snapshots/cached-versions.ts';
import type { SnapshotReader } from '../read/snapshots/snapshot-reader.ts';
import type { UnderStoreDependencies } from '../stores/dependencies.ts';
import type { MountConfig } from '../stores/mounts.ts';
import type { UnderStore, UnderStores } from '../stores/under-store.ts';
import type { SweptFile } from '../versions/io/swept-file.ts';
import type { KeptWrites } from '../write/objects/kept-writes.ts';
import type { WriteNotices } from '../write/objects/object-writes.ts';
import type { Writes } from '../write/objects/writes.ts';
import type { ByteWork } from '../write/renames/byte-work.ts';
import type { Closer } from './closer.ts';
import type { EarlierParts, Translations } from './earlier-releases.ts';
import type { Reloads } from './reloads.ts';
import type { Identity } from '../cluster/membership/membership.ts';
import type { LinkRules } from '../cluster/membership/link-rules.ts';
import type { LockShelf } from '../load/job/snapshots/sent-locks.ts';

export interface Platform {
  readonly version: string;
  readonly clock: Clock;
  readonly newRandom: () => Random;
  /** A UUID. */
  readonly newId: () => string;
  readonly logger: Logger;
  /** The last lines of the log. */
  readonly recentLog: () => string;
  readonly metrics: PeerMetrics;
  /** The platform adds what it opens, as the parts do, so all closes in one order. */
  readonly closer: Closer;
  /** When aborted, a peer that still waits to join stops waiting and does not start. */
  readonly giveUp: AbortSignal;
  readonly reloads: Pick<Reloads, 'add'>;
  /** The memory in which serving threads find records. It is empty. */
  readonly records: SharedRecords;
  /** The memory to which the log is applied. It is empty. */
  readonly state: ReplicatedState;
  readonly machine: Machine;
  readonly disks: Disks;
  readonly links: Links;
  readonly stores: Stores;
  readonly data: DataPaths;
}

export type PeerMetrics = Pick<
  Metrics,
  | 'count'
  | 'total'
  | 'watch'
  | 'principalReads'
  | 'ufsRequest'
  | 'httpRequest'
  | 'contentType'
  | 'render'
  | 'seenBy'
>;

/** What can be measured of the host and of this process. */
export interface Machine {
  /** Empty: it does not tell this host from others. */
  readonly name: string;
  readonly cpuCount: number;
  readonly processorTimes: () => ProcessorTimes | undefined;
  /** The meter tells for what share of its time the main thread has worked since the last call. */
  readonly busyShareMeter: () => () => number;
  /** The meter tells for how many milliseconds the busiest thread has worked since the last call. */
  readonly busiestThreadMeter: () => () => number;
  readonly facts: BenchHostOptions['facts'];
  readonly watchProcess: BenchHostOptions['watch'];
  /** With which the peer still works, such as a certificate that expires soon. */
  readonly troubles: () => readonly string[];
  /** @param fileCount of the peer's catalogue */
  readonly checkLimits: (fileCount: number) => readonly CheckResult[];
  readonly checkSending: () => readonly CheckResult[];
}

/** The data directory, the cache directories and the access file. */
export interface Disks {
  /** It also locks the data directory, so it is the first call. @throws data_dir_*, data_corrupt */
  openCatalog(): Promise<StoredCatalog>;
  /** The identity for this start. */
  startIdentity(): Promise<Identity>;
  /** Resolves when the identity is durable. */
  remember(identity: Identity): Promise<void>;
  openLog(logger: Logger): Promise<LogStorage>;
  /** Opens the cache in its directories, whose disks report to `ailments`. */
  openCache(options: CachePolicy, ailments: Ailments): Promise<FileSegmentCache>;
  openNote<Note>(name: string): Promise<NoteFile<Note>>;
  openSweptFile(cluster: ClusterId): SweptFile;
  openEarlierData(parts: EarlierParts): Translations | undefined;
  openStateFile(logger: Logger): StateFile;
  openRevision(logger: Logger): ProvenRevision;
  openLockShelf(): LockShelf;
  openFailures(job: JobId, logger: Logger): FailureSink;
  /** Where {@link openFailures} writes. */
  failureListOf(job: JobId): string;
  watchAccess(logger: Logger): AccessSource;
  readonly mountsFile: MountsFile;
  readonly auditFile: AuditFile;
  /** What is wrong with the disk of the data directory. */
  probe(): Promise<Ailment | undefined>;
  queues(): readonly Pick<IoQueue, 'isReading' | 'isIdle' | 'memory'>[];
  check(
    options: Pick<DiskOptions, 'isLight' | 'usage' | 'ailments'>,
  ): Promise<readonly CheckResult[]>;
  measure(usage: CacheUsage, ms: number, signal: AbortSignal): Promise<readonly MeasuredDisk[]>;
}

export type CachePolicy = Required<
  Pick<
    FileSegmentCacheOptions,
    | 'regionSizeBytes'
    | 'idleMs'
    | 'awaitsRetention'
    | 'isReadLate'
    | 'demands'
    | 'users'
    | 'clock'
    | 'logger'
  >
>;

/** The way to other peers. */
export interface Links {
  /** Listens, and connects as `rules` allow. @throws address_in_use */
  open(identity: Identity, rules: LinkRules, logger: Logger): Promise<OpenLinks>;
  /** Further `host:port` for names with several addresses. Never rejects. */
  readonly addressesBehind: (addresses: readonly string[]) => Promise<readonly string[]>;
  readonly probePort: PortProbe;
  /** Tells clients what this peer waits for. */
  readonly explainWait: (text: string) => void;
}

export interface OpenLinks {
  readonly network: PeerNetwork & OldPeersOptions['network'];
  /** Where other peers and clients reach this one. */
  readonly address: string;
}

/** The way to under stores. */
export interface Stores {
  /** The variables that the kinds of stores read. */
  readonly env: (mounts: readonly MountConfig[]) => Environment;
  /** Of all mounts together. */
  readonly socketMaxCount: number;
  readonly mountPoints: Pick<MountPoints, 'typeAt'>;
  /** Is called once, before any store is opened. */
  connect(parts: StoreParts): Promise<void>;
  /** @throws config_invalid */
  open(mount: MountConfig, needs: StoreNeeds): Promise<UnderStore>;
}

/** What the stores report to, and are limited by, in whatever thread they run. */
export interface StoreParts {
  readonly mounted: LiveMounts;
  readonly health: MountHealth;
  readonly cached: Pick<CachedVersions, 'has'>;
  /** Undefined until the cluster can be asked. */
  readonly mountSigns: () => MountSigns | undefined;
  readonly bandwidth: Bandwidth;
  readonly demands: DemandCount;
  readonly control: RequestControl;
  readonly ailments: Ailments;
}

export type StoreNeeds = Required<
  Pick<
    UnderStoreDependencies,
    'clock' | 'random' | 'logger' | 'env' | 'hosts' | 'isCached' | 'loaded' | 'onSetback'
  >
>;

/** The ways of file data, apart from the links. */
export interface DataPaths {
  open(parts: DataPlaneParts): DataMovers;
  /** Serves segments to other peers. Resolves with the endpoint. @throws address_in_use */
  serve(parts: DataServerParts): Promise<string>;
}

export interface DataPlaneParts {
  readonly cache: FileSegmentCache;
  /** Without the limit of bandwidth, which the loader applies. */
  readonly stores: UnderStores;
  readonly bandwidth: Bandwidth;
  readonly demands: DemandCount;
  readonly control: RequestControl;
  readonly timers: ShortTimers;
  /** For the data endpoints of other peers. */
  readonly token: () => string | undefined;
}

export interface DataServerParts extends Pick<DataPlaneParts, 'cache' | 'token'> {
  readonly loader: SegmentLoader;
}

/** What moves bytes. A real peer does so outside its main thread. */
export interface DataMovers {
  readonly plane: DataPlane;
  readonly client: PeerSegments;
  /** A job was submitted: gets ready for its first fill, while the leader lists. */
  readonly expectLoad: () => void;
  /** Opens the connections with which the fetches below this path will begin. */
  readonly expectFetches: (path: string) => void;
  /** Reads a range that goes past the caches. */
  readonly openStoreRange: OpenStoreRange;
  /** @param isOwn whether the order's endpoint is that of this peer */
  readonly hashSegment: (order: HashOrder, isOwn: boolean) => Promise<HashedBytes>;
  readonly hashThreadCount: number;
  readonly scan: ScanSegment;
  readonly browse: NonNullable<ListerParts['inThread']>;
  readonly stat: FileFinderOptions['stat'];
  /** For renames. */
  readonly byteWork: ByteWork;
  readonly openWrites: (parts: WriteParts) => Writes;
}

export interface WriteParts {
  readonly stores: UnderStores;
  readonly notices: WriteNotices;
  readonly kept: KeptWrites;
  /** The source of copies out of snapshots. */
  readonly files: SnapshotReader;
  /** The data endpoints of these peers, the nearest first. @param bytes will be read from the first one */
  readonly endpointsOf: (peers: readonly PeerId[], bytes: number) => string[];
}
