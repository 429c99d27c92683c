/**
 * One pass of a program over the small files of a mount: which files it has had, so that none of them is
 * fetched ahead, and how much it may get ahead in a drawn order.
 *
 * The daemon sees only what the page cache lacks. A miss of a file that has missed before means another
 * pass. A miss of a file that was fetched ahead means that the page cache has lost it: misses are a sample
 * of all files, so that shows soon. The pass then gets nothing more ahead, and the next one gets less.
 */
import { freemem } from 'node:os';
import { cgroupMemoryLimit } from '../../base/limits/process-limits.ts';
import type { Node } from '../nodes/node-table.ts';

/** Fewer may be a file that the program reads twice, or a name that the kernel has dropped. */
const REPEAT_MIN_COUNT = 32;
const LOST_MIN_COUNT = 4;
const LEAST_BYTES = 1024 * 1024;
const [UNSEEN, READ, AHEAD] = [0, 1, 2];
/** To ask the system takes as long as several reads. */
const MEMORY_VALID_MS = 250;
const memory = { freeBytes: 0, untilMs: 0 };

export class TrainingEpoch {
  /** Files that were missed in a drawn order. */
  readCount = 0;
  /** Files that may be fetched ahead. */
  credit = 0;
  runningCount = 0;
  /** How far the table has been swept, and whether that was its end. */
  last: Node;
  isSwept = false;
  readonly #root: Node;
  readonly #maxBytes: number;
  #aheadBytes = 0;
  #repeatCount = 0;
  #lostCount = 0;
  /** Two bits for each file. Ids of nodes are at least 5 apart. */
  #marks = new Uint8Array(0);

  constructor(root: Node, maxBytes = Infinity) {
    this.#root = this.last = root;
    this.#maxBytes = maxBytes;
  }

  /** How much more it may get ahead. */
  get roomBytes(): number {
    if (this.#lostCount >= LOST_MIN_COUNT) return 0;
    return Math.min(this.#maxBytes, aheadMaxBytes()) - this.#aheadBytes;
  }

  /**
   * The kernel has asked for the file.
   * @param isDrawn it is a miss of the page cache that no read-ahead has foreseen
   * @returns the pass that this belongs to
   */
  afterRead(node: Node, isDrawn: boolean): TrainingEpoch {
    const mark = this.#markOf(node);
    this.#mark(node, READ);
    if (isDrawn && mark === AHEAD) this.#lostCount++;
    if (isDrawn && mark !== READ) this.readCount++;
    if (mark !== READ || ++this.#repeatCount < REPEAT_MIN_COUNT) return this;
    return new TrainingEpoch(this.#root, this.#nextBytes());
  }

  hasRead(node: Node): boolean {
    return this.#markOf(node) === READ;
  }

  /** False: this pass has had the file. */
  takeAhead(node: Node): boolean {
    if (this.#markOf(node) !== UNSEEN) return false;
    this.#mark(node, AHEAD);
    this.#aheadBytes += node.sizeBytes;
    return true;
  }

  /** A file of {@link takeAhead} has not come, so its miss says nothing about the page cache. */
  giveBack(node: Node): void {
    if (this.#markOf(node) === AHEAD) this.#mark(node, UNSEEN);
    this.#aheadBytes -= node.sizeBytes;
  }

  /** Where all files went in, they may have been dropped long after they were read. */
  #nextBytes(): number {
    if (this.isSwept || this.#lostCount < LOST_MIN_COUNT) return 2 * this.#maxBytes;
    return Math.max(LEAST_BYTES, this.#aheadBytes / 4);
  }

  #markOf({ id }: Node): number {
    const [at, shift] = bitsOf(id);
    return ((this.#marks[at] ?? 0) >> shift) & 3;
  }

  #mark({ id }: Node, mark: number): void {
    const [at, shift] = bitsOf(id);
    if (at >= this.#marks.length) {
      const longer = new Uint8Array(2 * at + 1);
      longer.set(this.#marks);
      this.#marks = longer;
    }
    this.#marks[at] = ((this.#marks[at] ?? 0) & ~(3 << shift)) | (mark << shift);
  }
}

function bitsOf(id: number): [at: number, shift: number] {
  return [Math.floor(id / 20), 2 * Math.floor((id % 20) / 5)];
}

/** What may go into the page cache unasked. That counts toward the limit of the daemon's container. */
export function aheadMaxBytes(): number {
  if (performance.now() >= memory.untilMs) {
    memory.freeBytes = Math.min(freemem(), cgroupMemoryLimit());
    memory.untilMs = performance.now() + MEMORY_VALID_MS;
  }
  return memory.freeBytes / 4;
}
