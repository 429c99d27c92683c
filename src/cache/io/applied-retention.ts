/**
 * Applies the retention rules to a cache on disk. Every resident segment has to be in the group that
 * the rules give its path. Until that is so, nothing is evicted.
 */
import { setImmediate as pause } from 'node:timers/promises';

import type { EvictionReason } from '../index/evictions.ts';
import { QuotaRoom } from '../index/quota-room.ts';
import {
  evictableBy,
  NO_RETENTION,
  RANK_PINNED,
  type Admission,
  type Ranks,
  type Retention,
} from '../index/retention.ts';
import type { EntryId } from '../index/segment-index.ts';
import { copyOf, type CacheParts, recordDrop } from './cache-parts.ts';
import { SCAN_SLICE_ENTRIES } from '../index/segment-table.ts';
import { PathSorting } from './path-sorting.ts';

export class AppliedRetention {
  readonly quotas = new QuotaRoom(NO_RETENTION);
  protecting: Promise<void> | undefined;
  readonly #sorting = new PathSorting();
  #pending = 0;
  #isAwaited: boolean;

  /** @param isAwaited true: evict nothing before the first call of {@link set}. */
  constructor(isAwaited: boolean) {
    this.#isAwaited = isAwaited;
  }

  get isKnown(): boolean {
    return !this.#isAwaited && this.#pending === 0;
  }

  /** Evicts nothing until the promise is settled. */
  waitFor(work: Promise<unknown>): Promise<void> {
    this.#pending += 1;
    return (this.protecting = Promise.allSettled([work]).then(() => {
      this.#pending -= 1;
      this.protecting = undefined;
    }));
  }

  /** The current rules. */
  get rules(): Retention {
    return this.quotas.rules;
  }

  get pinnedPaths(): readonly string[] {
    return this.rules.pinnedPaths ?? [];
  }

  groupOf(path: string): string {
    return this.rules.groupOf(path);
  }

  /** The most that a fill of this path may evict. */
  evictableBy(admission: Admission, path: string): Ranks {
    return evictableBy(admission, this.rules.policyOf(this.groupOf(path)).rank);
  }

  hasQuota(path: string): boolean {
    return this.rules.policyOf(this.groupOf(path)).quotas.length > 0;
  }

  /**
   * Sets the rules. Resolves when they apply to all resident segments.
   * @throws cache_io
   */
  async set(cache: CacheParts, rules: Retention): Promise<void> {
    const isRegrouping = rules.groupsKey !== this.rules.groupsKey;
    if (isRegrouping) this.#sorting.changed(this.rules.groupPaths, rules.groupPaths);
    this.quotas.rules = rules;
    this.#isAwaited = false;
    cache.table.setPolicy((group) => rules.policyOf(group));
    if (!isRegrouping) return;
    this.#pending += 1;
    try {
      await this.#sorting.settle(cache, (id, path) => cache.table.regroup(id, this.groupOf(path)));
    } finally {
      this.#pending -= 1;
    }
  }

  /**
   * Evicts segments that have been in the cache for longer than their rule allows. Returns their
   * number.
   */
  async expire(cache: CacheParts, nowStamp: number): Promise<number> {
    const { table } = cache;
    const isOver = (id: EntryId, ageMs: number): boolean => {
      const { ttlMs, rank } = table.policyOf(id);
      return !(ttlMs === undefined || ageMs < ttlMs || rank === RANK_PINNED || table.isLeased(id));
    };
    let [count, seenCount] = [0, 0];
    for (const cohort of table.cohorts.where((id) => isOver(id, Infinity))) {
      for (const id of table.cohorts.segmentsOf(cohort)) {
        if (isOver(id, 1000 * (nowStamp - table.index.stampOf(id)))) {
          evictSegment(cache, id, { cause: 'ttl' });
          count += 1;
        }
        if (++seenCount % SCAN_SLICE_ENTRIES === 0) await pause();
      }
    }
    return count;
  }
}

export function evictSegment(cache: CacheParts, id: EntryId, reason: EvictionReason): void {
  const copy = copyOf(cache, id);
  cache.evictions.note([id], reason);
  cache.table.kill(id);
  recordDrop(cache, copy, copy.location.indexOffset).catch(() => undefined);
}
