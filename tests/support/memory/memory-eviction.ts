/**
 * Evicts segments from a memory store when there is no space: first by rules and quotas, then
 * the oldest first. What was read through goes before what was loaded.
 */
import { RingloadError } from '../../../src/base/errors.ts';
import { takenRoomText } from '../../../src/base/model/reports/cache-room.ts';
import { paddedBytesOf } from '../../../src/cache/regions/layout.ts';
import type { HeldSegment, MemoryContents } from './memory-contents.ts';
import {
  DEFAULT_POLICY,
  evictableBy,
  hasRank,
  NO_RETENTION,
  quotaFull,
  RANK_COUNT,
  RANK_HIGH,
  RANK_LOW,
  RANK_MEDIUM,
  RANK_ON_TRIAL,
  RANK_PINNED,
  type Admission,
  type GroupPolicy,
  type Rank,
  type Retention,
} from '../../../src/cache/index/retention.ts';
import { segmentName } from '../../../src/cache/segment-cache.ts';

/** Largest number of reads that is counted for a segment. */
export const HEAT_MAX = 3;

export class MemoryEviction {
  readonly #contents: MemoryContents;
  readonly #nowMs: () => number;
  #retention: Retention = NO_RETENTION;
  evictedCount = 0;

  constructor(contents: MemoryContents, nowMs: () => number) {
    this.#contents = contents;
    this.#nowMs = nowMs;
  }

  set rules(rules: Retention) {
    this.#retention = rules;
  }

  /** The time in seconds, by the clock of the store. */
  get stamp(): number {
    return Math.floor(this.#nowMs() / 1000);
  }

  get pinnedBytes(): number {
    return this.#spaceAtRank()[RANK_PINNED] ?? 0;
  }

  get leasedBytes(): number {
    let bytes = 0;
    for (const held of this.#contents.segments.values())
      if (held.leases.size > 0) bytes += paddedBytesOf(held.lengthBytes);
    return bytes;
  }

  /** Evicts segments that are older than their rule allows. Returns their number. */
  expire(): number {
    let count = 0;
    for (const held of [...this.#contents.segments.values()]) {
      const { ttlMs } = this.#policyOf(held);
      const ageMs = 1000 * (this.stamp - held.stamp);
      if (ttlMs === undefined || ageMs < ttlMs || this.#mustStay(held)) continue;
      this.#evict(held);
      count++;
    }
    return count;
  }

  #policyOf(held: HeldSegment): GroupPolicy {
    return this.#retention.policyOf(this.#retention.groupOf(held.key.path));
  }

  #rankOf(held: HeldSegment): Rank {
    const { rank } = this.#policyOf(held);
    return rank <= RANK_MEDIUM && held.isOnTrial ? RANK_ON_TRIAL : rank;
  }

  #mustStay(held: HeldSegment): boolean {
    return held.leases.size > 0 || this.#rankOf(held) === RANK_PINNED;
  }

  #evict(held: HeldSegment): void {
    this.#contents.remove(held);
    this.evictedCount++;
  }

  #spaceAtRank(): number[] {
    const sums = Array.from({ length: RANK_COUNT }, () => 0);
    for (const held of this.#contents.segments.values()) {
      const rank = this.#rankOf(held);
      sums[rank] = (sums[rank] ?? 0) + paddedBytesOf(held.lengthBytes);
    }
    return sums;
  }

  /** @throws cache_full */
  makeQuotaRoom(path: string, lengthBytes: number, admission: Admission): void {
    const space = paddedBytesOf(lengthBytes);
    const { quotas } = this.#retention.policyOf(this.#retention.groupOf(path));
    for (const quota of quotas) {
      const isInside = (other: string): boolean =>
        this.#retention
          .policyOf(this.#retention.groupOf(other))
          .quotas.some((each) => each.path === quota.path);
      const inside = [...this.#contents.segments.values()].filter(({ key }) => isInside(key.path));
      let used = space;
      for (const held of inside) used += paddedBytesOf(held.lengthBytes);
      for (const reserved of this.#contents.reserved.values())
        if (isInside(reserved.path)) used += paddedBytesOf(reserved.lengthBytes);
      const order = (held: HeldSegment): number => this.#rankOf(held) * 2 ** 32 + held.stamp;
      const movable = inside.filter(
        (held) =>
          !this.#mustStay(held) &&
          hasRank(evictableBy(admission, DEFAULT_POLICY.rank), this.#rankOf(held)),
      );
      movable.sort((a, b) => order(a) - order(b));
      const most = movable.reduce((sum, held) => sum + paddedBytesOf(held.lengthBytes), 0);
      if (used - most > quota.bytes) {
        throw quotaFull(path, lengthBytes, quota);
      }
      for (const held of movable) {
        if (used <= quota.bytes) break;
        used -= paddedBytesOf(held.lengthBytes);
        this.#evict(held);
      }
    }
  }

  /**
   * Evicts one rank after the other. In the medium rank, segments that were read are evicted later.
   */
  makeRoom(space: number, admission: Admission): void {
    const hasRoom = (): boolean =>
      this.#contents.takenBytes + space <= this.#contents.capacityBytes;
    for (const rank of [RANK_ON_TRIAL, RANK_LOW, RANK_MEDIUM, RANK_HIGH] as const) {
      if (hasRoom() || !hasRank(evictableBy(admission, DEFAULT_POLICY.rank), rank)) break;
      if (rank === RANK_MEDIUM) this.#evictOldest(space);
      else
        for (const held of this.#inOrderAt(rank))
          if (!hasRoom() && this.#mayGo(held, rank)) this.#evict(held);
    }
    if (hasRoom()) return;
    const { leasedBytes, pinnedBytes } = this;
    const { capacityBytes } = this.#contents;
    const heldBytes = [...this.#contents.segments.values()]
      .filter((held) => held.leases.size > 0 && this.#rankOf(held) !== RANK_PINNED)
      .reduce((sum, { lengthBytes }) => sum + paddedBytesOf(lengthBytes), 0);
    const holders = 'running loads and snapshots hold';
    throw new RingloadError(
      'cache_full',
      `the cache is full: ${takenRoomText({ capacityBytes, holders, heldBytes, pinnedBytes, pinnedPaths: [] })}`,
      { details: { lengthBytes: space, capacityBytes, leasedBytes, pinnedBytes } },
    );
  }

  /** The oldest first; of what was read through, the least read and newest first. */
  #inOrderAt(rank: Rank): HeldSegment[] {
    const all = [...this.#contents.segments.values()];
    return rank === RANK_ON_TRIAL ? all.reverse().sort((a, b) => a.heat - b.heat) : all;
  }

  #mayGo(held: HeldSegment, rank: Rank): boolean {
    return held.leases.size === 0 && held.readerCount === 0 && this.#rankOf(held) <= rank;
  }

  /**
   * Evicts the oldest segments first. A segment that was read moves to the end of the order
   * instead.
   */
  #evictOldest(space: number): void {
    // Each visit uses up one counted read, so the search passes over all segments at most HEAT_MAX
    // times.
    let visitCount = this.#contents.segments.size * (HEAT_MAX + 1);
    while (this.#contents.takenBytes + space > this.#contents.capacityBytes && visitCount-- > 0) {
      const [oldest] = this.#contents.segments.values();
      if (!oldest) break;
      const isHot = oldest.heat > 0 && this.#rankOf(oldest) > RANK_LOW;
      if (!this.#mayGo(oldest, RANK_MEDIUM) || isHot) {
        oldest.heat = Math.max(0, oldest.heat - 1);
        this.#contents.segments.delete(segmentName(oldest.key));
        this.#contents.segments.set(segmentName(oldest.key), oldest);
      } else {
        this.#evict(oldest);
      }
    }
  }
}
