/**
 * The owner's side of a load: accepts tasks from leaders, runs them and reports the results.
 * It grants each leader a window, and works only for orders that are in force (`orders.ts`).
 */
import { RingloadError, toWireError } from '../../../base/errors.ts';
import type { Clock, Timer } from '../../../base/clock.ts';
import type { JobId, PeerId } from '../../../base/ids.ts';
import type { Logger } from '../../../base/logger.ts';
import { StopController } from '../../../base/stop-signal.ts';
import { inOneTurn } from '../../../base/threads/in-groups.ts';
import { nameOf, type FileCatalog } from '../../../cache/file-catalog.ts';
import { endedLease, type SegmentCache } from '../../../cache/segment-cache.ts';
import type { ExpectedInventory } from '../../../cluster/state/records/job-record.ts';
import {
  leaseOf,
  parseLease,
  type BatchAck,
  type ComparedRecord,
  type DiscardedFile,
  type HashReply,
  type HashRequest,
  type InventoryReply,
  type InventoryRequest,
  type LeaderTransport,
  type MoveRequest,
  type PassRef,
  type Task,
  type TaskBatch,
  type TaskRecall,
  type TaskResult,
} from '../protocol.ts';
import { ChainedTasks } from './chained-tasks.ts';
import { hashSegments, type HasherOptions } from './file-hasher.ts';
import { Intake, type IntakeLimits, type IntakeOptions } from './intake.ts';
import type { JobTallies } from './job-tallies.ts';
import { ResultOutbox } from './result-outbox.ts';
import type { SurplusLeases } from './surplus-leases.ts';
import { TaskPerformer, type PerformerOptions } from './task-performer.ts';
import type { EndedTask } from './task-work.ts';
import { TaskQueue, type Order } from './task-queue.ts';
import { SharedCount } from './shared-count.ts';
import type { RecordWriter } from './record-writer.ts';
import { isSharedSpace, secondSpaceOf } from '../../../cache/snapshots/shared-spaces.ts';
import { Orders, type OrdersOptions } from './orders.ts';

export interface ExecutorLimits extends IntakeLimits {
  /** How long a result waits for others, so that they are sent together. */
  readonly resultDelayMs: number;
  readonly resultBatchMaxCount: number;
}

export interface ExecutorOptions
  extends PerformerOptions, HasherOptions, IntakeOptions, OrdersOptions {
  readonly cache: SegmentCache & {
    /** Jobs that hold leases in this cache. */
    openLeaseHolders(): readonly JobId[];
    inheritLease(job: JobId, from: JobId): void;
  };
  readonly catalog: FileCatalog;
  readonly surplus: Pick<SurplusLeases, keyof SurplusLeases>;
  readonly leader: LeaderTransport;
  readonly clock: Clock;
  readonly logger: Logger;
  readonly limits: ExecutorLimits;
  /** Address of this peer, for messages about its cache. */
  readonly address: () => string;
  /** Start generation of this process. */
  readonly generation: number;
  /** Whether this peer has carried out the free with this number, and all earlier ones. */
  readonly hasLetGo: (afterFree: number) => boolean;
  /** Whether this peer has been told to stop. It then finishes its tasks, and takes no more. */
  readonly isStopping: () => boolean;
  /** See {@link InventoryReply.beyondRing}. */
  readonly countBeyondRing: (
    request: InventoryRequest & Pick<MoveRequest, 'to' | 'options'>,
  ) => Promise<ExpectedInventory>;
}

const SWEEP_MS = 1000;
/** Number of sweeps between two signs of life to the leader. */
const SWEEPS_PER_BEAT = 5;
/** Waiting tasks of one job, in windows. A leader that sends more has lost count. */
const PENDING_MAX_WINDOWS = 2;

export class Executor {
  readonly chained: ChainedTasks;
  readonly #options: ExecutorOptions;
  readonly #orders: Orders;
  readonly #performer: TaskPerformer;
  readonly #intake: Intake;
  readonly #queue: TaskQueue;
  /** Places that become free together are filled together. */
  readonly #startSoon = inOneTurn<Order>(() => this.#queue.startTasks());
  readonly #inventories = new SharedCount<InventoryReply>();
  /** Tasks that others may follow, once their bytes arrive. */
  readonly #begun = new WeakSet<Task>();
  #sweepTimer: Timer | undefined;
  #sweepCount = 0;
  #closed = false;

  constructor(options: ExecutorOptions) {
    this.#options = options;
    this.#orders = new Orders(options, this.#openOutbox.bind(this));
    this.#performer = new TaskPerformer(options);
    this.chained = new ChainedTasks(options);
    this.#intake = new Intake(options);
    this.#queue = new TaskQueue(this.#intake, this.#run.bind(this));
    this.#scheduleSweep();
  }

  get tallies(): JobTallies {
    return this.#performer.tallies;
  }

  get writer(): RecordWriter {
    return this.#performer.records.writer;
  }

  /** Number of tasks that wait or run. */
  get pendingCount(): number {
    return this.#queue.pendingCount;
  }

  /**
   * Accepts a batch of tasks.
   * @throws stale_term for an order of a deposed leader or an ended run; overloaded when the leader
   * sends more than its window; cancelled while this peer shuts down, or when a newer order has
   * replaced this one.
   */
  accept(from: PeerId, batch: TaskBatch): BatchAck {
    if (this.#closed || this.#options.isStopping())
      throw new RingloadError('cancelled', 'this peer is shutting down');
    const known = this.#orders.byJob.get(batch.jobId);
    const order = this.#orders.orderFor(from, batch);
    if (known && known !== order) this.#stopWaitingFetches(known, batch);
    this.#checkRoom(order, batch);
    order.pendingCount += batch.tasks.length;
    this.#queue.add(order, batch);
    return this.#intake.windowFor(batch.options);
  }

  /** More tasks may run than before: starts them, and lets the leaders send more. */
  widen(): void {
    this.#queue.startTasks();
    this.#beat();
  }

  /**
   * Counts what this peer holds for the pass: leased segments by the index, held records by the
   * catalogue.
   * @throws overloaded while this peer has not yet deleted what an earlier free covers.
   */
  async inventory(request: InventoryRequest): Promise<InventoryReply> {
    const { afterFree = 0 } = request;
    if (!this.#options.hasLetGo(afterFree)) {
      const message = `this peer has not yet deleted what free ${String(afterFree)} covers`;
      throw new RingloadError('overloaded', message);
    }
    const lease = request.hasEnded ? endedLease(leaseOf(request)) : leaseOf(request);
    return await this.#inventories.take(lease, async () => {
      const { cache, catalog, generation, surplus } = this.#options;
      const inventory = await cache.inventory(lease);
      const { path = '', under } = request;
      const space = secondSpaceOf(request);
      if (isSharedSpace(request.space) && !request.hasEnded)
        cache.inheritLease(request.space as JobId, lease);
      const records = await catalog.heldInventory(
        leaseOf(request),
        space ? nameOf({ path, space }) : path,
      );
      const lost = surplus.hasLost(lease) && { hasLostRoom: true as const };
      const beyondRing = under && (await this.#options.countBeyondRing({ ...request, ...under }));
      const tally = { ...this.tallies.of(request.jobId) };
      return { inventory, records, generation, tally, ...lost, ...(beyondRing && { beyondRing }) };
    });
  }

  /** Deletes a file whose bytes do not match the checksum of its object. */
  async discard({ mark, keepsRecord, ...file }: DiscardedFile): Promise<void> {
    const { path, version, sizeBytes, segmentSizeBytes } = file;
    const { cache, catalog } = this.#options;
    // The job itself replaces its pass as a holder, so the mark counts in no inventory.
    const isMarked =
      mark?.loadedBy !== undefined && !(await this.#performer.records.old.hides(mark));
    if (isMarked) await this.writer.put([mark], true, mark.loadedBy);
    for (let index = 0; index * segmentSizeBytes < sizeBytes; index += 1) {
      await cache.drop({ path, version, segmentSizeBytes, index });
    }
    if (!mark && !keepsRecord && (await catalog.get(path))?.version === version)
      await catalog.delete(path);
  }

  hash(request: HashRequest): Promise<HashReply> {
    return hashSegments(request, this.#options);
  }

  /** Stores the result of a comparison in the record of its file. */
  async record({ record, ...pass }: ComparedRecord): Promise<void> {
    const known = await this.#options.catalog.get(record.path);
    // A write or another load may have replaced the record while the file was hashed.
    if (known?.version !== record.version || this.isOver(pass.jobId, pass.run)) return;
    await this.writer.put([record], false, leaseOf(pass));
  }

  /**
   * Drops these tasks of an order and reports them as cancelled, because the leader has a faster
   * peer for them. A segment that is already stored stays and is reported as stored.
   *
   * A task counts as running while an earlier order still fills its segment, and that fill stops with it.
   * The leader does not know such fills: the segment would be fetched here and elsewhere.
   */
  recall(from: PeerId, { taskIds, alsoRunning, sources, ...pass }: TaskRecall): void {
    const order = this.#orders.inForce(from, pass);
    if (!order) return;
    const recalled = new Set(sources ? this.chained.move(order, taskIds, sources) : taskIds);
    const running = order.signals.running().flatMap(([, { order: of, batch, open }]) =>
      Array.from(open, ([task, signal]) => ({
        segment: segmentOf(batch, task),
        isRecalled: of === order && recalled.has(task.id),
        signal,
      })),
    );
    const begun = new Set(running.map(({ segment }) => segment));
    const taken = this.#queue.takeBack(
      order,
      (batch, task) => recalled.has(task.id) && (alsoRunning || !begun.has(segmentOf(batch, task))),
    );
    const unwanted = new Set(running.flatMap((each) => (each.isRecalled ? [each.segment] : [])));
    for (const { batch, tasks } of taken) {
      for (const task of tasks) {
        unwanted.add(segmentOf(batch, task));
        this.#respond(order, failureOf(task, RECALLED));
      }
    }
    if (!alsoRunning) return;
    for (const { segment, signal } of running) if (unwanted.has(segment)) signal.abort(RECALLED);
  }

  /** Drops all waiting and running tasks of this run of the job. */
  cancel(pass: PassRef): void {
    this.#orders.cancel(pass);
  }

  /** Ends work and leases of ended runs. Called after every change of the replicated state. */
  sweep(): void {
    this.#orders.sweep();
    // A fill that was running when its run ended takes its lease afterwards, so the cache is asked
    // for all leases.
    const { cache, surplus, runOf } = this.#options;
    for (const holder of cache.openLeaseHolders()) {
      const { jobId, run } = parseLease(holder);
      const hasYielded = run === undefined && runOf(jobId)?.hasYielded === true;
      if (!hasYielded && !this.isOver(jobId, run)) continue;
      // The fills of a run take a lease of the job itself, which may go on with another run.
      for (const lease of new Set([holder, jobId])) cache.releaseLease(lease);
      surplus.endCount++;
    }
  }

  close(): void {
    this.#closed = true;
    this.#sweepTimer?.cancel();
    this.#orders.close();
    this.#queue.clear();
    this.chained.close();
  }

  isOver(jobId: JobId, run: number | undefined): boolean {
    return this.#orders.isOver(jobId, run);
  }

  #openOutbox(to: PeerId, batch: TaskBatch, onRefused: () => void): ResultOutbox {
    const { jobId, run, term, pass, options } = batch;
    return new ResultOutbox({
      ...this.#options,
      pass: { jobId, run, term, pass },
      to,
      tally: () => this.#performer.tallies.of(jobId),
      pace: () => this.#intake.paceOf(jobId, options, this.#queue.isHeldBySetting(jobId)),
      onRefused,
    });
  }

  /**
   * Under another ring a new leader may give a fetch of its predecessor to another peer. So those that still
   * wait for their turn at the store end, and only those whose bytes arrive may be done twice.
   */
  #stopWaitingFetches({ signals }: Order, { epoch, term }: TaskBatch): void {
    for (const [, { batch, open }] of signals.running()) {
      if (batch.epoch === epoch || batch.term === term) continue;
      const { followMinBytes = Infinity } = batch.options;
      for (const [task, signal] of open) {
        const isWaiting = task.length >= followMinBytes && !this.#begun.has(task);
        if (!task.copy && isWaiting) signal.abort(REPLACED);
      }
    }
  }

  #checkRoom(order: Order, batch: TaskBatch): void {
    const maxCount = PENDING_MAX_WINDOWS * this.#intake.windowMaxCount;
    if (order.pendingCount === 0 || order.pendingCount + batch.tasks.length <= maxCount) return;
    const message = `${String(order.pendingCount)} tasks of job ${batch.jobId} are already waiting here`;
    throw new RingloadError('overloaded', message);
  }

  #run(order: Order, batch: TaskBatch, tasks: readonly Task[]): void {
    const open = new Map(tasks.map((task) => [task, new StopController()]));
    const { surplus } = this.#options;
    const { endCount } = surplus;
    const withWait = (error: RingloadError): RingloadError => {
      const { code, message, details } = error;
      if (code !== 'cache_full') return error;
      const roomWait = surplus.makeRoom(batch.jobId, endCount);
      // A sparing load would not evict what its rivals have loaded.
      const roomRivals =
        !roomWait &&
        !batch.options.isSparing &&
        surplus.rivalsOf(batch.jobId, 'quotaBytes' in details);
      const room = {
        ...(roomWait && { roomWait }),
        ...(roomRivals && { ...roomRivals, rivals: roomRivals.rivals.join() }),
      };
      return new RingloadError(code, message, { details: { ...details, ...room } });
    };
    const signal = order.signals.begin({ order, batch, open });
    const stopAll = (): void => open.forEach((own) => own.abort(signal.reason));
    if (signal.aborted) stopAll();
    else signal.addEventListener('abort', stopAll);
    for (const task of tasks) this.chained.started(order, batch, task);
    const onBegun = (task: Task): void => {
      this.#begun.add(task);
      if (!order.abandoned) order.outbox.begun(task.id);
    };
    const onEnded = (ended: readonly EndedTask[]): void => {
      for (const { task, result, isReplacing } of ended) {
        open.delete(task);
        this.chained.ended(task);
        this.#queue.ended(order, task);
        const response =
          result instanceof RingloadError ? this.#failed(task, withWait(result)) : result;
        this.#respond(order, isReplacing ? { ...response, isReplacing } : response);
      }
      if (open.size === 0) order.signals.end(signal);
      this.#startSoon(order);
    };
    void this.#performer.perform({ pass: order.pass, batch, tasks: open, onBegun, onEnded });
  }

  #failed(task: Task, error: RingloadError): TaskResult {
    const { code, message } = error;
    if (code === 'internal') this.#options.logger.error('task failed', { message });
    return failureOf(task, this.#named(error));
  }

  /** Errors of this peer's cache name the peer, because reports show them without it. */
  #named(error: RingloadError): RingloadError {
    const { code, message, details } = error;
    const address = this.#options.address();
    if ((code !== 'cache_full' && code !== 'cache_io') || address === '') return error;
    return new RingloadError(code, `peer ${address}: ${message}`, { details, cause: error });
  }

  #respond(order: Order, result: TaskResult): void {
    order.pendingCount -= 1;
    if (!order.abandoned) order.outbox.add(result);
  }

  /** Tells the leaders that work goes on, because a large segment may take long. */
  #beat(): void {
    for (const order of this.#orders.byJob.values())
      if (order.pendingCount > 0) order.outbox.beat();
  }

  /** Sweeps regularly, because the replicated state may change without another batch arriving. */
  #scheduleSweep(): void {
    this.#sweepTimer = this.#options.clock.setTimer(SWEEP_MS, () => {
      this.sweep();
      if (++this.#sweepCount % SWEEPS_PER_BEAT === 0) this.#beat();
      this.#scheduleSweep();
    });
  }
}

const REPLACED = new RingloadError('cancelled', 'another leader assigns this task');
const RECALLED = new RingloadError('cancelled', 'a faster peer does this task');

function segmentOf({ files }: TaskBatch, { file, index }: Task): string {
  return `${index} ${files[file]?.path ?? ''}`;
}

function failureOf({ id }: Task, error: RingloadError): TaskResult {
  return { id, status: 'failed', error: toWireError(error) };
}
