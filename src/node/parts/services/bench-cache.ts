/** What `ringload bench` does in the cache directories of this peer. It uses only room that is free. */
import { randomBytes } from 'node:crypto';
import type { MeasuredDisk, Offer } from '../../../admin/doctor/bench/bench-calls.ts';
import type { BenchCache } from '../../../admin/doctor/bench/bench-host.ts';
import { withTimeout } from '../../../base/clock.ts';
import { forEachAtOnce } from '../../../base/limits/work-limit.ts';
import { MIB } from '../../../base/units.ts';
import { Checksummer } from '../../../cache/io/checksums/checksummer.ts';
import { paddedBytesOf } from '../../../cache/regions/layout.ts';
import { HELD_PATH, type SegmentKey } from '../../../cache/segment-cache.ts';
import type { BenchPiece } from '../../../contract/schemas/bench.ts';
import type { RangeRequest } from '../../../stores/range-reads.ts';
import type { Wiring } from '../cluster/cluster-parts.ts';

/** A smaller segment would measure requests, and not the link. */
const OFFERED_BYTES = { min: MIB, max: 8 * MIB };
const SEARCHED_MAX_COUNT = 10_000;
/** One fill at a time for large segments, so that a slow store completes some. */
const KEPT = { maxCount: 256, smallAtOnce: 8 };

export class NodeBenchCache implements BenchCache {
  readonly #wiring: Wiring;
  readonly #isSkipped: (path: string) => boolean;

  /** @param isSkipped whether reads of that path bypass the caches */
  constructor(wiring: Wiring, isSkipped: (path: string) => boolean) {
    this.#wiring = wiring;
    this.#isSkipped = isSkipped;
  }

  measureDisks(ms: number, signal: AbortSignal): Promise<readonly MeasuredDisk[]> {
    const { platform, local } = this.#wiring;
    return platform.disks.measure(local.cache.usage(), ms, signal);
  }

  /** A new segment is in the page cache, so the disk plays no part. A full cache offers one that it has. */
  async offer(ended: AbortSignal): Promise<Offer | undefined> {
    const {
      local: { cache },
      loaded,
      cluster,
    } = this.#wiring;
    const source = { kind: 'peer', endpoint: cluster.announcement.dataEndpoint } as const;
    const lengthBytes = Math.min(OFFERED_BYTES.max, loaded.config.cache.regionSizeBytes);
    const key = {
      path: HELD_PATH,
      version: this.#wiring.platform.newId(),
      segmentSizeBytes: lengthBytes,
      index: 0,
    };
    const reservation =
      cache.reservations.unusedBytes(key.path) > 0
        ? await cache.reserve(key, lengthBytes, undefined, 'trial')
        : cache.reserveNow(key, lengthBytes, undefined, 'trial');
    if (reservation) {
      const [bytes, sums] = [randomBytes(lengthBytes), new Checksummer(lengthBytes)];
      sums.update(bytes);
      try {
        await cache.write(reservation.extent, 0, bytes);
        await reservation.commit(sums.result());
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
    const { cache, loader, clock } = this.#wiring.local;
    const { segmentSizeBytes } = this.#wiring.loaded.config.load;
    const kept = { pieces: [] as BenchPiece[], bytes: 0 };
    const filled: SegmentKey[] = [];
    const wanted = [...ranges].slice(0, KEPT.maxCount);
    const atOnce = wanted.every(({ length }) => length < MIB) ? KEPT.smallAtOnce : 1;
    const endMs = clock.nowMs() + ms;
    const meter = (_: unknown, bytes: number): void => void (kept.bytes += bytes);
    await forEachAtOnce(wanted, atOnce, async ({ path, version, sizeBytes, offset, length }) => {
      const key = { path, version, segmentSizeBytes, index: offset / segmentSizeBytes };
      const isWhole = length === Math.min(segmentSizeBytes, sizeBytes - offset);
      const hasRoom =
        cache.entryOf(key) > 0 ||
        cache.reservations.unusedBytes(path) >= 2 * atOnce * paddedBytesOf(length);
      if (!isWhole || !hasRoom || this.#isSkipped(path) || ended.aborted || clock.nowMs() > endMs)
        return;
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
    });
    this.#dropAt(ended, filled);
    return kept;
  }

  #dropAt(ended: AbortSignal, keys: readonly SegmentKey[]): void {
    const drop = (): void =>
      void Promise.allSettled(keys.map((key) => this.#wiring.local.cache.dropUnloaded(key)));
    if (ended.aborted) drop();
    else ended.addEventListener('abort', drop);
  }
}
