/** Reads ahead among small files, by the last two rules of `read-ahead.ts`, and tells `names-ahead.ts` of misses. */
import { BoundedMap } from '../../base/collections/bounded-map.ts';
import { isSmallFile, type Node, type NodeTable } from '../nodes/node-table.ts';
import type { Counters } from '../settings.ts';
import { type Block, BLOCK_BYTES, type Blocks, type BlocksOptions } from './blocks.ts';
import { TrainingEpoch } from './epoch.ts';
import type { NamesAhead } from './names-ahead.ts';
import type { ReadAheadOptions } from './read-ahead.ts';

export interface SmallFilesOptions extends ReadAheadOptions, Pick<BlocksOptions, 'settings'> {
  readonly names: Pick<NamesAhead, 'missed' | 'mayFill'>;
}

/** A reader of small files in the order of their listing. */
interface Walk {
  count: number;
  /** The last file that was fetched for it, and how many lie ahead of it. */
  last: Node;
  aheadCount: number;
}

const WALK = { minCount: 3, maxCount: 128, maxBytes: 16 * BLOCK_BYTES, gapMaxCount: 64 };
/** Among reads in a drawn order, a few neighbours follow each other by chance. So a walk has to be longer there. */
const CHANCE = { minCount: 8, share: 1 / 4, readCount: 64 };
const EPOCH = {
  minCount: 64,
  share: 1 / 100,
  credit: 16,
  batchCount: 256,
  batchBytes: 16 * BLOCK_BYTES,
  runningMaxCount: 2,
};

export class SmallFiles {
  readonly #blocks: Blocks;
  readonly #local: ReadAheadOptions['local'];
  readonly #table: NodeTable;
  readonly #names: SmallFilesOptions['names'];
  readonly #counters: Counters;
  readonly #readsAhead: boolean;
  /** By the file that each is expected to read next. */
  readonly #walks = new BoundedMap<number, Walk>(256);
  #epoch: TrainingEpoch;
  /** Of about the last reads, the share that looked like a walk. */
  #walkShare = 1;

  constructor(blocks: Blocks, { settings, local, table, names, counters }: SmallFilesOptions) {
    this.#readsAhead = settings.readAheadBytes > 0;
    this.#names = names;
    this.#blocks = blocks;
    this.#local = local;
    this.#table = table;
    this.#counters = counters;
    this.#epoch = new TrainingEpoch(table.root);
  }

  /** To be called for each READ, before its block is looked up. */
  readAhead(node: Node, offset: number, length: number, mayStore: boolean): void {
    if (offset > 0) return;
    const blocks = this.#blocks;
    const isHeld = blocks.has(node, 0);
    // The kernel asks for the rest next.
    const isPart = !isHeld && length < node.sizeBytes;
    if (isPart && blocks.roomBytes > 0 && !this.#local.isNear(node, 0)) blocks.fetchRun(node, 0, 1);
    const walk = this.follow(node, mayStore, isHeld);
    if (walk) this.#planWalk(walk);
  }

  /** The kernel gets the file. @param isHeld it was fetched ahead @returns the walk that it is part of */
  follow(node: Node, mayStore: boolean, isHeld = false): Walk | undefined {
    const walk = this.#walks.get(node.id) ?? { count: 0, last: node, aheadCount: 0 };
    this.#walks.delete(node.id);
    const next = this.#readsAhead && this.#sibling(node);
    if (next) this.#walks.set(next.id, walk);
    if (--walk.aheadCount <= 0) Object.assign(walk, { last: node, aheadCount: 0 });
    const isInOrder = ++walk.count >= WALK.minCount;
    this.#walkShare += (Number(isInOrder) - this.#walkShare) / CHANCE.readCount;
    const isWalk = isInOrder && (this.#walkShare >= CHANCE.share || walk.count >= CHANCE.minCount);
    const isDrawn = !isWalk && !isHeld;
    const epoch = (this.#epoch = this.#epoch.afterRead(node, isDrawn && mayStore));
    if (isDrawn) this.#names.missed(node, epoch);
    if (isDrawn && mayStore && this.#mayFill(node, epoch)) this.#planEpoch(epoch);
    return isWalk ? walk : undefined;
  }

  /** The kernel takes pages only for nodes that it has. */
  #mayFill(node: Node, epoch: TrainingEpoch): boolean {
    return this.#table.mayBeListed(node) || this.#names.mayFill(node, epoch);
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
    for (const { bytes } of this.#blocks.fetchFiles(nodes))
      this.#counters.aheadFilesBytes += bytes.length;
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

  #planEpoch(epoch: TrainingEpoch): void {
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

  /** Brings cached files into the page cache, in the order of the table, as far as the credit goes. */
  async #sweep(epoch: TrainingEpoch): Promise<void> {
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
        if (!isSmallFile(next) || next.replicaCount === 0 || !this.#mayFill(next, epoch)) continue;
        if (this.#blocks.has(next, 0) || !epoch.takeAhead(next)) continue;
        nodes.push(next);
        bytes += next.sizeBytes;
      }
      if (nodes.length === 0) continue;
      // The kernel has dropped these nodes, the caches lack them, or the peers fail.
      if (!(await this.#blocks.store(this.#guess(nodes, epoch)))) epoch.credit = 0;
    }
  }

  #guess(nodes: readonly Node[], epoch: TrainingEpoch): Block[] {
    const blocks = this.#blocks.fetchFiles(nodes, true);
    for (const { node, isFilled } of blocks)
      void isFilled.then((hasCome) => {
        if (hasCome) this.#counters.aheadFilesBytes += node.sizeBytes;
        else epoch.giveBack(node);
      });
    return blocks;
  }
}
