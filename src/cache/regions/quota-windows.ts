/**
 * The stable part and the window of `read-policy.ts` under a quota. A quota evicts single segments, so the coldest
 * segment stands for the coldest region.
 */
import { EVICTABLE, type Quota, RANK_STABLE, type Ranks, SPARE_RANKS } from '../index/retention.ts';
import type { SegmentTable } from '../index/segment-table.ts';
import type { SegmentKey } from '../segment-cache.ts';

/** The window has this share of a directory or a quota. */
export const WINDOW_SHARE = 1 / 64;
/** That of a small quota has two regions too, up to these shares. Readers of long files order segments ahead. */
const MAX_SHARE = { short: 1 / 16, long: 1 / 4 };

export class QuotaWindows {
  readonly #table: SegmentTable;
  /** The windows that misses have needed, by the path of the quota. */
  readonly #neededBytes = new Map<string, number>();

  constructor(table: SegmentTable) {
    this.#table = table;
  }

  /** What a miss evicts, in turn. */
  *steps(quota: Quota, space: number): Generator<Ranks> {
    if (this.#spareBytes(quota) < this.windowBytes(quota)) yield 1 << RANK_STABLE;
    yield SPARE_RANKS;
    this.#need(quota, this.#spareBytes(quota) + space);
    yield EVICTABLE.trial;
  }

  noteMiss(quota: Quota, { index }: SegmentKey, space: number, regionSizeBytes: number): void {
    const maxBytes = quota.bytes * MAX_SHARE[index > 0 ? 'long' : 'short'];
    this.#need(quota, Math.max(space, Math.min(2 * regionSizeBytes, maxBytes)));
  }

  windowBytes({ path, bytes }: Quota): number {
    return Math.max(bytes * WINDOW_SHARE, this.#neededBytes.get(path) ?? 0);
  }

  /** Whether the stable part can take the segment without a proof. */
  hasRoom(quota: Quota, space: number): boolean {
    return this.#spareBytes(quota) - space >= this.windowBytes(quota);
  }

  /** Ticks for which the next segment to leave the stable part was not read. */
  coldAge({ path }: Quota): number {
    const id = this.#table.evictable(path, 1 << RANK_STABLE).next().value;
    return id === undefined ? 0 : this.#table.reads.ageOf(id);
  }

  forgetNeeds(): void {
    this.#neededBytes.clear();
  }

  #need(quota: Quota, bytes: number): void {
    if (bytes > this.windowBytes(quota)) this.#neededBytes.set(quota.path, bytes);
  }

  #spareBytes({ path, bytes }: Quota): number {
    const table = this.#table;
    const kept = table.cohorts.where(
      (id) => table.isUnder(id, path) && table.isKept(id, SPARE_RANKS),
    );
    return kept.reduce((left, { space }) => left - space, bytes);
  }
}
