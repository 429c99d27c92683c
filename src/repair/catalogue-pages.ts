/** The orders in which repair goes through this peer's catalogue. */
import { compareUtf8 } from '../base/text/utf8-order.ts';
import {
  nameOf,
  type FileCatalog,
  type FileRecord,
  type NameRange,
  type ScanRequest,
  type Span,
} from '../cache/file-catalog.ts';
import type { Pins } from './repair-page.ts';
import { recordsIn } from '../cache/sums/shelves.ts';
import { type SpanList, isBefore, nameAfter, spanBelow } from '../cache/sums/spans.ts';

export type Pages = AsyncIterable<readonly FileRecord[]>;
type Scanned = Pick<FileCatalog, 'scan'>;

const PAGE_LIMIT = 1000;
/** Names that wait one by one. They take about 15 MB. */
const NAME_MAX_COUNT = 100_000;

/** @param root empty: the whole catalogue */
export async function* pagesOf(
  catalog: Scanned,
  root = '',
  range: NameRange & Pick<ScanRequest, 'notHeldBy'> = {},
): Pages {
  const { last, ...rest } = range;
  for (let { after } = range; ;) {
    const read = await catalog.scan({ ...rest, root, after, limit: PAGE_LIMIT });
    const page =
      last === undefined ? read : read.filter((it) => compareUtf8(nameOf(it), last) <= 0);
    if (page.length > 0) yield page;
    const end = page[PAGE_LIMIT - 1];
    if (!end) return;
    after = nameOf(end);
  }
}

/** The catalogue with only the names in these spans. It reads no others. */
export function within(catalog: Scanned, spans: SpanList<Span>): Scanned {
  const scan: Scanned['scan'] = async ({ root, after, limit }) => {
    const found: FileRecord[] = [];
    let next = after === undefined ? root : nameAfter(after);
    for (let span; found.length < limit && (span = spans.from(next)); next = span.to) {
      const from = isBefore(next, span.from) ? span.from : next;
      if (!isBefore(from, spanBelow(root).to)) break;
      found.push(
        ...(await recordsIn(
          (it) => catalog.scan(it),
          root,
          { from, to: span.to },
          limit - found.length,
        )),
      );
    }
    return found;
  };
  return { scan };
}

/**
 * Walks through the whole catalogue, the pinned files first. A walk begins where the one before it was given
 * up, and goes round from there. So every file has its turn, however often the ring changes.
 */
export class CatalogueWalks {
  /** By root, the last name of an unfinished walk. */
  readonly #cursors = new Map<string, string>();

  /** A page counts as done when the next one is taken. */
  async *pages(catalog: Scanned, pins: Pins): Pages {
    const isPinned = ({ path, space }: FileRecord): boolean => !space && pins.has(path);
    for (const root of pins.roots)
      for await (const page of this.#round(catalog, root)) yield page.filter(isPinned);
    for await (const page of this.#round(catalog, ''))
      yield page.filter((record) => !isPinned(record));
    this.#cursors.clear();
  }

  async *#round(catalog: Scanned, root: string): Pages {
    const start = this.#cursors.get(root);
    for (const range of start === undefined ? [{}] : [{ after: start }, { last: start }]) {
      for await (const page of pagesOf(catalog, root, range)) {
        yield page;
        for (const record of page.slice(-1)) this.#cursors.set(root, nameOf(record));
      }
    }
  }
}

/** Files that have to be checked. Of too many, only the range from the first to the last one is kept. */
export class WaitingNames {
  readonly #names = new Set<string>();
  #range: { first: string; last: string } | undefined;

  /** Of those that are kept by name. It is 0 only if none waits. */
  get size(): number {
    return this.#range ? NAME_MAX_COUNT : this.#names.size;
  }

  add(name: string): void {
    if (this.size < NAME_MAX_COUNT) this.#names.add(name);
    else this.#widen(name);
  }

  addAll(other: WaitingNames): void {
    for (const name of other.#names) this.add(name);
    for (const name of Object.values(other.#range ?? {})) this.#widen(name);
  }

  async *pages(catalog: FileCatalog): Pages {
    const range = this.#range;
    const names = range ? [range.first] : [...this.#names];
    for (let at = 0; at < names.length; at += PAGE_LIMIT) {
      const found = await catalog.getAll(names.slice(at, at + PAGE_LIMIT));
      yield found.filter((record) => record !== undefined);
    }
    if (range) yield* pagesOf(catalog, '', { after: range.first, last: range.last });
  }

  #widen(added: string): void {
    const range = (this.#range ??= { first: added, last: added });
    for (const name of [added, ...this.#names]) {
      if (compareUtf8(name, range.first) < 0) range.first = name;
      else if (compareUtf8(name, range.last) > 0) range.last = name;
    }
    this.#names.clear();
  }
}
