/** Sorted lists of paths, and the parts in which a job lists them. */
import type { WireError } from '../../../base/errors.ts';
import { comparePaths } from '../../../stores/path.ts';
import { canonicalRoot } from './canonical-path.ts';

const RUN_MAX_COUNT = 10_000;

/**
 * Keeps many paths in little memory. Returns them in the order of their UTF-8 bytes, without
 * duplicates.
 *
 * The paths are kept in sorted runs of packed bytes, which are merged while they are read. As
 * strings, a million lines would take several hundred megabytes, and sorting them at once would
 * block the event loop.
 */
export class PathList {
  readonly #runs: Run[] = [];
  #pending: string[] = [];

  static of(paths: Iterable<string>): PathList {
    const list = new PathList();
    for (const path of paths) list.add(path);
    return list;
  }

  add(path: string): void {
    this.#pending.push(path);
    if (this.#pending.length >= RUN_MAX_COUNT) this.#seal();
  }

  has(path: string): boolean {
    this.#seal();
    return this.#runs.some((run) => run.get(run.firstFrom(path)) === path);
  }

  /** Paths greater than `after`, in order, without duplicates. */
  *after(after?: string): Generator<string> {
    this.#seal();
    const heads = new HeadHeap();
    for (const run of this.#runs) {
      const at = after === undefined ? 0 : run.firstFrom(after);
      heads.add({ run, at });
    }
    let previous = after;
    for (let path = heads.take(); path !== undefined; path = heads.take()) {
      if (path === previous) continue;
      previous = path;
      yield path;
    }
  }

  #seal(): void {
    if (this.#pending.length === 0) return;
    this.#runs.push(new Run(this.#pending.sort(comparePaths)));
    this.#pending = [];
  }
}

/** A sorted list of strings in one block of memory. */
class Run {
  readonly #bytes: Uint8Array;
  /** Start of each path, followed by the end of the last one. */
  readonly #starts: Uint32Array;

  constructor(sorted: readonly string[]) {
    const encoder = new TextEncoder();
    const encoded = sorted.map((path) => encoder.encode(path));
    this.#starts = new Uint32Array(sorted.length + 1);
    let end = 0;
    for (const [index, bytes] of encoded.entries()) this.#starts[index + 1] = end += bytes.length;
    this.#bytes = new Uint8Array(end);
    for (const [index, bytes] of encoded.entries()) {
      this.#bytes.set(bytes, this.#starts[index] ?? 0);
    }
  }

  get(index: number): string | undefined {
    const end = this.#starts[index + 1];
    if (end === undefined) return undefined;
    return DECODER.decode(this.#bytes.subarray(this.#starts[index], end));
  }

  /** Index of the first path that is `from` or greater. */
  firstFrom(from: string): number {
    let low = 0;
    let high = this.#starts.length - 1;
    while (low < high) {
      const middle = (low + high) >>> 1;
      if (comparePaths(this.get(middle) ?? '', from) < 0) low = middle + 1;
      else high = middle;
    }
    return low;
  }
}

/** With ignoreBOM, a path that begins with U+FEFF is returned unchanged. */
const DECODER = new TextDecoder('utf-8', { ignoreBOM: true });

interface Head {
  readonly run: Run;
  at: number;
  path: string;
}

/** A heap of the next path of each run, with the smallest path on top. */
class HeadHeap {
  readonly #heads: Head[] = [];

  add({ run, at }: { readonly run: Run; readonly at: number }): void {
    const path = run.get(at);
    if (path === undefined) return;
    this.#heads.push({ run, at, path });
    for (let child = this.#heads.length - 1; child > 0;) {
      const parent = (child - 1) >> 1;
      if (!this.#isLess(child, parent)) return;
      this.#swap(child, parent);
      child = parent;
    }
  }

  take(): string | undefined {
    const [top] = this.#heads;
    if (!top) return undefined;
    const { path } = top;
    const next = top.run.get(++top.at);
    if (next !== undefined) top.path = next;
    else {
      const last = this.#heads.pop();
      if (last && last !== top) this.#heads[0] = last;
    }
    this.#sink();
    return path;
  }

  #sink(): void {
    for (let parent = 0; ;) {
      let least = parent;
      for (const child of [2 * parent + 1, 2 * parent + 2]) {
        if (child < this.#heads.length && this.#isLess(child, least)) least = child;
      }
      if (least === parent) return;
      this.#swap(parent, least);
      parent = least;
    }
  }

  #isLess(left: number, right: number): boolean {
    return comparePaths(this.#heads[left]?.path ?? '', this.#heads[right]?.path ?? '') < 0;
  }

  #swap(left: number, right: number): void {
    const [a, b] = [this.#heads[left], this.#heads[right]];
    if (!a || !b) return;
    this.#heads[left] = b;
    this.#heads[right] = a;
  }
}

/**
 * Splits a sorted list of roots into parts, so that all keys of one part come before those of the
 * next. Then the whole listing is in order of keys, and any key can be a cursor.
 *
 * A root stands for the object with its name and for everything below `root/`. Keys of other roots
 * may lie between these two (`a`, `a-b`, `a/c`). In this case the root is listed in two parts. A
 * root below another root adds nothing and is left out.
 */
export type RootItem =
  /** The object and everything below it. */
  | { readonly kind: 'whole'; readonly root: string }
  /** Only the object. What lies below it comes later. */
  | { readonly kind: 'object'; readonly root: string }
  /** Only what lies below. The object came earlier. */
  | { readonly kind: 'below'; readonly root: string }
  /** A line that is not a valid root. */
  | { readonly kind: 'invalid'; readonly root: string; readonly error: WireError }
  /** Not a part of the list: a chance for other work to run, after many lines. */
  | { readonly kind: 'pause' };

const LINES_AT_ONCE = 1000;

/**
 * The parts with keys greater than `after`, in order.
 * @param check returns the reason why a line is not a valid root. Undefined if it is one.
 */
export function* itemsAfter(
  list: PathList,
  after: string | undefined,
  check: (line: string) => WireError | undefined,
): Generator<RootItem> {
  for (const item of items(linesAfter(list, after), check)) {
    if (after === undefined || hasKeysAfter(item, after)) yield item;
  }
}

/** Lines up to `after` that may have keys after it, then all lines greater than `after`. */
function* linesAfter(list: PathList, after: string | undefined): Generator<string> {
  if (after !== undefined) {
    for (let end = 1; end <= after.length; end += 1) {
      const isOpen = end === after.length || after.charAt(end) <= '/';
      if (isOpen && list.has(after.slice(0, end))) yield after.slice(0, end);
    }
  }
  yield* list.after(after);
}

function hasKeysAfter(item: RootItem, after: string): boolean {
  if (item.kind === 'pause') return true;
  if (item.kind === 'object' || item.kind === 'invalid') return comparePaths(item.root, after) > 0;
  return comparePaths(after, endOf(item.root)) < 0;
}

/** The smallest key that is greater than all keys below `root/`. */
function endOf(root: string): string {
  return `${root}0`;
}

function* items(
  lines: Iterable<string>,
  check: (line: string) => WireError | undefined,
): Generator<RootItem> {
  /** Roots that may have more keys. Each is a prefix of the next, whose keys come first. */
  const open: { readonly root: string; readonly isListed: boolean }[] = [];
  /** The last root. The next line decides whether it is listed in one part or two. */
  let last: string | undefined;
  let lineCount = 0;
  for (const line of lines) {
    if (++lineCount % LINES_AT_ONCE === 0) yield { kind: 'pause' };
    if (last !== undefined) {
      const isSplit = comparePaths(line, `${last}/`) < 0;
      yield { kind: isSplit ? 'object' : 'whole', root: last };
      open.push({ root: last, isListed: !isSplit });
      last = undefined;
    }
    for (
      let top = open.at(-1);
      top && comparePaths(line, endOf(top.root)) >= 0;
      top = open.at(-1)
    ) {
      open.pop();
      if (!top.isListed) yield { kind: 'below', root: top.root };
    }
    const top = open.at(-1);
    if (top && line.startsWith(`${top.root}/`)) continue;
    const error = check(line);
    if (error) yield { kind: 'invalid', root: line, error };
    else last = line;
  }
  if (last !== undefined) yield { kind: 'whole', root: last };
  for (let top = open.pop(); top; top = open.pop()) {
    if (!top.isListed) yield { kind: 'below', root: top.root };
  }
}

/**
 * The paths in the form that identifies the job: canonical, sorted, without duplicates, and without
 * paths below another one.
 * @throws invalid_argument
 */
export function canonicalPaths(paths: readonly string[]): readonly string[] {
  const list = PathList.of(paths.map(canonicalRoot));
  const roots = new Set<string>();
  for (const item of itemsAfter(list, undefined, () => undefined)) {
    if (item.kind !== 'pause') roots.add(item.root);
  }
  return [...roots];
}
