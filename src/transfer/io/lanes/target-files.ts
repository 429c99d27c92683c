/**
 * The region files that lanes write to, with or without direct I/O. The number of open files is
 * bounded.
 *
 * Direct I/O bypasses the page cache: a large write takes a fifth of the processor time and never
 * waits for memory. When a file system refuses direct I/O, the same bytes are written through the
 * page cache.
 *
 * A file in memory is written by the calling thread. Such a write cannot hang, and the bytes are still
 * in that core's cache.
 */
import { constants, writeSync, writev } from 'node:fs';
import { diskQueueOf } from '../../../base/io/disk-queues.ts';
import { NOWHERE } from '../../nowhere.ts';
import { OpenFiles, readSome, type Descriptor, type OpenFile } from '../open-files.ts';
import { LARGE_BUFFER_BYTES, MEDIUM_BUFFER_BYTES, PAGE_BYTES } from './page-buffers.ts';
import type { LaneTarget } from './lane-orders.ts';

export type DirectIo = 'auto' | 'off';

/** So long a small write that no reader waits for may wait for its neighbours. */
const HOLD_MS = 15;

interface HowWritten {
  readonly direct: boolean;
  readonly isAhead: () => boolean;
  /** Its neighbours belong to the same segment, and come one after another. */
  readonly isPart?: boolean;
}

export class TargetFiles {
  readonly #directIo: DirectIo;
  readonly #files: OpenFiles;
  readonly #readersWait: (() => boolean) | undefined;
  readonly #gatherers = new WeakMap<OpenFile, WriteGatherer>();
  /** One refusal turns direct I/O off for all directories: few file systems refuse it. */
  #isRefused = false;

  /** @param readersWait for the disk's window; absent: readers wait for all writes */
  constructor(directIo: DirectIo, openMaxCount: number, readersWait?: () => boolean) {
    this.#directIo = directIo;
    this.#readersWait = readersWait;
    this.#files = new OpenFiles(openMaxCount);
  }

  /** Whether direct I/O may write there: it needs whole pages from aligned memory. */
  canGoDirect(offset: number, isDirect: boolean): boolean {
    return this.#directIo === 'auto' && !this.#isRefused && isDirect && offset % PAGE_BYTES === 0;
  }

  /** A disk wants long writes, and memory those that fit into a core's cache. */
  bestWriteBytes(path: string): number {
    return diskQueueOf(path).isMemory ? MEDIUM_BUFFER_BYTES : LARGE_BUFFER_BYTES;
  }

  /** Writes all of `bytes` when its turn comes. With `direct`, `bytes` must be whole pages. */
  async write(
    path: string,
    bytes: Uint8Array,
    position: number,
    { direct, isAhead, isPart }: HowWritten,
  ): Promise<void> {
    if (path === NOWHERE) return;
    const file = this.#use(path, direct && !this.#isRefused);
    try {
      if (file.fd?.queue.isMemory === true) {
        writeAtOnce(file.fd.number, bytes, position);
      } else if (bytes.length < LARGE_BUFFER_BYTES && !isPart) {
        await this.#gathererOf(file).write(bytes, position, isAhead() ? HOLD_MS : 0);
      } else {
        const fd = file.fd ?? (await file.opened);
        await this.#inTurn(fd, [bytes], position, isAhead);
      }
    } catch (error) {
      if (!direct || this.#isRefused || !isRefusal(error)) throw error;
      this.#isRefused = true;
      await this.write(path, bytes, position, { direct: false, isAhead });
    } finally {
      this.#files.release(file);
    }
  }

  /** Passes on a range that was written, in pieces that share their memory. */
  async readBack(
    { path, offset, length }: LaneTarget,
    take: (bytes: Buffer) => void,
  ): Promise<void> {
    const buffer = Buffer.allocUnsafeSlow(LARGE_BUFFER_BYTES);
    await this.#files.with(path, async (fd) => {
      for (let done = 0, count = 1; done < length && count > 0; done += count) {
        count = await readSome(fd, buffer.subarray(0, length - done), offset + done);
        take(buffer.subarray(0, count));
      }
    });
  }

  #inTurn(
    fd: Descriptor,
    buffers: readonly Uint8Array[],
    position: number,
    isAhead: () => boolean,
  ): Promise<void> {
    const write = (): Promise<void> => writeAll(fd, buffers, position);
    if (!this.#readersWait) return write();
    const bytes = buffers.reduce((sum, { length }) => sum + length, 0);
    return fd.queue.ahead.run(bytes, write, isAhead, this.#readersWait);
  }

  #use(path: string, direct: boolean): OpenFile {
    return this.#files.use(path, constants.O_WRONLY | (direct ? constants.O_DIRECT : 0));
  }

  #gathererOf(file: OpenFile): WriteGatherer {
    let gatherer = this.#gatherers.get(file);
    if (!gatherer) {
      gatherer = new WriteGatherer(async (buffers, position) => {
        const fd = await file.opened;
        await this.#inTurn(fd, buffers, position, isAlwaysAhead);
      });
      this.#gatherers.set(file, gatherer);
    }
    return gatherer;
  }
}

/** Most of the small pieces that are written together belong to prefetches. */
function isAlwaysAhead(): boolean {
  return true;
}

function writeAtOnce(fd: number, bytes: Uint8Array, position: number): void {
  for (let done = 0; done < bytes.length;)
    done += writeSync(fd, bytes, done, bytes.length - done, position + done);
}

async function writeAll(
  { number, queue }: Descriptor,
  buffers: readonly Uint8Array[],
  position: number,
): Promise<void> {
  let rest = buffers;
  for (let at = position; rest.length > 0;) {
    const write = writeSome.bind(undefined, number, rest, at);
    const writtenBytes = await queue.run('write', write, { buffers });
    at += writtenBytes;
    rest = behind(rest, writtenBytes);
  }
}

function writeSome(fd: number, buffers: readonly Uint8Array[], position: number): Promise<number> {
  return new Promise((resolve, reject) => {
    writev(fd, buffers, position, (error, writtenBytes) => {
      if (error) reject(error);
      else resolve(writtenBytes);
    });
  });
}

/** The buffers without their first `byteCount` bytes. */
function behind(buffers: readonly Uint8Array[], byteCount: number): readonly Uint8Array[] {
  let skipped = byteCount;
  const rest: Uint8Array[] = [];
  for (const buffer of buffers) {
    if (skipped < buffer.length) rest.push(buffer.subarray(skipped));
    skipped = Math.max(0, skipped - buffer.length);
  }
  return rest;
}

/** Whether the file system does not take direct I/O. */
export function isRefusal(error: unknown): boolean {
  const { code } = error as NodeJS.ErrnoException;
  return code === 'EINVAL' || code === 'ENOTSUP' || code === 'EOPNOTSUPP';
}

/** Writes the buffers one after another, beginning at `position`. */
export type WriteRun = (buffers: readonly Uint8Array[], position: number) => Promise<void>;

/** Larger pieces are not faster. */
const RUN_MAX_BYTES = 1024 * 1024;

interface Waiting {
  readonly bytes: Uint8Array;
  readonly position: number;
  readonly resolve: () => void;
  readonly reject: (error: unknown) => void;
}

/**
 * Combines small writes to one file. Writes wait while others are under way, and for as long as they
 * may be held; then neighbours leave in one piece, so that a dozen small segments side by side cost
 * the disk and the thread pool one request.
 *
 * Writes must not overlap. They may finish in any order, and each caller is told when its bytes are
 * written.
 */
export class WriteGatherer {
  readonly #writeRun: WriteRun;
  #waiting: Waiting[] = [];
  #waitingBytes = 0;
  #isWriting = false;
  /** What waits is not held any longer. */
  #isDue = false;
  #holding: NodeJS.Timeout | undefined;

  constructor(writeRun: WriteRun) {
    this.#writeRun = writeRun;
  }

  /**
   * Resolves when all of `bytes` is written.
   * @param holdMs so long it waits for further writes, unless they fill a run
   * @throws the error of the combined write
   */
  write(bytes: Uint8Array, position: number, holdMs = 0): Promise<void> {
    return new Promise((resolve, reject) => {
      this.#waiting.push({ bytes, position, resolve, reject });
      this.#waitingBytes += bytes.length;
      if (holdMs === 0 || this.#waitingBytes >= RUN_MAX_BYTES) this.#release();
      else this.#holding ??= setTimeout(this.#release, holdMs);
    });
  }

  readonly #release = (): void => {
    this.#isDue = true;
    if (!this.#isWriting) void this.#drain();
  };

  async #drain(): Promise<void> {
    this.#isWriting = true;
    while (this.#isDue) {
      const runs = runsOf(this.#waiting);
      clearTimeout(this.#holding);
      this.#holding = undefined;
      this.#waiting = [];
      this.#waitingBytes = 0;
      this.#isDue = false;
      await Promise.all(runs.map((run) => this.#write(run)));
    }
    this.#isWriting = false;
  }

  async #write(run: readonly Waiting[]): Promise<void> {
    try {
      const buffers = run.map(({ bytes }) => bytes);
      await this.#writeRun(buffers, run[0]?.position ?? 0);
      for (const { resolve } of run) resolve();
    } catch (error) {
      for (const { reject } of run) reject(error);
    }
  }
}

/** Groups of writes that lie side by side in the file. */
function runsOf(waiting: readonly Waiting[]): Waiting[][] {
  const runs: Waiting[][] = [];
  let runBytes = 0;
  let end: number | undefined;
  for (const each of waiting.toSorted((a, b) => a.position - b.position)) {
    const run = runs.at(-1);
    const { length } = each.bytes;
    if (run && each.position === end && runBytes + length <= RUN_MAX_BYTES) {
      run.push(each);
      runBytes += length;
    } else {
      runs.push([each]);
      runBytes = length;
    }
    end = each.position + length;
  }
  return runs;
}
