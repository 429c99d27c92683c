/** Ranges of names in a catalogue, and sorted lists of such ranges. */
import { compareUtf8 } from '../../base/text/utf8-order.ts';
import { catalogRange, endOfPrefix, type Span } from '../file-catalog.ts';

/** Each name begins with a scheme or a space, in ASCII. */
const END_OF_NAMES = '\x7f';

/** A path begins with the letters of its scheme. All spaces come before these. */
export const FIRST_PATH = 'a';

/** The smallest text above the name. */
export function nameAfter(name: string): string {
  return `${name}\0`;
}

/** The names below a root, without the root itself. */
export function spanBelow(root: string): Span {
  const { prefix } = catalogRange(root);
  return { from: prefix, to: prefix === '' ? END_OF_NAMES : endOfPrefix(prefix) };
}

/** All paths at and below the root. */
export function spansOf(root: string): Span[] {
  const own = catalogRange(root).exact === undefined ? [] : [{ from: root, to: nameAfter(root) }];
  return [...own, root === '' ? { ...spanBelow(root), from: FIRST_PATH } : spanBelow(root)];
}

/** Where a scan of the root begins for a span. */
export function cursorBefore(root: string, { from }: Span): string | undefined {
  return from === root ? undefined : justBefore(from);
}

/** A text before the prefix, with hardly any path between the two. */
export function justBefore(prefix: string): string {
  return prefix.replace(/.$/su, (char) => {
    const code = char.codePointAt(0) ?? 0;
    // The codes below 0xe000 are surrogates, which UTF-8 does not have.
    return code === 0 ? '' : String.fromCodePoint(code === 0xe000 ? 0xd7ff : code - 1, 0x10_ffff);
  });
}

export function isBefore(name: string, other: string): boolean {
  return compareUtf8(name, other) < 0;
}

export function isInSpan({ from, to }: Span, name: string): boolean {
  return !isBefore(name, from) && isBefore(name, to);
}

/** What is left of a span without some spans within it, which are in order. */
export function gapsIn({ from, to }: Span, taken: readonly Span[]): Span[] {
  return [from, ...taken.map((span) => span.to)]
    .map((start, at) => ({ from: start, to: taken[at]?.from ?? to }))
    .filter((gap) => isBefore(gap.from, gap.to));
}

/** Joins it with the last one if they meet. */
export function appendSpan(spans: Span[], { from, to }: Span): void {
  const last = spans.at(-1)?.to === from ? spans.pop() : undefined;
  spans.push({ from: last?.from ?? from, to });
}

/** Spans that do not overlap, in order. */
export class SpanList<Item extends Span> {
  readonly #items: Item[];

  constructor(items: readonly Item[] = []) {
    this.#items = [...items].sort((a, b) => compareUtf8(a.from, b.from));
  }

  get all(): readonly Item[] {
    return this.#items;
  }

  /** The one that has the name, or else the next one. */
  from(name: string): Item | undefined {
    return this.#items[this.#positionOf(name)];
  }

  overlapping({ from, to }: Span): Item[] {
    const first = this.#positionOf(from);
    let end = first;
    while (isBefore(this.#items[end]?.from ?? to, to)) end++;
    return this.#items.slice(first, end);
  }

  /** Removes all that overlap the span. */
  remove(span: Span): void {
    const { length } = this.overlapping(span);
    if (length > 0) this.#items.splice(this.#positionOf(span.from), length);
  }

  /** In place of all that it overlaps. */
  put(item: Item): void {
    this.#items.splice(this.#positionOf(item.from), this.overlapping(item).length, item);
  }

  #positionOf(name: string): number {
    let [low, high] = [0, this.#items.length];
    while (low < high) {
      const middle = (low + high) >> 1;
      if (isBefore(name, this.#items[middle]?.to ?? name)) high = middle;
      else low = middle + 1;
    }
    return low;
  }
}
