/**
 * Decides what is fetched before it is asked for.
 *
 * | a program                            | is recognised by                      | and gets                        |
 * |--------------------------------------|---------------------------------------|---------------------------------|
 * | loads a model                        | a read of its header                  | the next blocks, up to 64       |
 * | reads a file in order                | a read where another one ended        | the next blocks, up to 16       |
 * | touches a mapped file all over       | scattered reads of a 64th of the file | 4 blocks for each further read  |
 * | walks through small files            | reads in the order of the listing     | the next files, up to 128       |
 * | reads small files in a drawn order   | reads of a 100th of the listed files  | 16 others for each further read |
 *
 * Where the order is known, blocks wait in the daemon for their READ, which shows how far the reader is. Where it
 * is not, they go straight into the page cache, up to a quarter of the free memory, and fewer once the
 * kernel asks for what it was given. A failure ahead of a reader is dropped: its own read reports the error.
 */
import { BoundedMap } from '../../base/collections/bounded-map.ts';
import {
  type Block,
  BLOCK_BYTES,
  blockIndexOf,
  type Blocks,
  PAGE_BYTES,
  RUN_MAX_COUNT,
} from './blocks.ts';
import { aheadMaxBytes, Epoch } from './epoch.ts';
import { isSmallFile, type Node, type NodeTable } from '../nodes/node-table.ts';
import type { Counters } from '../settings.ts';

/** How a large file has been read. */
interface Pattern {
  /** Runs of reads in order: by the offset at which each ends, its length. */
  readonly runs: BoundedMap<number, number>;
  /** For each block, the pages that the kernel has got. */
  readonly pageCounts: Uint16Array;
  givenBytes: number;
  scatteredCount: number;
  scatteredBytes: number;
  /** The share of the file that scattered reads must have. It grows when the page cache loses blocks. */
  denseShare: number;
  /** Of a model whose header was read: how much more may be fetched that nobody has asked for. */
  spareBytes?: number;
}

/** A reader of small files in the order of their listing. */
interface Walk {
  count: number;
  /** The last file that was fetched for it, and how many lie ahead of it. */
  last: Node;
  aheadCount: number;
}

const BLOCK_PAGES = BLOCK_BYTES / PAGE_BYTES;
const IN_ORDER_MIN_BYTES = 256 * 1024;
const IN_ORDER_MAX_BLOCKS = 16;
const SCATTERED = { minCount: 8, share: 1 / 64, blockCount: 4 };
/** What is fetched of a model and never read is at most `firstShare` of it, and `share` of what was read. */
const MODEL = { name: /\.(safetensors|gguf)$/, maxCount: 64, firstShare: 1 / 16, share: 1 / 4 };
const WALK = { minCount: 3, maxCount: 128, maxBytes: 16 * BLOCK_BYTES, gapMaxCount: 64 };
const EPOCH = {
  minCount: 64,
  share: 1 / 100,
  credit: 16,
  batchCount: 256,
  batchBytes: 16 * BLOCK_BYTES,
  runningMaxCount: 2,
};

export class LargeFiles {
  readonly #blocks: Blocks;
  readonly #counters: Counters;
  readonly #patterns = new BoundedMap<number, Pattern>(256);

  constructor(blocks: Blocks, counters: Counters) {
    this.#blocks = blocks;
    this.#counters = counters;
  }

  /** To be called for each READ, before its blocks are looked up. */
  readAhead(node: Node, offset: number, length: number, usesPageCache: boolean): void {
    const pattern = this.#patterns.use(node.id) ?? newPattern(node);
    this.#patterns.set(node.id, pattern);
    const { runs, pageCounts } = pattern;
    const first = blockIndexOf(offset);
    const isHeld = this.#blocks.has(node, first);
    if (!isHeld && pageCounts[first] === BLOCK_PAGES) {
      // The page cache has lost this block, and so perhaps all others.
      pageCounts.fill(0);
      pattern.givenBytes = pattern.scatteredBytes = 0;
      pattern.denseShare *= 4;
    }
    if (offset === 0 && MODEL.name.test(node.path)) {
      pattern.spareBytes ??= Math.max(
        RUN_MAX_COUNT * BLOCK_BYTES,
        node.sizeBytes * MODEL.firstShare,
      );
    }
    const runBytes = (runs.get(offset) ?? 0) + length;
    const continues = runs.delete(offset);
    runs.set(offset + length, runBytes);
    if (pattern.spareBytes !== undefined) {
      const spareBytes = pattern.spareBytes + length * (MODEL.share + Number(isHeld));
      const runCount = Math.floor(spareBytes / BLOCK_BYTES / RUN_MAX_COUNT);
      const count = Math.min(MODEL.maxCount, runCount * RUN_MAX_COUNT);
      pattern.spareBytes = spareBytes - this.#next(node, pattern, first, count);
    } else if (continues && runBytes >= IN_ORDER_MIN_BYTES) {
      const count = Math.min(IN_ORDER_MAX_BLOCKS, Math.ceil((2 * runBytes) / BLOCK_BYTES));
      this.#next(node, pattern, blockIndexOf(offset + length), count);
    } else if (usesPageCache && !isHeld) this.#scattered(node, pattern, first, length);
    if (usesPageCache) give(pattern, offset, length);
  }

  /** Fetches what is missing of so many blocks, from all their owners at once. @returns its length */
  #next(node: Node, pattern: Pattern, first: number, count: number): number {
    // A wide window moves by whole runs.
    const end = first + count - (count > 2 * RUN_MAX_COUNT ? (first + count) % RUN_MAX_COUNT : 0);
    let fetchedBytes = 0;
    for (const block of this.#fetch(node, pattern, first, end, count)) {
      fetchedBytes += block.bytes.length;
      block.unreadBytes -= (pattern.pageCounts[block.index] ?? 0) * PAGE_BYTES;
    }
    this.#counters.aheadInOrderBytes += fetchedBytes;
    return fetchedBytes;
  }

  #scattered(node: Node, pattern: Pattern, first: number, length: number): void {
    pattern.scatteredBytes += length;
    const isDense = pattern.scatteredBytes >= node.sizeBytes * pattern.denseShare;
    if (++pattern.scatteredCount < SCATTERED.minCount || !isDense) return;
    if (node.sizeBytes - pattern.givenBytes > aheadMaxBytes()) return;
    const blocks = this.#fetch(node, pattern, first, Infinity, SCATTERED.blockCount);
    for (const { index, bytes } of blocks) {
      this.#counters.aheadScatteredBytes += bytes.length;
      give(pattern, index * BLOCK_BYTES, BLOCK_BYTES);
    }
    void this.#blocks.store(blocks);
  }

  /** Fetches the first blocks of a range that neither the daemon nor the kernel has. */
  #fetch(node: Node, pattern: Pattern, from: number, to: number, maxCount: number): Block[] {
    const { pageCounts } = pattern;
    const end = Math.min(to, pageCounts.length);
    const isWanted = (index: number): boolean =>
      index < end && pageCounts[index] !== BLOCK_PAGES && !this.#blocks.has(node, index);
    // Another segment has another owner.
    const beginsRun = (index: number): boolean =>
      index % RUN_MAX_COUNT === 0 || (index * BLOCK_BYTES) % node.segmentSizeBytes < BLOCK_BYTES;
    const fetched: Block[] = [];
    for (let index = from; index < end && fetched.length < maxCount; index++) {
      if (!isWanted(index)) continue;
      const leftCount = Math.min(maxCount - fetched.length, this.#blocks.roomBytes / BLOCK_BYTES);
      let count = 1;
      while (count < leftCount && !beginsRun(index + count) && isWanted(index + count)) count++;
      const run = leftCount > 0 ? this.#blocks.fetchRun(node, index, count) : [];
      if (run.length === 0) break;
      fetched.push(...run);
    }
    return fetched;
  }
}

export class SmallFiles {
  readonly #blocks: Blocks;
  readonly #table: NodeTable;
  readonly #counters: Counters;
  /** By the file that each is expected to read next. */
  readonly #walks = new BoundedMap<number, Walk>(256);
  #epoch: Epoch;

  constructor(blocks: Blocks, table: NodeTable, counters: Counters) {
    this.#blocks = blocks;
    this.#table = table;
    this.#counters = counters;
    this.#epoch = new Epoch(table.root);
  }

  /** To be called for each READ, before its block is looked up. */
  readAhead(node: Node, offset: number, length: number, usesPageCache: boolean): void {
    if (offset > 0) return;
    const blocks = this.#blocks;
    const isHeld = blocks.has(node, 0);
    // The kernel asks for the rest next.
    if (!isHeld && length < node.sizeBytes && blocks.roomBytes > 0) blocks.fetchRun(node, 0, 1);
    const walk = this.#walks.get(node.id) ?? { count: 0, last: node, aheadCount: 0 };
    this.#walks.delete(node.id);
    const next = this.#sibling(node);
    if (next) this.#walks.set(next.id, walk);
    if (--walk.aheadCount <= 0) Object.assign(walk, { last: node, aheadCount: 0 });
    const isWalk = ++walk.count >= WALK.minCount;
    const isDrawn = !isWalk && usesPageCache && !isHeld;
    this.#epoch = this.#epoch.afterRead(node, isDrawn);
    if (isWalk) this.#planWalk(walk);
    else if (isDrawn) this.#planEpoch(this.#epoch);
  }

  #planWalk(walk: Walk): void {
    const windowCount = Math.min(
      WALK.maxCount,
      4 * walk.count,
      WALK.maxBytes / walk.last.sizeBytes,
    );
    if (walk.aheadCount > windowCount / 2) return;
    const nodes: Node[] = [];
    for (let bytes = 0; walk.aheadCount < windowCount && bytes < this.#blocks.roomBytes;) {
      const next = this.#sibling(walk.last);
      // Another reader is further on, and fetches ahead for itself.
      if (!next || this.#epoch.hasRead(next)) break;
      walk.last = next;
      walk.aheadCount++;
      bytes += next.sizeBytes;
      if (!this.#blocks.has(next, 0)) nodes.push(next);
    }
    this.#fetch(nodes);
  }

  /** The small file that its directory lists next. */
  #sibling(node: Node): Node | undefined {
    let next: Node | undefined = node;
    for (let count = 0; count < WALK.gapMaxCount; count++) {
      next = this.#table.after(next);
      if (!next || (next.parentId === node.parentId && isSmallFile(next))) return next;
    }
    return undefined;
  }

  #planEpoch(epoch: Epoch): void {
    const { small } = this.#table;
    if (epoch.readCount < Math.max(EPOCH.minCount, small.count * EPOCH.share)) return;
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
    while (epoch.credit >= EPOCH.batchCount && this.#blocks.roomBytes > 0) {
      const maxBytes = Math.min(EPOCH.batchBytes, this.#blocks.roomBytes, epoch.roomBytes);
      if (maxBytes <= 0) epoch.credit = 0;
      const nodes: Node[] = [];
      for (let count = 0, bytes = 0; count < EPOCH.batchCount && bytes < maxBytes; count++) {
        const next = this.#table.after(epoch.last);
        epoch.credit = next ? epoch.credit - 1 : 0;
        epoch.isSwept = !next;
        if (!next) break;
        epoch.last = next;
        if (!isSmallFile(next) || next.replicaCount === 0) continue;
        if (this.#blocks.has(next, 0) || !epoch.takeAhead(next)) continue;
        nodes.push(next);
        bytes += next.sizeBytes;
      }
      // The kernel has dropped these nodes, or the peers fail.
      if (nodes.length > 0 && !(await this.#blocks.store(this.#fetch(nodes)))) epoch.credit = 0;
    }
  }

  #fetch(nodes: readonly Node[]): Block[] {
    const blocks = this.#blocks.fetchFiles(nodes);
    for (const { bytes } of blocks) this.#counters.aheadFilesBytes += bytes.length;
    return blocks;
  }
}

function newPattern({ sizeBytes }: Node): Pattern {
  return {
    runs: new BoundedMap(32),
    pageCounts: new Uint16Array(Math.ceil(sizeBytes / BLOCK_BYTES)),
    givenBytes: 0,
    scatteredCount: 0,
    scatteredBytes: 0,
    denseShare: SCATTERED.share,
  };
}

/** Notes that the kernel gets these bytes. */
function give(pattern: Pattern, offset: number, length: number): void {
  for (let at = offset, end; at < offset + length; at = end) {
    const index = blockIndexOf(at);
    end = Math.min(offset + length, (index + 1) * BLOCK_BYTES);
    const before = pattern.pageCounts[index] ?? 0;
    const count = Math.min(BLOCK_PAGES - before, Math.ceil((end - at) / PAGE_BYTES));
    pattern.pageCounts[index] = before + count;
    pattern.givenBytes += count * PAGE_BYTES;
  }
}
