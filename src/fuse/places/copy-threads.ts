/** The pool of copying threads, which take their jobs from one queue. It tells when one hangs on a disk. */
import { EventEmitter } from 'node:events';
import { setTimeout as pause } from 'node:timers/promises';
import type { Worker } from 'node:worker_threads';
import { type PoolThread, WorkerPool } from '../../base/io/worker-pool.ts';
import { usableCpuCount } from '../../base/limits/process-limits.ts';
import type { Logger } from '../../base/logger.ts';
import { CHECK_MS } from '../../client/retried.ts';
import { openBell, ring } from '../kernel/waiting.ts';
import { OUTCOME } from './copier.ts';
import { CONTROL, type CopyQueue, type CopyThreadData, FIRST, JOB_COUNT } from './copy-queue.ts';
import { newCopyQueue, OWN, ringWordOf } from './copy-queue.ts';

/** A thread that gets no further for so long hangs on its disk. */
export const STUCK_MS = 3000;

export interface CopyThreadsOptions {
  readonly deviceFd: number;
  readonly threadMaxCount: number;
  readonly logger: Logger;
}

interface CopyThread extends PoolThread {
  readonly own: Int32Array;
  /** Its count of jobs at the last check, and for how many checks it has been in one job. */
  jobCount: number;
  stuckCount: number;
}

const extension = import.meta.url.endsWith('.ts') ? 'ts' : 'js';
/** A thread takes as long to start as 50 MiB to copy, so these start before the first read. */
const FIRST_THREAD_COUNT = 2;
/** Fewer waits for a disk do not pay for more threads than cores. */
const WAITED_MIN_COUNT = 256;
/** A thread that waits for a core looks busy. So beyond `count`, each has to get that share of a core. */
const CROWDED = { count: 4, coreShare: 1 / 4 };

export class CopyThreads extends EventEmitter<{ news: []; unusable: []; ended: [number: number] }> {
  readonly queue: CopyQueue;
  readonly #pool: WorkerPool<CopyThread>;
  readonly #coreCount = usableCpuCount();
  #startedCount = 0;
  /** How many cores the process has used up to the last check. */
  #usage = { coreCount: 0, cpuMs: 0, atMs: 0 };
  #mayStart = true;
  #isHung = false;
  #timer: NodeJS.Timeout | undefined;

  constructor({ deviceFd, threadMaxCount, logger }: CopyThreadsOptions) {
    super();
    this.queue = newCopyQueue({ deviceFd, ...openBell() });
    this.#pool = new WorkerPool({
      name: 'copying thread',
      program: new URL(`./copy-thread.${extension}`, import.meta.url),
      maxCount: threadMaxCount,
      open: (start, number) => this.#open(start, number),
      resourceLimits: { maxYoungGenerationSizeMb: 4, codeRangeSizeMb: 16 },
      logger,
    });
    process.once('exit', () => this.#ringForStop());
  }

  /** False: a disk does not respond, or no thread starts. */
  get isUsable(): boolean {
    return !this.#isHung && !this.#pool.isClosed && (this.#mayStart || this.#startedCount > 0);
  }

  get isRunning(): boolean {
    return this.#startedCount > 0 && this.isUsable;
  }

  prepare(): void {
    for (let count = this.#pool.threads.length; count < FIRST_THREAD_COUNT; count++)
      this.#mayStart &&= this.#pool.grow() !== undefined || count > 0;
  }

  /** Queues a copy or a ticket. */
  put(job: number): void {
    const { control, bellFd } = this.queue;
    Atomics.store(control, ringWordOf(Atomics.load(control, CONTROL.put)), job);
    Atomics.add(control, CONTROL.put, 1);
    ring(bellFd, 1);
    this.noteWork();
  }

  /** Has a thread see what the page cache lacks of a grant, and ask a slow disk for it, unless they are far behind. */
  advise(grant: number): void {
    if (this.#queuedCount < JOB_COUNT) this.put(grant);
  }

  /** To be called while the threads have work. */
  noteWork(): void {
    this.#timer ??= setInterval(() => this.#check(), CHECK_MS).unref();
    const haveWaited = (this.queue.control[CONTROL.waited] ?? 0) >= WAITED_MIN_COUNT;
    const fedCount = Math.max(CROWDED.count, this.#usage.coreCount / CROWDED.coreShare);
    if (this.#startedCount === 0) this.prepare();
    else if (
      this.#mayStart &&
      (haveWaited || this.#startedCount < Math.min(this.#coreCount, fedCount))
    )
      this.#pool.growIfBusy();
  }

  /**
   * Resolves when the threads have ended: a process that exits while one of them loads `koffi` aborts.
   * @returns false if a thread hangs on a disk
   */
  stop(): Promise<boolean> {
    this.#ringForStop();
    return Promise.race([
      this.#pool.close().then(() => true),
      pause(STUCK_MS, false, { ref: false }),
    ]);
  }

  get #queuedCount(): number {
    const { control } = this.queue;
    return (Atomics.load(control, CONTROL.put) - Atomics.load(control, CONTROL.taken)) | 0;
  }

  #ringForStop(): void {
    Atomics.store(this.queue.control, CONTROL.isStopping, 1);
    ring(this.queue.bellFd, 2 ** 20);
  }

  /** Time is counted in checks, so that a pause of this process is not taken for that of a disk. */
  #check(): void {
    const { user, system } = process.cpuUsage();
    const [cpuMs, atMs, last] = [(user + system) / 1000, performance.now(), this.#usage];
    this.#usage = { coreCount: (cpuMs - last.cpuMs) / (atMs - last.atMs), cpuMs, atMs };
    const { threads } = this.#pool;
    for (const thread of threads) {
      const jobCount = Atomics.load(thread.own, OWN.jobCount);
      const isStuck = thread.taskCount > 0 && jobCount === thread.jobCount;
      thread.stuckCount = isStuck ? thread.stuckCount + 1 : 0;
      thread.jobCount = jobCount;
    }
    this.#isHung = threads.some(({ stuckCount }) => stuckCount >= STUCK_MS / CHECK_MS);
    if (this.#isHung || threads.length === 0) this.emit('unusable');
    if (threads.some(({ taskCount }) => taskCount + this.#queuedCount > 0)) return;
    clearInterval(this.#timer);
    this.#timer = undefined;
  }

  #open(start: (data: CopyThreadData) => Worker, number: number): CopyThread {
    const { control } = this.queue;
    const own = new Int32Array(new SharedArrayBuffer(4 * Object.keys(OWN).length));
    own[OWN.job] = -1;
    let hasStarted = false;
    start({ ...this.queue, number, own }).on('message', () => {
      if (!hasStarted) this.#startedCount++;
      hasStarted = true;
      this.#tell();
    });
    return {
      own,
      jobCount: 0,
      stuckCount: 0,
      get taskCount() {
        return Number(Atomics.load(own, OWN.job) >= 0);
      },
      end: () => void Atomics.store(own, OWN.isRetired, 1),
      ended: () => {
        if (hasStarted) this.#startedCount--;
        else this.#mayStart = false;
        const job = Atomics.load(own, OWN.job);
        const isCopy = job >= 0 && job < FIRST.grant;
        if ((isCopy || job >= FIRST.ticket) && Atomics.load(control, CONTROL.states + job) < 0) {
          Atomics.add(control, CONTROL.endedCopies, Number(isCopy));
          Atomics.store(control, CONTROL.states + job, OUTCOME.failed);
        }
        this.emit('ended', number);
        this.#tell();
      },
    };
  }

  #tell(): void {
    Atomics.store(this.queue.control, CONTROL.isMainWoken, 0);
    this.emit('news');
  }
}
