/**
 * Performs the tasks of an owner: stores the segment, writes the file's record, leases both for the
 * pass, and reports what is stored. Each step takes a batch, and a task that has to wait holds up no
 * other.
 *
 * Invariant: a segment or record that is reported as stored is durable and leased, so it is not
 * evicted before the verdict.
 */
import { formatSum, type CombinableSum } from '../../../base/checksums/crc-combine.ts';
import { RingloadError, toRingloadError } from '../../../base/errors.ts';
import type { JobId } from '../../../base/ids.ts';
import type { StopSignal } from '../../../base/stop-signal.ts';
import { inOneTurn } from '../../../base/threads/in-groups.ts';
import type { ResidentSegment, ScanSegment, SegmentCache } from '../../../cache/segment-cache.ts';
import { lacksValidator } from '../../../stores/validators.ts';
import type { Loaded } from '../../../transfer/load-request.ts';
import type { SegmentLoader } from '../../../transfer/segment-loader.ts';
import { leaseOf, shareOf, type Task, type TaskBatch } from '../protocol.ts';
import { JobTallies } from './job-tallies.ts';
import { TaskRecords, type TaskRecordsOptions } from './task-records.ts';
import { resultOf, segmentResultOf } from './task-results.ts';
import {
  hasSegment,
  isStored,
  workOf,
  type EndedTask,
  type StartedTasks,
  type Stored,
  type Work,
  type WorkOptions,
} from './task-work.ts';
import { secondSpaceOf } from '../../../cache/snapshots/shared-spaces.ts';

export interface PerformerOptions extends TaskRecordsOptions, Pick<WorkOptions, 'endpointOf'> {
  readonly cache: Pick<SegmentCache, 'lookup' | 'open' | 'drop' | 'lease'>;
  readonly loader: SegmentLoader;
  /** Computes a checksum of the bytes, in hex digits. */
  readonly sumOf: (algorithm: CombinableSum, chunks: AsyncIterable<Uint8Array>) => Promise<string>;
  readonly scan: ScanSegment;
  /** As `rewritten-files.ts` has it. */
  readonly checkCached: (work: Work) => Promise<void> | undefined;
  /**
   * Resolves when this peer has deleted what frees up to `afterFree` cover at the path. Undefined:
   * it has.
   */
  readonly whenFreed: (
    path: string,
    afterFree: number,
    signal: StopSignal,
  ) => Promise<void> | undefined;
}

/** How often a segment is loaded that is evicted before its lease. */
const LOAD_MAX_COUNT = 3;

export class TaskPerformer {
  readonly #options: PerformerOptions;
  readonly tallies = new JobTallies();
  readonly records: TaskRecords;

  constructor(options: PerformerOptions) {
    this.#options = options;
    this.records = new TaskRecords(options);
  }

  /** Never rejects. `onEnded` is not called before this call has returned. */
  async perform(started: StartedTasks): Promise<void> {
    const { jobId, options } = started.batch;
    const { endpointOf } = this.#options;
    const common = {
      meter: this.tallies.meterOf(jobId),
      share: shareOf(jobId, options),
      endpointOf,
    };
    const later = inOneTurn<Work>((works) => this.#begin(started, works));
    const ready: Work[] = [];
    await Promise.resolve();
    for (const [task, signal] of started.tasks) {
      const fail = (thrown: unknown): void =>
        started.onEnded([{ task, result: toRingloadError(thrown) }]);
      try {
        const work = workOf(started, task, signal, common);
        const wait = this.#prepare(started.batch, work);
        if (wait) wait.then(() => later(work), fail);
        else ready.push(work);
      } catch (thrown) {
        fail(thrown);
      }
    }
    this.#begin(started, ready);
  }

  /** @returns a promise if something has to happen before the task */
  #prepare({ afterFree = 0 }: TaskBatch, work: Work): Promise<unknown> | undefined {
    const { task, record, key, signal, isRefetched } = work;
    const freed = this.#options.whenFreed(record.path, afterFree, signal);
    const isDoubted = task.record && lacksValidator(record.version);
    const ready = isDoubted ? this.records.checkReplaced(record, freed) : freed;
    if (!hasSegment(work)) return ready;
    const { cache, checkCached } = this.#options;
    if (isRefetched !== true && work.reload !== true)
      return ready ? ready.then(() => checkCached(work)) : checkCached(work);
    return Promise.resolve(ready).then(async () => {
      if (isRefetched === true) await cache.drop(key);
      else work.earlierCrc32c = (await cache.lookup(key))?.crc32c;
    });
  }

  #begin(started: StartedTasks, works: readonly Work[]): void {
    const records = works.filter((work) => !hasSegment(work));
    if (records.length > 0) void this.#storeRecords(started, records);
    if (records.length < works.length) this.#load(started, works.filter(hasSegment));
  }

  /** For tasks without a segment. Never rejects. */
  async #storeRecords(started: StartedTasks, works: readonly Work[]): Promise<void> {
    const { pass, batch } = started;
    let failure: RingloadError | undefined;
    try {
      await this.records.put(batch, works, batch.options.reload, leaseOf(pass));
      await this.records.putInSnapshot(started, works);
      // A task that waits for the room of the old version may follow at once, on any peer.
      if (works.some(({ record }) => record.sizeBytes > 0))
        await this.#options.deadVersions.reported();
    } catch (thrown) {
      failure = toRingloadError(thrown);
    }
    started.onEnded(
      works.map(({ task, record, stored, refusal }) => ({
        task,
        result: failure ?? refusal ?? resultOf(task, record, stored?.loadedBy === batch.jobId),
      })),
    );
  }

  #load(started: StartedTasks, works: readonly Work[]): void {
    this.#options.loader.loadAll(works, (loaded) => void this.#keep(started, loaded));
  }

  /**
   * Writes the records of loaded segments and leases the segments. One that was evicted before its
   * lease is loaded again. The lease comes last, because leased segments count in the inventory: no
   * step that can fail may come after it.
   */
  async #keep(started: StartedTasks, loaded: readonly Loaded<Work>[]): Promise<void> {
    const holder = leaseOf(started.pass);
    const ended: EndedTask[] = [];
    const stored = loaded.filter(isStored);
    for (const { request: work, outcome } of loaded) {
      if (!(outcome instanceof RingloadError)) continue;
      if (outcome.code === 'cache_full') void this.#takeFull(started, work, outcome);
      else ended.push({ task: work.task, result: outcome });
    }
    const { space, jobId } = started.batch;
    for (const { request, outcome } of stored) {
      if (outcome.own && outcome.filled) this.tallies.countStored(jobId, request.task.length);
      const { crc32c } = outcome.segment;
      if ((request.earlierCrc32c ?? crc32c) !== crc32c) this.tallies.of(jobId).hasOtherBytes = true;
    }
    let failure: RingloadError | undefined;
    try {
      await this.records.putWithSegments(started.batch, stored, holder);
      if (space !== undefined && stored.length > 0)
        await this.records.putInSnapshot(
          started,
          stored.map(({ request }) => request),
        );
    } catch (thrown) {
      failure = toRingloadError(thrown);
    }
    const sums: Promise<void>[] = [];
    for (const each of stored) {
      const { task, signal, refusal } = each.request;
      const error = signal.aborted ? signal.reason : (task.record || space) && (failure ?? refusal);
      const sum = error ? undefined : this.#lease(started, each, holder, ended);
      if (error) ended.push({ task, result: toRingloadError(error) });
      if (sum) sums.push(sum);
    }
    await Promise.all(sums);
    if (ended.length > 0) started.onEnded(ended);
  }

  /** Loads the segment again if dead versions have made room. Never rejects. */
  async #takeFull(started: StartedTasks, work: Work, error: RingloadError): Promise<void> {
    const { task } = work;
    const isReplacing =
      task.record && (await this.records.old.isReplacedBy(work).catch(() => false));
    if (++work.loadCount < LOAD_MAX_COUNT && (await this.#options.deadVersions.makeRoom())) {
      this.#load(started, [{ ...work }]);
      return;
    }
    started.onEnded([{ task, result: error, ...(isReplacing && { isReplacing }) }]);
  }

  /**
   * Adds the task to `ended`, or loads its segment again.
   * @returns a promise while its result lacks a checksum
   */
  #lease(
    started: StartedTasks,
    { request: work, outcome }: Stored,
    holder: JobId,
    ended: EndedTask[],
  ): Promise<void> | undefined {
    const { batch } = started;
    const { task, key } = work;
    if (this.#options.cache.lease(key, holder)) {
      if (secondSpaceOf(batch)) this.#options.cache.lease(key, batch.space as JobId);
      const result = segmentResultOf(batch, work, outcome);
      ended.push({ task, result });
      const wanted = batch.files[task.file]?.sum;
      if (wanted === undefined) return undefined;
      const found = outcome.sum ?? this.#knownSum(wanted, { batch, task, ...outcome });
      return Promise.resolve(found).then((sum) => {
        if (sum !== undefined) result.sum = sum;
      });
    }
    if (++work.loadCount < LOAD_MAX_COUNT) {
      // The catalogue may still refer to the record that it has got.
      this.#load(started, [{ ...work, record: { ...work.record } }]);
    } else {
      const message = `segment ${String(key.index)} of ${key.path} was evicted several times before it could be protected from eviction`;
      ended.push({ task, result: new RingloadError('cache_io', message) });
    }
    return undefined;
  }

  /**
   * The wanted checksum of a resident segment. It is computed from the disk only if this job stored
   * the segment and the first pass is running: then an earlier response with the checksum was lost.
   */
  async #knownSum(
    wanted: CombinableSum,
    { batch, task, segment }: { batch: TaskBatch; task: Task; segment: ResidentSegment },
  ): Promise<string | undefined> {
    if (wanted === 'crc32c') return formatSum(wanted, BigInt(segment.crc32c));
    const isOurs = segment.loadedBy === batch.jobId && !task.copy;
    if (!isOurs || batch.pass > 1) return undefined;
    const reader = await this.#options.cache.open(segment.key);
    if (!reader) return undefined;
    try {
      const { placed, lengthBytes, crc32c } = reader;
      const { scan, sumOf } = this.#options;
      const scanned =
        placed && (await scan({ ...placed.place(), lengthBytes, crc32c, sum: wanted }));
      return scanned?.sum ?? (await sumOf(wanted, reader.read(0, lengthBytes)));
    } catch {
      // The segment is leased already, so its task must not fail. A damaged segment is missing in
      // the inventory, and the next pass loads it again.
      return undefined;
    } finally {
      reader.close();
    }
  }
}
