/**
 * Lane threads, as the main thread sees them: each order ends with one report. Threads start when
 * they are first needed, so an idle peer has none.
 *
 * Orders that readers wait for have threads of their own (a crew), with a higher priority than the
 * threads that load ahead. When a reader begins to wait for an order that has no lane yet, the
 * order moves to the readers' crew.
 */
import type { StopSignal } from '../../../base/stop-signal.ts';
import { Worker } from 'node:worker_threads';
import { areFailpointsArmed } from '../../../base/failpoint.ts';
import { inGroups } from '../../../base/in-groups.ts';
import { partReceived } from '../../data-plane.ts';
import type { Logger } from '../../../base/logger.ts';
import type { FillTrail } from '../../fill-trail.ts';
import type { Urgency } from '../../urgency.ts';
import { AHEAD_WRITE_MAX_COUNT } from '../../write-turns.ts';
import type {
  FromLanes,
  GroupOrder,
  LaneCrew,
  LaneNews,
  LaneOrder,
  LaneReport,
  LaneRequest,
  LaneThreadOptions,
  UnnumberedOrder,
} from './lane-orders.ts';

/**
 * A load that goes on for so long gets a thread for readers before the first reader comes. Otherwise
 * that reader would wait for the thread to start, while the load uses the processor. A thread takes
 * 50 ms of processor time and 12 MB, which shorter loads save.
 */
const READERS_EXPECTED_MS = 2_000;

/** How an order ends in a thread. */
export type Outcome = Exclude<FromLanes, LaneNews>;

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
  readonly #worker: Worker;
  readonly #pending = new Map<number, Pending>();
  readonly #post = inGroups<LaneRequest>(queueMicrotask, (all) => this.#worker.postMessage(all));

  constructor(
    options: LaneThreadOptions & { readonly crew: LaneCrew },
    onLost: (error: Error) => void,
  ) {
    const extension = import.meta.url.endsWith('.ts') ? 'ts' : 'js';
    const file = new URL(`./lane-worker.${extension}`, import.meta.url);
    this.#worker = new Worker(file, { workerData: options, name: `lanes of ${options.crew}` });
    this.#worker.on('message', (news: readonly FromLanes[]) => {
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

  run(order: LaneOrder, signal: StopSignal, { urgency, trail }: OrderWatchers): Promise<Outcome> {
    return new Promise((resolve) => {
      const cancel = (): void => {
        this.#post({ kind: 'cancel', id: order.id });
      };
      const calm = urgency?.onRaised(() => {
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
        calm?.();
        trail?.rest();
        signal.removeEventListener('abort', cancel);
        resolve(outcome);
      };
      this.#pending.set(order.id, { begun, settle });
      if (this.#pending.size === 1) this.#worker.ref();
      this.#post({ kind: 'order', order });
    });
  }

  runAll(order: GroupOrder, signal: StopSignal, onOutcomes: (outcomes: Outcome[]) => void): void {
    const ids = order.targets.map((_, position) => order.id + position);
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
    this.#post({ kind: 'group', order });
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
  /** Threads of each crew. */
  readonly threadCount: number;
  /** Most connections of one thread, by crew. */
  readonly socketMaxCount: Readonly<Record<LaneCrew, number>>;
  readonly logger: Logger;
}

export class LaneThreads {
  readonly #options: LaneThreadsOptions;
  readonly #crews: Record<LaneCrew, (LaneThread | undefined)[]> = { readers: [], loads: [] };
  #nextId = 1;
  #isClosed = false;
  #readersTimer: NodeJS.Timeout | undefined;

  constructor(options: LaneThreadsOptions) {
    this.#options = options;
  }

  /** Starts the first thread for loads, so that their first order does not wait some 70 ms for it. */
  expectLoad(): void {
    if (!this.#isClosed) this.#crews.loads[0] ??= this.#start('loads', 0);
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
      const told = areFailpointsArmed() ? { tellsMiddle: true } : {};
      const isPrefetch = urgency?.isUrgent === false;
      const memory = trail?.memory;
      const numbered = {
        isPrefetch,
        id,
        ...order,
        ...told,
        ...(trail && { tellsBegin: true }),
        ...(memory && { trail: memory }),
      };
      const thread = this.#leastBusy(isPrefetch ? 'loads' : 'readers');
      const outcome = await thread.run(numbered, signal, watchers);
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
    group: Omit<GroupOrder, 'id' | 'tellsMiddle'>,
    signal: StopSignal,
    onOutcomes: (outcomes: readonly Outcome[], firstId: number) => void,
  ): (position: number) => void {
    const id = this.#nextId;
    this.#nextId += group.targets.length;
    const thread = this.#leastBusy('loads');
    thread.runAll({ id, tellsMiddle: areFailpointsArmed(), ...group }, signal, (outcomes) => {
      this.#expectReaders();
      onOutcomes(outcomes, id);
    });
    return (position) => {
      thread.hurry(id + position);
    };
  }

  /** Ends the threads. Their orders end as cancelled. */
  async close(): Promise<void> {
    this.#isClosed = true;
    clearTimeout(this.#readersTimer);
    const threads = Object.values(this.#crews).flat();
    await Promise.all(threads.flatMap((thread) => (thread ? [thread.close()] : [])));
  }

  #expectReaders(): void {
    if (this.#crews.readers[0] || this.#readersTimer || this.#isClosed) return;
    this.#readersTimer = setTimeout(() => {
      this.#readersTimer = undefined;
      const isLoading = this.#crews.loads.some((thread) => (thread?.pendingCount ?? 0) > 0);
      if (isLoading) this.#crews.readers[0] ??= this.#start('readers', 0);
    }, READERS_EXPECTED_MS).unref();
  }

  #leastBusy(crew: LaneCrew): LaneThread {
    const threads = this.#crews[crew];
    let least: LaneThread | undefined;
    for (let index = 0; index < this.#options.threadCount; index++) {
      const thread = (threads[index] ??= this.#start(crew, index));
      if (!least || thread.pendingCount < least.pendingCount) least = thread;
      if (least.pendingCount === 0) break;
    }
    return least ?? this.#start(crew, 0);
  }

  #start(crew: LaneCrew, index: number): LaneThread {
    const { logger, threadCount, ...options } = this.#options;
    const socketMaxCount = options.socketMaxCount[crew];
    const writeMaxCount = Math.max(1, Math.floor(AHEAD_WRITE_MAX_COUNT / threadCount));
    return new LaneThread({ ...options, socketMaxCount, writeMaxCount, crew }, (error) => {
      // The next order starts a new thread.
      logger.error('a lane thread has failed', { reason: error.message });
      this.#crews[crew][index] = undefined;
    });
  }
}
