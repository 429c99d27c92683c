/**
 * Lane threads, as the main thread sees them: each order ends with one report. The limit of an endpoint's
 * controller is divided among the threads by the orders that they have. The orders of a thread that dies
 * run once more in another.
 *
 * Orders that readers wait for have threads of their own (a pool), with a higher priority than the
 * threads that load ahead. When a reader begins to wait for an order that has no lane yet, the
 * order moves to the readers' pool.
 */
import type { StopSignal } from '../../../base/stop-signal.ts';
import type { Worker } from 'node:worker_threads';
import { areFailpointsArmed } from '../../../base/failpoint.ts';
import { inGroups } from '../../../base/threads/in-groups.ts';
import { partReceived } from '../../data-plane.ts';
import type { Logger } from '../../../base/logger.ts';
import type { DirectEndpoint } from '../../../stores/range-reads.ts';
import { nameOf } from '../../../base/net/endpoint.ts';
import type { RequestControl } from '../../control/request-control.ts';
import type { RequestLimit } from '../../control/request-limit.ts';
import type { FillTrail } from '../../fill-trail.ts';
import { givesWay, type Urgency } from '../../urgency.ts';
import {
  LARGE_MIN_BYTES,
  type FromLanes,
  type LanePool,
  type LaneUpdate,
  type LaneOrder,
  type LaneReport,
  type LaneRequest,
  type LaneThreadOptions,
  type ThreadSample,
  type UnnumberedOrder,
} from './lane-orders.ts';
import { WorkerPool, type PoolThread } from '../../../base/io/worker-pool.ts';

/**
 * A load that goes on for so long gets a thread for readers before the first reader comes. Otherwise
 * that reader would wait for the thread to start, while the load uses the processor. A thread takes
 * 50 ms of processor time and 12 MB, which shorter loads save.
 */
const READERS_EXPECTED_MS = 2_000;

/** The weight of one sample in the share of its time in which a thread works. */
const SMOOTHING = 0.3;
/** Lanes of readers, unless their endpoint refuses requests: a reader does not wait for a trial. */
const READERS_MIN_COUNT = 16;

/** Connections that are opened ahead. The load may have nothing to fetch. */
const AHEAD_MAX_COUNT = 16;

/** How an order ends in a thread. */
type Outcome = Exclude<FromLanes, LaneUpdate> | { readonly kind: 'lost'; readonly id: number };

/** What influences an order, or is influenced by it, while it runs. */
export interface OrderWatchers {
  readonly urgency?: Urgency | undefined;
  /** Lets other peers follow the body. */
  readonly trail?: FillTrail | undefined;
}

export interface WatchedOrder extends OrderWatchers {
  readonly order: UnnumberedOrder;
  readonly signal: StopSignal;
  /** Called once. The report tells of failures, too. */
  readonly onReport: (report: LaneReport) => void;
  /** A thread has died with this order. */
  readonly wasLost?: true;
}

/** An order that a thread has. */
interface Pending {
  readonly watched: WatchedOrder;
  /** It has brought the memory of its trail along. */
  readonly hasTrail: boolean;
  readonly cancel: () => void;
  readonly unsubscribe: (() => void) | undefined;
}

interface ThreadListeners {
  readonly onSample: (sample: ThreadSample) => void;
  readonly onOutcome: (watched: WatchedOrder, outcome: Outcome) => void;
  readonly onEnded: () => void;
}

class LaneThread implements PoolThread {
  /** The share of its time in which it has worked lately. */
  busyShare = 0;
  /** By name of the endpoint: the orders that it had in its last sample. */
  readonly orderCounts = new Map<string, number>();
  /** By name of the endpoint: the limit that it was told since its last orders. */
  readonly #limits = new Map<string, number>();
  readonly #worker: Worker;
  readonly #pending = new Map<number, Pending>();
  readonly #listeners: ThreadListeners;
  readonly #post = inGroups<LaneRequest>(queueMicrotask, (all) => this.#worker.postMessage(all));

  constructor(worker: Worker, listeners: ThreadListeners) {
    this.#worker = worker;
    this.#listeners = listeners;
    this.#worker.on('message', (news: readonly FromLanes[] | ThreadSample) => {
      if ('endpoints' in news) {
        this.busyShare += SMOOTHING * (news.busyShare - this.busyShare);
        if (news.endpoints.length === 0) this.busyShare = 0;
        this.orderCounts.clear();
        for (const { name, orderCount } of news.endpoints) this.orderCounts.set(name, orderCount);
        listeners.onSample(news);
        return;
      }
      for (const each of news) {
        if (each.kind === 'middle') partReceived();
        else if (each.kind === 'begun') this.#begun(each.id);
        else this.#settle(each);
      }
    });
    // After the listener, which would keep the process alive.
    this.#worker.unref();
  }

  get taskCount(): number {
    return this.#pending.size;
  }

  setLimit(name: string, limit: number, isCap: boolean): void {
    if (!isCap && this.#limits.get(name) === limit) return;
    this.#limits.set(name, limit);
    this.#post({ kind: 'limit', name, limit, isCap });
  }

  /** Watches the order from now on. @returns what {@link send} has to get for it */
  take(id: number, watched: WatchedOrder): LaneOrder {
    const { signal, urgency, trail } = watched;
    const memory = trail?.memory;
    const cancel = (): void => this.#post({ kind: 'cancel', id });
    const unsubscribe = urgency?.onRaised(() => this.#post({ kind: 'hurry', id }));
    signal.addEventListener('abort', cancel);
    this.#pending.set(id, { watched, hasTrail: memory !== undefined, cancel, unsubscribe });
    if (this.#pending.size === 1) this.#worker.ref();
    const order = { id, isPrefetch: givesWay(urgency), share: urgency?.share, ...watched.order };
    const reported = areFailpointsArmed() ? { ...order, reportsMiddle: true } : order;
    return trail ? { ...reported, reportsBegin: true, ...(memory && { trail: memory }) } : reported;
  }

  send(orders: readonly LaneOrder[], limit: number): void {
    this.#limits.clear();
    this.#post({ kind: 'orders', orders, limit });
  }

  connect(endpoint: DirectEndpoint, count: number): void {
    this.#post({ kind: 'connect', endpoint, count });
  }

  /** When a thread has ended, all its writes have ended, too. */
  ended(): void {
    this.#listeners.onEnded();
    for (const id of [...this.#pending.keys()]) this.#settle({ kind: 'lost', id });
  }

  #begun(id: number): void {
    const pending = this.#pending.get(id);
    if (!pending) return;
    const { order, trail } = pending.watched;
    if (!('path' in order.target)) return;
    const attach = (memory: SharedArrayBuffer): void =>
      this.#post({ kind: 'follow', id, trail: memory });
    // The first follower came while this order, which is not the first, waited for its response.
    if (!pending.hasTrail && trail?.memory) attach(trail.memory);
    trail?.begin(order.target, attach);
  }

  #settle(outcome: Outcome): void {
    const pending = this.#pending.get(outcome.id);
    if (!pending) return;
    this.#pending.delete(outcome.id);
    if (this.#pending.size === 0) this.#worker.unref();
    const { watched, cancel, unsubscribe } = pending;
    unsubscribe?.();
    watched.trail?.rest();
    watched.signal.removeEventListener('abort', cancel);
    this.#listeners.onOutcome(watched, outcome);
  }
}

export interface LaneThreadsOptions extends Omit<
  LaneThreadOptions,
  'socketMaxCount' | 'runningCount'
> {
  /** Most threads of each pool. */
  readonly threadCount: number;
  /** The same while the orders are large, so that the main thread has little to do. Default: `threadCount`. */
  readonly largeThreadCount?: number;
  readonly control: RequestControl;
  /** Called with the number of slow connections that were replaced. */
  readonly onReplaced: (count: number) => void;
  /** Most connections of all threads together, by pool. */
  readonly socketMaxCount: Readonly<Record<LanePool, number>>;
  readonly logger: Logger;
}

export class LaneThreads {
  readonly #options: LaneThreadsOptions;
  readonly #lanePools: Record<LanePool, WorkerPool<LaneThread>>;
  #nextId = 1;
  #areOrdersLarge = false;
  #readersTimer: NodeJS.Timeout | undefined;

  constructor(options: LaneThreadsOptions) {
    this.#options = options;
    this.#lanePools = { readers: this.#poolOf('readers'), loads: this.#poolOf('loads') };
  }

  /** Starts the first thread for loads, so that their first order does not wait some 70 ms for it. */
  expectLoad(): void {
    this.#lanePools.loads.prepare();
  }

  /** Opens as many connections as the first orders of a load may use, unless loads run already. */
  connectAhead(endpoint: DirectEndpoint): void {
    const { threads } = this.#lanePools.loads;
    if (threads.some(({ taskCount }) => taskCount > 0)) return;
    const { value } = this.#options.control.limitOf(nameOf(endpoint), 'store');
    const count = Math.floor(Math.min(value, AHEAD_MAX_COUNT));
    const first = threads.slice(0, count);
    for (const thread of first) thread.connect(endpoint, Math.floor(count / first.length));
  }

  /** Deals the orders to the threads: each gets its part as one message. @param batch for one endpoint */
  runAll(batch: readonly WatchedOrder[]): void {
    const parts = new Map<LaneThread, LaneOrder[]>();
    this.#areOrdersLarge = batch.every(({ order }) => isLarge(order));
    for (const watched of batch) {
      const id = this.#nextId++;
      const pool = this.#lanePools[givesWay(watched.urgency) ? 'loads' : 'readers'];
      // Not sent to the thread at all: an idle lane would send the request before the cancellation
      // arrives.
      if (watched.signal.aborted || pool.isClosed) {
        queueMicrotask(() => watched.onReport({ kind: 'cancelled', id, receivedBytes: 0 }));
        continue;
      }
      const thread = pool.pick();
      const orders = parts.get(thread) ?? [];
      if (orders.push(thread.take(id, watched)) === 1) parts.set(thread, orders);
    }
    for (const [thread, orders] of parts) {
      const [first] = orders;
      if (!first) continue;
      const lanePool = first.isPrefetch ? 'loads' : 'readers';
      thread.send(orders, this.#limitFor(first.request.endpoint, lanePool, thread));
    }
  }

  /** A batch of one. Never rejects: the report tells of failures. */
  run(
    order: UnnumberedOrder,
    signal: StopSignal,
    watchers: OrderWatchers = {},
  ): Promise<LaneReport> {
    return new Promise((onReport) => this.runAll([{ order, signal, ...watchers, onReport }]));
  }

  /** The endpoint has refused a request, and asks for fewer of them. */
  refused(endpoint: DirectEndpoint): void {
    this.#options.control.refused(nameOf(endpoint));
  }

  /** Ends the threads. Their orders end as cancelled. */
  async close(): Promise<void> {
    clearTimeout(this.#readersTimer);
    await Promise.all(Object.values(this.#lanePools).map((pool) => pool.close()));
  }

  /** An order that is recalled goes to the readers' pool. */
  readonly #ended = (watched: WatchedOrder, outcome: Outcome): void => {
    if (outcome.kind === 'moved') this.#expectReaders();
    if (outcome.kind === 'recalled') this.runAll([watched]);
    else if (outcome.kind !== 'lost') watched.onReport(outcome);
    else if (!watched.wasLost) this.runAll([{ ...watched, wasLost: true }]);
    else watched.onReport({ kind: 'cancelled', id: outcome.id, receivedBytes: 0 });
  };

  #expectReaders(): void {
    const { readers, loads } = this.#lanePools;
    this.#readersTimer ??= setTimeout(() => {
      this.#readersTimer = undefined;
      if (loads.threads.some(({ taskCount }) => taskCount > 0)) readers.prepare();
    }, READERS_EXPECTED_MS).unref();
  }

  #limitFor(endpoint: DirectEndpoint, lanePool: LanePool, thread: LaneThread): number {
    const name = nameOf(endpoint);
    const limit = this.#options.control.limitOf(name, endpoint.isPeer === true ? 'peer' : 'store');
    return this.#partOf(limit, name, lanePool, thread);
  }

  /** Each pool has the whole limit, because loads rest while readers wait. */
  #partOf(limit: RequestLimit, name: string, lanePool: LanePool, thread: LaneThread): number {
    const leastCount = lanePool === 'loads' ? 0 : limit.isRefused ? 2 : READERS_MIN_COUNT;
    const ownCount = Math.max(1, thread.orderCounts.get(name) ?? 0);
    let orderCount = ownCount;
    for (const other of this.#lanePools[lanePool].threads)
      if (other !== thread) orderCount += other.orderCounts.get(name) ?? 0;
    return (Math.max(leastCount, limit.value) * ownCount) / orderCount;
  }

  #poolOf(lanePool: LanePool): WorkerPool<LaneThread> {
    const { logger, control: _control, onReplaced: _onReplaced, ...options } = this.#options;
    const socketMaxCount = options.socketMaxCount[lanePool];
    const runningCount = new Int32Array(new SharedArrayBuffer(4));
    const { threadCount, largeThreadCount = threadCount } = options;
    const maxCount = (): number => (this.#areOrdersLarge ? largeThreadCount : threadCount);
    const extension = import.meta.url.endsWith('.ts') ? 'ts' : 'js';
    return new WorkerPool({
      name: `receiving thread for ${lanePool}`,
      program: new URL(`./lane-worker.${extension}`, import.meta.url),
      get maxCount() {
        return maxCount();
      },
      logger,
      open: (start) => {
        const worker = start({ ...options, socketMaxCount, runningCount, lanePool });
        Atomics.add(runningCount, 0, 1);
        const thread: LaneThread = new LaneThread(worker, {
          onSample: (sample) => this.#takeSample(sample, lanePool, thread),
          onOutcome: this.#ended,
          onEnded: () => Atomics.sub(runningCount, 0, 1),
        });
        return thread;
      },
    });
  }

  #takeSample({ endpoints }: ThreadSample, lanePool: LanePool, thread: LaneThread): void {
    const { control, onReplaced } = this.#options;
    for (const { name, sample, replacedCount } of endpoints) {
      const limit = control.take(name, sample, thread);
      const isCap = lanePool === 'loads' && limit?.isCapped === true;
      if (limit) thread.setLimit(name, this.#partOf(limit, name, lanePool, thread), isCap);
      if (replacedCount > 0) onReplaced(replacedCount);
    }
  }
}

function isLarge({ target }: UnnumberedOrder): boolean {
  return 'path' in target && target.length >= LARGE_MIN_BYTES;
}
