/** The body of a write that a FUSE mount has lent, as a store thread reads it: see `base/net/loans.ts`. */
import { read } from 'node:fs';
import { setTimeout as sleep } from 'node:timers/promises';
import { promisify } from 'node:util';
import { invalidArgument, RingloadError } from '../../../base/errors.ts';
import type { IoQueue } from '../../../base/io/io-queue.ts';
import { type LocalSockets, localSockets } from '../../../base/net/io/local-socket.ts';
import { lenderSocketOf, LOAN_PART_LENGTH } from '../../../base/net/loans.ts';
import { BLOCK_BYTES, HeldBlocks } from '../../../transfer/io/store-thread/body-blocks.ts';
import { GONE } from '../../../transfer/io/store-thread/chunk-port.ts';

/** Node cannot wait for a descriptor to arrive, so the thread looks for it after each of these pauses. */
const PAUSES_MS = [1, 1, 2, 4, 8, 16, 32, 64, 128, 256, 512, 1024, 2048];

const readAt = promisify(read);

interface Range {
  readonly fd: number;
  readonly offset: number;
  readonly sizeBytes: number;
}

export class BorrowedBody implements AsyncIterable<Uint8Array> {
  readonly #calls: LocalSockets;
  readonly #linkFd: number;
  readonly #range: Range;
  readonly #queue: IoQueue;
  readonly #blocks: HeldBlocks;
  #reading: Promise<unknown> | undefined;
  #isClosed = false;

  private constructor(calls: LocalSockets, linkFd: number, range: Range, queue: IoQueue) {
    this.#calls = calls;
    this.#linkFd = linkFd;
    this.#range = range;
    this.#queue = queue;
    this.#blocks = new HeldBlocks(range.sizeBytes);
  }

  /**
   * Only root and the peer's own user may lend. Others could pass a file whose reads never end.
   * @throws invalid_argument
   */
  static async open(loan: string, sizeBytes: number, queue: IoQueue): Promise<BorrowedBody> {
    const calls = localSockets();
    const linkFd = calls?.connect(lenderSocketOf(loan.slice(0, LOAN_PART_LENGTH)));
    if (calls && linkFd !== undefined) {
      const user = calls.userAt(linkFd);
      const mayLend = user === 0 || user === process.geteuid?.();
      const place = mayLend && (await borrow(calls, linkFd, loan.slice(LOAN_PART_LENGTH)));
      if (place) return new BorrowedBody(calls, linkFd, { ...place, sizeBytes }, queue);
      calls.close(linkFd);
    }
    throw invalidArgument(
      'the parameter loan names no bytes that this peer can borrow: send them as the body',
    );
  }

  async *[Symbol.asyncIterator](): AsyncGenerator<Uint8Array> {
    const { fd, offset, sizeBytes } = this.#range;
    for (let at = 0; at < sizeBytes;) {
      if (this.#isClosed || !this.#calls.isOpen(this.#linkFd)) throw GONE;
      const block = this.#blocks.spare() ?? new Uint8Array(BLOCK_BYTES);
      const length = Math.min(block.length, sizeBytes - at);
      const reading = this.#queue.run('read', () => readAt(fd, block, 0, length, offset + at));
      this.#reading = reading;
      const { bytesRead } = await reading;
      if (bytesRead === 0) throw new RingloadError('data_dir_io', 'the lent file ends early');
      at += bytesRead;
      this.#blocks.hold(block);
      yield bytesRead === block.length ? block : block.subarray(0, bytesRead);
    }
  }

  /** @param isStored nothing uses the pieces any more */
  async close(isStored: boolean): Promise<void> {
    this.#isClosed = true;
    this.#blocks.close(isStored);
    // The next file would get the number of the descriptor.
    await this.#reading?.catch(() => undefined);
    this.#calls.close(this.#range.fd);
    this.#calls.close(this.#linkFd);
  }
}

/** Undefined: the mount has not responded with one descriptor and an offset. */
async function borrow(
  calls: LocalSockets,
  linkFd: number,
  ticket: string,
): Promise<Omit<Range, 'sizeBytes'> | undefined> {
  const response = Buffer.allocUnsafeSlow(16);
  const fds: number[] = [];
  let count = calls.send(linkFd, Buffer.from(ticket)) ? 0 : undefined;
  for (const pauseMs of PAUSES_MS) {
    if (count !== 0) break;
    await sleep(pauseMs);
    count = calls.receive(linkFd, response, fds);
  }
  const digits = response.toString('latin1', 0, count ?? 0);
  const [fd] = fds;
  if (fd !== undefined && fds.length === 1 && /^\d{1,15}$/.test(digits))
    return { fd, offset: Number(digits) };
  for (const each of fds) calls.close(each);
  return undefined;
}
