/**
 * Performs one task of an owner: stores the segment, writes the file's record, leases both for the
 * pass, and returns what is stored. Also keeps the totals of the work for each job.
 *
 * Invariant: a segment or record that is reported as stored is durable and leased, so it is not
 * evicted before the verdict.
 */
import { BoundedMap } from '../../base/bounded-map.ts';
import type { StopSignal } from '../../base/stop-signal.ts';
import { formatSum, type CombinableSum } from '../../base/checksums/crc-combine.ts';
import { invalidArgument, RingloadError } from '../../base/errors.ts';
import type { JobId, PeerId } from '../../base/ids.ts';
import { formatDigest, recordDigest, segmentDigest } from '../../cache/digest.ts';
import { withAttributes, type ObjectAttributes } from '../../base/object-attributes.ts';
import type { FileCatalog, FileRecord } from '../../cache/file-catalog.ts';
import {
  segmentKeyOf,
  type ResidentSegment,
  type SegmentKey,
  type SegmentStore,
} from '../../cache/segment-store.ts';
import type { TallyCounts } from '../../cluster/job-record.ts';
import type { LoadOutcome, LoadRequest, SegmentLoader } from '../../data/segment-loader.ts';
import {
  leaseOf,
  METADATA_ONLY_INDEX,
  type PassRef,
  type Task,
  type TaskBatch,
  type TaskOptions,
  type TaskResult,
} from '../protocol.ts';
import { RecordWriter } from './record-writer.ts';

export interface PerformerOptions {
  readonly store: Pick<SegmentStore, 'open' | 'drop' | 'lease'>;
  readonly catalog: FileCatalog;
  readonly loader: SegmentLoader;
  /** Computes a checksum of the bytes, in hex digits. */
  readonly sumOf: (algorithm: CombinableSum, chunks: AsyncIterable<Uint8Array>) => Promise<string>;
  /** Data endpoint of a member. Undefined when it is unknown. */
  readonly endpointOf: (peer: PeerId) => string | undefined;
  /**
   * Asks a peer for the attributes that it got for an object from the under store. Used for a
   * segment that was followed. Undefined when the peer has none, or when objects of that store have
   * none.
   */
  readonly attributesAt?: (peer: PeerId, key: SegmentKey) => Promise<ObjectAttributes | undefined>;
}

/** One task of a batch, with its signal and callback. */
export interface TaskContext {
  readonly pass: PassRef;
  readonly batch: TaskBatch;
  readonly task: Task;
  readonly signal: StopSignal;
  /** Called when the under store starts to send the segment, so that owners can follow. */
  readonly onBegun: () => void;
}

type Mutable<T> = { -readonly [K in keyof T]: T[K] };

/** Number of jobs whose totals are kept. */
const TALLY_MAX_COUNT = 10_000;
/** How often a segment is loaded that is evicted before its lease. */
const LOAD_MAX_COUNT = 3;

export class TaskPerformer {
  readonly #options: PerformerOptions;
  readonly #tallies = new BoundedMap<JobId, Mutable<TallyCounts>>(TALLY_MAX_COUNT);
  readonly #records: RecordWriter;

  constructor(options: PerformerOptions) {
    this.#options = options;
    this.#records = new RecordWriter(options.catalog);
  }

  /** @throws the error that the leader receives as the failure of the task. */
  perform(context: TaskContext): Promise<TaskResult> {
    return context.task.index === METADATA_ONLY_INDEX
      ? this.#storeRecord(context)
      : this.#storeSegment(context);
  }

  async #storeRecord({ pass, batch, task }: TaskContext): Promise<TaskResult> {
    const record = recordOf(batch, task);
    const { loadedBy } = await this.#records.put(record, batch.options.reload, leaseOf(pass));
    return resultOf(task, record, loadedBy === batch.jobId);
  }

  /**
   * Loads the segment and leases it. If it is evicted between the two, it is loaded again. The
   * lease comes last, because leased segments count in the inventory: no step that can fail may
   * come after it.
   */
  async #storeSegment(context: TaskContext): Promise<TaskResult> {
    const { pass, batch, task, signal } = context;
    const { store, loader } = this.#options;
    const holder = leaseOf(pass);
    let record = recordOf(batch, task);
    const key = segmentKeyOf(record, task.index);
    const request = this.#requestOf(context, key);
    if (batch.files[task.file]?.isRefetched === true) await store.drop(key);
    for (let attempt = 0; attempt < LOAD_MAX_COUNT; attempt += 1) {
      const outcome = await loader.load(request, signal);
      if (outcome.own && outcome.filled) {
        const tally = this.tallyOf(batch.jobId);
        tally.segmentCount += 1;
        tally.storedBytes += task.length;
      }
      const isAsked = outcome.attributes === undefined && task.follows === true && task.record;
      const attributes = isAsked ? await this.#attributesFromSource(task, key) : outcome.attributes;
      if (attributes) record = withAttributes(record, attributes);
      if (task.record) record = await this.#records.put(record, false, holder);
      signal.throwIfAborted();
      if (store.lease(key, holder)) return this.#report(context, record, outcome);
    }
    throw new RingloadError(
      'cache_io',
      `segment ${String(key.index)} of ${key.path} was evicted several times before it could be leased`,
    );
  }

  #report(
    { batch, task }: TaskContext,
    record: FileRecord,
    outcome: LoadOutcome,
  ): TaskResult | Promise<TaskResult> {
    const { segment } = outcome;
    const { key, lengthBytes, crc32c, loadedBy } = segment;
    const result = resultOf(task, record, loadedBy === batch.jobId);
    result.digest = formatDigest(outcome.digest ?? segmentDigest(key, lengthBytes, crc32c));
    if (outcome.isChecked === true) result.isChecked = true;
    if (record.attributes && areAttributesNews(batch, task)) result.attributes = record.attributes;
    const wanted = batch.files[task.file]?.sum;
    if (wanted === undefined) return result;
    const withSum = (sum: string | undefined): TaskResult =>
      sum === undefined ? result : { sum, ...result };
    if (outcome.sum !== undefined) return withSum(outcome.sum);
    return this.#knownSum(wanted, { batch, task, segment }).then(withSum);
  }

  /** Asks the source for the attributes of a followed object, which the leader did not know. */
  async #attributesFromSource(task: Task, key: SegmentKey): Promise<ObjectAttributes | undefined> {
    const [source] = task.sources;
    if (source === undefined) return undefined;
    return this.#options.attributesAt?.(source, key).catch(() => undefined);
  }

  /**
   * The wanted checksum of a resident segment. It is computed from the disk only if this job stored
   * the segment and the first pass is running: then an earlier answer with the checksum was lost.
   */
  async #knownSum(
    wanted: CombinableSum,
    { batch, task, segment }: { batch: TaskBatch; task: Task; segment: ResidentSegment },
  ): Promise<string | undefined> {
    if (wanted === 'crc32c') return formatSum(wanted, BigInt(segment.crc32c));
    const isOurs = segment.loadedBy === batch.jobId && !task.copy;
    if (!isOurs || batch.pass > 1) return undefined;
    const reader = await this.#options.store.open(segment.key);
    if (!reader) return undefined;
    try {
      return await this.#options.sumOf(wanted, reader.read(0, reader.lengthBytes));
    } catch {
      // The segment is leased already, so its task must not fail. A damaged segment is missing in
      // the inventory, and the next pass loads it again.
      return undefined;
    } finally {
      reader.close();
    }
  }

  /** @throws peer_unreachable while the addresses of the sources are not known */
  #requestOf({ batch, task, onBegun }: TaskContext, key: SegmentKey): LoadRequest {
    const { options } = batch;
    const { followMinBytes = Infinity } = options;
    const file = batch.files[task.file];
    // No checksum is computed for a copy: its source has reported the checksum already, and copies
    // are compared by CRC32C.
    const sum = file?.sum === 'crc32c' || task.copy ? undefined : file?.sum;
    const tally = this.tallyOf(batch.jobId);
    const isPatient = task.attempt < options.patientAttemptCount;
    const sources = sourcesOf(task, options);
    const peerEndpoints = sources.flatMap((peer) => this.#options.endpointOf(peer) ?? []);
    if (isPatient && peerEndpoints.length === 0 && sources.length > 0) {
      // The source may be a new member that this peer will know soon.
      throw new RingloadError(
        'peer_unreachable',
        'this peer does not know the address of any source yet',
      );
    }
    return {
      key,
      lengthBytes: task.length,
      fileSizeBytes: file?.sizeBytes ?? 0,
      peerEndpoints,
      allowUfs: task.follows !== true,
      waitForPeers: isPatient,
      job: batch.jobId,
      reload: options.reload,
      deepVerify: options.deepVerify,
      meter: (from, receivedBytes) => {
        if (from === 'ufs') tally.ufsBytes += receivedBytes;
        else tally.copiedBytes += receivedBytes;
      },
      ...(sum !== undefined && { sum }),
      ...(task.follows && { follows: true }),
      ...(!task.copy && task.length >= followMinBytes && { onBegun }),
      ...(options.bandwidthBps !== undefined && {
        bandwidthBps: options.bandwidthBps,
        bandwidthGroup: batch.jobId,
      }),
    };
  }

  /** Work for the job since this process started. The numbers only grow. */
  tallyOf(jobId: JobId): Mutable<TallyCounts> {
    let tally = this.#tallies.get(jobId);
    if (!tally) {
      tally = { segmentCount: 0, storedBytes: 0, ufsBytes: 0, copiedBytes: 0 };
      // The totals stay after the leases are released, because a resumed job continues with them.
      this.#tallies.set(jobId, tally);
    }
    return tally;
  }
}

/** @param isOurs this job has stored it, now or earlier */
function resultOf(task: Task, record: FileRecord, isOurs: boolean): Mutable<TaskResult> {
  const result: Mutable<TaskResult> = { id: task.id, status: isOurs ? 'loaded' : 'resident' };
  if (task.record) result.recordDigest = formatDigest(recordDigest(record));
  return result;
}

/** Whether the leader did not send the object's attributes, and other homes need them. */
function areAttributesNews(batch: TaskBatch, task: Task): boolean {
  if (task.index > 0 || batch.files[task.file]?.attributes) return false;
  return batch.options.replicaCount > 1 || !task.record;
}

/**
 * The peers that are asked for the segment before the under store. A reload copies only what a source
 * has acknowledged for this job: other peers may hold the old bytes.
 */
export function sourcesOf(
  { copy, sources }: Task,
  { reload }: Pick<TaskOptions, 'reload'>,
): readonly PeerId[] {
  return reload && !copy ? [] : sources;
}

/** The record of the file that the task belongs to. @throws invalid_argument */
export function recordOf(batch: TaskBatch, task: Task): FileRecord {
  const file = batch.files[task.file];
  if (!file) {
    throw invalidArgument(
      `task ${String(task.id)} names file ${String(task.file)} of ${String(batch.files.length)}`,
    );
  }
  const { segmentSizeBytes, segmented, replicaCount } = batch.options;
  const { afterFree = 0, jobId } = batch;
  return {
    segmentSizeBytes,
    segmented,
    replicaCount,
    loadedBy: jobId,
    ...file,
    ...(afterFree > 0 && { afterFree }),
  };
}
