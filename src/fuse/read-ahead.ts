/**
 * The bytes of files, and what is fetched before it is asked for. The kernel keeps what was read in its
 * page cache, so the daemon holds a block only until it has been read once.
 *
 * | a program                            | is recognised by                      | and gets                        |
 * |--------------------------------------|---------------------------------------|---------------------------------|
 * | reads a file in order                | a read where another one ended        | the next blocks, up to 16       |
 * | touches a mapped file all over       | scattered reads of a 64th of the file | 4 blocks for each further read  |
 * | walks through small files            | reads in the order of the listing     | the next files, up to 128       |
 * | reads small files in a drawn order   | reads of a 100th of the listed files  | 16 others for each further read |
 *
 * Where the order is known, blocks wait here for their READ, which shows how far the reader is. Where it
 * is not, they go straight into the page cache, and only if all of them would fit into a quarter of the
 * free memory. A failure ahead of a reader is dropped: its own read reports the error.
 */
import { constants } from 'node:fs';
import { freemem } from 'node:os';
import { setTimeout as delay } from 'node:timers/promises';
import { BoundedMap } from '../base/bounded-map.ts';
import { toRingloadError } from '../base/errors.ts';
import type { Channel, FuseRequest } from './channel.ts';
import { isSmallFile, type Node, type NodeTable } from './node-table.ts';
import type { Peers } from './peers.ts';
import { TRANSFER_MAX_BYTES } from './protocol.ts';
import type { Counters, MountSettings } from './settings.ts';

export interface ReaderOptions {
  readonly settings: Pick<MountSettings, 'readAheadBytes' | 'timeoutMs'>;
  readonly table: NodeTable;
  readonly peers: Pick<Peers, 'read' | 'readFiles'>;
  readonly channel: Pick<Channel, 'store'>;
  readonly counters: Counters;
}

/** `flags` are those with which the file was opened. */
export interface WantedBytes {
  readonly offset: number;
  readonly length: number;
  readonly flags: number;
}

/** A small file, or an aligned part of a large one. */
interface Block {
  readonly bytes: Buffer;
  readonly isFilled: Promise<boolean>;
  unreadBytes: number;
  /** The map of blocks, the fetch and each reader count one. At 0 the memory is used again. */
  holders: number;
}

/** How a large file has been read. */
interface Pattern {
  /** Runs of reads in order: by the offset at which each ends, its length. */
  readonly runs: BoundedMap<number, number>;
  /** Indexes of the blocks that were fetched whole. */
  readonly fetched: Set<number>;
  scatteredCount: number;
  scatteredBytes: number;
}

/** A reader of small files in the order of their listing. */
interface Walk {
  count: number;
  /** The last file that was fetched for it, and how many lie ahead of it. */
  last: Node;
  aheadCount: number;
}

const BLOCK_BYTES = TRANSFER_MAX_BYTES;
const IN_ORDER_MIN_BYTES = 256 * 1024;
const IN_ORDER_MAX_BLOCKS = 16;
const SCATTERED = { minCount: 8, share: 1 / 64, blockCount: 4 };
const WALK = { minCount: 3, maxCount: 128, maxBytes: 16 * BLOCK_BYTES, gapMaxCount: 64 };
const EPOCH = { minCount: 64, share: 1 / 100, credit: 16, batchCount: 128, runningMaxCount: 2 };
/** A peer trusts what the store said about a file that was never loaded for a second. */
const PEER_MEMORY_MS = 1100;
const FREE_MAX_BYTES = 32 * BLOCK_BYTES;

export class Reader {
  readonly #options: ReaderOptions;
  readonly #blocks: BoundedMap<string, Block>;
  readonly #patterns = new BoundedMap<number, Pattern>(256);
  /** By the file that each is expected to read next. */
  readonly #walks = new BoundedMap<number, Walk>(256);
  readonly #memory = new BufferPool();
  #fetchingBytes = 0;
  #epoch: Epoch;

  constructor(options: ReaderOptions) {
    this.#options = options;
    this.#epoch = new Epoch(options.table.root);
    this.#blocks = new BoundedMap(options.settings.readAheadBytes, {
      weightOf: ({ bytes }) => bytes.buffer.byteLength,
      onDrop: (_key, block) => {
        this.#release(block);
      },
    });
  }

  /** Responds to a READ. @throws as {@link Peers.read} */
  async read(request: FuseRequest, node: Node, wanted: WantedBytes): Promise<void> {
    const { offset, flags } = wanted;
    const length = Math.min(wanted.length, node.sizeBytes - offset);
    if (length <= 0) {
      request.respond();
      return;
    }
    this.#options.counters.readBytes += length;
    if (this.#options.settings.readAheadBytes > 0) {
      const usesPageCache = (flags & constants.O_DIRECT) === 0;
      if (isSmallFile(node)) this.#planSmall(node, offset, length, usesPageCache);
      else this.#planLarge(node, offset, length, usesPageCache);
    }
    const held = this.#hold(node, offset, length);
    if (held && (await this.#respondFrom(held, request, node, offset, length))) return;
    const bytes = this.#memory.take(length);
    try {
      await this.#fetch(node, offset, bytes, request.deadlineMs);
      request.respond(bytes);
    } finally {
      this.#memory.giveBack(bytes);
    }
  }

  async #fetch(node: Node, offset: number, bytes: Buffer, deadlineMs: number): Promise<void> {
    const { peers } = this.#options;
    try {
      await peers.read(node, offset, bytes, deadlineMs);
    } catch (thrown) {
      if (node.replicaCount > 0 || toRingloadError(thrown).code !== 'ufs_changed') throw thrown;
      // The listing may have been newer than what the peer remembers.
      await delay(PEER_MEMORY_MS);
      await peers.read(node, offset, bytes, deadlineMs);
    }
  }

  /** The blocks of a range, if all are there or under way. */
  #hold({ id }: Node, offset: number, length: number): Block[] | undefined {
    const blocks: Block[] = [];
    for (let index = indexOf(offset); index <= indexOf(offset + length - 1); index++) {
      const block = this.#blocks.get(keyOf(id, index));
      if (!block) return undefined;
      blocks.push(block);
    }
    for (const block of blocks) block.holders++;
    return blocks;
  }

  async #respondFrom(
    blocks: readonly Block[],
    request: FuseRequest,
    { id }: Node,
    offset: number,
    length: number,
  ): Promise<boolean> {
    try {
      for (const block of blocks) if (!(await block.isFilled)) return false;
      const parts = blocks.map((block, count) => {
        const index = indexOf(offset) + count;
        const from = offset - index * BLOCK_BYTES;
        const part = block.bytes.subarray(Math.max(0, from), from + length);
        block.unreadBytes -= part.length;
        if (block.unreadBytes <= 0) this.#drop(keyOf(id, index), block);
        return part;
      });
      request.respond(...parts);
      return true;
    } finally {
      for (const block of blocks) this.#release(block);
    }
  }

  #planLarge(node: Node, offset: number, length: number, usesPageCache: boolean): void {
    const { counters } = this.#options;
    const pattern = this.#patterns.use(node.id) ?? newPattern();
    this.#patterns.set(node.id, pattern);
    const { runs, fetched } = pattern;
    const runBytes = (runs.get(offset) ?? 0) + length;
    const continues = runs.delete(offset);
    runs.set(offset + length, runBytes);
    const first = indexOf(offset);
    const last = indexOf(node.sizeBytes - 1);
    if (continues && runBytes >= IN_ORDER_MIN_BYTES) {
      const count = Math.min(IN_ORDER_MAX_BLOCKS, Math.ceil((2 * runBytes) / BLOCK_BYTES));
      const next = indexOf(offset + length);
      for (let index = next; index <= Math.min(last, next + count - 1); index++) {
        if (this.#blocks.has(keyOf(node.id, index)) || !this.#hasRoom()) continue;
        const block = this.#fetchBlock(node, index, fetched);
        // What lies before this read is in the page cache.
        block.unreadBytes -= Math.max(0, offset - index * BLOCK_BYTES);
        counters.aheadInOrderBytes += block.bytes.length;
      }
      return;
    }
    if (!usesPageCache || this.#blocks.has(keyOf(node.id, first))) return;
    pattern.scatteredBytes += length;
    const isDense = pattern.scatteredBytes >= node.sizeBytes * SCATTERED.share;
    if (++pattern.scatteredCount < SCATTERED.minCount || !isDense) return;
    if (!fitsInMemory(node.sizeBytes - fetched.size * BLOCK_BYTES)) return;
    for (let index = first, count = 0; index <= last && count < SCATTERED.blockCount; index++) {
      if (fetched.has(index)) continue;
      if (!this.#hasRoom()) return;
      const block = this.#fetchBlock(node, index, fetched);
      counters.aheadScatteredBytes += block.bytes.length;
      void this.#store(node, index, block);
      count++;
    }
  }

  #planSmall(node: Node, offset: number, length: number, usesPageCache: boolean): void {
    const isHeld = this.#blocks.has(keyOf(node.id, 0));
    if (offset > 0) return;
    // The kernel asks for the rest next.
    if (!isHeld && length < node.sizeBytes && this.#hasRoom()) this.#fetchBlock(node, 0);
    const walk = this.#walks.get(node.id) ?? { count: 0, last: node, aheadCount: 0 };
    this.#walks.delete(node.id);
    const next = this.#sibling(node);
    if (next) this.#walks.set(next.id, walk);
    if (--walk.aheadCount <= 0) Object.assign(walk, { last: node, aheadCount: 0 });
    if (++walk.count >= WALK.minCount) this.#planWalk(walk);
    else if (usesPageCache && !isHeld) this.#planEpoch(node);
  }

  #planWalk(walk: Walk): void {
    const windowCount = Math.min(
      WALK.maxCount,
      4 * walk.count,
      WALK.maxBytes / walk.last.sizeBytes,
    );
    if (walk.aheadCount > windowCount / 2) return;
    const nodes: Node[] = [];
    for (let bytes = 0; walk.aheadCount < windowCount && this.#hasRoom(bytes);) {
      const next = this.#sibling(walk.last);
      if (!next) break;
      walk.last = next;
      walk.aheadCount++;
      bytes += next.sizeBytes;
      if (!this.#blocks.has(keyOf(next.id, 0))) nodes.push(next);
    }
    this.#fetchFiles(nodes);
  }

  /** The small file that its directory lists next. */
  #sibling(node: Node): Node | undefined {
    let next: Node | undefined = node;
    for (let count = 0; count < WALK.gapMaxCount; count++) {
      next = this.#options.table.after(next);
      if (!next || (next.parentId === node.parentId && isSmallFile(next))) return next;
    }
    return undefined;
  }

  #planEpoch(node: Node): void {
    const { small, root } = this.#options.table;
    const minCount = Math.max(EPOCH.minCount, small.count * EPOCH.share);
    const epoch = this.#epoch;
    if (epoch.mark(node)) epoch.readCount++;
    // The page cache has lost these files, so this is another epoch.
    else if (++epoch.repeatCount >= minCount) this.#epoch = new Epoch(root);
    if (epoch.readCount < minCount) return;
    epoch.credit += EPOCH.credit;
    if (epoch.credit >= EPOCH.batchCount && epoch.runningCount < EPOCH.runningMaxCount) {
      epoch.runningCount++;
      // A table that cannot be read fails the readers' own requests, too.
      void this.#sweep(epoch)
        .catch(() => undefined)
        .then(() => epoch.runningCount--);
    }
  }

  /** Brings loaded files into the page cache, in the order of the table, as far as the credit goes. */
  async #sweep(epoch: Epoch): Promise<void> {
    const { table } = this.#options;
    while (epoch.credit >= EPOCH.batchCount && this.#hasRoom()) {
      epoch.credit -= EPOCH.batchCount;
      if (!fitsInMemory(table.small.bytes - epoch.markedBytes)) break;
      const nodes: Node[] = [];
      for (let count = 0, bytes = 0; count < EPOCH.batchCount && this.#hasRoom(bytes); count++) {
        const next = table.after(epoch.last);
        if (!next) break;
        epoch.last = next;
        if (!isSmallFile(next) || next.replicaCount === 0 || !epoch.mark(next)) continue;
        nodes.push(next);
        bytes += next.sizeBytes;
      }
      const stored = this.#fetchFiles(nodes).map(([node, block]) => this.#store(node, 0, block));
      // The kernel has dropped these nodes, or the peers fail.
      if (nodes.length > 0 && !(await Promise.all(stored)).includes(true)) epoch.credit = 0;
    }
  }

  async #store({ id }: Node, index: number, block: Block): Promise<boolean> {
    block.holders++;
    const isStored =
      (await block.isFilled) &&
      (await this.#options.channel.store(id, index * BLOCK_BYTES, block.bytes));
    this.#drop(keyOf(id, index), block);
    this.#release(block);
    return isStored;
  }

  #fetchBlock(node: Node, index: number, fetched?: Set<number>): Block {
    const { peers, settings } = this.#options;
    const { block, done } = this.#newBlock(node, index);
    fetched?.add(index);
    void peers
      .read(node, index * BLOCK_BYTES, block.bytes, performance.now() + settings.timeoutMs / 2)
      .then(
        () => true,
        () => false,
      )
      .then(done);
    return block;
  }

  #fetchFiles(nodes: readonly Node[]): (readonly [Node, Block])[] {
    const files = nodes.map((node) => {
      const { block, done } = this.#newBlock(node, 0);
      this.#options.counters.aheadFilesBytes += node.sizeBytes;
      return { node, block, done, bytes: block.bytes };
    });
    this.#options.peers.readFiles(files);
    return files.map(({ node, block }) => [node, block]);
  }

  #newBlock(node: Node, index: number): { block: Block; done: (isFilled: boolean) => void } {
    const key = keyOf(node.id, index);
    const bytes = this.#memory.take(Math.min(BLOCK_BYTES, node.sizeBytes - index * BLOCK_BYTES));
    let settle: (isFilled: boolean) => void;
    const isFilled = new Promise<boolean>((resolve) => (settle = resolve));
    const block: Block = { bytes, isFilled, unreadBytes: bytes.length, holders: 2 };
    this.#fetchingBytes += bytes.length;
    this.#blocks.set(key, block);
    const done = (isDone: boolean): void => {
      this.#fetchingBytes -= bytes.length;
      if (!isDone) this.#drop(key, block);
      this.#release(block);
      settle(isDone);
    };
    return { block, done };
  }

  #hasRoom(plannedBytes = 0): boolean {
    return this.#fetchingBytes + plannedBytes < this.#options.settings.readAheadBytes / 2;
  }

  #drop(key: string, block: Block): void {
    if (this.#blocks.get(key) === block && this.#blocks.delete(key)) this.#release(block);
  }

  #release(block: Block): void {
    if (--block.holders === 0) this.#memory.giveBack(block.bytes);
  }
}

/** One pass of a program over the small files of the mount. */
class Epoch {
  readCount = 0;
  repeatCount = 0;
  markedBytes = 0;
  /** Files that may be fetched ahead. */
  credit = 0;
  runningCount = 0;
  /** How far the table has been swept. */
  last: Node;
  /** A bit for each file that was read or fetched. Ids of nodes are at least 5 apart. */
  #bits = new Uint8Array(0);

  constructor(root: Node) {
    this.last = root;
  }

  /** False: it is marked already. */
  mark({ id, sizeBytes }: Node): boolean {
    const at = Math.floor(id / 40);
    const bit = 1 << Math.floor((id % 40) / 5);
    if (at >= this.#bits.length) {
      const longer = new Uint8Array(2 * at + 1);
      longer.set(this.#bits);
      this.#bits = longer;
    }
    const byte = this.#bits[at] ?? 0;
    if ((byte & bit) !== 0) return false;
    this.#bits[at] = byte | bit;
    this.markedBytes += sizeBytes;
    return true;
  }
}

/** Fresh memory costs a page fault for each page, so buffers are used again, by powers of two. */
class BufferPool {
  readonly #free: ArrayBufferLike[][] = [];
  #freeBytes = 0;

  take(length: number): Buffer {
    const power = Math.max(12, 32 - Math.clz32(length - 1));
    const free = this.#free[power]?.pop();
    this.#freeBytes -= free?.byteLength ?? 0;
    return Buffer.from(free ?? Buffer.allocUnsafeSlow(2 ** power).buffer, 0, length);
  }

  giveBack({ buffer }: Buffer): void {
    if (this.#freeBytes >= FREE_MAX_BYTES) return;
    this.#freeBytes += buffer.byteLength;
    (this.#free[31 - Math.clz32(buffer.byteLength)] ??= []).push(buffer);
  }
}

function newPattern(): Pattern {
  return { runs: new BoundedMap(32), fetched: new Set(), scatteredCount: 0, scatteredBytes: 0 };
}

/** The page cache counts toward the limit of the daemon's container, if it has one. */
function fitsInMemory(bytes: number): boolean {
  return bytes <= Math.min(freemem(), process.constrainedMemory() || Infinity) / 4;
}

function indexOf(offset: number): number {
  return Math.floor(offset / BLOCK_BYTES);
}

function keyOf(id: number, index: number): string {
  return `${id} ${index}`;
}
