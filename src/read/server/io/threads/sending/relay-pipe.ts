/**
 * Moves the bytes of another peer from its socket to that of a client by `splice`, without a copy. The
 * other peer has checked them.
 *
 * Invariant: the pipe is empty between two calls, so one pipe serves all readers of a thread.
 */
import { closeSync, readSync } from 'node:fs';
import type { Splicer } from '../../../../../transfer/io/peer-read.ts';
import { type Kernel, kernel } from '../../kernel.ts';
import { FileBytes } from './memory-file.ts';

/** An empty pipe counts against the allowance that all programs of a user share. */
const IDLE_MS = 1000;

export class RelayPipe implements Splicer<FileBytes> {
  /** Open while it is used. False: there is none. */
  #pipe: { readonly calls: Kernel; readonly fd: number } | false | undefined;
  #idle: NodeJS.Timeout | undefined;

  get isUsable(): boolean {
    if (this.#pipe === undefined) {
      const calls = kernel();
      const fd = calls?.openPipe();
      this.#pipe = calls !== undefined && fd !== undefined && { calls, fd };
      this.#idle = setTimeout(() => this.#close(), IDLE_MS).unref();
    }
    return this.#pipe !== false;
  }

  splice(socketFd: number, maxBytes: number, write: (bytes: FileBytes) => void): void {
    if (!this.isUsable || !this.#pipe) return;
    this.#idle?.refresh();
    const { calls, fd } = this.#pipe;
    const count = calls.splice(socketFd, fd, maxBytes);
    // Node's next read meets the end of the connection, or waits for bytes.
    if (count <= 0) return;
    const bytes = new PipeBytes(calls, fd, count);
    try {
      write(bytes);
    } finally {
      // A response that is over takes nothing.
      if (bytes.leftBytes > 0) bytes.copy(0, Buffer.allocUnsafe(bytes.leftBytes));
    }
  }

  #close(): void {
    if (this.#pipe) closeSync(this.#pipe.fd);
    this.#pipe = undefined;
  }
}

class PipeBytes extends FileBytes {
  /** What a full socket does not take has to leave the pipe. */
  readonly copiedBytes = Infinity;
  leftBytes: number;
  readonly #fd: number;

  constructor(calls: Kernel, fd: number, length: number) {
    super(calls, length);
    this.#fd = fd;
    this.leftBytes = length;
  }

  sendTo(socketFd: number): number {
    const count = Math.max(0, this.kernel.splice(this.#fd, socketFd, this.leftBytes));
    this.leftBytes -= count;
    return count;
  }

  copy(_from: number, target: Buffer): Buffer {
    const count = readSync(this.#fd, target, 0, target.length, null);
    this.leftBytes -= count;
    if (count < target.length) throw new Error('the pipe has lost bytes');
    return target;
  }
}
