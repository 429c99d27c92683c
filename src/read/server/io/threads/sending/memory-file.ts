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
import { closeSync, fstatSync, readSync, writeSync } from 'node:fs';
import { CHECKSUM_BLOCK_BYTES } from '../../../../../cache/segment-cache.ts';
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
    const fd = kernel.openMemoryFile('ringload-blocks');
    return fd === undefined ? undefined : new MemoryFile(fd, kernel, figures);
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

/** A piece of a body that the kernel has, in a file or a pipe. */
export abstract class FileBytes {
  readonly kernel: Kernel;
  readonly length: number;
  /** So many of them are copied when the socket is full. */
  abstract readonly copiedBytes: number;
  /** The response was given up, so their place may get other bytes. */
  isAbandoned = false;

  constructor(kernel: Kernel, length: number) {
    this.kernel = kernel;
    this.length = length;
  }

  /** Lends the bytes from `from` on to a socket. @returns how many it took */
  abstract sendTo(socketFd: number, from: number): number;

  /** Fills `target` with the bytes from `from` on, and returns it. @throws what the system says */
  abstract copy(from: number, target: Buffer): Buffer;
}

/** Checked bytes in a {@link MemoryFile}. */
export class SlotBytes extends FileBytes {
  /** What a client that does not read costs. */
  readonly copiedBytes = 16 * 1024;
  readonly #file: MemoryFile;
  readonly #position: number;

  constructor(file: MemoryFile, position: number, length: number) {
    super(file.kernel, length);
    this.#file = file;
    this.#position = position;
  }

  sendTo(socketFd: number, from: number): number {
    const { fd, figures } = this.#file;
    const count = this.kernel.sendfile(socketFd, fd, this.#position + from, this.length - from);
    if (count <= 0) return 0;
    figures.lentBytes += count;
    return count;
  }

  copy(from: number, target: Buffer): Buffer {
    const count = readSync(this.#file.fd, target, 0, target.length, this.#position + from);
    if (count < target.length) throw new Error('the file in memory has lost bytes');
    return target;
  }
}
