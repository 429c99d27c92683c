/**
 * Decides which pages of names are fetched: for programs that open files without a listing (`loaded-names.ts`), and
 * for walks through small directories (`walked-names.ts`).
 *
 * A *miss* is a name that a peer had to be asked for, or that is due. Misses pay for pages, so a program that wants few names
 * fetches few. No lookup waits for a page. Most pages go on where an earlier one ends, so that they do not overlap.
 * Some begin at a miss, which finds a reader in the middle of a large directory, and all do while the misses ascend.
 *
 * A page spans the directory of the latest misses. If the token may read only parts of that, it spans one part.
 */
import { toRingloadError } from '../../base/errors.ts';
import { compareUtf8 } from '../../base/text/utf8-order.ts';
import { commonDirectory } from '../../base/waits/activity.ts';
import type { ChangedPaths } from './changed-paths.ts';

/** The paths behind `after`, up to `end`. */
interface Span {
  readonly after: string;
  readonly end: string;
  readonly changeCount: number;
  readonly dueMs: number;
}

export interface FetchedNames {
  /** The last path, if there are more. */
  readonly next: string | undefined;
  /** From this time on, its names have to be renewed. Absent: never. */
  readonly dueMs?: number;
}

/** Takes in the next files at any depth of a directory. */
export type FetchNames = (directory: string, after: string) => Promise<FetchedNames>;

export const PAGE_COUNT = 1000;
/** Misses that pay for one page. */
export const PRICE = 16;
/** After a page has failed. */
const FAILED_PRICE = 4096;
const CREDIT_MAX = 64 * PRICE;
const JUMP_INTERVAL = 4;
const SPAN_MAX_COUNT = 16_384;

export class NamePager {
  readonly #changed: ChangedPaths;
  readonly #fetch: FetchNames;
  /** Of the pages that were fetched, in order. */
  #spans: Span[] = [];
  /** The latest ones that no page has covered. */
  #misses: string[] = [];
  /** Directories above the paths of the token, of which peers give no pages. */
  readonly #refused = new Set<string>();
  #credit = 0;
  #pageCount = 0;
  #fetching: Promise<void> | undefined;

  constructor(changed: ChangedPaths, fetch: FetchNames) {
    this.#changed = changed;
    this.#fetch = fetch;
  }

  /** @param count of the misses that this one stands for */
  missed(path: string, count = 1): void {
    const span = this.#spanWith(path);
    if (span && performance.now() < span.dueMs) {
      if (!this.#changed.hasAfter(span.changeCount, path)) return;
      this.#spans = this.#spans.filter(
        (each) => each !== span && !this.#changed.hasAfter(each.changeCount, each.end),
      );
    }
    if (this.#misses.includes(path)) return;
    this.#credit = Math.min(this.#credit + count, CREDIT_MAX);
    this.#note(path);
  }

  /**
   * A miss that pays by {@link earn}, of a caller that has no valid page with the paths behind this one.
   * @returns when the page that is under way has come or failed
   */
  async wanted(path: string): Promise<void> {
    const span = this.#spanWith(path);
    if (span) this.#spans = this.#spans.filter((each) => each !== span);
    this.#misses = this.#misses.filter((each) => each !== path);
    this.#note(path);
    await this.#fetching;
  }

  /** Pays as so many misses would, but for no more than the next page. */
  earn(missCount: number): void {
    this.#credit = Math.min(PRICE, this.#credit + missCount);
  }

  #note(path: string): void {
    if (this.#misses.push(path) > PRICE) this.#misses.shift();
    if (this.#credit >= PRICE) this.#fetching ??= this.#fetchPaid();
  }

  async #fetchPaid(): Promise<void> {
    for (; this.#credit >= PRICE && this.#misses.length > 0; this.#credit -= PRICE)
      await this.#fetchNext().catch(() => (this.#credit = -FAILED_PRICE));
    this.#credit = Math.min(this.#credit, PRICE / 2);
    this.#fetching = undefined;
  }

  async #fetchNext(): Promise<void> {
    const miss = this.#misses.at(-1) ?? '';
    const parent = miss.slice(0, miss.lastIndexOf('/'));
    let directory = this.#misses.reduce(commonDirectory, parent);
    while (directory !== parent && this.#refused.has(directory))
      directory = miss.slice(0, miss.indexOf('/', directory.length + 1));
    await this.#fetchIn(directory, miss).catch((thrown: unknown) => {
      if (directory === parent || toRingloadError(thrown).code !== 'forbidden') throw thrown;
      this.#refused.add(directory);
    });
  }

  async #fetchIn(directory: string, miss: string): Promise<void> {
    const earlier = this.#spans[this.#countBefore(miss) - 1]?.end ?? '';
    const onward = earlier.startsWith(`${directory}/`) ? earlier : `${directory}/`;
    const ascends = this.#misses.every((path, at, all) => compareUtf8(all[at - 1] ?? '', path) < 0);
    const due = this.#spanWith(miss)?.after;
    const isJump = ++this.#pageCount % JUMP_INTERVAL === 0 || ascends;
    const after = due?.startsWith(`${directory}/`) ? due : isJump ? miss : onward;
    const changeCount = this.#changed.count;
    const { next: end = `${directory}/\u{10ffff}`, dueMs = Infinity } = await this.#fetch(
      directory,
      after,
    );
    const span = { after, end, changeCount, dueMs };
    if (this.#spans.length >= SPAN_MAX_COUNT) this.#spans = [];
    const first = this.#countBefore(after);
    const inside = this.#spans.slice(first, this.#countBefore(end));
    const isReplaced = (each: Span): boolean => each.after === after || covers(span, each.end);
    this.#spans.splice(first, inside.filter(isReplaced).length, span);
    this.#misses = this.#misses.filter((path) => path !== after && !covers(span, path));
  }

  #spanWith(path: string): Span | undefined {
    const span = this.#spans[this.#countBefore(path) - 1];
    return span && covers(span, path) ? span : undefined;
  }

  /** How many spans begin before the path. */
  #countBefore(path: string): number {
    return countLeading(this.#spans, ({ after }) => compareUtf8(after, path) < 0);
  }
}

/** @param isLeading holds for all items up to some place, and for none behind it */
export function countLeading<Item>(
  items: readonly Item[],
  isLeading: (item: Item) => boolean,
): number {
  let low = 0;
  for (let high = items.length; low < high;) {
    const middle = (low + high) >>> 1;
    if (isLeading(items[middle] as Item)) low = middle + 1;
    else high = middle;
  }
  return low;
}

function covers({ after, end }: Span, path: string): boolean {
  return compareUtf8(after, path) < 0 && compareUtf8(path, end) <= 0;
}
