/**
 * Sums of any range of a catalogue, at a cost that follows what has changed. A *shelf* is a range of up to 256
 * neighbouring records with its sum. It is read when it is first asked for, and kept in memory until one of its
 * names changes. Shelves are cut where a request begins and ends, so peers need no common boundaries.
 * They are also cut where requests are expected, which spares these a second read.
 *
 * Invariant: a kept sum is that of the stored records. Nothing of it is on the disk.
 */
import {
  catalogRange,
  nameOf,
  type FileRecord,
  type ScanRequest,
  type Span,
} from '../file-catalog.ts';
import { cursorBefore, isBefore, isInSpan, nameAfter, spanBelow, SpanList } from './spans.ts';

export interface Shelf<Sum> extends Span {
  readonly sum: Sum;
}

type Named = Pick<FileRecord, 'path' | 'space'>;
type Scan<Item> = (request: ScanRequest) => Promise<readonly Item[]>;

export interface ShelvesOptions<Sum, Item = FileRecord> {
  readonly scan: Scan<Item>;
  readonly sumOf: (records: readonly Item[]) => Sum;
  /** Whether the record may count otherwise later, without a call of `forget`. Default false. */
  readonly isPassing?: (record: Item) => boolean;
  /** Whether the sum of a single name is kept too. Default false: many such names would cut the shelves small. */
  readonly keepsSingle?: boolean;
}

const SHELF_COUNT = 256;
/** More than a shelf has, so that one page covers what was added to it meanwhile. */
const PAGE_COUNT = 1000;
/** Enough for fifty million records. More come only from requests for ever new ranges. */
const SHELVES_MAX_COUNT = 400_000;

export class Shelves<Sum, Item extends Named = FileRecord> {
  readonly #options: ShelvesOptions<Sum, Item>;
  readonly #kept = new SpanList<Shelf<Sum>>();
  readonly #expected = new SpanList<Span>();
  /** For each read that is under way, what was forgotten since it began. */
  readonly #reads = new Set<Span[]>();
  /** By their first names. After a change of the ring all members ask for the same shelves at once. */
  readonly #coming = new Map<string, Promise<unknown>>();

  constructor(options: ShelvesOptions<Sum, Item>) {
    this.#options = options;
  }

  /** The shelves of all names at and below a root, in order. */
  async *below(root: string): AsyncGenerator<Shelf<Sum>> {
    if (catalogRange(root).exact !== undefined) yield await this.at(root);
    yield* this.within(root, spanBelow(root));
  }

  /** Of one name. */
  async at(name: string): Promise<Shelf<Sum>> {
    const { scan, sumOf, keepsSingle } = this.#options;
    const span = { from: name, to: nameAfter(name) };
    if (keepsSingle) {
      if (this.#coming.has(name)) await Promise.allSettled([this.#coming.get(name)]);
      const kept = this.#kept.from(name);
      return kept?.from === name && kept.to === span.to ? kept : this.#readOnce(name, span, 1);
    }
    const found = await scan({ root: name, before: span.to, limit: 1 });
    return { ...span, sum: sumOf(found.filter((record) => nameOf(record) === name)) };
  }

  /** The shelves that make up a span below the root, in order. */
  async *within(root: string, { from, to }: Span): AsyncGenerator<Shelf<Sum>> {
    for (let next = from; isBefore(next, to);) {
      if (this.#coming.has(next)) await Promise.allSettled([this.#coming.get(next)]);
      const near = this.#kept.from(next);
      const end = endAt(near, next, to);
      const isKept = near?.from === next && near.to === end;
      const shelf = isKept
        ? near
        : await this.#readOnce(root, {
            from: next,
            to: endAt(this.#expected.from(next), next, end),
          });
      yield shelf;
      next = shelf.to;
    }
  }

  /** Requests for these spans will come. */
  expect(spans: readonly Span[]): void {
    if (this.#expected.all.length >= SHELVES_MAX_COUNT) this.#expected.remove(spanBelow(''));
    for (const { from, to } of spans) this.#expected.put({ from, to });
  }

  /** Must be called before and after records change. @param names absent: any */
  forget(names?: readonly string[]): void {
    if (this.#kept.all.length + this.#reads.size === 0) return;
    if (!names) this.#forget(spanBelow(''));
    // The names of a change mostly lie close together, so few of them need a search.
    let bare: Span | undefined;
    for (const name of names ?? []) {
      if (bare && this.#reads.size === 0 && isInSpan(bare, name)) continue;
      this.#forget({ from: name, to: nameAfter(name) });
      bare = { from: name, to: this.#kept.from(name)?.from ?? spanBelow('').to };
    }
  }

  /** All records of the span have changed alike. `change` mends the sums that lie within it. */
  update(span: Span, change: (sum: Sum) => void): void {
    for (const shelf of this.#kept.overlapping(span)) {
      if (isBefore(shelf.from, span.from) || isBefore(span.to, shelf.to)) this.#kept.remove(shelf);
      else change(shelf.sum);
    }
    for (const forgotten of this.#reads) forgotten.push(span);
  }

  /** All records have changed. These shelves have the new ones. */
  replace(shelves: readonly Shelf<Sum>[]): void {
    this.forget();
    for (const shelf of shelves) this.#kept.put(shelf);
  }

  forgetBelow(root: string): void {
    this.forget([root]);
    this.#forget(spanBelow(root));
  }

  #forget(span: Span): void {
    this.#kept.remove(span);
    for (const forgotten of this.#reads) forgotten.push(span);
  }

  #readOnce(root: string, span: Span, count = SHELF_COUNT): Promise<Shelf<Sum>> {
    const coming = this.#read(root, span, count).finally(() => this.#coming.delete(span.from));
    this.#coming.set(span.from, coming);
    return coming;
  }

  /** The first shelf of the span. */
  async #read(root: string, span: Span, count: number): Promise<Shelf<Sum>> {
    const { scan, sumOf, isPassing } = this.#options;
    const forgotten: Span[] = [];
    this.#reads.add(forgotten);
    try {
      const records = await recordsIn(scan, root, span, count);
      const last = records[count - 1];
      const [from, to] = [span.from, last ? nameAfter(nameOf(last)) : span.to];
      const shelf = { from, to, sum: sumOf(records) };
      const isOvertaken = forgotten.some((it) => isBefore(it.from, to) && isBefore(from, it.to));
      if (this.#kept.all.length >= SHELVES_MAX_COUNT) this.#kept.remove(spanBelow(''));
      if (!isOvertaken && !(isPassing && records.some(isPassing))) this.#kept.put(shelf);
      return shelf;
    } finally {
      this.#reads.delete(forgotten);
    }
  }
}

/** The next edge of a span behind `from`, or `to` if that comes first. */
function endAt(near: Span | undefined, from: string, to: string): string {
  const edge = near && (isBefore(from, near.from) ? near.from : near.to);
  return edge !== undefined && isBefore(edge, to) ? edge : to;
}

/** All records of a span below the root. The spans of the pages make it up. */
export async function* pagesIn<Item extends Named>(
  scan: Scan<Item>,
  root: string,
  span: Span,
): AsyncGenerator<Span & { readonly records: readonly Item[] }> {
  for (let { from } = span; from !== span.to;) {
    const records = await recordsIn(scan, root, { from, to: span.to }, PAGE_COUNT);
    const last = records[PAGE_COUNT - 1];
    const to = last ? nameAfter(nameOf(last)) : span.to;
    yield { from, to, records };
    from = to;
  }
}

/** The first records of a span below the root. */
export async function recordsIn<Item extends Named>(
  scan: Scan<Item>,
  root: string,
  span: Span,
  limit: number,
): Promise<readonly Item[]> {
  const isInside = (record: Item): boolean => isInSpan(span, nameOf(record));
  for (let after = cursorBefore(root, span); ;) {
    const page = await scan({ root, after, before: span.to, limit });
    const [first, last] = [page[0], page.at(-1)];
    if (!first || !last) return page;
    if (!isBefore(nameOf(first), span.from)) return isInside(last) ? page : page.filter(isInside);
    after = nameOf(first);
  }
}
