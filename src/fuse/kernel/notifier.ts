/**
 * The threads that write notifications. Each can wait in the kernel, past any signal, for a lock that a
 * request holds, and so outlive its process. The descriptors of that process would then stay open, and
 * its requests would never end. So the thread has a table of descriptors of its own, with a clone of the
 * device and without the sockets and files of the process. See also `watchdog.ts`.
 *
 * Such a thread would close the descriptors of its event loop only in its own table, so it never ends.
 */
import { createRequire } from 'node:module';
import type { Worker } from 'node:worker_threads';
import { type PoolThread, WorkerPool, type WorkerPoolOptions } from '../../base/io/worker-pool.ts';
import { cloneDevice } from './system.ts';

/**
 * The first lines of a thread that may wait in the kernel. It keeps `fd` of its `workerData`, and the pipes and
 * anonymous inodes, which are those of the event loops and the watchdog's. `hasOwnTable` is false if that is refused.
 */
export const OWN_DESCRIPTORS = `
const { parentPort, workerData } = require('node:worker_threads');
const { readdirSync, readlinkSync } = require('node:fs');
const libc = require(workerData.koffi).load(null);
const close = libc.func('int close(int)');
const [CLONE_FILES, TABLE] = [0x400, '/proc/thread-self/fd/'];
const hasOwnTable = libc.func('int unshare(int)')(CLONE_FILES) === 0;
for (const other of hasOwnTable ? readdirSync(TABLE).map(Number) : []) {
  try {
    if (other > 2 && other !== workerData.fd && !/^(pipe|anon_inode):/.test(readlinkSync(TABLE + other))) close(other);
  } catch {}
}`;

/**
 * Writes groups of messages, and tells for each whether the kernel has taken it. A message about a node
 * that the kernel has dropped fails. Its first message is empty, and says that it has started.
 */
const SOURCE = `${OWN_DESCRIPTORS}
const { writevSync } = require('node:fs');
const { fd } = workerData;
Error.stackTraceLimit = 0;
parentPort.postMessage([]);
parentPort.on('message', ({ heads, bodies }) => {
  const view = new DataView(heads.buffer, heads.byteOffset);
  const taken = [];
  for (let at = 0, end; at < heads.length; at = end) {
    const body = bodies[taken.length];
    end = at + view.getUint32(at, true) - (body?.length ?? 0);
    const head = heads.subarray(at, end);
    try { taken.push(writevSync(fd, body ? [head, body] : [head]) > 0); } catch { taken.push(false); }
  }
  parentPort.postMessage(taken);
});`;

type Options = Pick<WorkerPoolOptions<never>, 'name' | 'maxCount' | 'logger'>;

/** Its first thread starts with the first messages. With a `maxCount` of 1, all messages keep their order. */
export class Notifier {
  readonly #pool: WorkerPool<NotifyingThread>;

  constructor(deviceFd: number, options: Options) {
    const fd = cloneDevice(deviceFd) ?? deviceFd;
    const koffi = createRequire(import.meta.url).resolve('koffi');
    this.#pool = new WorkerPool({
      ...options,
      program: SOURCE,
      open: (start) => new NotifyingThread(start({ fd, koffi })),
      resourceLimits: { maxYoungGenerationSizeMb: 4, codeRangeSizeMb: 16 },
      idleMs: Infinity,
    });
  }

  /** A process that exits while a thread loads `koffi` aborts. Undefined: none does. */
  get loading(): Promise<void> | undefined {
    return this.#pool.threads.find(({ loading }) => loading !== undefined)?.loading;
  }

  /** @param bodies what follows each head, in shared memory */
  write(heads: readonly Buffer[], bodies: readonly Uint8Array[] = []): Promise<readonly boolean[]> {
    return this.#pool.pickLoaded().write(Buffer.concat(heads), bodies);
  }

  /** For a message whose loss does no harm. */
  offer(head: Buffer): void {
    try {
      this.#pool.pickLoaded().offer(head);
    } catch {
      // No thread can start.
    }
  }
}

class NotifyingThread implements PoolThread {
  loading: Promise<void> | undefined;
  readonly #worker: Worker;
  /** Undefined for an offer. */
  readonly #waiting: (((taken: readonly boolean[]) => void) | undefined)[] = [];

  constructor(worker: Worker) {
    this.#worker = worker;
    this.loading = new Promise((resolve) => {
      worker.once('exit', () => resolve());
      worker.once('message', () => {
        worker.on('message', (taken: readonly boolean[]) => this.#waiting.shift()?.(taken));
        this.loading = undefined;
        resolve();
      });
    });
  }

  get taskCount(): number {
    return this.#waiting.length;
  }

  write(heads: Buffer, bodies: readonly Uint8Array[]): Promise<readonly boolean[]> {
    this.#worker.postMessage({ heads, bodies });
    return new Promise((resolve) => this.#waiting.push(resolve));
  }

  offer(head: Buffer): void {
    this.#worker.postMessage({ heads: head, bodies: [] });
    this.#waiting.push(undefined);
  }

  /** The kernel may have missed a change. That ends the daemon, whose successor has all names looked up again. */
  ended(): void {
    if (this.#waiting.some(Boolean))
      throw new Error('a thread has ended with unwritten notifications');
  }
}
