/**
 * Who has read how much, and below which path. Every way of reading calls {@link ReadTally.count} of its
 * thread, and the main thread adds up what the threads report (`upkeep/retention/usage/read-book.ts`).
 *
 * A count costs three look-ups in maps and leaves nothing behind for the file, so a report has one entry
 * for each principal and path, however many files were read.
 */

/** Where the bytes were found: on this peer, on another one, in the under store. */
export type ReadResult = 'hit' | 'peer' | 'miss';

/** The paths by which usage is shown. Plain values. */
export interface UsagePathList {
  /** Of rules, snapshots, schedules, loads and principals. */
  readonly named: readonly string[];
  readonly mounts: readonly string[];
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
  readonly #named: PathSet;
  readonly #mounts: PathSet;

  constructor({ named, mounts }: UsagePathList = { named: [], mounts: [] }) {
    this.#named = new PathSet(named);
    this.#mounts = new PathSet(mounts);
  }

  /** The innermost named path of a file; without one, its first directory in its mount, or the mount. */
  of(file: string): string {
    const named = this.#named.innermost(file);
    if (named !== undefined) return named;
    const mount = this.mountOf(file);
    const end = file.indexOf('/', mount.length + 1);
    return mount === '' || end < 0 ? mount : file.slice(0, end);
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
  readonly #paths: ReadonlyMap<string, string>;
  /** Longest first. */
  readonly #lengths: readonly number[];

  constructor(paths: readonly string[]) {
    this.#paths = new Map(paths.map((path) => [path, path]));
    this.#lengths = [...new Set(paths.map(({ length }) => length))].sort((a, b) => b - a);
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

export class ReadTally {
  paths = new UsagePaths();
  /** By principal, then by path. */
  #reads = new Map<string, Map<string, TalliedReads>>();

  /** A principal has read so many bytes of one segment of the file. */
  count(principal: string, file: string, result: ReadResult, bytes: number): void {
    const path = this.paths.of(file);
    let own = this.#reads.get(principal);
    if (!own) this.#reads.set(principal, (own = new Map<string, TalliedReads>()));
    let reads = own.get(path);
    if (!reads) own.set(path, (reads = { principal, path, counts: none(), bytes: none() }));
    reads.counts[result] += 1;
    reads.bytes[result] += bytes;
  }

  /** The reads since the last call. */
  take(): TalliedReads[] {
    const reads = [...this.#reads.values()].flatMap((own) => [...own.values()]);
    this.#reads = new Map();
    return reads;
  }
}

function none(): Record<ReadResult, number> {
  return { hit: 0, peer: 0, miss: 0 };
}
