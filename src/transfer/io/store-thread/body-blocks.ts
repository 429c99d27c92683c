/**
 * The body of a request on its way through a chunk port, in blocks whose memory moves between the threads.
 *
 * The receiver lends the blocks. A store's writer may use any piece of a body until its write ends, so a
 * block is lent again only after that write has succeeded, or when the writer gives it back.
 */
import type { MessagePort } from 'node:worker_threads';
import { MIB } from '../../../base/units.ts';
import { ChunkReceiver, ChunkSender, GONE, WINDOW_BYTES } from './chunk-port.ts';
import { pieceLenders } from '../../../stores/store-writer.ts';

export const BLOCK_BYTES = MIB;
/** The bytes of a slow client wait no longer for the rest of their block. */
const GATHER_MAX_MS = 50;
/** The window, and the block that the sender fills. */
const AHEAD_COUNT = WINDOW_BYTES / BLOCK_BYTES + 1;
/** For all bodies of a thread, and as much as it keeps for retries anyway. Further blocks are garbage after their use. */
const REUSED_MAX_COUNT = (64 * MIB) / BLOCK_BYTES;
/** A longer body would keep the blocks from all others. */
const REUSED_BODY_MAX_BYTES = 64 * MIB;

export class BodySender extends ChunkSender {
  readonly #isLong: boolean;
  #block: Uint8Array | undefined;
  #usedBytes = 0;
  #timer: NodeJS.Timeout | undefined;

  /** @param sizeBytes Infinity if it is unknown */
  constructor(port: MessagePort, sizeBytes: number, onChange: () => void) {
    super(port, onChange);
    this.#isLong = sizeBytes > WINDOW_BYTES;
  }

  /** Takes the memory of `bytes` away from the caller, unless they are part of a larger buffer. */
  write(bytes: Uint8Array): void {
    const isOwn = bytes.length === bytes.buffer.byteLength;
    if (!this.#isLong) {
      this.post(isOwn ? bytes : new Uint8Array(bytes));
      return;
    }
    for (let at = 0; at < bytes.length;) {
      const block = (this.#block ??= this.memoryFor(BLOCK_BYTES));
      const taken = bytes.subarray(at, at + BLOCK_BYTES - this.#usedBytes);
      block.set(taken, this.#usedBytes);
      at += taken.length;
      this.#usedBytes += taken.length;
      if (this.#usedBytes === BLOCK_BYTES) this.#flush();
      else this.#timer ??= setTimeout(() => this.#flush(), GATHER_MAX_MS);
    }
    // This frees the memory at once, so the next read finds it in the processor's cache.
    if (isOwn) (bytes.buffer as ArrayBuffer).transfer(0);
  }

  override end(error?: unknown): void {
    this.#flush();
    super.end(error);
  }

  #flush(): void {
    const [block, usedBytes] = [this.#block, this.#usedBytes];
    clearTimeout(this.#timer);
    this.#timer = undefined;
    this.#usedBytes = 0;
    if (!block || usedBytes === 0) return;
    if (usedBytes === BLOCK_BYTES) this.#block = undefined;
    this.post(usedBytes === BLOCK_BYTES ? block : block.slice(0, usedBytes));
  }
}

/** The free blocks of this thread. They are garbage while it receives no body. */
let spares = new WeakRef<Uint8Array[]>([]);
let heldCount = 0;

/** The blocks that the pieces of one body are in. */
export class HeldBlocks {
  readonly #spares = spares.deref() ?? [];
  readonly #held = new Set<Uint8Array>();
  #isReused: boolean;

  constructor(sizeBytes: number) {
    spares = new WeakRef(this.#spares);
    this.#isReused = sizeBytes <= REUSED_BODY_MAX_BYTES;
  }

  /** A free block of this thread, if it has one for this body. */
  spare(): Uint8Array | undefined {
    return this.#isReused ? this.#spares.pop() : undefined;
  }

  /** For a block that goes to the writer. */
  hold(block: Uint8Array): void {
    if (!this.#isReused || heldCount + this.#spares.length >= REUSED_MAX_COUNT) return;
    this.#held.add(block);
    heldCount++;
    pieceLenders.set(block, () => {
      if (!this.#held.delete(block)) return;
      heldCount--;
      this.#spares.push(block);
    });
  }

  /** @param isStored nothing uses the pieces any more */
  close(isStored: boolean): void {
    this.#isReused = false;
    heldCount -= this.#held.size;
    if (isStored) this.#spares.push(...this.#held);
    this.#held.clear();
  }
}

export class BodyReceiver extends ChunkReceiver {
  readonly #blocks: HeldBlocks;
  /** The sender has begun its first blocks before the first one is lent. */
  #unlentCount: number;

  constructor(port: MessagePort, sizeBytes: number) {
    super(port, GONE);
    this.#blocks = new HeldBlocks(sizeBytes);
    this.#unlentCount = Math.ceil(sizeBytes / BLOCK_BYTES) - AHEAD_COUNT;
  }

  /** @param isStored nothing uses the pieces any more */
  async close(isStored: boolean): Promise<void> {
    this.#blocks.close(isStored);
    await this.return();
  }

  protected override taken(chunk: Uint8Array): void {
    if (chunk.length !== BLOCK_BYTES) return;
    const spare = this.#unlentCount-- > 0 && this.#blocks.spare();
    if (spare) this.recycle(spare);
    this.#blocks.hold(chunk);
  }
}
