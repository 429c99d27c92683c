/**
 * Performs the tasks of an owner: stores the segment, writes the file's record, leases both for the
 * pass, and reports what is stored. Tasks that reach a step together take it together. Also keeps the
 * totals of the work for each job.
 *
 * Invariant: a segment or record that is reported as stored is durable and leased, so it is not
 * evicted before the verdict.
 */
import { hasSeveralCopies } from '../../base/copies.ts';
import { BoundedMap } from '../../base/bounded-map.ts';
import type { StopSignal } from '../../base/stop-signal.ts';
import { formatSum, type CombinableSum } from '../../base/checksums/crc-combine.ts';
import { invalidArgument, RingloadError, toRingloadError } from '../../base/errors.ts';
import type { JobId, PeerId } from '../../base/ids.ts';
import { formatDigest, recordDigestText, segmentDigest } from '../../cache/digest.ts';
import { withAttributes, type ObjectAttributes } from '../../base/object-attributes.ts';
import type { FileCatalog, FileRecord } from '../../cache/file-catalog.ts';
import {
  segmentKeyOf,
  type ResidentSegment,
  type SegmentKey,
  type SegmentStore,
} from '../../cache/segment-store.ts';
import type { TallyCounts } from '../../cluster/job-record.ts';
import type { Loaded, LoadOutcome, LoadRequest } from '../../data/load-request.ts';
import type { SegmentLoader } from '../../data/segment-loader.ts';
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
  /**
   * Resolves when this peer has deleted what frees up to `afterFree` cover at the path. Undefined:
   * it has.
   */
  readonly whenFreed?: (
    path: string,
    afterFree: number,
    signal: StopSignal,
  ) => Promise<void> | undefined;
  /** Data endpoint of a member. Undefined when it is unknown. */
  readonly endpointOf: (peer: PeerId) => string | undefined;
  /**
   * Asks a peer for the attributes that it got for an object from the under store. Used for a
   * segment that was followed. Undefined when the peer has none, or when objects of that store have
   * none.
   */
  readonly attributesAt?: (peer: PeerId, key: SegmentKey) => Promise<ObjectAttributes | undefined>;
}

/** Tasks of one batch that run together and share a signal. */
export interface TaskGroup {
  readonly pass: PassRef;
  readonly batch: TaskBatch;
  readonly tasks: readonly Task[];
  readonly signal: StopSignal;
  /** Called when the bytes of the segment begin to arrive, so that owners can follow. */
  readonly onBegun: (task: Task) => void;
  /** Each task comes here once, together with those that end at the same time. */
  readonly onEnded: (ended: readonly EndedTask[]) => void;
}

export interface EndedTask {
  readonly task: Task;
  readonly result: TaskResult | RingloadError;
}

/** The request of a task for its segment. */
interface Work extends LoadRequest {
  readonly task: Task;
  record: FileRecord;
  loadCount: number;
}

interface StoredWork {
  readonly work: Work;
  readonly outcome: LoadOutcome;
}

type Meter = NonNullable<LoadRequest['meter']>;
type Mutable<T> = { -readonly [K in keyof T]: T[K] };

/** Number of jobs whose totals are kept. */
const TALLY_MAX_COUNT = 10_000;
/** How often a segment is loaded that is evicted before its lease. */
const LOAD_MAX_COUNT = 3;

export class TaskPerformer {
  readonly #options: PerformerOptions;
  readonly #tallies = new BoundedMap<JobId, Mutable<TallyCounts>>(TALLY_MAX_COUNT);
  readonly records: RecordWriter;

  constructor(options: PerformerOptions) {
    this.#options = options;
    this.records = new RecordWriter(options.catalog);
  }

  /** Never rejects. `onEnded` is not called before this call has returned. */
  async perform(group: TaskGroup): Promise<void> {
    const { batch, signal } = group;
    const { store, whenFreed } = this.#options;
    const meter = this.#meterOf(batch.jobId);
    const works: Work[] = [];
    await Promise.resolve();
    for (const task of group.tasks) {
      try {
        const record = recordOf(batch, task);
        const freed = whenFreed?.(record.path, batch.afterFree ?? 0, signal);
        if (freed) await freed;
        if (task.index === METADATA_ONLY_INDEX) {
          group.onEnded([{ task, result: await this.#storeRecord(group, task, record) }]);
          continue;
        }
        const work = this.#workOf(group, task, record, meter);
        if (batch.files[task.file]?.isRefetched === true) await store.drop(work.key);
        works.push(work);
      } catch (thrown) {
        group.onEnded([{ task, result: toRingloadError(thrown) }]);
      }
    }
    this.#load(group, works);
  }

  async #storeRecord(
    { pass, batch }: TaskGroup,
    task: Task,
    record: FileRecord,
  ): Promise<TaskResult> {
    const [stored] = await this.records.put([record], batch.options.reload, leaseOf(pass));
    return resultOf(task, record, stored?.loadedBy === batch.jobId);
  }

  #load(group: TaskGroup, works: readonly Work[]): void {
    this.#options.loader.loadAll(works, group.signal, (loaded) => void this.#keep(group, loaded));
  }

  /**
   * Writes the records of loaded segments and leases the segments. One that was evicted before its
   * lease is loaded again. The lease comes last, because leased segments count in the inventory: no
   * step that can fail may come after it.
   */
  async #keep(group: TaskGroup, loaded: readonly Loaded<Work>[]): Promise<void> {
    const { batch } = group;
    const holder = leaseOf(group.pass);
    const ended: EndedTask[] = [];
    let stored: StoredWork[] = [];
    for (const { request: work, outcome } of loaded) {
      if (outcome instanceof RingloadError) ended.push({ task: work.task, result: outcome });
      else stored.push({ work, outcome });
    }
    try {
      await this.#writeRecords(batch, stored, holder);
      group.signal.throwIfAborted();
    } catch (thrown) {
      for (const { work } of stored)
        ended.push({ task: work.task, result: toRingloadError(thrown) });
      stored = [];
    }
    for (const { work, outcome } of stored) {
      const { task, key } = work;
      if (this.#options.store.lease(key, holder)) {
        const result = segmentResultOf(batch, work, outcome);
        const wanted = batch.files[task.file]?.sum;
        const sum =
          wanted &&
          (outcome.sum ??
            (await this.#knownSum(wanted, { batch, task, segment: outcome.segment })));
        if (sum !== undefined) result.sum = sum;
        ended.push({ task, result });
      } else if (++work.loadCount < LOAD_MAX_COUNT) {
        this.#load(group, [work]);
      } else {
        const message = `segment ${String(key.index)} of ${key.path} was evicted several times before it could be leased`;
        ended.push({ task, result: new RingloadError('cache_io', message) });
      }
    }
    if (ended.length > 0) group.onEnded(ended);
  }

  /** Counts the segments as work of the job, and stores the records that their tasks carry. */
  async #writeRecords(
    batch: TaskBatch,
    stored: readonly StoredWork[],
    holder: JobId,
  ): Promise<void> {
    const tally = this.tallyOf(batch.jobId);
    const homed: Work[] = [];
    for (const { work, outcome } of stored) {
      const { task } = work;
      if (outcome.own && outcome.filled) {
        tally.segmentCount += 1;
        tally.storedBytes += task.length;
      }
      const isAsked = outcome.attributes === undefined && task.follows === true && task.record;
      const attributes = isAsked
        ? await this.#attributesFromSource(task, work.key)
        : outcome.attributes;
      if (attributes) work.record = withAttributes(work.record, attributes);
      if (outcome.isChecked === true && batch.files[task.file]?.hasHash === true) {
        work.record = { comparison: digestOf(outcome), ...work.record };
      }
      if (task.record) homed.push(work);
    }
    if (homed.length === 0) return;
    const records = await this.records.put(
      homed.map(({ record }) => record),
      false,
      holder,
    );
    homed.forEach((work, position) => (work.record = records[position] ?? work.record));
  }

  /** Asks the fetcher for the attributes of a followed object, which the leader did not know. */
  async #attributesFromSource(task: Task, key: SegmentKey): Promise<ObjectAttributes | undefined> {
    const source = task.fetcher ?? task.sources[0];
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
  #workOf({ batch, onBegun }: TaskGroup, task: Task, record: FileRecord, meter: Meter): Work {
    const { options, jobId } = batch;
    const { followMinBytes = Infinity, bandwidthBps } = options;
    const wanted = batch.files[task.file]?.sum;
    const isPatient = task.attempt < options.patientAttemptCount;
    const isFollowed = task.length >= followMinBytes && (!task.copy || task.isChained === true);
    const sources = sourcesOf(task, options);
    const peerEndpoints: string[] = [];
    for (const peer of sources) {
      const endpoint = this.#options.endpointOf(peer);
      if (endpoint !== undefined) peerEndpoints.push(endpoint);
    }
    if (isPatient && peerEndpoints.length === 0 && sources.length > 0) {
      // The source may be a new member that this peer will know soon.
      throw new RingloadError(
        'peer_unreachable',
        'this peer does not know the address of any source yet',
      );
    }
    return {
      key: segmentKeyOf(record, task.index),
      lengthBytes: task.length,
      fileSizeBytes: record.sizeBytes,
      peerEndpoints,
      allowUfs: task.follows !== true,
      waitForPeers: isPatient,
      job: jobId,
      reload: options.reload,
      isRefetched: batch.files[task.file]?.isRefetched,
      deepVerify: options.deepVerify,
      meter,
      // No checksum is computed for a copy: its source has reported the checksum already, and copies
      // are compared by CRC32C.
      sum: wanted === 'crc32c' || task.copy ? undefined : wanted,
      follows: task.follows,
      isChained: task.isChained,
      onBegun: isFollowed ? onBegun.bind(undefined, task) : undefined,
      bandwidthBps,
      bandwidthGroup: bandwidthBps === undefined ? undefined : jobId,
      task,
      record,
      loadCount: 0,
    };
  }

  #meterOf(jobId: JobId): Meter {
    const tally = this.tallyOf(jobId);
    return (from, receivedBytes) => {
      if (from === 'ufs') tally.ufsBytes += receivedBytes;
      else tally.copiedBytes += receivedBytes;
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
  if (!task.record) return result;
  result.recordDigest = recordDigestText(record);
  if (record.comparison !== undefined) result.comparison = record.comparison;
  return result;
}

function segmentResultOf(
  batch: TaskBatch,
  { task, record }: Work,
  outcome: LoadOutcome,
): Mutable<TaskResult> {
  const result = resultOf(task, record, outcome.segment.loadedBy === batch.jobId);
  result.digest = digestOf(outcome);
  if (outcome.isChecked === true) result.isChecked = true;
  if (record.attributes && areAttributesNews(batch, task)) result.attributes = record.attributes;
  return result;
}

function digestOf({ digest, segment: { key, lengthBytes, crc32c } }: LoadOutcome): string {
  return formatDigest(digest ?? segmentDigest(key, lengthBytes, crc32c));
}

/** Whether the leader did not send the object's attributes, and other homes need them. */
function areAttributesNews(batch: TaskBatch, task: Task): boolean {
  if (task.index > 0 || batch.files[task.file]?.attributes) return false;
  return hasSeveralCopies(batch.options) || !task.record;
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
  const { segmentSizeBytes, segmented, replicaCount, on } = batch.options;
  const { afterFree = 0, jobId } = batch;
  const { path, version, sizeBytes, mtimeMs, linkTarget, attributes } = file;
  const record: Mutable<FileRecord> = {
    segmentSizeBytes,
    segmented,
    replicaCount,
    loadedBy: jobId,
    path,
    version,
    sizeBytes,
    mtimeMs,
  };
  if (on) record.on = on;
  if (linkTarget !== undefined) record.linkTarget = linkTarget;
  if (attributes) record.attributes = attributes;
  if (afterFree > 0) record.afterFree = afterFree;
  return record;
}
