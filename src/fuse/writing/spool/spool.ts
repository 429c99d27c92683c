/** The bytes of files that are being written, on a local disk, within one limit for all of them. */
import { randomUUID } from 'node:crypto';
import { type FileHandle, open, unlink } from 'node:fs/promises';
import { join } from 'node:path';
import { combineCrc32c } from '../../../base/checksums/crc-combine.ts';
import { RingloadError } from '../../../base/errors.ts';
import { formatSize } from '../../../base/units.ts';
import type { PeerRequest } from '../../../client/exchange.ts';
import type { Payload } from '../../kernel/payloads.ts';
import { type OutputQuestion, PART_BYTES, type Receiver, spoolError } from './spool-tasks.ts';
import type { SpoolThreads } from './spool-threads.ts';

export type WrittenBytes = Pick<Payload, 'source' | 'length'>;

/** The body of a request. The peer refuses it if it has changed since its checksum was taken. */
export interface SpooledBody {
  readonly crc: number;
  send(to: Receiver, request: PeerRequest, waitMs: number, signal: AbortSignal): Promise<unknown>;
}

export const COPY_BYTES = 1024 * 1024;

export class Spool {
  readonly maxBytes: number;
  readonly threads: SpoolThreads;
  usedBytes = 0;
  /** Closes a file that is not needed. False: there is none. */
  makeRoom: () => boolean = () => false;
  readonly #folder: string;

  constructor(folder: string, maxBytes: number, threads: SpoolThreads) {
    this.threads = threads;
    this.#folder = folder;
    this.maxBytes = maxBytes;
  }

  /** The file has no name, so it goes away with the daemon. @throws cache_full, data_dir_io */
  async create(): Promise<SpoolFile> {
    const name = join(this.#folder, `ringload-spool-${randomUUID()}`);
    const file = await onDisk(open(name, 'wx+', 0o600));
    await onDisk(unlink(name));
    return new SpoolFile(this, file);
  }

  /** A new file with the first bytes of another. */
  async copy(other: SpoolFile, sizeBytes: number): Promise<SpoolFile> {
    const file = await this.create();
    try {
      for (let at = 0; at < sizeBytes; at += COPY_BYTES) {
        const source = await other.read(at, Math.min(COPY_BYTES, sizeBytes - at));
        await file.write({ source, length: source.length }, at);
      }
      return file;
    } catch (thrown) {
      await file.close();
      throw thrown;
    }
  }
}

/** A change must not overlap with another. All throw cache_full or data_dir_io. */
export class SpoolFile {
  sizeBytes = 0;
  readonly #spool: Spool;
  readonly #file: FileHandle;
  /** By part, the CRC32C of the bytes that were written in order from its beginning. */
  readonly #sums = new Map<number, { readonly length: number; readonly crc: number }>();
  /** Of threads. The descriptor stays open for them, because the next file would get its number. */
  readonly #tasks = new Set<Promise<unknown>>();
  #isClosed = false;
  #confirmed = Promise.resolve();

  constructor(spool: Spool, file: FileHandle) {
    this.#spool = spool;
    this.#file = file;
  }

  /** @returns the answer to the question */
  async write(
    { source, length }: WrittenBytes,
    offset: number,
    question?: OutputQuestion,
  ): Promise<boolean> {
    const { sizeBytes } = this;
    this.#count(Math.max(sizeBytes, offset + length));
    // A message would take along all the memory that the bytes are a part of.
    const isPooled = typeof source !== 'number' && length < Buffer.poolSize;
    try {
      const [firstCrc, restCrc, isOutput] = await this.#run(
        'write',
        this.#file.fd,
        isPooled ? new Uint8Array(source) : source,
        offset,
        length,
        question,
      );
      const firstBytes = Math.min(length, PART_BYTES - (offset % PART_BYTES));
      this.#sum(offset, firstBytes, firstCrc);
      if (firstBytes < length) this.#sum(offset + firstBytes, length - firstBytes, restCrc);
      return isOutput;
    } catch (thrown) {
      this.#dropSumsBehind(offset);
      this.#count(sizeBytes);
      throw thrown;
    }
  }

  async resize(sizeBytes: number): Promise<void> {
    this.#count(sizeBytes);
    this.#dropSumsBehind(sizeBytes);
    await onDisk(this.#file.truncate(sizeBytes));
  }

  /** Fewer bytes only at the end of the file. */
  async read(offset: number, length: number): Promise<Buffer> {
    const count = Math.max(0, Math.min(length, this.sizeBytes - offset));
    const bytes = Buffer.allocUnsafe(count);
    for (let at = 0; at < bytes.length;) {
      const { bytesRead } = await onDisk(
        this.#file.read(bytes, at, bytes.length - at, offset + at),
      );
      if (bytesRead === 0) throw new RingloadError('data_dir_io', 'a file of the spool ends early');
      at += bytesRead;
    }
    return bytes;
  }

  /**
   * If the range was written in order, its checksum is that of the program's bytes. Otherwise it is read back.
   * The disk may have lost a write by then, which only a sync tells, and only once.
   * @param head goes in front of the range
   */
  async bodyOf(offset: number, length: number, head?: Uint8Array): Promise<SpooledBody> {
    const bytes = { head, fd: this.#file.fd, offset, length };
    const send: SpooledBody['send'] = (to, request, waitMs, signal) => {
      const end = new Int32Array(new SharedArrayBuffer(4));
      const stop = (): void => {
        Atomics.store(end, 0, 1);
        Atomics.notify(end, 0);
      };
      signal.addEventListener('abort', stop);
      return this.#run('send', to, request, bytes, waitMs, end);
    };
    const known = head ? undefined : this.#sums.get(offset / PART_BYTES);
    if (known?.length === length) return { crc: known.crc, send };
    const crc = await this.#run('sum', bytes);
    if (length > 0)
      await (this.#confirmed = this.#confirmed.then(() => onDisk(this.#file.datasync())));
    return { crc, send };
  }

  async close(): Promise<void> {
    this.#count(0);
    this.#isClosed = true;
    await Promise.allSettled(this.#tasks);
    await this.#file.close().catch(() => undefined);
  }

  readonly #run: SpoolThreads['run'] = (name, ...given) => {
    if (this.#isClosed) return Promise.reject(new RingloadError('cancelled', 'the file is closed'));
    const task = this.#spool.threads.run(name, ...given);
    const forget = (): void => void this.#tasks.delete(task);
    this.#tasks.add(task);
    task.then(forget, forget);
    return task;
  };

  /** For bytes within one part. */
  #sum(offset: number, length: number, crc: number): void {
    const [index, from] = [Math.floor(offset / PART_BYTES), offset % PART_BYTES];
    const before = from === 0 ? { length: 0, crc: 0 } : this.#sums.get(index);
    if (before?.length !== from) this.#sums.delete(index);
    else
      this.#sums.set(index, { length: from + length, crc: combineCrc32c(before.crc, crc, length) });
  }

  #dropSumsBehind(offset: number): void {
    for (const [index, { length }] of this.#sums)
      if (index * PART_BYTES + length > offset) this.#sums.delete(index);
  }

  /** Holes count too: the store gets them as zeros. */
  #count(sizeBytes: number): void {
    const { maxBytes } = this.#spool;
    while (this.#spool.usedBytes + sizeBytes - this.sizeBytes > maxBytes) {
      if (this.#spool.makeRoom()) continue;
      const message = `the files that are being written need more than --spool-size (${formatSize(maxBytes)})`;
      throw new RingloadError('cache_full', message);
    }
    this.#spool.usedBytes += sizeBytes - this.sizeBytes;
    this.sizeBytes = sizeBytes;
  }
}

function onDisk<T>(call: Promise<T>): Promise<T> {
  return call.catch((cause: unknown) => {
    throw spoolError(cause);
  });
}
