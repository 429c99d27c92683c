/**
 * Many roots, such as the paths of a load, each with everything below it. Tells whether a path is
 * covered in a time that does not depend on the number of roots.
 */

const known = new WeakMap<readonly string[], RootSet>();

export class RootSet {
  readonly #roots: readonly string[];
  /** All roots begin with this text. It tells most loads of different directories apart. */
  readonly #prefix: string;
  /** Made by the first question that the prefix does not respond. */
  #set: ReadonlySet<string> | undefined;

  private constructor(roots: readonly string[]) {
    this.#roots = roots;
    let prefix = roots[0] ?? '';
    for (const root of roots) while (!root.startsWith(prefix)) prefix = prefix.slice(0, -1);
    this.#prefix = prefix;
  }

  /** @param roots must not change: the set is kept as long as the array. */
  static of(roots: readonly string[]): RootSet {
    // Most lists of one root are made for one question, and would flood the table.
    if (roots.length === 1) return new RootSet(roots);
    return known.getOrInsertComputed(roots, () => new RootSet(roots));
  }

  /** Whether the path is at or below a root, as `isAtOrBelow` defines it. */
  covers(path: string): boolean {
    if (!path.startsWith(this.#prefix)) return false;
    this.#set ??= new Set(this.#roots);
    let end = path.indexOf('/', this.#prefix.length);
    for (; end >= 0; end = path.indexOf('/', end + 1)) {
      if (this.#set.has(path.slice(0, end))) return true;
    }
    return this.#set.has(path);
  }

  /** False: no root of one set is at or below a root of the other. Costs nothing. */
  mayOverlap(other: RootSet): boolean {
    const [left, right] = [this.#prefix, other.#prefix];
    return left.startsWith(right) || right.startsWith(left);
  }

  /** Whether a root of one set is at or below a root of the other. */
  overlaps(other: RootSet): boolean {
    if (!this.mayOverlap(other)) return false;
    return (
      this.#roots.some((root) => other.covers(root)) ||
      other.#roots.some((root) => this.covers(root))
    );
  }
}

interface PathHashes {
  readonly roots: Int32Array;
  /** Of the paths that lie above the roots; some of them several times. */
  readonly above: Int32Array;
}

const hashesByList = new WeakMap<readonly string[], PathHashes>();

/** 64 Ki marks fit into the first caches of a processor. */
const MARK_COUNT = 0x10000;
const SLASH = 0x2f;
const EMPTY_HASH = 0x811c9dc5 | 0;
const FNV_PRIME = 0x01000193;

/**
 * Finds out which of many lists of paths load something in common with one list. Compares hashes, so
 * that a list of a thousand paths is compared with a million others in a few milliseconds.
 */
export class RootSearch {
  readonly #set: RootSet;
  readonly #hashes: PathHashes;
  /** Made by the first list that is compared. */
  #wanted: WantedHashes | undefined;

  /** @param roots must not change, nor the lists that they are compared with. */
  constructor(roots: readonly string[]) {
    this.#set = RootSet.of(roots);
    this.#hashes = hashesOf(roots);
  }

  /** Whether a path of one list is at or below a path of the other, as `isAtOrBelow` defines it. */
  overlaps(others: readonly string[]): boolean {
    const other = RootSet.of(others);
    if (!this.#set.mayOverlap(other)) return false;
    this.#wanted ??= new WantedHashes(this.#hashes);
    return this.#wanted.isAmong(hashesOf(others)) && this.#set.overlaps(other);
  }
}

class WantedHashes {
  /** Tells most hashes apart before the sets are asked. */
  readonly #marks = new Uint8Array(MARK_COUNT);
  readonly #roots: ReadonlySet<number>;
  readonly #above: ReadonlySet<number>;

  constructor({ roots, above }: PathHashes) {
    this.#roots = new Set(roots);
    this.#above = new Set(above);
    for (const hash of roots) this.#marks[hash & (MARK_COUNT - 1)] = 1;
    for (const hash of above) this.#marks[hash & (MARK_COUNT - 1)] = 1;
  }

  /** Whether one list has a path that is in the other list or above a path of it. */
  isAmong({ roots, above }: PathHashes): boolean {
    const marks = this.#marks;
    for (const hash of roots) {
      if (marks[hash & (MARK_COUNT - 1)] === 0) continue;
      if (this.#roots.has(hash) || this.#above.has(hash)) return true;
    }
    for (const hash of above) {
      if (marks[hash & (MARK_COUNT - 1)] === 1 && this.#roots.has(hash)) return true;
    }
    return false;
  }
}

function hashesOf(roots: readonly string[]): PathHashes {
  return hashesByList.getOrInsertComputed(roots, () => computeHashes(roots));
}

/**
 * FNV-1a, which reads a path from left to right: the hash of a path is a step on the way to the hash
 * of each path below it. Most paths of a list lie in the directory of the path before, whose hash is
 * known then.
 */
function computeHashes(roots: readonly string[]): PathHashes {
  const own = new Int32Array(roots.length);
  const above: number[] = [];
  let directory = '';
  let directoryHash = EMPTY_HASH;
  for (let at = 0; at < own.length; at++) {
    const root = roots[at] ?? '';
    const slash = root.lastIndexOf('/');
    if (slash !== directory.length || !root.startsWith(directory)) {
      directory = root.slice(0, slash);
      directoryHash = EMPTY_HASH;
      for (let index = 0; index < slash; index++) {
        const char = directory.charCodeAt(index);
        if (char === SLASH) above.push(directoryHash);
        directoryHash = Math.imul(directoryHash ^ char, FNV_PRIME);
      }
      above.push(directoryHash);
    }
    let hash = directoryHash;
    for (let index = slash; index < root.length; index++) {
      hash = Math.imul(hash ^ root.charCodeAt(index), FNV_PRIME);
    }
    own[at] = hash;
  }
  return { roots: own, above: Int32Array.from(above) };
}
