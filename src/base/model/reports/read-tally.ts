/**
 * Who has read how much, and below which path. Every way of reading calls {@link ReadTally.count} of its
 * thread, and the main thread adds up what the threads report (`retention/usage/read-book.ts`).
 *
 * A count leaves nothing behind for the file, so a report has one entry for each principal and path,
 * however many files were read. Most counts go to the entry of the one before, and cost one comparison.
 */

/** Where the bytes were found: on this peer, on another one, in the under store. */
export type ReadResult = 'hit' | 'peer' | 'miss';

/** The paths by which usage is shown. Plain values. */
export interface UsagePathList {
  /** Of rules, snapshots, schedules, loads and principals. */
  readonly named: readonly string[];
  readonly mounts: readonly string[];
  /** Grows with each change of the list. Default 0. */
  readonly number?: number;
}

export interface NamedChange {
  readonly added: readonly string[];
  readonly removed: readonly string[];
}

/** The step from one list of paths to the next. Plain values. */
export interface UsagePathChange extends NamedChange {
  /** All of them. */
  readonly mounts: readonly string[];
}

/** The bytes in one cache that exactly these snapshots keep. */
export type SnapshotPart = readonly [spaces: readonly string[], bytes: number];

export interface CachedBytes {
  /** As {@link UsagePaths.of} gives it. */
  readonly path: string;
  readonly bytes: number;
  /** Those of them that a snapshot keeps. */
  readonly snapshotBytes: number;
}

export interface TalliedReads {
  readonly principal: string;
  /** As {@link UsagePaths.of} gives it. */
  readonly path: string;
  /** Reads of one segment, or of a part of it. */
  readonly counts: Record<ReadResult, number>;
  readonly bytes: Record<ReadResult, number>;
}

export class UsagePaths {
  #number: number;
  readonly #named = new PathSet();
  #mounts = new PathSet();

  constructor({ named, mounts, number = 0 }: UsagePathList = { named: [], mounts: [] }) {
    this.#number = number - 1;
    this.change({ added: named, removed: [], mounts });
  }

  get number(): number {
    return this.#number;
  }

  get list(): Required<UsagePathList> {
    return { named: this.#named.all(), mounts: this.mounts, number: this.#number };
  }

  get mounts(): string[] {
    return this.#mounts.all();
  }

  get namedCount(): number {
    return this.#named.size;
  }

  /** It costs nothing for the named paths that stay. */
  change({ added, removed, mounts }: UsagePathChange): void {
    this.#number++;
    for (const path of removed) this.#named.delete(path);
    for (const path of added) this.#named.add(path);
    this.#mounts = new PathSet();
    for (const path of mounts) this.#mounts.add(path);
  }

  /** The innermost named path of a file; without one, its first directory in its mount, or the mount. */
  of(file: string): string {
    const named = this.#named.innermost(file);
    if (named !== undefined) return named;
    const mount = this.mountOf(file);
    const end = file.indexOf('/', mount.length + 1);
    return mount === '' || end < 0 ? mount : file.slice(0, end);
  }

  /** Whether {@link of} gives this path, which it has given for a file, for all files below it. */
  holdsAllBelow(path: string): boolean {
    const isFallback = path === '' || (this.mountOf(path) === path && !this.isNamed(path));
    const hasOthers = this.#named.hasBelow(path) || this.#mounts.hasBelow(path);
    return !isFallback && !path.endsWith('/') && !hasOthers;
  }

  /** Empty if the path is in no mount. */
  mountOf(path: string): string {
    return this.#mounts.innermost(path) ?? '';
  }

  isNamed(path: string): boolean {
    return this.#named.innermost(path) === path;
  }
}

class PathSet {
  /** Each by itself: a map that is searched with the kept text need not hash it again. */
  readonly #paths = new Map<string, string>();
  /** How many paths lie below each directory. */
  readonly #belowCounts = new Map<string, number>();
  readonly #lengthCounts = new Map<number, number>();
  /** Longest first. */
  #lengths: readonly number[] = [];

  get size(): number {
    return this.#paths.size;
  }

  all(): string[] {
    return [...this.#paths.keys()];
  }

  add(path: string): void {
    if (this.#paths.has(path)) return;
    this.#paths.set(path, path);
    this.#count(path, 1);
  }

  delete(path: string): void {
    if (this.#paths.delete(path)) this.#count(path, -1);
  }

  hasBelow(directory: string): boolean {
    return this.#belowCounts.has(directory);
  }

  #count(path: string, step: number): void {
    for (let end = path.indexOf('/'); end >= 0; end = path.indexOf('/', end + 1))
      addTo(this.#belowCounts, path.slice(0, end), step);
    addTo(this.#lengthCounts, path.length, step);
    if (this.#lengthCounts.size !== this.#lengths.length)
      this.#lengths = [...this.#lengthCounts.keys()].sort((a, b) => b - a);
  }

  innermost(path: string): string | undefined {
    for (const end of this.#lengths) {
      // The path of a whole scheme ends in a slash.
      if (end !== path.length && path[end] !== '/' && path[end - 1] !== '/') continue;
      const found = this.#paths.get(path.slice(0, end));
      if (found !== undefined) return found;
    }
    return undefined;
  }
}

function addTo<Key>(counts: Map<Key, number>, key: Key, step: number): void {
  const count = (counts.get(key) ?? 0) + step;
  if (count > 0) counts.set(key, count);
  else counts.delete(key);
}

interface Entry {
  readonly reads: TalliedReads;
  /** Of the list of paths for which `prefix` holds. */
  readonly listNumber: number;
  /** All files that begin like this count here. Undefined: there is no such beginning. */
  readonly prefix: string | undefined;
}

export class ReadTally {
  paths = new UsagePaths();
  /** By principal, then by path. */
  #entries = new Map<string, Map<string, Entry>>();
  #last: Entry | undefined;

  /** A principal has read so many bytes of one segment of the file. */
  count(principal: string, file: string, result: ReadResult, bytes: number): void {
    const reads = this.#readsOf(principal, file);
    reads.counts[result] += 1;
    reads.bytes[result] += bytes;
  }

  #readsOf(principal: string, file: string): TalliedReads {
    const last = this.#last;
    const isSame =
      last?.prefix !== undefined &&
      last.listNumber === this.paths.number &&
      last.reads.principal === principal &&
      file.slice(0, last.prefix.length) === last.prefix;
    return (isSame ? last : (this.#last = this.#entryOf(principal, file))).reads;
  }

  /** The reads since the last call. */
  take(): TalliedReads[] {
    const entries = [...this.#entries.values()].flatMap((own) => [...own.values()]);
    this.#entries = new Map();
    this.#last = undefined;
    return entries.map(({ reads }) => reads);
  }

  #entryOf(principal: string, file: string): Entry {
    const { paths } = this;
    const path = paths.of(file);
    const own = this.#entries.getOrInsertComputed(principal, () => new Map<string, Entry>());
    const known = own.get(path);
    if (known?.listNumber === paths.number) return known;
    const reads = known?.reads ?? {
      principal,
      path,
      counts: none(),
      bytes: none(),
    };
    const prefix = paths.holdsAllBelow(path) ? `${path}/` : undefined;
    const entry = { reads, listNumber: paths.number, prefix };
    own.set(path, entry);
    return entry;
  }
}

function none(): Record<ReadResult, number> {
  return { hit: 0, peer: 0, miss: 0 };
}
