/**
 * Starts and ends the reading threads, and says which of them are on duty. Each request wakes all idle threads on
 * duty, so there are no more of those than have work.
 */
import type { Worker } from 'node:worker_threads';
import { setTimeout as pause } from 'node:timers/promises';
import { WorkerPool, type PoolThread } from '../../base/io/worker-pool.ts';
import type { Logger } from '../../base/logger.ts';
import { REQUEST_MAX_BYTES } from '../kernel/protocol.ts';
import { STUCK_MS } from '../places/copy-threads.ts';
import type { ReadThreadData, ToReadThread, FromReadThread, Access } from './pool-memory.ts';

interface ReadThread extends PoolThread {
  readonly number: number;
  readonly worker: Worker;
  hasStarted: boolean;
  /** How long it had worked at the last choice. */
  activeMs: number;
  /** What it was told last. */
  told?: { readonly text: string; readonly names: Uint32Array };
}

export interface ReadThreadsOptions {
  readonly maxCount: number;
  readonly logger: Logger;
  readonly data: () => Omit<ReadThreadData, 'number' | 'request'>;
  readonly onMessage: (message: FromReadThread) => void;
  /** @param request the last one that it has read, or none */
  readonly onEnded: (number: number, request: Buffer) => void;
}

const extension = import.meta.url.endsWith('.ts') ? 'ts' : 'js';
/** The share of their time for which threads should work. */
const BUSY_SHARE = 0.65;

export class ReadThreads {
  onDuty: readonly ReadThread[] = [];
  readonly #options: ReadThreadsOptions;
  readonly #pool: WorkerPool<ReadThread>;
  #sampled = { atMs: 0, cpuMs: 0 };
  #mayStart = true;

  constructor(options: ReadThreadsOptions) {
    this.#options = options;
    this.#pool = new WorkerPool({
      name: 'reading thread',
      program: new URL(`./read-thread.${extension}`, import.meta.url),
      maxCount: options.maxCount,
      open: (start, number) => this.#open(start, number),
      resourceLimits: { maxYoungGenerationSizeMb: 8, codeRangeSizeMb: 16 },
      logger: options.logger,
    });
  }

  /**
   * How many threads the work since the last call needs.
   * @param haveWaited for disks. Otherwise a thread that gets no core does not count as working.
   */
  neededCount(haveWaited: boolean): number {
    const { user, system } = process.cpuUsage();
    const [last, now] = [this.#sampled, { atMs: performance.now(), cpuMs: (user + system) / 1000 }];
    this.#sampled = now;
    let workedMs = 0;
    for (const thread of this.#pool.threads) {
      const { active } = thread.worker.performance.eventLoopUtilization();
      if (this.onDuty.includes(thread)) workedMs += active - thread.activeMs;
      thread.activeMs = active;
    }
    const ranMs = haveWaited ? workedMs : Math.min(workedMs, now.cpuMs - last.cpuMs);
    return Math.max(1, Math.ceil(ranMs / (now.atMs - last.atMs) / BUSY_SHARE));
  }

  /** Puts so many threads on duty, as far as they have started. @param slow the numbers of threads to pass over */
  choose(count: number, slow: ReadonlySet<number> = new Set()): void {
    const fit = this.#pool.threads.filter(({ number }) => !slow.has(number));
    for (let more = count - fit.length; more > 0 && this.#mayStart; more--) this.#pool.grow();
    const [before, chosen] = [
      this.onDuty,
      fit.filter(({ hasStarted, told }) => hasStarted && told).slice(0, count),
    ];
    this.onDuty = chosen;
    for (const thread of new Set([...before, ...chosen]))
      if (before.includes(thread) !== chosen.includes(thread))
        post(thread, { readsDevice: chosen.includes(thread) });
  }

  tell(access: Access, names: Uint32Array): void {
    const text = JSON.stringify(access);
    for (const thread of this.#pool.threads) {
      if (thread.told?.text !== text || thread.told.names !== names)
        post(thread, { access, names });
      thread.told = { text, names };
    }
  }

  /** @returns false if a thread hangs on a disk */
  close(): Promise<boolean> {
    return Promise.race([
      this.#pool.close().then(() => true),
      pause(STUCK_MS, false, { ref: false }),
    ]);
  }

  #open(start: (data: ReadThreadData) => Worker, number: number): ReadThread {
    const { data, onMessage, onEnded } = this.#options;
    const request = Buffer.from(new SharedArrayBuffer(REQUEST_MAX_BYTES));
    const isOnDuty = (): boolean => this.onDuty.includes(thread);
    const thread: ReadThread = {
      number,
      worker: start({ ...data(), number, request }),
      hasStarted: false,
      activeMs: 0,
      get taskCount() {
        return Number(isOnDuty());
      },
      end: () => post(thread, { ends: true }),
      ended: () => {
        this.#mayStart &&= thread.hasStarted;
        const length = isOnDuty() ? request.readUInt32LE(0) : 0;
        this.onDuty = this.onDuty.filter((other) => other !== thread);
        onEnded(number, request.subarray(0, length));
      },
    };
    thread.worker.on('message', (message: FromReadThread) => {
      thread.hasStarted = true;
      onMessage(message);
    });
    return thread;
  }
}

function post({ worker }: ReadThread, message: ToReadThread): void {
  worker.postMessage(message);
}
