/**
 * Keeps what is cached below a path within its quota: for each new segment, others of the path are
 * evicted (`eviction-order.ts`).
 */
import { paddedBytesOf } from '../regions/layout.ts';
import type { Cohort, Cohorts } from './cohorts.ts';
import type { CohortTest } from './eviction-order.ts';
import type { Quota, Ranks, Retention } from './retention.ts';
import type { EntryId, SegmentIndex } from './segment-index.ts';
import type { SegmentTable } from './segment-table.ts';

export interface QuotaTable extends Pick<SegmentTable, 'evictable' | 'spaceByGroup'> {
  readonly index: Pick<SegmentIndex, 'lengthOf'>;
  readonly cohorts: Pick<Cohorts, 'of'>;
}

/** The segments that count, and how one of them is evicted. */
export interface QuotaCache {
  readonly table: QuotaTable;
  readonly evict: (id: EntryId) => void;
}

/** What a fill may evict. A miss has its ranks in turn, and evicts no more than it needs. */
export type QuotaEviction =
  | { readonly ranks: Ranks; readonly isExpected?: CohortTest | undefined }
  | ((quota: Quota) => Iterable<Ranks>);

/** So much of a quota is freed at once, in so many segments at most, so that few reservations wait for room. */
const STEP_SHARE = 1 / 32;
const STEP_MAX_COUNT = 1024;

export class QuotaRoom {
  rules: Retention;
  /** Space of open reservations, by group. */
  readonly #reserved = new Map<string, number>();

  constructor(rules: Retention) {
    this.rules = rules;
  }

  /**
   * Makes space for `space` more bytes under each quota of the path, by evicting other
   * segments. The bytes count until {@link giveBack}.
   * @returns the quota that has no space, if there is one
   */
  reserve(
    cache: QuotaCache,
    path: string,
    space: number,
    eviction: QuotaEviction,
  ): Quota | undefined {
    const group = this.rules.groupOf(path);
    const { quotas } = this.rules.policyOf(group);
    const full = quotas.find((quota) => !this.#shrink(cache, quota, space, eviction));
    if (!full) this.#reserved.set(group, (this.#reserved.get(group) ?? 0) + space);
    return full;
  }

  /** Whether {@link reserve} would have to evict. */
  exceeds(table: QuotaTable, path: string, space: number): boolean {
    const { quotas } = this.rules.policyOf(this.rules.groupOf(path));
    return quotas.some((quota) => this.#usedOf(table, quota) + space > quota.bytes);
  }

  /** @param group the group of the path at the time of the reservation */
  giveBack(group: string, space: number): void {
    const left = (this.#reserved.get(group) ?? 0) - space;
    if (left > 0) this.#reserved.set(group, left);
    else this.#reserved.delete(group);
  }

  #shrink(cache: QuotaCache, quota: Quota, space: number, eviction: QuotaEviction): boolean {
    const used = this.#usedOf(cache.table, quota) + space;
    if (used <= quota.bytes) return true;
    if (space > quota.bytes) return false;
    let [gone, count] = [0, 0];
    const isMiss = typeof eviction === 'function';
    const isExpected = isMiss ? undefined : eviction.isExpected;
    for (const ranks of isMiss ? eviction(quota) : [eviction.ranks]) {
      let cohort: Cohort | undefined;
      for (const id of cache.table.evictable(quota.path, ranks, isExpected)) {
        // A step does not reach into data that should go later.
        if (used - gone <= quota.bytes && cache.table.cohorts.of(id) !== cohort) return true;
        cohort = cache.table.cohorts.of(id);
        gone += paddedBytesOf(cache.table.index.lengthOf(id));
        cache.evict(id);
        const isStep = isMiss || ++count >= STEP_MAX_COUNT || gone >= quota.bytes * STEP_SHARE;
        if (isStep && used - gone <= quota.bytes) return true;
      }
    }
    return used - gone <= quota.bytes;
  }

  #usedOf(table: QuotaTable, quota: Quota): number {
    let used = 0;
    for (const sums of [table.spaceByGroup(), this.#reserved])
      for (const [group, bytes] of sums) if (this.#isInside(group, quota)) used += bytes;
    return used;
  }

  #isInside(group: string, quota: Quota): boolean {
    return this.rules.policyOf(group).quotas.some(({ path }) => path === quota.path);
  }
}
