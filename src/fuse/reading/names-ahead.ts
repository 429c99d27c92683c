/**
 * Decides which names the kernel gets ahead of a program that opens loaded files in a drawn order, without a listing.
 * Each saves a lookup. And only a file whose name the kernel has can get its pages ahead (`small-files.ts`).
 *
 * - It begins when the program has read many files, and peers are hardly asked for names any more. By then its misses
 *   have paid for all pages of names (`name-pager.ts`), so the table has the whole data set.
 * - The data set is the directory that has all the recent misses. A *sweep* goes once through the nodes below it, and
 *   each further miss pays for some of them. Its names take at most a 16th of the free memory.
 * - Pages follow only if all the files of the sweep fit where pages may go unasked. Otherwise the page cache would
 *   lose most of them before they are read, and they would be fetched twice.
 * - Another pass of the program, or another directory, begins a new sweep once misses have paid for the last one.
 *   So a kernel that keeps losing the names causes little work.
 */
import { isAtOrBelow } from '../../stores/path.ts';
import type { LoadedNames } from '../nodes/loaded-names.ts';
import type { NameOffers } from '../nodes/name-offers.ts';
import type { Node, NodeTable } from '../nodes/node-table.ts';
import { PAGE_BYTES } from './blocks.ts';
import { aheadMaxBytes, type TrainingEpoch } from './epoch.ts';

export interface NamesAheadOptions {
  readonly table: Pick<NodeTable, 'root' | 'get' | 'after' | 'mayBeListed'>;
  readonly names: Pick<LoadedNames, 'askedCount' | 'has'>;
  readonly offers: Pick<NameOffers, 'prepare' | 'offer'>;
  /** What may go into the page cache unasked. Default: by the free memory. */
  readonly roomBytes?: () => number;
}

interface Sweep {
  readonly epoch: TrainingEpoch;
  readonly directory: Node;
  last: Node;
  missCount: number;
  /** Nodes that misses have paid for. */
  credit: number;
  /** Of the nodes so far: how many were offered, and the memory that all would take with their pages. */
  offeredCount: number;
  neededBytes: number;
  /** The directories in which the kernel has taken names. */
  readonly parentIds: Set<number>;
  /** The last node of the table when the sweep got there, if its files fit. */
  filledUpToId: number;
}

/** Misses are judged in windows. So many come before the first sweep. */
const WINDOW = { count: 64, askedMaxCount: 2, firstCount: 4 };
/** Nodes for each miss, and in one offer. */
const [CREDIT, OFFER_COUNT] = [64, 1024];
/** Names of the last sweep for each miss, before the next one may begin. */
const REPEAT_CREDIT = 8;
/** What the kernel needs for a name and its inode, and the share of the room that names may take. */
const NAME = { bytes: 1280, share: 1 / 4 };

export class NamesAhead {
  readonly #options: Required<NamesAheadOptions>;
  #missCount = 0;
  /** Of this window: the directory of its misses, and what had been asked before it. */
  #directory: Node | undefined;
  #askedCount = 0;
  /** Of the last window: its directory, and whether the mount knew nearly all names. */
  #lastDirectoryId: number | undefined;
  #isKnown = false;
  #sweep: Sweep | undefined;

  constructor(options: NamesAheadOptions) {
    this.#options = { roomBytes: aheadMaxBytes, ...options };
  }

  /** The kernel has asked for a small file that nothing has foreseen. */
  missed(node: Node, epoch: TrainingEpoch): void {
    const { table } = this.#options;
    if (table.mayBeListed(node)) return;
    let directory = this.#directory ?? table.get(node.parentId);
    while (directory.id !== table.root.id && !isAtOrBelow(directory.path, node.path))
      directory = table.get(directory.parentId);
    this.#directory = directory;
    if (++this.#missCount % WINDOW.count === 0) this.#endWindow(node, directory, epoch);
    const sweep = this.#sweep;
    if (!sweep) return;
    sweep.missCount++;
    if (!this.#isKnown) return;
    sweep.credit = Math.min(OFFER_COUNT, sweep.credit + CREDIT);
    if (sweep.credit < OFFER_COUNT || !this.#options.offers.prepare()) return;
    sweep.credit = 0;
    // A table that cannot be read fails the readers' own requests, too.
    this.#offerNext(sweep).catch(() => undefined);
  }

  /** Whether the kernel has got the name of the file in this pass, and is likely to keep its pages. */
  mayFill(node: Node, epoch: TrainingEpoch): boolean {
    const sweep = this.#sweep;
    if (sweep?.epoch !== epoch || node.id > sweep.filledUpToId) return false;
    return sweep.parentIds.has(node.parentId) && this.#options.names.has(node);
  }

  #endWindow(miss: Node, directory: Node, epoch: TrainingEpoch): void {
    const { names, offers } = this.#options;
    const { askedCount } = names;
    const isDue = this.#missCount >= WINDOW.firstCount * WINDOW.count && names.has(miss);
    // Its thread takes a while to start.
    if (isDue) offers.prepare();
    this.#isKnown = isDue && askedCount - this.#askedCount <= WINDOW.askedMaxCount;
    // The window in which a program turns to another data set has the directory above both.
    const isSteady = directory.id === this.#lastDirectoryId;
    [this.#askedCount, this.#directory, this.#lastDirectoryId] = [
      askedCount,
      undefined,
      directory.id,
    ];
    const last = this.#sweep;
    const goesOn = last?.epoch === epoch && isAtOrBelow(last.directory.path, directory.path);
    const isPaid = !last || last.missCount * REPEAT_CREDIT >= last.offeredCount;
    if (!this.#isKnown || !isSteady || goesOn || !isPaid) return;
    const counts = { missCount: 0, credit: 0, offeredCount: 0, neededBytes: 0, filledUpToId: 0 };
    // A node is younger than its directory.
    this.#sweep = { ...counts, epoch, directory, last: directory, parentIds: new Set() };
  }

  async #offerNext(sweep: Sweep): Promise<void> {
    const { table, names, offers, roomBytes } = this.#options;
    if (sweep.offeredCount * NAME.bytes >= roomBytes() * NAME.share) return;
    const nodes: Node[] = [];
    let next = table.after(sweep.last);
    for (let count = 0; next && count < OFFER_COUNT; count++, next = table.after(next)) {
      sweep.last = next;
      if (!isAtOrBelow(sweep.directory.path, next.path) || !names.has(next)) continue;
      sweep.neededBytes += NAME.bytes + Math.ceil(next.sizeBytes / PAGE_BYTES) * PAGE_BYTES;
      if (!table.mayBeListed(next)) nodes.push(next);
    }
    sweep.offeredCount += nodes.length;
    if (nodes.length > 0)
      for (const { parentId } of await offers.offer(nodes)) sweep.parentIds.add(parentId);
    if (!next && sweep.neededBytes <= roomBytes()) sweep.filledUpToId = sweep.last.id;
  }
}
