/**
 * A file in memory (`memfd`) with blocks that were checked. `sendfile` sends them without a copy.
 *
 * `sendfile` lends the pages to the socket, which reads them long after the call has returned: on
 * loopback until the client has read them, and no call tells when that is. So a page is written once.
 * Before a slot is used again, a hole is punched there. The old pages then belong to the sockets alone,
 * and the next write gets new ones.
 *
 * That does not hold for a huge page that reaches into another slot: the kernel would zero its part
 * in place. A file that gets such a page is retired. It is neither written nor punched again, and is
 * closed with its last slot.
 */
import { closeSync, fstatSync, openSync, readSync, writeSync } from 'node:fs';
import { CHECKSUM_BLOCK_BYTES } from '../../../../cache/segment-store.ts';
import type { HotFigures } from '../../../hot-memory.ts';
import type { Kernel } from '../../kernel.ts';

/** Distance between two slots. Only what is written takes memory. */
export const SLOT_BYTES = 256 * 1024;
const STAT_BLOCK_BYTES = 512;

export class MemoryFile {
  readonly fd: number;
  readonly kernel: Kernel;
  readonly figures: HotFigures;
  readonly #freeSlots: number[] = [];
  #slotCount = 0;
  #usedCount = 0;
  #isRetired = false;

  /** @param fd of an empty file, which this object owns */
  constructor(fd: number, kernel: Kernel, figures: HotFigures) {
    this.fd = fd;
    this.kernel = kernel;
    this.figures = figures;
  }

  /** Undefined: the system refuses it. */
  static open(kernel: Kernel, figures: HotFigures): MemoryFile | undefined {
    const fd = kernel.memoryFile('ringload-blocks');
    if (fd < 0) return undefined;
    try {
      // Node closes the files that it has opened when their thread ends, however it ends.
      return new MemoryFile(openSync(`/proc/self/fd/${fd}`, 'r+'), kernel, figures);
    } catch {
      return undefined;
    } finally {
      kernel.close(fd);
    }
  }

  /** The position of an empty slot. Undefined: the file is retired. */
  allocate(): number | undefined {
    if (this.#isRetired) return undefined;
    this.#usedCount++;
    return this.#freeSlots.pop() ?? SLOT_BYTES * this.#slotCount++;
  }

  /** Writes one block to a place of a slot that is empty. @returns whether all of it is there */
  write(block: Buffer, position: number): boolean {
    if (this.#isRetired) return false;
    try {
      const before = fstatSync(this.fd).blocks;
      const isWhole = writeSync(this.fd, block, 0, block.length, position) === block.length;
      const grownBytes = STAT_BLOCK_BYTES * (fstatSync(this.fd).blocks - before);
      this.#isRetired = grownBytes > CHECKSUM_BLOCK_BYTES;
      return isWhole;
    } catch {
      return false;
    }
  }

  /** @param slot no send of it is under way */
  free(slot: number): void {
    this.#usedCount--;
    if (!this.#isRetired && this.kernel.punch(this.fd, slot, SLOT_BYTES) === 0) {
      this.#freeSlots.push(slot);
      return;
    }
    this.#isRetired = true;
    if (this.#usedCount === 0) closeSync(this.fd);
  }
}

/** Checked bytes in a {@link MemoryFile}, as a piece of a body. */
export class FileBytes {
  readonly file: MemoryFile;
  readonly #position: number;
  readonly length: number;
  /** The response was given up, so the slot may get other bytes. */
  isAbandoned = false;

  constructor(file: MemoryFile, position: number, length: number) {
    this.file = file;
    this.#position = position;
    this.length = length;
  }

  /** Lends the bytes from `from` on to a socket. @returns how many it took */
  sendTo(socketFd: number, from: number): number {
    const { kernel, fd, figures } = this.file;
    const count = kernel.sendfile(socketFd, fd, this.#position + from, this.length - from);
    if (count <= 0) return 0;
    figures.lentBytes += count;
    return count;
  }

  /** Fills `target` with the bytes from `from` on, and returns it. @throws what the system says */
  copy(from: number, target: Buffer): Buffer {
    const count = readSync(this.file.fd, target, 0, target.length, this.#position + from);
    if (count < target.length) throw new Error('the file in memory has lost bytes');
    return target;
  }
}
