/**
 * Decides what is fetched before it is asked for.
 *
 * | a program                            | is recognised by                      | and gets                        |
 * |--------------------------------------|---------------------------------------|---------------------------------|
 * | loads a model                        | a read of its header                  | a window, 64 blocks or more     |
 * | reads a file in order                | a read where another one ended        | a window that grows as it reads |
 * | touches a mapped file all over       | scattered reads of a 64th of the file | 4 blocks for each further read  |
 * | walks through small files            | reads in the order of the listing     | the next files, up to 128       |
 * | reads small files in a drawn order   | reads of a 100th of the listed files  | 16 others for each further read |
 *
 * Files that were never listed count as listed once the kernel has their names (`names-ahead.ts`). The last rule
 * is a guess, so it takes only what the caches have: it must not cost requests to the store, or evict other data.
 *
 * Where the order is known, blocks wait in the daemon for their READ, which shows how far the reader is. Where it
 * is not, they go straight into the page cache, up to a quarter of the free memory, and fewer once the
 * kernel asks for what it was given. A failure ahead of a reader is dropped: its own read reports the error.
 *
 * A block that a reader is on its way to is not dropped for another one, so many threads share the memory and
 * nothing is fetched twice. The next blocks of a peer on this host take no memory: the kernel reads them ahead.
 * A window is as wide as the link needs (`link-window.ts`), and its blocks are granted to the copying threads.
 */
import { BoundedMap } from '../../base/collections/bounded-map.ts';
import { type Block, BLOCK_BYTES, blockIndexOf, type Blocks, PAGE_BYTES } from './blocks.ts';
import { aheadMaxBytes } from './epoch.ts';
import { LinkWindow } from './link-window.ts';
import type { Node, NodeTable } from '../nodes/node-table.ts';
import type { LocalPeers } from '../places/local-peers.ts';
import type { Counters } from '../settings.ts';

export interface ReadAheadOptions {
  readonly local: Pick<LocalPeers, 'isNear' | 'readAhead'>;
  readonly table: NodeTable;
  readonly counters: Counters;
}

/** How a large file has been read. */
interface Pattern {
  /** The last one has had the latest read. */
  readonly runs: Run[];
  readonly link: LinkWindow;
  /** The widest window so far, in blocks. */
  reach: number;
  /** For each block, the pages that the kernel has got. */
  readonly pageCounts: Uint16Array;
  /** For each block that was read ahead, the number of the last READ that was on its way to it. */
  readonly awaitedAt: Uint32Array;
  givenBytes: number;
  scatteredCount: number;
  scatteredBytes: number;
  /** The share of the file that scattered reads must have. It grows when the page cache loses blocks. */
  denseShare: number;
  /** Of a model whose header was read: how much more may be fetched that nobody has asked for. */
  spareBytes?: number;
}

/** Reads in order. */
interface Run {
  end: number;
  bytes: number;
}

const BLOCK_PAGES = BLOCK_BYTES / PAGE_BYTES;
const RUN_MAX_COUNT = 32;
/** Threads report the reads of a run up to so far out of order. */
const DISORDER_BYTES = 8 * BLOCK_BYTES;
const IN_ORDER_MIN_BYTES = 256 * 1024;
/** The window of a long run has so many requests, unless the link needs more. */
const WINDOW_MIN_FETCHES = 4;
/** In blocks, at a peer on this host. */
const NEAR = { windowCount: 64, grantCount: 8 };
/** A reader that has had none of so many READs has stopped, or has gone elsewhere. */
const AWAITED_READ_COUNT = 128;
const SCATTERED = { minCount: 8, share: 1 / 64, blockCount: 4 };
/** What is fetched of a model and never read is at most `firstShare` of it, and `share` of what was read. */
const MODEL = { name: /\.(safetensors|gguf)$/, windowCount: 64, firstShare: 1 / 16, share: 1 / 4 };

export class LargeFiles {
  readonly #blocks: Blocks;
  readonly #local: ReadAheadOptions['local'];
  readonly #counters: Counters;
  readonly #patterns = new BoundedMap<number, Pattern>(256);
  #readCount = AWAITED_READ_COUNT;

  constructor(blocks: Blocks, { local, counters }: ReadAheadOptions) {
    this.#blocks = blocks;
    this.#local = local;
    this.#counters = counters;
  }

  /** To be called first for each READ, also of a small file. */
  countRead(): void {
    this.#readCount++;
  }

  /** To be called for each READ, before its blocks are looked up. @param mayStore into the page cache */
  readAhead(node: Node, offset: number, length: number, mayStore: boolean): void {
    const pattern = this.#patterns.use(node.id) ?? newPattern(node);
    this.#patterns.set(node.id, pattern);
    const { pageCounts } = pattern;
    const { runMaxCount } = this.#blocks;
    const fetchBytes = runMaxCount * BLOCK_BYTES;
    const first = blockIndexOf(offset);
    if (pageCounts[first] === BLOCK_PAGES && !this.#blocks.has(node, first)) {
      // The page cache has lost this block, and so perhaps all others. Or the file is read again past it.
      pageCounts.fill(0);
      pattern.awaitedAt.fill(0);
      pattern.givenBytes = pattern.scatteredBytes = 0;
      if (mayStore) pattern.denseShare *= 4;
    }
    const isHeld = this.#isAwaited(pattern, first) || this.#blocks.has(node, first);
    // A wide window moves by whole runs.
    const moves = !isHeld || (offset % fetchBytes) + length >= fetchBytes;
    if (moves) this.#await(pattern, first);
    if (offset === 0 && MODEL.name.test(node.path)) {
      pattern.spareBytes ??= Math.max(fetchBytes, node.sizeBytes * MODEL.firstShare);
    }
    const run = runOf(pattern.runs, offset, length);
    const linkCount = Math.ceil(pattern.link.bytes / BLOCK_BYTES);
    if (pattern.spareBytes !== undefined) {
      const spareBytes = pattern.spareBytes + length * (MODEL.share + Number(isHeld));
      const spareCount = Math.floor(spareBytes / fetchBytes) * runMaxCount;
      const count = Math.min(Math.max(MODEL.windowCount, linkCount), spareCount);
      const from = Math.max(first, blockIndexOf(offset + length) - 1);
      pattern.spareBytes = spareBytes - (moves ? this.#next(node, pattern, from, count) : 0);
    } else if (run && run.bytes >= IN_ORDER_MIN_BYTES) {
      const runCount = Math.ceil((2 * run.bytes) / BLOCK_BYTES);
      const minCount = WINDOW_MIN_FETCHES * runMaxCount;
      if (moves || runCount < minCount) {
        const nearCount = this.#local.isNear(node, offset) ? NEAR.windowCount : 0;
        const count = Math.min(runCount, Math.max(minCount, linkCount, nearCount));
        this.#next(node, pattern, blockIndexOf(run.end), count);
      }
    } else if (mayStore && !isHeld) this.#scattered(node, pattern, first, length);
    give(pattern, offset, length);
  }

  /** Reads ahead what is missing of so many blocks, at all their owners at once. @returns its length */
  #next(node: Node, pattern: Pattern, first: number, count: number): number {
    const { pageCounts, awaitedAt } = pattern;
    const { runMaxCount } = this.#blocks;
    pattern.reach = Math.max(pattern.reach, count);
    // A window moves in two to four steps, and the threads report the reader once for each.
    const stride = 2 ** Math.max(0, Math.floor(Math.log2(count / 2)));
    const wide = first + count - ((first + count) % Math.min(stride, NEAR.grantCount));
    const end = Math.min(wide, pageCounts.length);
    // Of a block that was mostly read, the rest comes with the read that wants it.
    const isWanted = (index: number): boolean =>
      (pageCounts[index] ?? 0) <= BLOCK_PAGES / 2 &&
      !this.#isAwaited(pattern, index) &&
      !this.#blocks.has(node, index);
    const onRead = (from: number, to: number): void => {
      this.countRead();
      this.readAhead(node, from, to - from, false);
    };
    let aheadBytes = 0;
    for (let index = first, runCount; index < end; index += runCount) {
      runCount = 1;
      if (!isWanted(index)) continue;
      const offset = index * BLOCK_BYTES;
      const isNear = this.#local.isNear(node, offset);
      runCount = runLengthOf(
        node,
        index,
        end - index,
        isNear ? NEAR.grantCount : runMaxCount,
        isWanted,
      );
      const wakes = (index + runCount - 1) % stride < runCount;
      if (isNear) {
        const length = Math.min(runCount * BLOCK_BYTES, node.sizeBytes - offset);
        const onMissing = (): void => {
          awaitedAt.fill(0, blockIndexOf(offset), blockIndexOf(offset + length - 1) + 1);
          if (pattern.spareBytes !== undefined) pattern.spareBytes += length;
        };
        this.#local.readAhead({ node, offset, length, wakes, onRead, onMissing });
        aheadBytes += length;
      } else {
        const run = this.#fetch(node, index, runCount);
        if (run.length === 0) break;
        runCount = run.length;
        if (runCount >= Math.min(runMaxCount, blockIndexOf(node.segmentSizeBytes || Infinity))) {
          const arrived = pattern.link.begin(runCount * BLOCK_BYTES, performance.now());
          void run[0]?.isFilled.then((isFilled) => isFilled && arrived(performance.now()));
        }
        this.#blocks.grant(run, wakes, onRead);
        for (const block of run) {
          aheadBytes += block.bytes.length;
          block.unreadBytes -= (pageCounts[block.index] ?? 0) * PAGE_BYTES;
          block.isAwaited = () => this.#isAwaited(pattern, block.index);
        }
      }
      awaitedAt.fill(this.#readCount, index, index + runCount);
    }
    this.#counters.aheadInOrderBytes += aheadBytes;
    return aheadBytes;
  }

  /** A reader is on its way to the blocks that were read ahead from that one on. */
  #await(pattern: Pattern, first: number): void {
    const { awaitedAt, reach } = pattern;
    for (let index = Math.min(first + reach, awaitedAt.length - 1); index >= first; index--) {
      if (this.#isAwaited(pattern, index)) awaitedAt[index] = this.#readCount;
    }
  }

  #isAwaited({ awaitedAt }: Pattern, index: number): boolean {
    return (this.#readCount - (awaitedAt[index] ?? 0)) >>> 0 < AWAITED_READ_COUNT;
  }

  #scattered(node: Node, pattern: Pattern, first: number, length: number): void {
    pattern.scatteredBytes += length;
    const isDense = pattern.scatteredBytes >= node.sizeBytes * pattern.denseShare;
    if (++pattern.scatteredCount < SCATTERED.minCount || !isDense) return;
    if (node.sizeBytes - pattern.givenBytes > aheadMaxBytes()) return;
    const { pageCounts } = pattern;
    const isWanted = (index: number): boolean =>
      (pageCounts[index] ?? BLOCK_PAGES) < BLOCK_PAGES && !this.#blocks.has(node, index);
    const blocks: Block[] = [];
    for (
      let index = first;
      index < pageCounts.length && blocks.length < SCATTERED.blockCount;
      index++
    ) {
      if (!isWanted(index)) continue;
      const run = this.#fetch(
        node,
        index,
        runLengthOf(
          node,
          index,
          SCATTERED.blockCount - blocks.length,
          this.#blocks.runMaxCount,
          isWanted,
        ),
      );
      if (run.length === 0) break;
      blocks.push(...run);
    }
    for (const { index, bytes } of blocks) {
      this.#counters.aheadScatteredBytes += bytes.length;
      give(pattern, index * BLOCK_BYTES, BLOCK_BYTES);
    }
    void this.#blocks.store(blocks);
  }

  /** Fetches as much of a run as there is room for. */
  #fetch(node: Node, first: number, count: number): Block[] {
    const roomCount = Math.ceil(this.#blocks.roomBytes / BLOCK_BYTES);
    return roomCount > 0 ? this.#blocks.fetchRun(node, first, Math.min(count, roomCount)) : [];
  }
}

function newPattern({ sizeBytes }: Node): Pattern {
  const blockCount = Math.ceil(sizeBytes / BLOCK_BYTES);
  return {
    runs: [],
    link: new LinkWindow(),
    reach: 0,
    pageCounts: new Uint16Array(blockCount),
    awaitedAt: new Uint32Array(blockCount),
    givenBytes: 0,
    scatteredCount: 0,
    scatteredBytes: 0,
    denseShare: SCATTERED.share,
  };
}

/** Adds a read to the run that it continues. Undefined: it begins one. Skipped bytes count against a run. */
function runOf(runs: Run[], offset: number, length: number): Run | undefined {
  let index = runs.findLastIndex(({ end }) => end === offset);
  if (index < 0)
    index = runs.findLastIndex(
      ({ end, bytes }) => Math.abs(offset - end) <= Math.min(bytes / 2, DISORDER_BYTES),
    );
  const run = index < 0 ? undefined : runs.splice(index, 1)[0];
  if (runs.push(run ?? { end: offset + length, bytes: length }) > RUN_MAX_COUNT) runs.shift();
  if (!run) return undefined;
  run.bytes += length - Math.max(0, offset - run.end);
  run.end = Math.max(run.end, offset + length);
  return run;
}

/** How many wanted blocks one request takes from that one on. Another segment has another owner. */
function runLengthOf(
  node: Node,
  first: number,
  maxCount: number,
  alignment: number,
  isWanted: (index: number) => boolean,
): number {
  const beginsRun = (index: number): boolean =>
    index % alignment === 0 || (index * BLOCK_BYTES) % node.segmentSizeBytes < BLOCK_BYTES;
  let count = 1;
  while (count < maxCount && !beginsRun(first + count) && isWanted(first + count)) count++;
  return count;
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
