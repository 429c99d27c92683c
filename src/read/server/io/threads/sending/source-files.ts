/**
 * Files that the serving thread reads, open under a bound.
 *
 * What the page cache has is read at once: a trip through the thread pool costs as much as a read of
 * 64 KiB. Everything else goes through the pool, so that a slow disk stops no other reader of the thread.
 *
 * Linux tells which is which (`RWF_NOWAIT`). Without that call, or on a file system that lacks it, all
 * reads go through the pool, unless the files are in memory.
 */
import { constants, readSync } from 'node:fs';
import { constants as system, freemem } from 'node:os';
import { cgroupMemoryLimit } from '../../../../../base/limits/process-limits.ts';
import {
  OpenFiles,
  readSome,
  type Descriptor,
  type OpenFile,
} from '../../../../../transfer/io/open-files.ts';
import { kernel, type Kernel } from '../../kernel.ts';
import { fetchPages } from './page-fetch.ts';
import type { SocketWrite } from './socket-files.ts';

const BEHIND_ALL_BYTES = 2 ** 62;
const ONE_BYTE = Buffer.alloc(1);
/** Under way at the same time: the thread pool has reads that clients wait for. */
const AHEAD_MAX_COUNT = 2;
const CROWDED_BYTES = 64 * 1024 * 1024;

/** What is wanted next: so many bytes behind a read, or the small objects that lie around it in this use of the file. */
type Ahead = number | { readonly generation: number };

export class SourceFiles {
  readonly #files: OpenFiles;
  readonly #around: ReadAround;
  readonly #kernel: () => Kernel | undefined;
  /** Files whose file system cannot tell what the page cache has. */
  readonly #unreported = new WeakSet<OpenFile>();
  #aheadCount = 0;
  #fetchingBytes = 0;

  constructor(openMaxCount: number, nowMs: () => number, calls = kernel) {
    this.#kernel = calls;
    this.#files = new OpenFiles(openMaxCount);
    this.#around = new ReadAround({
      read: (path, position) => this.#intoPageCache(path, position, AROUND_BYTES),
      freeBytes,
      nowMs,
    });
  }

  /**
   * Fills `target` from `position`; false when the file ends before. Not a promise where it is done
   * at once.
   * @param isCopy no reader waits for the bytes, so they count for the window of their disk
   * @throws what the system says
   */
  read(
    path: string,
    target: Buffer,
    position: number,
    ahead: Ahead = 0,
    isCopy = false,
  ): boolean | Promise<boolean> {
    const file = this.#files.use(path, constants.O_RDONLY);
    const cachedBytes = this.#readCached(file, target, position);
    if (cachedBytes === target.length) {
      this.#files.release(file);
      return true;
    }
    const reading = this.#readLater(file, target, position, isCopy, cachedBytes);
    if (cachedBytes !== undefined) {
      if (typeof ahead !== 'number') this.#around.missed(path, position, ahead.generation);
      else if (ahead > 0) this.#readAhead(path, position + target.length, ahead);
    }
    return reading;
  }

  /** Reads as many of a few bytes as need no wait, and returns their number. The file may end before. */
  readNow(path: string, target: Buffer, position: number): number {
    const file = this.#files.use(path, constants.O_RDONLY);
    try {
      return this.#readCached(file, target, position, 1) ?? 0;
    } finally {
      this.#files.release(file);
    }
  }

  /** So much is being fetched that further ranges should be short, or their receivers would wait too long. */
  get isCrowded(): boolean {
    return this.#fetchingBytes >= CROWDED_BYTES;
  }

  /** Brings a range into the page cache, and waits for it. Never rejects: a read meets the error again. */
  async fetch(path: string, position: number, length: number, isCopy: boolean): Promise<void> {
    const calls = this.#kernel();
    if (!calls) return;
    this.#fetchingBytes += length;
    await this.#with(path, async (fd) => {
      // Pages that are on their way count as present, so the last byte is read too.
      const isCached =
        !calls.lacksPages(fd.number, position, length) &&
        this.readNow(path, ONE_BYTE, position + length - 1) === 1;
      if (!isCached) await fetchPages(calls, fd, { position, length, isCopy });
    }).catch(() => undefined);
    this.#fetchingBytes -= length;
  }

  /**
   * Sends as much of a range as the outlet's socket takes at once, by `sendfile` in the queue of the disk.
   * @returns the number of bytes
   * @throws if the disk hangs. The bytes may still leave, so nothing else may be sent then.
   */
  async send(
    path: string,
    position: number,
    length: number,
    outlet: { lend?(write: SocketWrite): Promise<number> },
  ): Promise<number> {
    const calls = this.#kernel();
    if (!calls) return 0;
    return this.#with(path, ({ number, queue }) =>
      queue.run(
        'read',
        async () => outlet.lend?.((to) => calls.sendfileLater(to, number, position, length)) ?? 0,
      ),
    );
  }

  /** The descriptors can only read, and stay open until `use` returns. @throws what the system says */
  async lend(paths: readonly string[], use: (fds: readonly number[]) => void): Promise<void> {
    const files = paths.map((path) => this.#files.use(path, constants.O_RDONLY));
    try {
      use(await Promise.all(files.map(async ({ opened }) => (await opened).number)));
    } finally {
      for (const file of files) this.#files.release(file);
    }
  }

  /** How many bytes the page cache had; undefined: the system does not tell. */
  #readCached(
    file: OpenFile,
    target: Buffer,
    position: number,
    neededBytes = target.length,
  ): number | undefined {
    if (file.fd === undefined || this.#unreported.has(file)) return undefined;
    const { number, queue } = file.fd;
    if (queue.isMemory) return readSync(number, target, 0, target.length, position);
    const calls = this.#kernel();
    if (queue.isHung) return undefined;
    // A read behind the end of the file needs no disk, and shows whether the file system tells.
    const isLacking = calls?.lacksPages(number, position, neededBytes) === true;
    const count = calls?.readCached(number, target, isLacking ? BEHIND_ALL_BYTES : position);
    if (count === undefined || count >= 0) return count;
    // The read in the pool meets every other error again, and reports it.
    if (count !== -system.errno.EOPNOTSUPP) return 0;
    this.#unreported.add(file);
    return undefined;
  }

  #readAhead(path: string, position: number, length: number): void {
    if (this.#aheadCount >= AHEAD_MAX_COUNT) return;
    this.#aheadCount++;
    void this.#intoPageCache(path, position, length).then(() => {
      this.#aheadCount--;
    });
  }

  /** At most the window of the disk. Never rejects: whoever wants the bytes meets the error. */
  #intoPageCache(path: string, position: number, length: number): Promise<void> {
    return this.#with(path, ({ number, queue }) =>
      queue.run('read', async () =>
        this.#kernel()?.readAhead(number, position, Math.min(length, queue.ahead.bytes)),
      ),
    ).catch(() => undefined);
  }

  async #with<T>(path: string, work: (fd: Descriptor) => Promise<T>): Promise<T> {
    const file = this.#files.use(path, constants.O_RDONLY);
    try {
      return await work(await file.opened);
    } finally {
      this.#files.release(file);
    }
  }

  async #readLater(
    file: OpenFile,
    target: Buffer,
    position: number,
    isCopy: boolean,
    doneBytes = 0,
  ): Promise<boolean> {
    try {
      const fd = await file.opened;
      for (let done = doneBytes; done < target.length;) {
        const [rest, from] = [target.subarray(done), position + done];
        const count = await fd.queue.ahead.run(
          rest.length,
          () => readSome(fd, rest, from),
          () => isCopy,
        );
        if (count === 0) return false;
        done += count;
      }
      return true;
    } finally {
      this.#files.release(file);
    }
  }
}

/** Memory of the machine or container that the page cache may take. */
function freeBytes(): number {
  return Math.min(cgroupMemoryLimit(), freemem());
}

/** Read together: what lies between two multiples of this size. */
export const AROUND_BYTES = 1024 * 1024;
/** Under way at the same time: the thread pool has reads that clients wait for. */
const READ_MAX_COUNT = 2;
const FREE_SHARE = 1 / 4;
/** For any amount of memory, since each piece that was read is remembered. */
const BUDGET_MAX_BYTES = 64 * 1024 ** 3;
const BUDGET_MS = 600_000;

export interface ReadAroundOptions {
  /** Reads {@link AROUND_BYTES} into the page cache. Never rejects. */
  readonly read: (path: string, position: number) => Promise<void>;
  readonly freeBytes: () => number;
  readonly nowMs: () => number;
}

/**
 * Chooses what is read into the page cache around a small object that had to come from the disk.
 *
 * A load stores small objects side by side, and readers mostly want all of them, in any order. One read
 * of all that lies around an object costs the processor half of what a read for each of them does, and
 * the next readers do not wait for the disk. In a while a thread reads around for a quarter of the free
 * memory: more would be dropped from the page cache before anybody wants it.
 */
export class ReadAround {
  readonly #options: ReadAroundOptions;
  /** What was read since the budget was renewed. */
  readonly #known = new Set<string>();
  #leftBytes = 0;
  #renewMs = -Infinity;
  #readCount = 0;

  constructor(options: ReadAroundOptions) {
    this.#options = options;
  }

  /** An object that begins there came from the disk. A file that is used again has another generation. */
  missed(path: string, position: number, generation: number): void {
    if (this.#readCount >= READ_MAX_COUNT) return;
    this.#renew();
    const number = Math.floor(position / AROUND_BYTES);
    const name = `${number} ${generation} ${path}`;
    if (this.#leftBytes < AROUND_BYTES || this.#known.has(name)) return;
    this.#known.add(name);
    this.#leftBytes -= AROUND_BYTES;
    this.#readCount++;
    void this.#options.read(path, number * AROUND_BYTES).then(() => {
      this.#readCount--;
    });
  }

  #renew(): void {
    const { nowMs, freeBytes } = this.#options;
    const now = nowMs();
    if (now < this.#renewMs) return;
    this.#renewMs = now + BUDGET_MS;
    this.#leftBytes = Math.min(BUDGET_MAX_BYTES, FREE_SHARE * freeBytes());
    this.#known.clear();
  }
}
