/**
 * The messages between leader and owners about a job. A task is one segment, or the metadata of one
 * file, for one owner in one attempt. Tasks travel in batches, responses in result frames.
 *
 * Every order carries (job, run, term, epoch). An owner refuses an order that is older than what it
 * knows.
 */
import type { PassNumber } from '../../versions/loads/pass-number.ts';
import type { Bottleneck } from '../../base/model/reports/bottleneck.ts';
import { WEIGHTS, type Share } from '../../base/collections/fair-queue.ts';
import type { Copies } from '../../base/model/copies.ts';
import type { CombinableSum, HashAlgorithm } from '../../base/checksums/crc-combine.ts';
import type { WireError } from '../../base/errors.ts';
import type { Epoch, JobId, PeerId, Term } from '../../base/ids.ts';
import type { ObjectAttributes } from '../../base/model/object-attributes.ts';
import type { FileRecord, RecordInventory } from '../../cache/file-catalog.ts';
import type { RangeRequest } from '../../stores/range-reads.ts';
import type { Inventory, SegmentKey } from '../../cache/segment-cache.ts';
import type {
  ExpectedInventory,
  PassPlacement,
  TallyCounts,
} from '../../cluster/state/records/job-record.ts';

/** Index that stands for "no segment": the task only stores the file's metadata. */
export const METADATA_ONLY_INDEX = -1;

/** A file in the version that was listed. Sent once per batch. */
export interface TaskFile {
  readonly path: string;
  readonly version: string;
  readonly sizeBytes: number;
  readonly mtimeMs: number;
  readonly linkTarget?: string;
  /** As the record has it. */
  readonly part?: number;
  /** Kind of the under store's checksum of the whole file. Owners compute it per segment. */
  readonly sum?: CombinableSum;
  /** The listing has a hash of the file, so its record keeps the result of a comparison. */
  readonly hasHash?: boolean;
  /** The resident segments did not match that checksum and must be fetched again. */
  readonly isRefetched?: boolean;
  /** Further properties of the object, for its record. */
  readonly attributes?: ObjectAttributes;
}

export interface Task {
  /** Unique within (job, run, term), and higher than the ids of all earlier passes. */
  readonly id: number;
  readonly attempt: number;
  /** Position in {@link TaskBatch.files}. */
  readonly file: number;
  /** 0-based segment, or {@link METADATA_ONLY_INDEX}. */
  readonly index: number;
  /** Bytes of the segment; 0 for metadata. */
  readonly length: number;
  /** The task also stores the file's metadata, because this owner is one of its homes. */
  readonly record: boolean;
  /**
   * Peers that should hold the segment. They are asked in order, before the under store. Empty:
   * fetch from the under store.
   */
  readonly sources: readonly PeerId[];
  /** The sources acknowledged the segment. Copies go before tasks that may have to fetch. */
  readonly copy: boolean;
  /** The sources still receive the segment. The owner copies what they receive, or nothing. */
  readonly follows?: boolean;
  /** Others may follow this task also if it is a copy. The owner reports its begin and its progress. */
  readonly isChained?: boolean;
  /** The peer that knows the attributes of the object. Default: the first source. */
  readonly fetcher?: PeerId;
}

/** Names one pass of one run of a job. The inventories of owners are counted by pass. */
export interface PassRef {
  readonly jobId: JobId;
  readonly run: number;
  readonly term: Term;
  readonly pass: number;
}

export interface TaskBatch extends PassRef {
  /** A record that replaces another one gets its copies too. Repair makes those that no task does. */
  readonly keepsCopies?: true | undefined;
  readonly epoch: Epoch;
  readonly files: readonly TaskFile[];
  readonly tasks: readonly Task[];
  readonly options: TaskOptions;
  /** Number of the newest free that the leader knows. Default 0. */
  readonly afterFree?: number;
  /** Number of the newest change that the leader knew before it listed the files. Default 0. */
  readonly afterChange?: number;
  readonly number?: PassNumber | undefined;
  /** Of a load that makes a snapshot: where the owner keeps the files of this pass. */
  readonly space?: string | undefined;
}

/** The part of the job's spec that owners need. */
export interface TaskOptions extends Copies {
  readonly segmentSizeBytes: number;
  readonly segmented: boolean;
  readonly metadataOnly: boolean;
  /** Fetch resident segments again, unless this job loaded them. */
  readonly reload: boolean;
  /** Of an import: see `RangeRequest`. */
  readonly importer?: RangeRequest['importer'];
  /** Read and check resident segments before reporting them as resident. */
  readonly deepVerify: boolean;
  /** In attempts below this, an unreachable source is waited for. The UFS is not used. */
  readonly patientAttemptCount: number;
  readonly bandwidthBps?: number;
  /** Default: medium. */
  readonly priority?: keyof typeof WEIGHTS;
  /** On whose account the job runs. */
  readonly principal?: string;
  /**
   * When a fetch of at least this size begins, the owner reports it, so that others can follow it.
   * Absent: no fetch is followed.
   */
  readonly followMinBytes?: number;
  /** No loaded data may be evicted for these segments. */
  readonly isSparing?: true;
  /** A second owner gets a spare copy, although the load has one. */
  readonly hasSpares?: true;
}

/** How many tasks and bytes the leader may have outstanding at this owner. */
export interface BatchAck {
  readonly windowTasks: number;
  readonly windowBytes: number;
}

export interface TaskResult {
  readonly id: number;
  /** `loaded`: by this job, now or earlier. `resident`: before this job. `failed`: see `error`. */
  readonly status: 'loaded' | 'resident' | 'failed';
  /** Digest of the stored segment, 16 hex digits. Absent for metadata and failures. */
  readonly digest?: string;
  /** Digest of the file's record, 16 hex digits, if the task stored one. */
  readonly recordDigest?: string;
  /** Checksum of the segment, of the kind that {@link TaskFile.sum} names, if it was computed. */
  readonly sum?: string;
  /** The segment is the whole file and matched the checksum that came with it. */
  readonly isChecked?: boolean;
  /** A task that could have fetched the segment has found it on a peer. */
  readonly isCopied?: true;
  /** As the file's record has it, if the task stored one. */
  readonly comparison?: string;
  /** Further properties of the object that the other homes of its record do not know yet. */
  readonly attributes?: ObjectAttributes;
  /**
   * The file is cached in another version, whose record this home keeps until a task without a segment
   * brings the new one. Also with the error `cache_full`.
   */
  readonly isReplacing?: true;
  readonly error?: WireError;
}

/** How often an owner reports the progress of chained tasks. */
export const PROGRESS_INTERVAL_MS = 400;

/** What an owner reports about tasks that still run. */
export interface RunningUpdate {
  /** Tasks whose bytes arrive now, so that other owners can follow. */
  readonly begun?: readonly number[];
  readonly progress?: readonly (readonly [taskId: number, receivedBytes: number])[];
  /** The window from now on. */
  readonly window?: BatchAck;
  /** What keeps the owner from doing the job's tasks faster. Absent: it does not know. */
  readonly bottleneck?: Bottleneck;
  /** Its name, if that is a setting. */
  readonly setting?: string;
}

export interface ResultFrame extends PassRef, RunningUpdate {
  /** Empty: the owner reports that it is still working on its tasks. */
  readonly results: readonly TaskResult[];
  /** The owner's work for the job since the owner's process started. */
  readonly tally: TallyCounts;
  readonly generation: number;
}

export interface InventoryRequest extends PassRef {
  /** The path of the job: only records at or below it are counted. Absent: all records. */
  readonly path?: string;
  /** The owner counts only after it has carried out the free with this number, and all earlier ones. Default 0. */
  readonly afterFree?: number;
  /** The job has ended: the owner counts what is left of it. Since cluster format 4. */
  readonly hasEnded?: true;
  /** As in {@link TaskBatch}: its records are counted, or else it protects the counted segments from now on. */
  readonly space?: string | undefined;
  /** For a selected peer after moves, and for all peers with spare copies: asks for {@link InventoryReply.beyondRing}. */
  readonly under?: Pick<MoveRequest, 'to' | 'options'> | undefined;
}

/** Makes the records that a peer holds for the pass those of its snapshot, if they have that sum. */
export interface FreezeRequest
  extends PassRef, Pick<InventoryRequest, 'space'>, Omit<FreezeOrder, 'space' | 'holder'> {}

export interface InventoryReply {
  readonly inventory: Inventory;
  /** Absent in responses of peers that do not count records. */
  readonly records?: RecordInventory;
  /** Another load has taken room of this pass (`owner/surplus-leases.ts`). */
  readonly hasLostRoom?: true;
  /** The part of which the peer is no owner by the ring. */
  readonly beyondRing?: ExpectedInventory;
  /** As in {@link ResultFrame}: moves have no frames. */
  readonly tally: TallyCounts;
  readonly generation: number;
}

/** Lets a peer offer what it holds for a pass to the peers that have become its owners. */
export interface MoveRequest extends PassRef, Pick<InventoryRequest, 'path' | 'space'> {
  /** Grows within a term. A request with the same number asks whether the round has ended. */
  readonly round: number;
  /** The placements under which the copies were made. */
  readonly from: readonly PassPlacement[];
  readonly to: PassPlacement;
  /** Owners that may lack segments because their disks are full. */
  readonly fullPeers: readonly PeerId[];
  readonly options: MoveOptions;
}

export type MoveOptions = Pick<
  TaskOptions,
  keyof Copies | 'segmented' | 'reload' | 'bandwidthBps' | 'priority' | 'principal' | 'isSparing'
>;

export interface MoveReply {
  readonly state: 'running' | 'done' | 'failed';
  /** The owners that have refused offers because their disks are full. */
  readonly fullPeers: readonly PeerId[];
}

/** Segments and records that the sender holds for a pass, and that the receiver shall hold. */
export interface MoveOffer extends PassRef, Pick<MoveRequest, 'options'> {
  readonly segments: readonly OfferedSegment[];
  readonly records: readonly FileRecord[];
  /** Number of the newest free that the sender knows. */
  readonly afterFree: number;
}

export interface OfferedSegment {
  readonly key: SegmentKey;
  readonly lengthBytes: number;
  /** Of a snapshot: the record of the file in its space. */
  readonly record?: FileRecord;
}

/** `running`: copies are under way, and the sender has to repeat the offer. */
export type OfferReply =
  | 'running'
  /** The receiver holds all but the segments at these positions, for which its disk is too full. */
  | { readonly refused: readonly number[] };

/** Asks an owner what it lacks of files that the pass has settled. */
export interface LackingRequest extends PassRef, Pick<InventoryRequest, 'space'> {
  readonly files: readonly AskedFile[];
  readonly options: Pick<
    TaskOptions,
    keyof Copies | 'segmentSizeBytes' | 'segmented' | 'reload' | 'deepVerify'
  >;
}

export interface AskedFile extends Pick<TaskFile, 'path' | 'version' | 'sizeBytes' | 'mtimeMs'> {
  readonly linkTarget?: string | undefined;
  readonly part?: number | undefined;
  /** The segments that the peer owns. {@link METADATA_ONLY_INDEX} stands for the record. */
  readonly indexes: readonly number[];
}

/** What the peer lacks: positions in {@link LackingRequest.files}, and their indexes. */
export type LackingReply = readonly (readonly [file: number, index: number])[];

/** Tasks that the owner shall give back, because another peer will do them sooner. */
export interface TaskRecall extends PassRef {
  readonly taskIds: readonly number[];
  /** False: running tasks are completed, so that their fetched bytes are not wasted. */
  readonly alsoRunning: boolean;
  /** Running copies go on from these peers instead. */
  readonly sources?: readonly PeerId[];
}

/** A version of a file that must not be served any more. */
export interface DiscardedFile {
  readonly path: string;
  readonly version: string;
  readonly sizeBytes: number;
  readonly segmentSizeBytes: number;
  /** Only for a home of the file: the record that takes the place of its own. */
  readonly mark?: FileRecord;
  /** An import drops only the segments. */
  readonly keepsRecord?: boolean;
}

export interface HashedSegment {
  /** A peer that holds it. */
  readonly source: PeerId;
  /** As that peer has acknowledged it. */
  readonly digest: string;
}

/** The next segments of a file, in order, for its running hash. */
export interface HashRequest {
  /** The same for all requests about one attempt at one file. */
  readonly id: string;
  readonly file: Omit<DiscardedFile, 'mark'>;
  readonly algorithm: HashAlgorithm;
  readonly firstIndex: number;
  readonly segments: readonly HashedSegment[];
}

export interface HashReply {
  /** Lower-case hex digits; present after the last segment of the file. */
  readonly value?: string;
  /** How many files the peer can hash at the same time. */
  readonly threadCount?: number;
}

/** A record that the pass holds already, with the result of the comparison of its file. */
export interface ComparedRecord extends PassRef {
  readonly record: FileRecord;
}

/** How the leader reaches owners. The node implements it with peer links. */
export interface OwnerTransport {
  /** @throws peer_unreachable, deadline_exceeded, stale_term, overloaded, … */
  sendBatch(to: PeerId, batch: TaskBatch): Promise<BatchAck>;
  /** @throws as above; overloaded while the owner has not yet deleted what was freed. */
  inventory(to: PeerId, request: InventoryRequest): Promise<InventoryReply>;
  /** Deletes a file that does not match the checksum of its object. */
  discard(to: PeerId, file: DiscardedFile): Promise<void>;
  /** @throws as `sendBatch`, and the error of a segment that cannot be read. */
  hash(to: PeerId, request: HashRequest): Promise<HashReply>;
  record(to: PeerId, compared: ComparedRecord): Promise<void>;
  /** Best effort: drop these tasks and report them as cancelled. */
  recall(to: PeerId, recall: TaskRecall): void;
  /** Best effort: drop all waiting tasks of this run of the job. */
  cancel(to: PeerId, pass: PassRef): void;
}

/** How an owner reaches the leader that sent a batch. */
export interface LeaderTransport {
  /** @throws as above; stale_term when that leader does not drive the job any more. */
  sendResults(to: PeerId, frame: ResultFrame): Promise<void>;
}

/** The share that a job gets of an owner. The jobs of one principal and priority have one together. */
export function shareOf(jobId: JobId, { priority = 'medium', principal }: MoveOptions): Share {
  const id = principal === undefined ? jobId : `${principal} ${priority}`;
  return { id, weight: WEIGHTS[priority] };
}

export { leaseOf } from '../../base/ids.ts';
import type { FreezeOrder } from '../../cache/snapshots/snapshot-records.ts';

/** The inverse of {@link leaseOf}. The lease of a fill names only the job, not the run. */
export function parseLease(holder: JobId): {
  readonly jobId: JobId;
  readonly run: number | undefined;
} {
  const [jobId = '', rest] = holder.split('/');
  const run = rest === undefined ? undefined : Number.parseInt(rest, 10);
  return { jobId: jobId as JobId, run };
}

/**
 * The detail `roomWait` of a task's `cache_full`: room will come, and the task waits for it. `limited`: for
 * as long as it would for a busy store.
 */
export type RoomWait = 'limited' | 'unlimited';

/** In the details of `cache_full`, with the ids joined by commas: see `leader/room-turns.ts`. */
export interface RoomRivals {
  readonly rivals: readonly JobId[];
  /** The principal of the task holds more than its `maxKept`. */
  readonly hasSurplus: boolean;
}
