/**
 * Decides which pages of loaded names are fetched for programs that open files without a listing.
 *
 * A *miss* is a loaded file that a peer had to be asked for. Misses pay for pages, so a program that opens few
 * files fetches few names. No lookup waits for a page. Most pages go on where an earlier one ends, so that they do
 * not overlap. Some begin at a miss, which finds a reader in the middle of a large directory.
 */
import { compareUtf8 } from '../../base/text/utf8-order.ts';
import { commonDirectory } from '../../base/waits/activity.ts';
import type { ChangedPaths } from './changed-paths.ts';

/** The paths behind `after`, up to `end`. */
interface Span {
  readonly after: string;
  readonly end: string;
  readonly changeCount: number;
}

/** Takes in the next loaded files at any depth of a directory. @returns the last path, if there are more */
export type FetchNames = (directory: string, after: string) => Promise<string | undefined>;

/** Misses that pay for one page. */
const PRICE = 16;
/** After a page has failed. */
const FAILED_PRICE = 4096;
const JUMP_INTERVAL = 4;
const SPAN_MAX_COUNT = 16_384;

export class NamePager {
  readonly #changed: ChangedPaths;
  readonly #fetch: FetchNames;
  /** Of the pages that were fetched, in order. */
  #spans: Span[] = [];
  /** The latest ones that no page has covered. */
  #misses: string[] = [];
  #credit = 0;
  #pageCount = 0;
  #isFetching = false;

  constructor(changed: ChangedPaths, fetch: FetchNames) {
    this.#changed = changed;
    this.#fetch = fetch;
  }

  missed(path: string): void {
    const span = this.#spans[this.#countBefore(path) - 1];
    if (span && covers(span, path)) {
      if (!this.#changed.hasAfter(span.changeCount, path)) return;
      this.#spans = this.#spans.filter(
        (each) => each !== span && !this.#changed.hasAfter(each.changeCount, each.end),
      );
    }
    if (this.#misses.includes(path)) return;
    if (this.#misses.push(path) > PRICE) this.#misses.shift();
    if (++this.#credit >= PRICE && !this.#isFetching) void this.#fetchPaid();
  }

  async #fetchPaid(): Promise<void> {
    this.#isFetching = true;
    for (; this.#credit >= PRICE && this.#misses.length > 0; this.#credit -= PRICE)
      await this.#fetchNext().catch(() => (this.#credit = -FAILED_PRICE));
    this.#credit = Math.min(this.#credit, PRICE / 2);
    this.#isFetching = false;
  }

  async #fetchNext(): Promise<void> {
    const miss = this.#misses.at(-1) ?? '';
    const directory = this.#misses.reduce(commonDirectory, miss.slice(0, miss.lastIndexOf('/')));
    const earlier = this.#spans[this.#countBefore(miss) - 1]?.end ?? '';
    const onward = earlier.startsWith(`${directory}/`) ? earlier : `${directory}/`;
    const after = ++this.#pageCount % JUMP_INTERVAL === 0 ? miss : onward;
    const changeCount = this.#changed.count;
    const end = (await this.#fetch(directory, after)) ?? `${directory}/\u{10ffff}`;
    const span = { after, end, changeCount };
    if (this.#spans.length >= SPAN_MAX_COUNT) this.#spans = [];
    const first = this.#countBefore(after);
    const inside = this.#spans.slice(first, this.#countBefore(end));
    this.#spans.splice(first, inside.filter((each) => covers(span, each.end)).length, span);
    this.#misses = this.#misses.filter((path) => path !== after && !covers(span, path));
  }

  /** How many spans begin before the path. */
  #countBefore(path: string): number {
    let low = 0;
    for (let high = this.#spans.length; low < high;) {
      const middle = (low + high) >>> 1;
      if (compareUtf8(this.#spans[middle]?.after ?? '', path) < 0) low = middle + 1;
      else high = middle;
    }
    return low;
  }
}

function covers({ after, end }: Span, path: string): boolean {
  return compareUtf8(after, path) < 0 && compareUtf8(path, end) <= 0;
}
