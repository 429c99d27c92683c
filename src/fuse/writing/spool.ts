/** The bytes of files that are being written, on a local disk, within one limit for all of them. */
import { randomUUID } from 'node:crypto';
import { type FileHandle, open, unlink } from 'node:fs/promises';
import { join } from 'node:path';
import { nativeCrc32c } from '../../cache/io/checksums/native-crc32c.ts';
import { RingloadError } from '../../base/errors.ts';

/** A file is uploaded in pieces of this size. */
export const PART_BYTES = 16 * 1024 * 1024;

export class Spool {
  readonly maxBytes: number;
  usedBytes = 0;
  readonly #folder: string;

  constructor(folder: string, maxBytes: number) {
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
}

/** A change must not overlap with another, or with a read of the same bytes. All throw cache_full or data_dir_io. */
export class SpoolFile {
  sizeBytes = 0;
  readonly #spool: Spool;
  readonly #file: FileHandle;
  /** By part, the CRC32C of the bytes that were written in order from its beginning. */
  readonly #sums = new Map<number, { readonly length: number; readonly crc: number }>();
  #confirmed = Promise.resolve();

  constructor(spool: Spool, file: FileHandle) {
    this.#spool = spool;
    this.#file = file;
  }

  async write(bytes: Buffer, offset: number): Promise<void> {
    const { sizeBytes } = this;
    this.#count(Math.max(sizeBytes, offset + bytes.length));
    this.#sum(bytes, offset);
    try {
      for (let at = 0; at < bytes.length;) {
        at += (await onDisk(this.#file.write(bytes, at, bytes.length - at, offset + at)))
          .bytesWritten;
      }
    } catch (thrown) {
      this.#count(sizeBytes);
      throw thrown;
    }
  }

  async resize(sizeBytes: number): Promise<void> {
    this.#count(sizeBytes);
    await onDisk(this.#file.truncate(sizeBytes));
  }

  /** Fewer bytes only at the end of the file. */
  async read(offset: number, length: number, into?: Buffer): Promise<Buffer> {
    const count = Math.max(0, Math.min(length, this.sizeBytes - offset));
    const bytes = into?.subarray(0, count) ?? Buffer.allocUnsafe(count);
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
   * Throws if the disk has lost a write, after which a read may have returned other bytes. Only a sync
   * tells that, and only once. It is spared if the bytes that were read have the sum of those written.
   */
  confirm(offset: number, length: number, crc: number): Promise<void> {
    const known = this.#sums.get(offset / PART_BYTES);
    if (length === 0 || (known?.length === length && known.crc === crc)) return Promise.resolve();
    return (this.#confirmed = this.#confirmed.then(() => onDisk(this.#file.datasync())));
  }

  async close(): Promise<void> {
    this.#count(0);
    await this.#file.close().catch(() => undefined);
  }

  #sum(bytes: Buffer, offset: number): void {
    for (let at = 0; at < bytes.length;) {
      const [index, from] = [Math.floor((offset + at) / PART_BYTES), (offset + at) % PART_BYTES];
      const piece = bytes.subarray(at, at + PART_BYTES - from);
      const before = from === 0 ? { length: 0, crc: 0 } : this.#sums.get(index);
      if (before?.length !== from) this.#sums.delete(index);
      else
        this.#sums.set(index, {
          length: from + piece.length,
          crc: nativeCrc32c(piece, before.crc),
        });
      at += piece.length;
    }
  }

  /** Holes count too: the store gets them as zeros. */
  #count(sizeBytes: number): void {
    const { usedBytes, maxBytes } = this.#spool;
    if (usedBytes + sizeBytes - this.sizeBytes > maxBytes) {
      const message = `the files that are being written need more than --spool-size (${maxBytes} bytes)`;
      throw new RingloadError('cache_full', message);
    }
    this.#spool.usedBytes += sizeBytes - this.sizeBytes;
    this.sizeBytes = sizeBytes;
  }
}

function onDisk<T>(call: Promise<T>): Promise<T> {
  return call.catch((cause: unknown) => {
    const { code, message } = cause as NodeJS.ErrnoException;
    const isFull = code === 'ENOSPC' || code === 'EDQUOT';
    const text = `the spool in --spool-dir: ${message}`;
    throw new RingloadError(isFull ? 'cache_full' : 'data_dir_io', text, { cause });
  });
}
