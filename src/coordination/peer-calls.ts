/**
 * Everything that peers ask and send each other over their links: name on the wire, payloads, and
 * deadline. Peers of the previous release use the same names and payloads, so a row never changes its
 * meaning; CONTRIBUTING.md tells what those peers do with a new row or field.
 *
 * A row is a `call`, or a `message` if it needs no response. Payloads are JSON. `askAll` and `askTogether` go
 * through a tree of relays, so their handler must be safe to run twice. A peer that is still starting, or does
 * not know the call, responds with `method_not_allowed`. `askAll` counts it as failed; after `ask`, catch that
 * code.
 */
import type { RemovedRecord } from '../write/removals/removal-link.ts';
import type { AuditEntry } from '../base/model/reports/audit.ts';
import type { Ailment } from '../base/ailments.ts';
import { type Append, APPEND_TELL_MS } from '../base/net/append.ts';
import type { DiskShortage } from '../base/model/reports/disk-shortage.ts';
import type { SnapshotRisk } from '../base/model/snapshots/snapshot-risk.ts';
import type { JobId, PeerId } from '../base/ids.ts';
import type { ObjectAttributes } from '../base/model/object-attributes.ts';
import {
  call,
  callBinder,
  message,
  type BoundCalls,
  type CallTransport,
} from '../base/calls/peer-call.ts';
import type { TreeOptions } from '../base/calls/relay-tree.ts';
import type { ExpectedFiles } from '../cache/index/eviction-order.ts';
import type { Eviction } from '../cache/index/evictions.ts';
import type { VersionRequest } from '../read/engine/records/read-through.ts';
import type { FileRecord, ScanRequest } from '../cache/file-catalog.ts';
import type { AskedKey, CacheUsage, SegmentCheck, SegmentKey } from '../cache/segment-cache.ts';
import type { VersionName } from '../cache/index/open-reads.ts';
import type { LevelScan } from '../read/engine/records/level-scan.ts';
import type { Start } from '../retention/versions/restarts.ts';
import type { ReplacedReport } from '../retention/versions/dead-versions.ts';
import type { PeerUsage } from '../retention/usage/read-book.ts';
import type { BytesByRule } from '../retention/usage/pin-meter.ts';
import type { FreedAmounts, FreeStatus } from '../retention/cache-report.ts';
import type { SnapshotPart } from '../base/model/reports/read-tally.ts';
import type { PlacementKind } from '../base/model/placement.ts';
import type { ChangeGroup } from '../cluster/state/records/changes.ts';
import type { JobRef } from '../cluster/state/records/job-record.ts';
import type { MountRecord } from '../cluster/state/records/mount-record.ts';
import type {
  CopyItems,
  CopyItemsRequest,
  CopySum,
  CopySumsRequest,
} from '../versions/copies/copy-responder.ts';
import type { KeptNote } from '../write/objects/kept-writes.ts';
import { type Lease, LEASE_DEADLINE_MS, type LeaseRequest } from './lease-book.ts';
import type { LargestParts, PartDemand } from '../cache/plan/part-room.ts';
import type { ExtraRequest, RoomLimit } from '../load/job/room/rooms.ts';
import type { ExpectedJob } from '../load/job/leader/early-pages.ts';
import type { JobSpec } from '../load/job/spec/spec.ts';
import type { PlannedResponses, PlannedOutcome } from '../load/job/plan/planned-owners.ts';
import type { Span } from '../cache/file-catalog.ts';
import type { Comparison, RangeReply } from '../load/job/comparison.ts';
import type * as task from '../load/job/protocol.ts';
import type { JobState, JobStatus } from '../load/job/report/job-status.ts';
import type { CopyOrder, CopyResult, FileSegments, Results } from '../repair/repair-network.ts';
import type { Amount } from '../repair/repair-progress.ts';
import type { RepairStatus } from '../repair/repairer.ts';
import type { KeptReply, KeptRequest } from '../repair/spares/spare-judge.ts';
import type { Restored } from '../repair/verify/verify-network.ts';
import { MEMBER_CALLS } from '../cluster/membership/member-calls.ts';
import type { RenameOrder, RenameProgress } from '../write/renames/renamer.ts';
import type { Untold } from '../versions/loads/run-news.ts';
import type { Reload } from '../versions/loads/reloaded-bytes.ts';
import type { SumsBatch } from '../versions/sums/batched-sums.ts';
import type { MemberSum, SumsRequest } from '../versions/sums/ring-sums.ts';
import type { ProofRequest } from '../read/snapshots/name-proofs.ts';
import type { LoadCondition } from '../base/model/reports/path-state.ts';
import type { MendRequest, MendReply } from '../retention/path-mender.ts';
import type { SnapshotReport } from '../retention/snapshots/snapshot-watch.ts';
import type { LockPiece } from '../load/job/snapshots/sent-locks.ts';
import type { AgedPage, PageRequest } from '../read/engine/checks/page-keeper.ts';

type Records = readonly FileRecord[];
/** The peer may have to read the records of ten million files, or all index files of its cache. */
export const WHOLE_CACHE_MS = 600_000;

export const PEER_CALLS = {
  ...MEMBER_CALLS,

  // Loads
  jobStatus: call<JobRef, JobStatus | undefined>('job.status', 3000),
  jobList: call<{ states?: readonly JobState[] }, readonly JobStatus[]>('job.list', 3000),
  /** Tells the leader of a submit that is being checked. */
  jobExpected: message<ExpectedJob>('job.expected'),
  taskBatch: call<task.TaskBatch, task.BatchAck>('task.batch', 10_000),
  taskResults: call<task.ResultFrame>('task.results', 10_000),
  taskInventory: call<task.InventoryRequest, task.InventoryReply>('task.inventory', WHOLE_CACHE_MS),
  taskFreeze: call<task.FreezeRequest>('task.freeze', WHOLE_CACHE_MS),
  taskDiscard: call<task.DiscardedFile>('task.discard', 10_000),
  /** Several requests share one thread, and each has up to 128 MiB or one segment. */
  taskHash: call<task.HashRequest, task.HashReply>('task.hash', 120_000),
  taskRecord: call<task.ComparedRecord>('task.record', 10_000),
  taskMove: call<task.MoveRequest, task.MoveReply>('task.move', 10_000),
  taskOffer: call<task.MoveOffer, task.OfferReply>('task.offer', 30_000),
  taskLacking: call<task.LackingRequest, task.LackingReply>('task.lacking', 10_000),
  /** A peer that has just started reads its index first. */
  taskCompare: call<Comparison, readonly RangeReply[]>('task.compare', 30_000),
  lockPut: call<LockPiece>('lock.put', 10_000),
  /** A piece of a lock file by its name, in base64. */
  lockGet: call<string, string | undefined>('lock.get', 4000),
  taskCancel: message<task.PassRef>('task.cancel'),
  taskRecall: message<task.TaskRecall>('task.recall'),
  /** The attributes that the under store sent to the owner that fetched the segment. */
  attributes: call<SegmentKey, ObjectAttributes | undefined>('object.told', 10_000),
  deletedCandidates: call<ScanRequest, Records>('deleted.candidates', WHOLE_CACHE_MS),
  deletedRemove: call<readonly RemovedRecord[]>('deleted.remove', WHOLE_CACHE_MS),
  /** Asks the leader for the room of a job's deleted files. True: some have given it, and more may. */
  deletedSearch: call<JobId, boolean>('deleted.search', 10_000),
  /** The segments of these deleted files count as unused room. */
  deletedRetire: call<Records>('deleted.retire', 10_000),
  reloadEnded: call<Reload>('reload.ended', WHOLE_CACHE_MS),
  /** The owner may first have to give up a silent peer. */
  runUnfinished: call<JobId, Untold>('run.unfinished', 8000),
  planTasks: call<
    { id: string; batch: task.TaskBatch; expected?: ExpectedFiles | undefined },
    PlannedResponses
  >('plan.tasks', 30_000),
  /** The peer reads the names of what would be evicted from its disk. */
  planEnd: call<{ id: string }, PlannedOutcome>('plan.end', 60_000),
  roomLimit: call<{ paths: readonly string[] }, RoomLimit>('room.limit', 2000),
  roomParts: call<{ spec: JobSpec; demand: PartDemand }, LargestParts>(
    'room.parts',
    WHOLE_CACHE_MS,
  ),
  roomExtra: call<ExtraRequest, PartDemand['steps']>('room.extra', WHOLE_CACHE_MS),
  roomTrim: call<{ spec: JobSpec; demand: PartDemand; part: number }>('room.trim', WHOLE_CACHE_MS),
  planDrop: message<{ id: string }>('plan.drop'),
  /** Asks the leader whether every segment lies on its owners. */
  placementInOrder: call<null, boolean>('plan.order', 2000),
  bandwidthLease: call<LeaseRequest, Lease>('bandwidth.lease', LEASE_DEADLINE_MS),
  readerWaits: message<null>('read.waits'),

  // What is cached
  record: call<{ path: string }, FileRecord | undefined>('catalog.get', 5000),
  /** Those of the files that the peer has a record of. */
  records: call<readonly string[], Records>('catalog.getAll', 5000),
  /** New versions with fewer copies, for a peer that was a home of the old ones. */
  narrowed: call<Records>('catalog.narrowed', 5000),
  /** The record of a file that was read through, which its first home makes if there is none. */
  keptVersion: call<VersionRequest, FileRecord | undefined>('catalog.readThrough', 5000),
  versionsReplaced: call<ReplacedReport>('versions.replaced', 2000),
  /** A renewal waits for the store. */
  storePage: call<PageRequest, AgedPage | undefined>('store.page', 30_000),
  /** This process stops, and owes the receiver no such report. */
  versionsSettled: call<Start>('versions.settled', 1000),
  /** For each version, whether a response of the peer has yet to open segments of it. */
  versionsRead: call<readonly VersionName[], readonly boolean[]>('versions.read', 5000),
  copySums: call<CopySumsRequest, readonly CopySum[]>('copy.sums', 5000),
  copyItems: call<CopyItemsRequest, CopyItems | null>('copy.items', 5000),
  scan: call<LevelScan, Records>('catalog.scan', 5000),
  sums: call<SumsRequest, readonly MemberSum[]>('catalog.sums', 5000),
  expectRanges: message<readonly Span[]>('catalog.expect'),
  sumsOfMany: call<SumsBatch, readonly (readonly MemberSum[])[]>('catalog.sumsOfMany', 5000),
  /** Names the start of the peer, and the damage to its catalogue since. */
  catalogLife: call<null, string>('catalog.life', 5000),
  snapshotProved: call<ProofRequest, boolean>('snapshot.proved', 5000),
  /** Has the peer count its snapshots again. */
  snapshotRecount: call<null>('snapshot.recount', 5000),
  holds: call<readonly AskedKey[], readonly boolean[]>('segments.held', 5000),
  /** For each segment, why the peer has evicted it. Null: it does not know. */
  evictions: call<readonly SegmentKey[], readonly (Eviction | null)[]>('segments.evicted', 2000),
  isLoading: call<SegmentKey, boolean>('segments.loading', 2000),
  freed: call<{ number: number }, FreedAmounts>('cache.freed', 30_000),
  freeSteps: call<null, number>('cache.freeSteps', 5000),
  freeStatus: call<{ path: string }, FreeStatus | undefined>('cache.freeStatus', 3000),

  // Usage
  /** The peer reads the index files of its cache. */
  usage: call<null, PeerUsage>('usage.view', 120_000),
  /** Of the snapshots with these spaces, or of all. */
  snapshotParts: call<readonly string[] | null, readonly SnapshotPart[]>(
    'usage.snapshotParts',
    5000,
  ),
  bytesByRule: call<null, BytesByRule>('usage.spaceByRule', 2000),

  // Changes of files
  /** The leader responds when the group is committed, and every current peer has applied it. */
  changesAdd: call<ChangeGroup>('changes.add', 10_000),
  /** Responds with the revision of the changes that the holder of the lease has to apply first. */
  changesLease: call<null, number>('changes.lease', 2000),
  /** Whether the peer has applied that revision. It waits for that. */
  changesApplied: call<number, boolean>('changes.applied', 3000),
  /** The peer waits until it has applied all that is committed. */
  catchUp: call<null, boolean>('state.catchUp', 2000),
  /** For the FUSE mounts that follow the peer, or one of its guests. */
  appended: call<Append>('changes.appended', APPEND_TELL_MS),
  /** A guest has a member run its renames. */
  renameReady: call<boolean>('rename.ready', 10_000),
  rename: call<{ rename: RenameOrder; principal: string | undefined }, RenameProgress>(
    'rename.run',
    10_000,
  ),
  /** The client of that rename has closed its connection. */
  renameLeft: message<RenameOrder>('rename.left'),
  /** Whether the rename with that number makes progress at its runner. */
  renameAdvances: call<number, boolean>('rename.advances', 2000),
  /** Where the bytes of written files are held for their loads. */
  writesKept: call<readonly KeptNote[]>('write.kept', 3000),

  // Repair and verification
  repairStatus: call<null, RepairReport>('repair.status', 2000),
  placementMoves: call<PlacementKind, Amount>('repair.moves', 20_000),
  repairPaths: call<readonly string[]>('repair.look', 10_000),
  /** A cache directory of the caller has gone out of service, or is back. */
  repairDisks: call<null>('repair.disks', 5000),
  pathMend: call<MendRequest, MendReply>('path.mend', WHOLE_CACHE_MS),
  pathRestored: call<null>('path.restored', 5000),
  /** These two go to the leader. */
  pathDoubt: call<null>('path.doubt', 5000),
  pathStates: call<readonly JobId[], readonly LoadCondition[]>('path.states', 2000),
  repairCopy: call<readonly CopyOrder[], Results<CopyResult>>('repair.copyAll', 300_000),
  repairHandOver: call<Records, Records>('repair.handOver', 10_000),
  /** The same after a change of the ring: the caller also sees to the segments. */
  repairMove: call<Records, Records>('repair.takeMoved', 10_000),
  repairKeepSegments: call<readonly FileSegments[], readonly (readonly number[])[]>(
    'repair.keepSegments',
    10_000,
  ),
  /** Which of these segments the peer keeps. The caller may then drop its spare copies of them. */
  repairKept: call<KeptRequest, KeptReply>('repair.kept', 10_000),
  /** The deadline is enough to read the segments from a slow disk that is in use. */
  verifyCheck: call<readonly FileSegments[], readonly SegmentCheck[]>('verify.check', 300_000),
  verifyRestore: call<readonly CopyOrder[], Results<Restored>>('verify.restoreAll', 300_000),
  verifyRecords: call<Records, Results<boolean>>('verify.records', 10_000),

  // Mounts
  /** Whether the peer uses the mount of the cluster, or for null has removed it. */
  mountInForce: call<{ path: string; mount: MountRecord | null }, boolean>('mounts.inForce', 2000),
  /** Why the peer could not use a store that is about to be added. Absent: it could. */
  mountTrial: call<MountRecord, { readonly reason?: string }>('mounts.trial', 7000),
  /** The sender's endpoint of each mount. */
  mountEndpoints: message<Readonly<Record<string, string>>>('mounts.endpoints'),
  /** For each other endpoint that the sender has met on its links, one peer that uses it. */
  otherEndpoints:
    message<Readonly<Record<PeerId, Readonly<Record<string, string>>>>>('mounts.otherEndpoints'),
  /** The response has no version if the store has no such object. */
  objectVersion: call<{ path: string }, { version?: string }>('mounts.version', 5000),
  /** Versions by path of the objects after `after` up to `last`; nothing if the digest is the same. */
  pageVersions: call<
    { root: string; after?: string; last: string; digest: string },
    Readonly<Record<string, string>> | undefined
  >('mounts.page', 20_000),
  /** The version that a file of a `file://` mount has on the peer's host. */
  inodes: call<{ mount: string; path: string; differs: boolean }, string | undefined>(
    'mounts.inodes',
    2000,
  ),

  // For operators
  /** With `asksStores` the peer first probes stores that were not used lately, for up to 3 s. */
  facts: call<{ asksStores: boolean }, PeerFacts>('peer.facts', 5000),
  /** Clients of REST wait 10 s. A `light` run measures no speeds. */
  doctor: call<'light' | null, DoctorReport>('doctor.checks', 7500),
  /** From a member to its guest: the first member that the guest cannot reach. */
  guestReach: call<null, DoctorReport['checks'][number] | undefined>('doctor.guestReach', 5000),
  /** The type of the file system that is mounted at this directory of the host. */
  mountType: call<string, string | null>('mount.typeAt', 5000),
  history: call<{ count: number }, PeerHistory>('history.view', 2000),
  audit: call<null, readonly AuditEntry[]>('audit.entries', 2000),
  supportFiles: call<null, readonly { name: string; text: string }[]>('support.report', 8000),
};

export type PeerCalls = BoundCalls<typeof PEER_CALLS>;

export function peerCalls(self: PeerId, network: CallTransport, tree?: TreeOptions): PeerCalls {
  return callBinder(self, network, tree)(PEER_CALLS);
}

export interface RepairReport extends RepairStatus, SnapshotReport {
  /** Index of the last log entry that the peer had applied when it reported. */
  readonly appliedIndex: number;
  /** Cache directories whose disk is too full for their configured size. */
  readonly fullDisks?: readonly ({ readonly path: string } & DiskShortage)[];
  /** None of its cache directories is in service. */
  readonly hasNoDisk?: boolean;
  /** Whether everybody on another machine may use the peer's REST port. */
  readonly isRestOpen?: boolean;
  /** Of the snapshots that this peer counts. */
  readonly snapshotsAtRisk?: readonly SnapshotRisk[];
}

/** A mount that the peer has, and whether the peer can use its store. */
export interface MountFacts {
  readonly mount: MountRecord;
  readonly source: 'cluster' | 'configuration';
  readonly endpoint?: string;
  readonly reachable?: boolean;
  readonly reason?: string;
  /** Its place at the S3 port, see `stores/bucket-names.ts`. */
  readonly bucket?: string;
  readonly base?: string;
  readonly whyNoBucket?: string;
}

/** What a peer reports about itself for `cluster status` and `mount list`. */
export interface PeerFacts {
  readonly version: string;
  /** Wall-clock milliseconds. */
  readonly startedAtMs: number;
  /** Settings that are meant to be the same on all peers, as text by their keys. */
  readonly settings: Readonly<Record<string, string>>;
  readonly mounts: readonly MountFacts[];
  readonly cache?: Pick<CacheUsage, 'capacityBytes' | 'usedBytes'>;
  /** Where clients reach the peer. */
  readonly endpoints?: { restEndpoint: string; s3Endpoint?: string; s3Anonymous?: boolean };
  /** Directories that fail or have no room, each with a phrase that says so. */
  readonly troubles: readonly string[];
  readonly ailments?: readonly Ailment[];
}

export interface DoctorReport {
  /** The peer's wall clock at the end of the checks. */
  readonly atMs: number;
  /** From the arrival of the request to the response. */
  readonly heldMs?: number;
  /** Absent or empty: unknown, or a trial on loopback. */
  readonly machine?: string;
  readonly checks: readonly {
    level: 'wrong' | 'note' | 'ok';
    subject: string;
    text: string;
    remedy?: string;
    path?: string;
  }[];
}

export interface PeerHistory {
  /** Milliseconds since the end of the newest step. */
  readonly ageMs: number;
  /** Amounts by the name of their series, newest last. */
  readonly series: Readonly<Record<string, readonly (number | null)[]>>;
}
