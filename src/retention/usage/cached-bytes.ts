/**
 * The bytes in this peer's cache, by path. The index in memory has no names, so a count reads the index
 * logs. Requests share one count, and its result stands for nine times as long as it took: whoever asks,
 * and however often, a peer counts for a tenth of its time at most.
 */
import type { Clock } from '../../base/clock.ts';
import type { UsagePaths } from '../../base/model/read-tally.ts';
import { HELD_PATH } from '../../cache/segment-cache.ts';
import type { SegmentKey, SegmentCache } from '../../cache/segment-cache.ts';
import type { BookedLookups, BookedReads } from './read-book.ts';

export interface CachedBytes {
  readonly path: string;
  readonly bytes: number;
  /** Those of them that a snapshot keeps. */
  readonly snapshotBytes: number;
}

/** The response of one peer. */
export interface PeerUsage {
  readonly cached: readonly CachedBytes[];
  readonly reads: readonly BookedReads[];
  readonly lookups: readonly BookedLookups[];
}

export interface CachedBytesOptions {
  readonly cache: Pick<SegmentCache, 'segments'>;
  readonly paths: () => UsagePaths;
  readonly isInSnapshot: (key: SegmentKey) => boolean;
  readonly clock: Clock;
}

const REST_FACTOR = 9;
/** Beyond so many rows, a directory that nobody has named counts toward its mount. */
const ROW_MAX_COUNT = 1000;

export class CachedBytesCount {
  readonly #options: CachedBytesOptions;
  #result: Promise<CachedBytes[]> | undefined;
  #untilMs = 0;

  constructor(options: CachedBytesOptions) {
    this.#options = options;
  }

  /** @throws cache_io */
  get(): Promise<CachedBytes[]> {
    const { clock } = this.#options;
    const beganMs = clock.nowMs();
    if (this.#result && beganMs < this.#untilMs) return this.#result;
    this.#untilMs = Infinity;
    return (this.#result = this.#count().finally(() => {
      this.#untilMs = clock.nowMs() + REST_FACTOR * (clock.nowMs() - beganMs);
    }));
  }

  async #count(): Promise<CachedBytes[]> {
    const { cache, isInSnapshot } = this.#options;
    const paths = this.#options.paths();
    const rows = new Map<string, { path: string; bytes: number; snapshotBytes: number }>();
    for await (const { key, lengthBytes, isRetired } of cache.segments()) {
      if (key.path === HELD_PATH || isRetired) continue;
      let path = paths.of(key.path);
      const isFull = !rows.has(path) && rows.size >= ROW_MAX_COUNT;
      if (isFull && !paths.isNamed(path)) path = paths.mountOf(path);
      let row = rows.get(path);
      if (!row) rows.set(path, (row = { path, bytes: 0, snapshotBytes: 0 }));
      row.bytes += lengthBytes;
      if (isInSnapshot(key)) row.snapshotBytes += lengthBytes;
    }
    return [...rows.values()];
  }
}
