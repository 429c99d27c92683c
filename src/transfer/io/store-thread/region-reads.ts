/** A store thread reads segments of this peer's cache: for hashes, checks, and moves to another region. */
import { constants } from 'node:fs';
import { setImmediate as nextTurn } from 'node:timers/promises';
import { RingloadError } from '../../../base/errors.ts';
import { ExtraSum } from '../../../base/io/running-sum.ts';
import { Checksummer } from '../../../cache/io/checksums/checksummer.ts';
import type { ScanOrder, ScanSegment } from '../../../cache/segment-cache.ts';
import { PAGE_BYTES, type PageBuffers } from '../lanes/page-buffers.ts';
import { isRefusal, type TargetFiles } from '../lanes/target-files.ts';
import { OpenFiles, readSome, type Descriptor } from '../open-files.ts';
import type { CallName, ThreadCalls } from './thread-calls.ts';

/** A segment in a region file of this peer. */
export interface OwnSegment extends Pick<ScanOrder, 'path' | 'offset' | 'lengthBytes'> {
  /** Whether direct I/O may read it. */
  readonly isDirect: boolean;
}

const SCAN: CallName<ScanOrder & OwnSegment, Awaited<ReturnType<ScanSegment>>> = 'scan';
/** A smaller segment costs the main thread less than the call would. */
const SCAN_MIN_BYTES = 256 * 1024;

/**
 * Runs in the main thread, and hands the scans of large segments to the store threads.
 * @param isDirect whether a file is written with direct I/O
 */
export function scansOver(threads: ThreadCalls, isDirect: (path: string) => boolean): ScanSegment {
  return async (order) => {
    if (order.lengthBytes < SCAN_MIN_BYTES) return undefined;
    const own = {
      ...order,
      blockCrc32c: order.blockCrc32c.slice(),
      isDirect: isDirect(order.path),
    };
    return threads.call(SCAN, own, { spread: {} }).result.catch(() => undefined);
  };
}

/** Runs in a store thread: reads a segment, checks its checksums, and copies it if it is being moved. */
export function handleScans(main: ThreadCalls, regions: RegionReads, files: TargetFiles): void {
  main.handle(SCAN, async ({ copyTo, ...order }) => {
    const checksummer = new Checksummer(order.lengthBytes);
    const sum = order.sum && new ExtraSum(order.sum);
    const how = { direct: false, isAhead: () => false };
    let doneBytes = 0;
    const take = async (bytes: Buffer): Promise<void> => {
      checksummer.update(bytes);
      sum?.update(bytes);
      if (copyTo) await files.write(copyTo.path, bytes, copyTo.offset + doneBytes, how);
      doneBytes += bytes.length;
    };
    // Readers may wait for the room that a move makes.
    await regions.read(order, take, !copyTo);
    const { crc32c, blockCrc32c } = checksummer.result();
    const isSound =
      doneBytes === order.lengthBytes &&
      crc32c === order.crc32c &&
      blockCrc32c.every((crc, block) => crc === order.blockCrc32c[block]);
    return isSound ? { sum: sum?.result() } : undefined;
  });
}

export class RegionReads {
  /** No file stays open: a region that is not in use may be removed. */
  readonly #files = new OpenFiles(0);
  readonly #buffers: PageBuffers;
  readonly #readersWait: () => boolean;
  #isDirectRefused = false;

  /** @param readersWait whether a reader of this peer waits for a fill */
  constructor(buffers: PageBuffers, readersWait: () => boolean) {
    this.#buffers = buffers;
    this.#readersWait = readersWait;
  }

  /**
   * The disk reads the next piece while one is taken. A file that ends early gives fewer bytes.
   * @param take the memory of the bytes is used again after it
   * @throws cache_io
   */
  async read(segment: OwnSegment, take: (bytes: Buffer) => unknown, isAhead = true): Promise<void> {
    const { path, offset, lengthBytes } = segment;
    const isDirect = segment.isDirect && !this.#isDirectRefused && offset % PAGE_BYTES === 0;
    const file = this.#files.use(path, constants.O_RDONLY | (isDirect ? constants.O_DIRECT : 0));
    let [buffer, other] = [this.#buffers.take(lengthBytes), this.#buffers.take(lengthBytes)];
    let from = 0;
    try {
      const fd = await file.opened;
      let piece = await this.#piece(fd, buffer, offset, lengthBytes, isAhead);
      for (from = buffer.length; from < lengthBytes; from += buffer.length) {
        [buffer, other] = [other, buffer];
        const reading = this.#piece(fd, buffer, offset + from, lengthBytes - from, isAhead);
        reading.catch(() => undefined);
        // Neither buffer is given back while it is in use.
        await nextTurn(piece)
          .then(take)
          .finally(() => reading);
        piece = await reading;
      }
      await take(piece);
    } catch (thrown) {
      const { code = '', message } = thrown as NodeJS.ErrnoException;
      if (!isDirect || from > 0 || !isRefusal(thrown))
        throw new RingloadError('cache_io', message, { details: { readCode: code } });
      this.#isDirectRefused = true;
      await this.read(segment, take, isAhead);
    } finally {
      this.#buffers.giveBack(buffer);
      this.#buffers.giveBack(other);
      this.#files.release(file);
    }
  }

  async #piece(
    fd: Descriptor,
    buffer: Buffer,
    position: number,
    maxBytes: number,
    isAhead: boolean,
  ): Promise<Buffer> {
    const pages = buffer.subarray(0, Math.ceil(maxBytes / PAGE_BYTES) * PAGE_BYTES);
    const read = (): Promise<number> => readSome(fd, pages, position);
    const bytesRead = await fd.queue.ahead.run(
      pages.length,
      read,
      () => isAhead,
      this.#readersWait,
    );
    return buffer.subarray(0, Math.min(maxBytes, bytesRead));
  }
}
