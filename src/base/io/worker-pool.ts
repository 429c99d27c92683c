/**
 * A pool of threads that grows with its work. Every thread that moves the bytes of files belongs to one.
 *
 * - The first thread starts with the first task, so an idle process has none.
 * - While all threads are busy, the pool grows by half, up to its `maxCount`.
 * - A thread that has had no task for a minute ends, unless it is the last one.
 * - A thread that has failed leaves the pool, and the next task starts another.
 *
 * The owner of a pool defines the messages, and ends the tasks of a thread that has ended.
 */
import { performance, type EventLoopUtilization } from 'node:perf_hooks';
import { Worker, type ResourceLimits } from 'node:worker_threads';
import { errorFields } from '../errors.ts';
import { THREAD_CODE_LIMIT } from '../limits/process-limits.ts';
import type { Logger } from '../logger.ts';
import { untilThreadEnds } from './disk-queues.ts';

/** A thread, as the owner of its pool sees it. */
export interface PoolThread {
  /** Whatever would be lost with the thread: its orders, calls or connections. */
  readonly taskCount: number;
  /** Tells the thread to end. Absent: the thread is terminated. */
  end?(): Promise<void> | void;
  /** The thread has ended, for whatever reason, and has left the pool. */
  ended(): void;
}

export interface WorkerPoolOptions<Thread> {
  /** For logs and profiles: `store thread`. */
  readonly name: string;
  /** A string is the code itself, which no upgrade can replace. */
  readonly program: URL | string;
  readonly maxCount: number;
  /**
   * Has to call `start` once.
   * @param number the lowest from 0 that no other thread of the pool has
   */
  readonly open: (start: (workerData: unknown) => Worker, number: number) => Thread;
  readonly resourceLimits?: ResourceLimits;
  /** A thread is busy if it works for this share of its time. Default 0.7. */
  readonly busyShare?: number | undefined;
  /** Default a minute. `Infinity`: idle threads stay. */
  readonly idleMs?: number | undefined;
  readonly logger: Logger;
}

/** The bytes lie outside the heap, and V8 would let the young generation of each thread grow far beyond its need. */
const RESOURCE_LIMITS = { ...THREAD_CODE_LIMIT, maxYoungGenerationSizeMb: 16 };
const BUSY_SHARE = 0.7;
const IDLE_MS = 60_000;
/** The shortest time over which the load of a thread is measured. */
const SAMPLE_MS = 50;

interface Member<Thread> {
  readonly thread: Thread;
  readonly worker: Worker;
  readonly exit: Promise<unknown>;
  /** Undefined until its first message, because loading its code is no sign of work. */
  utilization?: EventLoopUtilization;
  /** It has had a task since the last look for idle threads. */
  wasUsed: boolean;
}

export class WorkerPool<Thread extends PoolThread> {
  readonly #options: WorkerPoolOptions<Thread>;
  /** By number, with the threads that are ending. */
  readonly #running = new Map<number, Member<Thread>>();
  /** Those that take tasks, the oldest first. */
  #members: readonly Member<Thread>[] = [];
  #newest: Member<Thread> | undefined;
  #sampledMs = 0;
  #idleTimer: NodeJS.Timeout | undefined;
  #isClosed = false;

  constructor(options: WorkerPoolOptions<Thread>) {
    this.#options = options;
  }

  /** Those that take tasks, the oldest first. */
  get threads(): Thread[] {
    return this.#members.map(({ thread }) => thread);
  }

  get isClosed(): boolean {
    return this.#isClosed;
  }

  /** Starts the first thread ahead of its first task. */
  prepare(): void {
    if (this.#members.length === 0) this.grow();
  }

  /**
   * The thread with the fewest tasks. The pool must be open.
   * @param isLong the task alone keeps a thread busy for long, so it gets its own thread if it can
   */
  pick(isLong = false): Thread {
    this.growIfBusy();
    const least = takeLeastBusy(this.#members) ?? this.#start().thread;
    return (isLong && least.taskCount > 0 ? this.grow() : undefined) ?? least;
  }

  /**
   * The same among the threads that have loaded their code, which they tell by a first message. An upgrade may
   * have replaced that code, so the pool stops growing when a thread does not get so far.
   */
  pickLoaded(): Thread {
    if (this.#newest?.utilization) this.growIfBusy();
    return takeLeastBusy(this.#members.filter(({ utilization }) => utilization)) ?? this.pick();
  }

  /** `pick` calls it. An owner whose threads take their tasks by themselves calls it while they work. */
  growIfBusy(): void {
    const nowMs = performance.now();
    if (nowMs - this.#sampledMs < SAMPLE_MS) return;
    this.#sampledMs = nowMs;
    const busyCount = this.#members.filter((member) => this.#sample(member)).length;
    if (busyCount < this.#members.length) return;
    for (let count = 0; count < busyCount / 2; count++) this.grow();
  }

  /** Starts one more thread. Undefined: the pool is full or closed, or the system allows no more. */
  grow(): Thread | undefined {
    const { maxCount, name, logger } = this.#options;
    if (this.#isClosed || this.#running.size >= maxCount) return undefined;
    try {
      return this.#start().thread;
    } catch (thrown) {
      logger.warn(`a further ${name} cannot start`, errorFields(thrown));
      return undefined;
    }
  }

  async close(): Promise<void> {
    this.#isClosed = true;
    for (const member of this.#members) void this.#end(member);
    await untilThreadEnds(Promise.all([...this.#running.values()].map(({ exit }) => exit)));
  }

  /** @returns whether the thread was busy since its last sample */
  #sample(member: Member<Thread>): boolean {
    const { worker, thread, utilization: last } = member;
    if (!last) return false;
    member.utilization = worker.performance.eventLoopUtilization();
    const { utilization } = performance.eventLoopUtilization(member.utilization, last);
    member.wasUsed ||= thread.taskCount > 0;
    return thread.taskCount > 0 && utilization >= (this.#options.busyShare ?? BUSY_SHARE);
  }

  #start(): Member<Thread> {
    const { name, program, open, idleMs = IDLE_MS, logger } = this.#options;
    if (this.#isClosed) throw new Error(`a ${name} was wanted from a closed pool`);
    const resourceLimits = { ...RESOURCE_LIMITS, ...this.#options.resourceLimits };
    let number = 0;
    while (this.#running.has(number)) number++;
    const settings = { resourceLimits, name, eval: typeof program === 'string' };
    let worker!: Worker;
    const thread = open(
      (workerData) => (worker = new Worker(program, { ...settings, workerData })),
      number,
    );
    const exit = new Promise((resolve) => worker.once('exit', resolve));
    const member: Member<Thread> = { thread, worker, exit, wasUsed: true };
    worker.once('message', () => (member.utilization = worker.performance.eventLoopUtilization()));
    worker.on('error', (error: Error) => {
      this.#leave(member);
      logger.error(`a ${name} has failed`, { reason: error.message });
    });
    worker.once('exit', () => {
      this.#leave(member);
      this.#running.delete(number);
      thread.ended();
    });
    this.#running.set(number, member);
    this.#members = [...this.#members, member];
    this.#newest = member;
    if (this.#members.length > 1 && idleMs < Infinity)
      this.#idleTimer ??= setInterval(() => this.#endIdle(), idleMs).unref();
    return member;
  }

  #endIdle(): void {
    for (const member of this.#members.slice(1)) {
      const hasTasks = member.thread.taskCount > 0;
      if (!hasTasks && !member.wasUsed) void this.#end(member);
      member.wasUsed = hasTasks;
    }
  }

  async #end(member: Member<Thread>): Promise<void> {
    this.#leave(member);
    await (member.thread.end ? member.thread.end() : member.worker.terminate());
  }

  #leave(member: Member<Thread>): void {
    this.#members = this.#members.filter((other) => other !== member);
    if (this.#members.length > 1) return;
    clearInterval(this.#idleTimer);
    this.#idleTimer = undefined;
  }
}

function takeLeastBusy<Thread extends PoolThread>(
  members: readonly Member<Thread>[],
): Thread | undefined {
  let least = members[0];
  if (!least) return undefined;
  for (const member of members)
    if (member.thread.taskCount < least.thread.taskCount) least = member;
  least.wasUsed = true;
  return least.thread;
}
