/**
 * Lane threads, as the main thread sees them: each order ends with one report. Threads start when
 * they are first needed, so an idle peer has none. A pool gets a further thread when all of its threads
 * are busy. The limit of an endpoint's controller is divided among them by the orders that they have.
 *
 * Orders that readers wait for have threads of their own (a pool), with a higher priority than the
 * threads that load ahead. When a reader begins to wait for an order that has no lane yet, the
 * order moves to the readers' pool.
 */
import type { StopSignal } from '../../../../base/stop-signal.ts';
import { Worker } from 'node:worker_threads';
import { areFailpointsArmed } from '../../../../base/failpoint.ts';
import { inGroups } from '../../../../base/threads/in-groups.ts';
import { partReceived } from '../../data-plane.ts';
import type { Logger } from '../../../../base/logger.ts';
import type { DirectEndpoint } from '../../../../stores/under-store.ts';
import { nameOf } from '../../../../base/net/endpoint.ts';
import type { RequestControl } from '../../control/request-control.ts';
import type { RequestLimit } from '../../control/request-limit.ts';
import type { FillTrail } from '../../fill-trail.ts';
import { givesWay, type Urgency } from '../../urgency.ts';
import { AHEAD_WRITE_MAX_COUNT } from '../../limits/write-turns.ts';
import type {
  FromLanes,
  GroupOrder,
  LanePool,
  LaneUpdate,
  LaneOrder,
  LaneReport,
  LaneRequest,
  LaneThreadOptions,
  ThreadSample,
  UnnumberedOrder,
} from './lane-orders.ts';

/**
 * A load that goes on for so long gets a thread for readers before the first reader comes. Otherwise
 * that reader would wait for the thread to start, while the load uses the processor. A thread takes
 * 50 ms of processor time and 12 MB, which shorter loads save.
 */
const READERS_EXPECTED_MS = 2_000;

/** A thread that works for more than this share of its time needs another one beside it. */
const BUSY_SHARE = 0.7;
/** The weight of one sample in that share. */
const SMOOTHING = 0.3;
/** Lanes of readers, unless their endpoint refuses requests: a reader does not wait for a trial. */
const READERS_MIN_COUNT = 16;

/** How an order ends in a thread. */
export type Outcome = Exclude<FromLanes, LaneUpdate>;

interface Pending {
  readonly begun: () => void;
  readonly settle: (outcome: Outcome) => void;
}

/** What influences an order, or is influenced by it, while it runs. */
export interface OrderWatchers {
  readonly urgency?: Urgency | undefined;
  /** Lets other peers follow the body. */
  readonly trail?: FillTrail | undefined;
}

class LaneThread {
  /** The share of its time in which it has worked lately. */
  busyShare = 0;
  /** By name of the endpoint: the orders that it had in its last sample. */
  readonly orderCounts = new Map<string, number>();
  readonly #worker: Worker;
  readonly #pending = new Map<number, Pending>();
  readonly #post = inGroups<LaneRequest>(queueMicrotask, (all) => this.#worker.postMessage(all));

  constructor(
    options: LaneThreadOptions & { readonly lanePool: LanePool },
    onLost: (error: Error) => void,
    onSample: (sample: ThreadSample) => void,
  ) {
    const extension = import.meta.url.endsWith('.ts') ? 'ts' : 'js';
    const file = new URL(`./lane-worker.${extension}`, import.meta.url);
    this.#worker = new Worker(file, { workerData: options, name: `lanes of ${options.lanePool}` });
    this.#worker.on('message', (news: readonly FromLanes[] | ThreadSample) => {
      if ('endpoints' in news) {
        this.busyShare += SMOOTHING * (news.busyShare - this.busyShare);
        if (news.endpoints.length === 0) this.busyShare = 0;
        this.orderCounts.clear();
        for (const { name, orderCount } of news.endpoints) this.orderCounts.set(name, orderCount);
        onSample(news);
        return;
      }
      for (const each of news) {
        if (each.kind === 'middle') partReceived();
        else if (each.kind === 'begun') this.#pending.get(each.id)?.begun();
        else this.#settle(each);
      }
    });
    // After the listener, which would keep the process alive.
    this.#worker.unref();
    this.#worker.once('error', onLost);
    this.#worker.once('exit', () => {
      // When a thread has ended, all its writes have ended, too.
      for (const id of [...this.#pending.keys()]) {
        this.#settle({ kind: 'cancelled', id, receivedBytes: 0 });
      }
    });
  }

  get pendingCount(): number {
    return this.#pending.size;
  }

  setLimit(name: string, limit: number): void {
    this.#post({ kind: 'limit', name, limit });
  }

  run(
    order: LaneOrder,
    limit: number,
    signal: StopSignal,
    { urgency, trail }: OrderWatchers,
  ): Promise<Outcome> {
    return new Promise((resolve) => {
      const cancel = (): void => {
        this.#post({ kind: 'cancel', id: order.id });
      };
      const unsubscribe = urgency?.onRaised(() => {
        this.hurry(order.id);
      });
      signal.addEventListener('abort', cancel, { once: true });
      const { target } = order;
      const begun = (): void => {
        if (!('path' in target)) return;
        const attach = (memory: SharedArrayBuffer): void => {
          this.#post({ kind: 'follow', id: order.id, trail: memory });
        };
        // The first follower came while this order, which is not the first, waited for its response.
        if (!order.trail && trail?.memory) attach(trail.memory);
        trail?.begin(target, attach);
      };
      const settle = (outcome: Outcome): void => {
        unsubscribe?.();
        trail?.rest();
        signal.removeEventListener('abort', cancel);
        resolve(outcome);
      };
      this.#pending.set(order.id, { begun, settle });
      if (this.#pending.size === 1) this.#worker.ref();
      this.#post({ kind: 'order', order, limit });
    });
  }

  runAll(
    order: GroupOrder,
    limit: number,
    signal: StopSignal,
    onOutcomes: (outcomes: Outcome[]) => void,
  ): void {
    // No callback refers to the order, which would keep its heads in memory until the group ends.
    const { id: firstId } = order;
    const ids = order.heads.map((_, position) => firstId + position);
    const outcomes: Outcome[] = [];
    let openCount = ids.length;
    const cancel = (): void => {
      // The last ones first: they wait, and would take the lanes of the first ones.
      for (const id of ids.toReversed())
        if (this.#pending.has(id)) this.#post({ kind: 'cancel', id });
    };
    const handOn = (): void => {
      openCount -= outcomes.length;
      if (openCount === 0) signal.removeEventListener('abort', cancel);
      onOutcomes(outcomes.splice(0));
    };
    const pending: Pending = {
      begun: () => undefined,
      settle: (outcome) => {
        if (outcomes.push(outcome) === 1) queueMicrotask(handOn);
      },
    };
    signal.addEventListener('abort', cancel, { once: true });
    for (const id of ids) this.#pending.set(id, pending);
    this.#worker.ref();
    this.#post({ kind: 'group', order, limit });
  }

  hurry(id: number): void {
    if (this.#pending.has(id)) this.#post({ kind: 'hurry', id });
  }

  async close(): Promise<void> {
    await this.#worker.terminate();
  }

  #settle(outcome: Outcome): void {
    const pending = this.#pending.get(outcome.id);
    this.#pending.delete(outcome.id);
    if (this.#pending.size === 0) this.#worker.unref();
    pending?.settle(outcome);
  }
}

export interface LaneThreadsOptions extends Omit<
  LaneThreadOptions,
  'socketMaxCount' | 'writeMaxCount'
> {
  /** Most threads of each pool. */
  readonly threadCount: number;
  readonly control: RequestControl;
  /** Called with the number of slow connections that were replaced. */
  readonly onReplaced?: (count: number) => void;
  /** Most connections of one thread, by pool. */
  readonly socketMaxCount: Readonly<Record<LanePool, number>>;
  readonly logger: Logger;
}

export class LaneThreads {
  readonly #options: LaneThreadsOptions;
  readonly #lanePools: Record<LanePool, (LaneThread | undefined)[]> = { readers: [], loads: [] };
  #nextId = 1;
  #isClosed = false;
  #readersTimer: NodeJS.Timeout | undefined;

  constructor(options: LaneThreadsOptions) {
    this.#options = options;
  }

  /** Starts the first thread for loads, so that their first order does not wait some 70 ms for it. */
  expectLoad(): void {
    if (!this.#isClosed) this.#lanePools.loads[0] ??= this.#start('loads', 0);
  }

  /** Never rejects: the report tells of failures. */
  async run(
    order: UnnumberedOrder,
    signal: StopSignal,
    watchers: OrderWatchers = {},
  ): Promise<LaneReport> {
    const { urgency, trail } = watchers;
    for (;;) {
      const id = this.#nextId++;
      // Not sent to the thread at all: an idle lane would send the request before the cancellation
      // arrives.
      if (signal.aborted) return { kind: 'cancelled', id, receivedBytes: 0 };
      const reported = areFailpointsArmed() ? { reportsMiddle: true } : {};
      const isPrefetch = givesWay(urgency);
      const memory = trail?.memory;
      const numbered = {
        isPrefetch,
        share: urgency?.share,
        id,
        ...order,
        ...reported,
        ...(trail && { reportsBegin: true }),
        ...(memory && { trail: memory }),
      };
      const lanePool = isPrefetch ? 'loads' : 'readers';
      const thread = this.#leastBusy(lanePool);
      const limit = this.#limitFor(order.request.endpoint, lanePool, thread);
      const outcome = await thread.run(numbered, limit, signal, watchers);
      if (outcome.kind === 'moved') this.#expectReaders();
      if (outcome.kind !== 'recalled') return outcome;
    }
  }

  /**
   * Runs the orders of a group, whose signal is not aborted. The `id` of an outcome, less the id
   * that comes with it, is the position of its order. An order is recalled if it is hurried before
   * it has a lane.
   * @returns a function that hurries the order at a position
   */
  runAll(
    group: Omit<GroupOrder, 'id' | 'reportsMiddle'>,
    signal: StopSignal,
    onOutcomes: (outcomes: readonly Outcome[], firstId: number) => void,
  ): (position: number) => void {
    const id = this.#nextId;
    this.#nextId += group.heads.length;
    const thread = this.#leastBusy('loads');
    const limit = this.#limitFor(group.endpoint, 'loads', thread);
    thread.runAll(
      { id, reportsMiddle: areFailpointsArmed(), ...group },
      limit,
      signal,
      (outcomes) => {
        this.#expectReaders();
        onOutcomes(outcomes, id);
      },
    );
    return (position) => {
      thread.hurry(id + position);
    };
  }

  /** The endpoint has refused a request, and asks for fewer of them. */
  refused(endpoint: DirectEndpoint): void {
    this.#options.control.refused(nameOf(endpoint));
  }

  /** Ends the threads. Their orders end as cancelled. */
  async close(): Promise<void> {
    this.#isClosed = true;
    clearTimeout(this.#readersTimer);
    const threads = Object.values(this.#lanePools).flat();
    await Promise.all(threads.flatMap((thread) => (thread ? [thread.close()] : [])));
  }

  #expectReaders(): void {
    if (this.#lanePools.readers[0] || this.#readersTimer || this.#isClosed) return;
    this.#readersTimer = setTimeout(() => {
      this.#readersTimer = undefined;
      const isLoading = this.#lanePools.loads.some((thread) => (thread?.pendingCount ?? 0) > 0);
      if (isLoading) this.#lanePools.readers[0] ??= this.#start('readers', 0);
    }, READERS_EXPECTED_MS).unref();
  }

  #leastBusy(lanePool: LanePool): LaneThread {
    const threads = this.#lanePools[lanePool];
    let least = (threads[0] ??= this.#start(lanePool, 0));
    let areAllBusy = true;
    for (let index = 0; index < this.#options.threadCount; index++) {
      if (!threads[index] && !areAllBusy) continue;
      const thread = (threads[index] ??= this.#start(lanePool, index));
      areAllBusy &&= thread.busyShare > BUSY_SHARE;
      if (thread.pendingCount < least.pendingCount) least = thread;
    }
    return least;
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
    for (const other of this.#lanePools[lanePool])
      if (other !== thread) orderCount += other?.orderCounts.get(name) ?? 0;
    return (Math.max(leastCount, limit.value) * ownCount) / orderCount;
  }

  #start(lanePool: LanePool, index: number): LaneThread {
    const { logger, control, onReplaced, ...options } = this.#options;
    const socketMaxCount = options.socketMaxCount[lanePool];
    const writeMaxCount = Math.max(1, Math.floor(AHEAD_WRITE_MAX_COUNT / (index + 1)));
    const onLost = (error: Error): void => {
      // The next order starts a new thread.
      logger.error('a lane thread has failed', { reason: error.message });
      this.#lanePools[lanePool][index] = undefined;
    };
    const onSample = ({ endpoints }: ThreadSample): void => {
      for (const { name, sample, replacedCount } of endpoints) {
        const limit = control.take(name, sample, thread);
        if (limit) thread.setLimit(name, this.#partOf(limit, name, lanePool, thread));
        if (replacedCount > 0) onReplaced?.(replacedCount);
      }
    };
    const own = { ...options, socketMaxCount, writeMaxCount, lanePool };
    const thread = new LaneThread(own, onLost, onSample);
    return thread;
  }
}
