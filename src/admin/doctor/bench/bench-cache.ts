/** What `ringload bench` does in the cache directories of this peer. It uses only room that is free. */
import { randomBytes } from 'node:crypto';
import type { MeasuredDisk, Offer } from './bench-calls.ts';
import type { BenchCache } from './bench-host.ts';
import { type Clock, withTimeout } from '../../../base/clock.ts';
import { forEachAtOnce } from '../../../base/limits/work-limit.ts';
import { MIB } from '../../../base/units.ts';
import { paddedBytesOf } from '../../../cache/regions/layout.ts';
import {
  type CacheUsage,
  type Extent,
  HELD_PATH,
  type SegmentCache,
  type SegmentChecksums,
  type SegmentKey,
} from '../../../cache/segment-cache.ts';
import type { BenchPiece } from '../../../contract/schemas/bench.ts';
import type { RangeRequest } from '../../../stores/range-reads.ts';
import type { LoadRequest } from '../../../transfer/load-request.ts';
import type { SegmentLoader } from '../../../transfer/segment-loader.ts';

export interface PeerBenchCacheOptions {
  readonly cache: SegmentCache & {
    readonly reservations: { unusedBytes(path: string): number };
    entryOf(key: SegmentKey): number;
    write(extent: Extent, position: number, bytes: Uint8Array): Promise<void>;
    dropUnloaded(key: SegmentKey): Promise<unknown>;
  };
  readonly checksumsOf: (bytes: Uint8Array) => SegmentChecksums;
  readonly loader: Pick<SegmentLoader, 'load'>;
  readonly measure: (
    usage: CacheUsage,
    ms: number,
    signal: AbortSignal,
  ) => Promise<readonly MeasuredDisk[]>;
  /** Whether reads of that path bypass the caches. */
  readonly isSkipped: (path: string) => boolean;
  readonly dataEndpoint: string;
  readonly regionSizeBytes: number;
  readonly segmentSizeBytes: number;
  readonly newId: () => string;
  readonly clock: Clock;
}

/** A smaller segment would measure requests, and not the link. */
const OFFERED_BYTES = { min: MIB, max: 8 * MIB };
const SEARCHED_MAX_COUNT = 10_000;
/** One fill at a time for large segments, so that a slow store completes some. */
const KEPT = { maxCount: 256, smallAtOnce: 8 };

export class PeerBenchCache implements BenchCache {
  readonly #options: PeerBenchCacheOptions;

  constructor(options: PeerBenchCacheOptions) {
    this.#options = options;
  }

  measureDisks(ms: number, signal: AbortSignal): Promise<readonly MeasuredDisk[]> {
    return this.#options.measure(this.#options.cache.usage(), ms, signal);
  }

  /** A new segment is in the page cache, so the disk plays no part. A full cache offers one that it has. */
  async offer(ended: AbortSignal): Promise<Offer | undefined> {
    const { cache, dataEndpoint, regionSizeBytes, newId } = this.#options;
    const source = { kind: 'peer', endpoint: dataEndpoint } as const;
    const lengthBytes = Math.min(OFFERED_BYTES.max, regionSizeBytes);
    const key = {
      path: HELD_PATH,
      version: newId(),
      segmentSizeBytes: lengthBytes,
      index: 0,
    };
    const reservation =
      cache.reservations.unusedBytes(key.path) > 0
        ? await cache.reserve(key, lengthBytes, undefined, 'trial')
        : cache.reserveNow(key, lengthBytes, undefined, 'trial');
    if (reservation) {
      const bytes = randomBytes(lengthBytes);
      try {
        await cache.write(reservation.extent, 0, bytes);
        await reservation.commit(this.#options.checksumsOf(bytes));
      } finally {
        reservation.abort();
      }
      this.#dropAt(ended, [key]);
      return { key, lengthBytes, ...source };
    }
    let count = 0;
    for await (const { key, lengthBytes } of cache.segments()) {
      // The check brings it into the page cache.
      if (lengthBytes >= OFFERED_BYTES.min && (await cache.check(key)).state === 'sound')
        return { key, lengthBytes, ...source };
      if (++count >= SEARCHED_MAX_COUNT) break;
    }
    return undefined;
  }

  async keep(ranges: Iterable<RangeRequest>, ms: number, ended: AbortSignal) {
    const { cache, loader, clock, segmentSizeBytes, isSkipped } = this.#options;
    const kept = { pieces: [] as BenchPiece[], bytes: 0 };
    const filled: SegmentKey[] = [];
    const wanted = [...ranges].slice(0, KEPT.maxCount);
    const atOnce = wanted.every(({ length }) => length < MIB) ? KEPT.smallAtOnce : 1;
    const endMs = clock.nowMs() + ms;
    const meter = (_: unknown, bytes: number): void => void (kept.bytes += bytes);
    await forEachAtOnce(wanted, atOnce, async ({ path, version, sizeBytes, offset, length }) => {
      const key = { path, version, segmentSizeBytes, index: offset / segmentSizeBytes };
      const isWhole = length === Math.min(segmentSizeBytes, sizeBytes - offset);
      const wasCached = cache.entryOf(key) > 0;
      const hasRoom =
        wasCached || cache.reservations.unusedBytes(path) >= 2 * atOnce * paddedBytesOf(length);
      if (!isWhole || !hasRoom || isSkipped(path) || ended.aborted || clock.nowMs() > endMs) return;
      const request = {
        key,
        lengthBytes: length,
        fileSizeBytes: sizeBytes,
        peerEndpoints: [],
        allowUfs: true,
        meter,
      };
      const load = (late: AbortSignal) => loader.load(request, AbortSignal.any([late, ended]));
      // The rows of the store have shown its failures.
      const outcome = await withTimeout(clock, 10_000, load).catch(() => undefined);
      if (outcome) kept.pieces.push({ path, version, offset, length });
      if (outcome?.filled && outcome.own) filled.push(key);
      if (!outcome && !wasCached) void this.#dropAfterFill(ended, request);
    });
    this.#dropAt(ended, filled);
    return kept;
  }

  /** A fill that has all its bytes is committed even if it was given up. A request without a source waits for it. */
  async #dropAfterFill(ended: AbortSignal, request: LoadRequest): Promise<void> {
    const { signal } = new AbortController();
    await this.#options.loader.load({ ...request, allowUfs: false }, signal).catch(() => undefined);
    this.#dropAt(ended, [request.key]);
  }

  #dropAt(ended: AbortSignal, keys: readonly SegmentKey[]): void {
    const drop = (): void =>
      void Promise.allSettled(keys.map((key) => this.#options.cache.dropUnloaded(key)));
    if (ended.aborted) drop();
    else ended.addEventListener('abort', drop);
  }
}
