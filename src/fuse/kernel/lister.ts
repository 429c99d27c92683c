/**
 * The thread that reads directories of the daemon's own mount. The kernel takes a name only in a response, so
 * somebody has to ask for it (`name-offers.ts`).
 *
 * | danger                                       | rule                                                          |
 * |----------------------------------------------|---------------------------------------------------------------|
 * | it waits for a daemon that was killed        | it has no descriptor of the device, so its request ends       |
 * | it makes an unmount fail                     | it has the mount open only during one order, and reads a      |
 * |                                              | private copy of the mount where it may make one               |
 * | the mount point leads to another file system | it compares the device before each order, and enters no mount |
 */
import { createRequire } from 'node:module';
import type { Worker } from 'node:worker_threads';
import { type PoolThread, WorkerPool } from '../../base/io/worker-pool.ts';
import type { Logger } from '../../base/logger.ts';
import { OWN_DESCRIPTORS } from './notifier.ts';

/** The entries of a directory between two offsets. Its path begins at the top of the mount. */
export type ListedRange = readonly [path: string, from: number, to: number];

export interface ListerOptions {
  readonly mountpoint: string;
  /** `major:minor`. Undefined: the mount is not at its mount point. */
  readonly device: string | undefined;
  readonly logger: Logger;
}

/** Its first message is its id, or 0 if it cannot work here. Each further one ends an order. */
const SOURCE = `${OWN_DESCRIPTORS}
const { O_DIRECTORY, O_NOFOLLOW } = require('node:fs').constants;
const [GETTID, GETDENTS, STATX] = process.arch === 'x64' ? [186, 217, 332] : [178, 61, 291];
const [OPEN_TREE, OPENAT2, O_PATH, O_CLOEXEC] = [428, 437, 0x200000, 0x80000];
const [OPEN_TREE_CLONE, AT_EMPTY_PATH, AT_STATX_DONT_SYNC, RESOLVE_NO_XDEV] = [1, 0x1000, 0x4000, 1];
const [SEEK_SET, SEEK_CUR] = [0, 1];
const open = libc.func('int open(const char *, int, int)');
const seek = libc.func('long lseek(int, long, int)');
const callAt = libc.func('long syscall(long, long, const char *, long, long, void *)');
const openAt = libc.func('long syscall(long, long, const char *, const void *, long)');
const call = libc.func('long syscall(long, long, void *, long)');
const how = BigUint64Array.of(BigInt(O_DIRECTORY | O_CLOEXEC), 0n, BigInt(RESOLVE_NO_XDEV));
const bytes = Buffer.alloc(128 * 1024);

function openMount() {
  const fd = open(workerData.mountpoint, O_PATH | O_NOFOLLOW | O_CLOEXEC, 0);
  const isOwn =
    callAt(STATX, fd, '', AT_EMPTY_PATH | AT_STATX_DONT_SYNC, 0, bytes) === 0 &&
    bytes.readUInt32LE(136) + ':' + bytes.readUInt32LE(140) === workerData.device;
  const copy = isOwn ? callAt(OPEN_TREE, fd, '', OPEN_TREE_CLONE | AT_EMPTY_PATH | O_CLOEXEC, 0, null) : -1;
  if (isOwn && copy < 0) return fd;
  close(fd);
  return copy;
}

parentPort.postMessage(hasOwnTable ? call(GETTID, 0, null, 0) : 0);
parentPort.on('message', (ranges) => {
  const mount = openMount();
  for (const [path, from, to] of mount < 0 ? [] : ranges) {
    const fd = openAt(OPENAT2, mount, path, how, how.byteLength);
    let at = seek(fd, from, SEEK_SET);
    while (at >= from && at < to && call(GETDENTS, fd, bytes, bytes.length) > 0) at = seek(fd, 0, SEEK_CUR);
    close(fd);
  }
  close(mount);
  parentPort.postMessage(0);
});`;

export class Lister {
  readonly #pool: WorkerPool<ListingThread>;
  #thread: ListingThread | undefined;

  constructor({ mountpoint, device, logger }: ListerOptions) {
    const koffi = createRequire(import.meta.url).resolve('koffi');
    this.#pool = new WorkerPool({
      name: 'listing thread',
      maxCount: 1,
      logger,
      program: SOURCE,
      open: (start) => new ListingThread(start({ mountpoint, device, koffi })),
      resourceLimits: { maxYoungGenerationSizeMb: 4, codeRangeSizeMb: 16 },
      idleMs: Infinity,
    });
  }

  /** As the kernel's requests name it. Undefined: it does not run. */
  get threadId(): number | undefined {
    return this.#thread?.id;
  }

  /** The process must not wait for it at its exit. */
  get isBusy(): boolean {
    return (this.#thread?.taskCount ?? 0) > 0;
  }

  /** Starts the thread, once. False: it takes no order now. */
  prepare(): boolean {
    this.#thread ??= this.#pool.grow();
    return this.threadId !== undefined && !this.isBusy;
  }

  /** Only after {@link prepare}. Resolves when the kernel has all that it could be given. */
  async list(ranges: readonly ListedRange[]): Promise<void> {
    await this.#thread?.list(ranges);
  }
}

class ListingThread implements PoolThread {
  id: number | undefined;
  /** Its start counts as one. */
  taskCount = 1;
  readonly #worker: Worker;
  #onDone = (id: number): void => void (this.id = id || undefined);

  constructor(worker: Worker) {
    this.#worker = worker.on('message', (id: number) => this.#done(id));
  }

  list(ranges: readonly ListedRange[]): Promise<unknown> {
    this.taskCount = 1;
    this.#worker.postMessage(ranges);
    return new Promise((resolve) => (this.#onDone = resolve));
  }

  ended(): void {
    this.id = undefined;
    this.#done(0);
  }

  #done(id: number): void {
    this.taskCount = 0;
    this.#onDone(id);
  }
}
