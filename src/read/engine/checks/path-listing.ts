/**
 * Chooses the pages with which a loaded path is listed while it is read. Each read that lacks the store's word pays
 * for at most one page, and no part of the path is listed twice in half its bound.
 *
 * A page begins at the start of the path, where another one has ended, or where an old one has begun. While those
 * are under way, a large path is also split at the name of a reader's file. So it is listed in parallel, near its
 * readers, and from no key that the store has never had.
 *
 * A store that cannot begin at any name is listed from its start, one page after the other.
 */
import type { Clock } from '../../../base/clock.ts';
import { countWhile } from '../../../base/collections/sorted-map.ts';
import { comparePaths } from '../../../stores/path.ts';
import { isUnreachable } from '../../../stores/reach.ts';
import type { BrowsePage, BrowseRequest } from '../../../stores/under-store.ts';
import { cursorOf, isInOrder } from '../permitted-files.ts';

const PAGE_COUNT = 1000;
const PARALLEL_MAX_COUNT = 16;
/** Each split wastes a part of a page, so a path gets one request at a time for so many files. */
const FILES_PER_REQUEST = 10_000;

export interface PathListingOptions {
  readonly root: string;
  readonly listsByKey: boolean;
  /** Asks the store, and keeps the page. */
  readonly list: (request: BrowseRequest) => Promise<BrowsePage>;
  readonly clock: Clock;
}

/** A file that was read. */
export interface Read {
  readonly path: string;
  /** Where the last page with it has begun. */
  readonly after: string | undefined;
  /** A page that was asked for earlier does not count. */
  readonly sinceMs: number;
  readonly fileCount: number;
}

/** The names behind `after`, which is empty at the start of the path. */
interface Span {
  readonly after: string;
  readonly askedMs: number;
  /** Absent while it is fetched. Null: it reaches the end of the path. */
  end?: string | null;
  fetching?: Promise<void> | undefined;
}

export class PathListing {
  readonly #options: PathListingOptions;
  /** In the order of their names, or else of the store. */
  #spans: Span[] = [];
  #isSerial: boolean;
  #runningCount = 0;
  #refusedMs = -Infinity;

  constructor(options: PathListingOptions) {
    this.#options = options;
    this.#isSerial = !options.listsByKey;
  }

  /** Never rejects. @returns when the page that is under way for this read has come or failed */
  advance(read: Read): Promise<void> | undefined {
    if (this.#refusedMs >= read.sinceMs) return undefined;
    return this.#isSerial ? this.#advanceSerial(read) : this.#advanceNear(read);
  }

  /** For a read that had its page: lists on behind it. */
  readAhead({ path, sinceMs, fileCount }: Read): void {
    if (this.#isSerial || !this.#hasRoom(fileCount)) return;
    const spans = this.#spansSince(sinceMs);
    const isOpen = ({ end }: Span, at: number): boolean =>
      !!end &&
      comparePaths(path, end) <= 0 &&
      comparePaths(end, spans[at + 1]?.after ?? `${end}.`) < 0;
    const end = spans.find(isOpen)?.end;
    if (end) void this.#fetch(end);
  }

  #advanceNear({ path, after, sinceMs, fileCount }: Read): Promise<void> | undefined {
    const spans = this.#spansSince(sinceMs);
    const before = spans[countWhile(spans, (it) => comparePaths(it.after, path) < 0) - 1];
    const { end } = before ?? {};
    if (end === null || (end !== undefined && comparePaths(path, end) <= 0)) return undefined;
    const isRenewal = after !== undefined && comparePaths(end ?? before?.after ?? '', after) < 0;
    if (isRenewal) return this.#runningCount < PARALLEL_MAX_COUNT ? this.#fetch(after) : undefined;
    if (before?.fetching && before.after === after) return before.fetching;
    if (!this.#hasRoom(fileCount)) return before?.fetching;
    if (!before || end !== undefined) return this.#fetch(end ?? '');
    return spans.some((it) => it.after === path) ? undefined : this.#fetch(path, true);
  }

  #advanceSerial({ sinceMs }: Read): Promise<void> | undefined {
    const [first, last] = [this.#spans[0], this.#spans.at(-1)];
    if (last?.fetching) return last.fetching;
    if (last?.end) return this.#fetch(last.end);
    if (first && first.askedMs >= sinceMs) return undefined;
    this.#spans = [];
    return this.#fetch('');
  }

  #spansSince(sinceMs: number): readonly Span[] {
    return (this.#spans = this.#spans.filter((it) => !!it.fetching || it.askedMs >= sinceMs));
  }

  #hasRoom(fileCount: number): boolean {
    return (
      this.#runningCount < Math.min(PARALLEL_MAX_COUNT, Math.max(1, fileCount / FILES_PER_REQUEST))
    );
  }

  #fetch(after: string, isGuess = false): Promise<void> {
    const { root, list, clock } = this.#options;
    const span: Span = { after, askedMs: clock.nowMs() };
    const isBefore = (it: Span): boolean => this.#isSerial || comparePaths(it.after, after) < 0;
    this.#spans.splice(countWhile(this.#spans, isBefore), 0, span);
    const request = {
      prefix: `${root}/`,
      delimiter: '',
      limit: PAGE_COUNT,
      namesGaps: true,
      ...(after !== '' && { after }),
      ...(isGuess && { isGuess }),
    };
    const take = (page: BrowsePage): void => {
      span.end = page.done ? null : cursorOf(page);
      if (this.#isSerial || (!page.hasOwnOrder && isInOrder(page, request))) return;
      this.#isSerial = true;
      this.#spans = after === '' ? [span] : [];
    };
    const fail = (thrown: unknown): void => {
      this.#spans = this.#spans.filter((it) => it !== span);
      if (!isUnreachable(thrown)) this.#refusedMs = clock.nowMs();
    };
    this.#runningCount++;
    return (span.fetching = list(request)
      .then(take, fail)
      .finally(() => {
        span.fetching = undefined;
        this.#runningCount--;
      }));
  }
}
