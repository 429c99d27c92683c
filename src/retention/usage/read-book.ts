/** The reads at this peer and its guests since its start, by principal and path. */
import { BoundedMap } from '../../base/collections/bounded-map.ts';
import type { Clock } from '../../base/clock.ts';
import {
  ReadTally,
  type UsagePaths,
  type TalliedReads,
  type CachedBytes,
  type UsagePathChange,
} from '../../base/model/reports/read-tally.ts';
import type { CacheRoomFigures } from '../../base/model/reports/cache-room.ts';

export interface ReadSums {
  /** Reads of segments that a cache had, on any peer. */
  readonly hits: number;
  readonly misses: number;
  readonly hitBytes: number;
  /** Bytes for which readers had to wait for the under store. */
  readonly storeBytes: number;
  /** Wall-clock milliseconds. Absent: there was no read. */
  readonly lastReadAtMs?: number;
}

export interface BookedReads extends ReadSums {
  readonly principal: string;
  /** Empty for the sum of the paths that the book has dropped. */
  readonly path: string;
}

/** Requests for the versions of files that were read through without a rule of freshness. */
export interface BookedLookups {
  readonly path: string;
  readonly count: number;
}

export interface BookPages {
  readonly reads: readonly BookedReads[];
  readonly lookups: readonly BookedLookups[];
}

export const NO_READS: ReadSums = { hits: 0, misses: 0, hitBytes: 0, storeBytes: 0 };

/**
 * The most pairs of principal and path. Beyond that, the pair that was read longest ago is added to a sum for
 * its principal.
 */
const PAIR_MAX_COUNT = 4096;

export function sumOfReads(left: ReadSums, right: ReadSums): ReadSums {
  const lastReadAtMs = Math.max(left.lastReadAtMs ?? 0, right.lastReadAtMs ?? 0);
  return {
    hits: left.hits + right.hits,
    misses: left.misses + right.misses,
    hitBytes: left.hitBytes + right.hitBytes,
    storeBytes: left.storeBytes + right.storeBytes,
    ...(lastReadAtMs > 0 && { lastReadAtMs }),
  };
}

/** The response of one peer. */
export interface PeerUsage {
  readonly cached: readonly CachedBytes[];
  readonly reads: readonly BookedReads[];
  readonly lookups: readonly BookedLookups[];
  readonly room: CacheRoomFigures;
}

export class ReadBook {
  readonly #hasFreshness: (path: string) => boolean;
  readonly #clock: Clock;
  readonly #onReads: (reads: TalliedReads) => void;
  readonly #listeners: ((change: UsagePathChange) => void)[] = [];
  readonly #enteredListeners: ((reads: BookedReads) => void)[] = [];
  readonly #collectors: (() => Promise<void>)[] = [];
  /** Counts the reads that the main thread serves. */
  readonly #tally = new ReadTally();
  /** The sums of the dropped pairs, by principal. */
  readonly #forgotten = new Map<string, BookedReads>();
  readonly #pairs = new BoundedMap<string, BookedReads>(PAIR_MAX_COUNT, {
    onDrop: (_key, { principal, ...reads }) => {
      const sums = sumOfReads(this.#forgotten.get(principal) ?? NO_READS, reads);
      this.#forgotten.set(principal, { principal, path: '', ...sums });
    },
  });
  readonly #lookups = new BoundedMap<string, number>(PAIR_MAX_COUNT);

  /**
   * @param onReads for metrics
   * @param hasFreshness whether a rule or a mount sets the freshness of the path
   */
  constructor(
    clock: Clock,
    onReads: (reads: TalliedReads) => void,
    hasFreshness: (path: string) => boolean,
  ) {
    this.#hasFreshness = hasFreshness;
    this.#clock = clock;
    this.#onReads = onReads;
  }

  get paths(): UsagePaths {
    return this.#tally.paths;
  }

  /** Earlier reads stay with the paths under which they were counted. */
  changePaths(change: UsagePathChange): void {
    const { added, removed, mounts } = change;
    const hasSameMounts = JSON.stringify(mounts) === JSON.stringify(this.paths.mounts);
    if (hasSameMounts && added.length + removed.length === 0) return;
    this.paths.change(change);
    for (const listener of this.#listeners) listener(change);
  }

  onPaths(listener: (change: UsagePathChange) => void): void {
    this.#listeners.push(listener);
  }

  /** As {@link ReadTally.count}, in the main thread. */
  count(...read: Parameters<ReadTally['count']>): void {
    this.#tally.count(...read);
    this.add(this.#tally.take());
  }

  /** Registers a group of threads. @param collect resolves when these threads have reported all their reads */
  onCollect(collect: () => Promise<void>): void {
    this.#collectors.push(collect);
  }

  /** Resolves when the book has all reads that have ended. */
  async collect(): Promise<void> {
    await Promise.all(this.#collectors.map((collect) => collect()));
  }

  /** Takes the report of a thread. */
  add(report: readonly TalliedReads[]): void {
    const lastReadAtMs = this.#clock.wallMs();
    for (const reads of report) {
      const { principal, path, counts, bytes } = reads;
      this.#enter({
        principal,
        path,
        hits: counts.hit + counts.peer,
        misses: counts.miss,
        hitBytes: bytes.hit + bytes.peer,
        storeBytes: bytes.miss,
        lastReadAtMs,
      });
      this.#onReads(reads);
    }
  }

  /** Empties the book of a guest, and returns its content for the upstream member. */
  take(): BookPages {
    const pages = { reads: this.all(), lookups: this.lookups() };
    for (const map of [this.#pairs, this.#forgotten, this.#lookups]) map.clear();
    return pages;
  }

  /** Adds the report of a guest. No metric is updated, because the guest has counted these reads in its own. */
  merge({ reads, lookups }: BookPages): void {
    for (const each of reads) this.#enter(each);
    for (const { path, count } of lookups)
      this.#lookups.set(path, (this.#lookups.get(path) ?? 0) + count);
  }

  /** @param listener gets the reads as they come, also those of guests */
  onEntered(listener: (reads: BookedReads) => void): void {
    this.#enteredListeners.push(listener);
  }

  #enter(entered: BookedReads): void {
    for (const listener of this.#enteredListeners) listener(entered);
    const { principal, path, ...reads } = entered;
    const key = `${principal} ${path}`;
    const sums = sumOfReads(this.#pairs.get(key) ?? NO_READS, reads);
    this.#pairs.set(key, { principal, path, ...sums });
  }

  countLookup(file: string): void {
    const path = this.paths.of(file);
    this.#lookups.set(path, (this.#lookups.get(path) ?? 0) + 1);
  }

  /** The lookups of the paths that still have no rule of freshness. */
  lookups(): BookedLookups[] {
    return [...this.#lookups].flatMap(([path, count]) =>
      this.#hasFreshness(path) ? [] : { path, count },
    );
  }

  all(): BookedReads[] {
    return [...this.#pairs.values(), ...this.#forgotten.values()];
  }
}
