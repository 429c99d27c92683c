/**
 * The resident segments with their leases, groups and ranks: the index and the lease table
 * together, with the sums that `usage` reports. It changes memory only; regions, files and
 * durability are handled elsewhere.
 *
 * Invariant: `usedBytes`, `leasedBytes` and `liveSpaceOf` are sums over live entries, including
 * padding.
 */
import { BoundedMap } from '../../base/bounded-map.ts';
import type { JobId } from '../../base/ids.ts';
import { shortHash, type KeyHash } from './key-hash.ts';
import { DigestSum } from '../digest.ts';
import { spaceOf } from '../regions/layout.ts';
import {
  HEAT_MAX,
  NO_ENTRY,
  SegmentIndex,
  type EntryId,
  type SegmentLocation,
} from './segment-index.ts';
import type { Inventory } from '../segment-store.ts';
import {
  DEFAULT_POLICY,
  RANK_COUNT,
  RANK_MEDIUM,
  RANK_ON_TRIAL,
  type EvictedRank,
  type GroupPolicy,
  type Rank,
} from './retention.ts';
import { LeaseTable } from './lease-table.ts';

const EVICTED_TRIAL_MAX_COUNT = 100_000;

/** Number of entries that a scan examines between two pauses: well below a millisecond of work. */
const SCAN_SLICE_ENTRIES = 32 * 1024;

export interface NewSegment extends SegmentLocation {
  readonly hash: KeyHash;
  readonly lengthBytes: number;
  readonly crc32c: number;
  readonly digest: bigint;
  readonly loadedBy: JobId | undefined;
  /** The group of its path (see `retention.ts`). */
  readonly group?: string;
  /** Time of the commit, in seconds by the clock of the store. */
  readonly stamp?: number;
  /** Loaded for a reader: to be evicted early unless it is read again. */
  readonly isOnTrial?: boolean;
}

/** Hears what happens to segments while others are still being read from the disks. */
export interface TableWatcher {
  readonly dropped: (hash: KeyHash) => void;
  readonly released: (job: JobId) => void;
}

export class SegmentTable {
  readonly index = new SegmentIndex();
  watcher: TableWatcher | undefined;
  readonly #leaseSets = new LeaseTable();
  /**
   * Short hashes of segments that were evicted on trial a while ago. If one is loaded again, readers want
   * it, and it needs no trial. Two segments with one hash only cost a trial.
   */
  readonly #evictedTrials = new BoundedMap<number, true>(EVICTED_TRIAL_MAX_COUNT);
  readonly #spaceAtRank = Array.from({ length: RANK_COUNT }, () => 0);
  #policyOf: (group: string) => GroupPolicy = () => DEFAULT_POLICY;
  /** Bytes of live segments by region slot, including padding. */
  readonly #spaceInRegion: number[] = [];
  /** By region slot: how often a segment that had to be kept may have left the region. */
  readonly #departureCounts: number[] = [];
  #usedBytes = 0;
  #releaseCount = 0;
  #replacementCount = 0;

  get usedBytes(): number {
    return this.#usedBytes;
  }
  get leasedBytes(): number {
    return this.#leaseSets.leasedBytes;
  }
  /**
   * Grows whenever fewer bytes of the region may have to be kept. Then earlier results of
   * {@link keptSpaceOf} are out of date.
   */
  releaseCountOf(slot: number): number {
    return this.#releaseCount + (this.#departureCounts[slot] ?? 0);
  }

  /** Bytes of live segments in the region, including padding. */
  liveSpaceOf(slot: number): number {
    return this.#spaceInRegion[slot] ?? 0;
  }

  /** Bytes by rank, including padding. Leases are not considered. */
  get spaceAtRank(): readonly number[] {
    return this.#spaceAtRank;
  }

  /**
   * Makes a segment visible. It replaces an older copy and takes over its leases.
   * @param jobs that lease it; default the one that loaded it
   */
  put(
    segment: NewSegment,
    jobs: Iterable<JobId> = segment.loadedBy === undefined ? [] : [segment.loadedBy],
  ): { readonly replaced: SegmentLocation | undefined } {
    const leases = new Set(jobs);
    const older = this.index.find(segment.hash);
    let replaced: SegmentLocation | undefined;
    if (older !== NO_ENTRY) {
      for (const job of this.#leaseSets.leasesOf(this.index.leaseSetOf(older))) leases.add(job);
      replaced = this.locationOf(older);
      this.kill(older);
      this.#replacementCount++;
    }
    const leaseSet = this.#leaseSets.of(segment.loadedBy, leases, segment.group ?? '');
    const isWanted = this.#evictedTrials.delete(shortHash(segment.hash)) || older !== NO_ENTRY;
    const space = spaceOf(segment.lengthBytes);
    this.#leaseSets.enter(leaseSet, space);
    this.#usedBytes += space;
    this.#countSpace(segment.slot, space);
    const id = this.index.insert(segment.hash, {
      slot: segment.slot,
      offset: segment.offset,
      recordOffset: segment.recordOffset,
      lengthBytes: segment.lengthBytes,
      crc32c: segment.crc32c,
      digestLow: Number(segment.digest & 0xffff_ffffn),
      digestHigh: Number(segment.digest >> 32n),
      leaseSet,
      stamp: segment.stamp ?? 0,
      isOnTrial: segment.isOnTrial === true && !isWanted,
    });
    this.#countRank(id, space);
    return { replaced };
  }

  /** Makes the segment invisible. Its entry is freed with its region. */
  kill(id: EntryId): void {
    const leaseSet = this.index.leaseSetOf(id);
    const space = spaceOf(this.index.lengthOf(id));
    this.#countRank(id, -space);
    this.#leaseSets.leave(leaseSet, space);
    this.#usedBytes -= space;
    this.#countSpace(this.index.slotOf(id), -space);
    this.watcher?.dropped(this.index.hashOf(id));
    this.index.kill(id);
  }

  /** The same as `kill`, for a segment that is evicted to make space. */
  evict(id: EntryId): void {
    if (this.index.isOnTrial(id)) this.#evictedTrials.set(shortHash(this.index.hashOf(id)), true);
    this.kill(id);
  }

  /** Removes all segments of the region and returns their number. */
  purgeRegion(slot: number): number {
    return this.purge(this.index.takeRegion(slot));
  }

  /** Removes entries that are in no region's list. Returns how many of them were resident. */
  purge(ids: Iterable<EntryId>): number {
    let liveCount = 0;
    for (const id of ids) {
      if (this.index.isLive(id)) {
        this.evict(id);
        liveCount++;
      }
      this.index.free(id);
    }
    return liveCount;
  }

  /** Undoes `takeRegion` for entries that were not moved. */
  putBack(ids: Iterable<EntryId>): void {
    for (const id of ids) {
      if (this.index.isLive(id)) this.index.relocate(id, this.locationOf(id));
      else this.index.free(id);
    }
  }

  /**
   * Changes the place of a resident segment whose entry is in no region's list, and subtracts one
   * of its counted reads.
   */
  move(id: EntryId, location: SegmentLocation): void {
    const space = spaceOf(this.index.lengthOf(id));
    this.#countSpace(this.index.slotOf(id), -space);
    this.#countSpace(location.slot, space);
    this.index.relocate(id, location);
    this.index.setHeat(id, Math.max(0, this.index.heatOf(id) - 1));
  }

  /** The entry of the segment if it is resident at that place; otherwise NO_ENTRY. */
  findAt(hash: KeyHash, slot: number, recordOffset: number): EntryId {
    const id = this.index.find(hash);
    return id !== NO_ENTRY &&
      this.index.slotOf(id) === slot &&
      this.index.recordOffsetOf(id) === recordOffset
      ? id
      : NO_ENTRY;
  }

  /**
   * @param isAgain true when enough was written since the segment was loaded (see
   *   `AGAIN_AFTER_SHARE`). Then its trial ends.
   */
  touch(id: EntryId, isAgain = false): void {
    if (isAgain && this.index.isOnTrial(id)) {
      const space = spaceOf(this.index.lengthOf(id));
      this.#countRank(id, -space);
      this.index.endTrial(id);
      this.#countRank(id, space);
    }
    const heat = this.index.heatOf(id);
    if (heat < HEAT_MAX) this.index.setHeat(id, heat + 1);
  }

  lease(id: EntryId, job: JobId): void {
    this.#setLeaseSet(id, this.#leaseSets.withLease(this.index.leaseSetOf(id), job));
  }

  /** The segment does not count for the ended lease either. */
  endLease(id: EntryId, job: JobId): void {
    this.#setLeaseSet(id, this.#leaseSets.withoutLease(this.index.leaseSetOf(id), job));
    this.#releaseCount++;
  }

  inheritLease(job: JobId, from: JobId): void {
    this.#leaseSets.inherit(job, from);
  }

  #setLeaseSet(id: EntryId, to: number): void {
    const from = this.index.leaseSetOf(id);
    if (to === from) return;
    const space = spaceOf(this.index.lengthOf(id));
    this.#leaseSets.enter(to, space);
    this.#leaseSets.leave(from, space);
    this.index.setLeaseSet(id, to);
  }

  releaseLease(job: JobId): void {
    this.watcher?.released(job);
    if (this.#leaseSets.release(job)) this.#releaseCount++;
  }

  /** Sets the policy of each group. */
  setPolicy(policyOf: (group: string) => GroupPolicy): void {
    this.#policyOf = policyOf;
    this.#spaceAtRank.fill(0);
    for (let id = 1; id <= this.index.highestId; id += 1) {
      if (this.index.isLive(id)) this.#countRank(id, spaceOf(this.index.lengthOf(id)));
    }
    this.#releaseCount++;
  }

  /** Moves the segment to another group. */
  regroup(id: EntryId, group: string): void {
    const from = this.index.leaseSetOf(id);
    const to = this.#leaseSets.inGroup(from, group);
    if (to === from) return;
    const space = spaceOf(this.index.lengthOf(id));
    this.#countRank(id, -space);
    this.#leaseSets.enter(to, space);
    this.#leaseSets.leave(from, space);
    this.index.setLeaseSet(id, to);
    this.#countRank(id, space);
    this.#releaseCount++;
  }

  policyOf(id: EntryId): GroupPolicy {
    return this.#policyOf(this.groupOf(id));
  }
  groupOf(id: EntryId): string {
    return this.#leaseSets.groupOf(this.index.leaseSetOf(id));
  }
  spaceByGroup(): ReadonlyMap<string, number> {
    return this.#leaseSets.spaceByGroup();
  }

  /** A trial counts only for segments of medium rank, that is without a rule. */
  rankOf(id: EntryId): Rank {
    const { rank } = this.policyOf(id);
    return rank === RANK_MEDIUM && this.index.isOnTrial(id) ? RANK_ON_TRIAL : rank;
  }

  /** Whether the segment must be kept when segments up to `rank` are evicted. */
  isKept(id: EntryId, rank: EvictedRank): boolean {
    return this.isLeased(id) || this.rankOf(id) > rank;
  }

  #countRank(id: EntryId, space: number): void {
    const rank = this.rankOf(id);
    this.#spaceAtRank[rank] = (this.#spaceAtRank[rank] ?? 0) + space;
  }

  #countSpace(slot: number, space: number): void {
    this.#spaceInRegion[slot] = (this.#spaceInRegion[slot] ?? 0) + space;
    if (space < 0) this.#departureCounts[slot] = (this.#departureCounts[slot] ?? 0) + 1;
  }

  isLeased(id: EntryId): boolean {
    return this.#leaseSets.isLeased(this.index.leaseSetOf(id));
  }
  isLeasedBy(id: EntryId, job: JobId): boolean {
    return this.#leaseSets.isLeasedBy(this.index.leaseSetOf(id), job);
  }
  leasesOf(id: EntryId): ReadonlySet<JobId> {
    return this.#leaseSets.leasesOf(this.index.leaseSetOf(id));
  }
  loadedByOf(id: EntryId): JobId | undefined {
    return this.#leaseSets.loadedByOf(this.index.leaseSetOf(id));
  }
  leaseHolders(): ReadonlySet<JobId> {
    return this.#leaseSets.holders();
  }

  locationOf(id: EntryId): SegmentLocation {
    return {
      slot: this.index.slotOf(id),
      offset: this.index.offsetOf(id),
      recordOffset: this.index.recordOffsetOf(id),
    };
  }

  /** Bytes of the region that must be kept when segments up to `rank` are evicted. */
  keptSpaceOf(slot: number, rank: Rank): number {
    let space = 0;
    this.index.forEachInRegion(slot, (id) => {
      if (this.index.isLive(id) && this.isKept(id, rank)) space += spaceOf(this.index.lengthOf(id));
    });
    return space;
  }

  /**
   * The segments that the job leases. Scans the index in slices and calls `pause` between them, so
   * that other work can run. If a copy was replaced during the scan, its segment may be counted
   * twice. Then the scan is repeated, the last time without pauses.
   */
  async inventory(job: JobId, pause: () => Promise<void>): Promise<Inventory> {
    for (let attempt = 0; attempt < 2; attempt++) {
      const before = this.#replacementCount;
      const sum = new InventorySum();
      for (let id = 1; id <= this.index.highestId; id += SCAN_SLICE_ENTRIES) {
        if (id > 1) await pause();
        this.#scan(job, sum, id, id + SCAN_SLICE_ENTRIES);
      }
      if (this.#replacementCount === before) return sum.result();
    }
    const sum = new InventorySum();
    this.#scan(job, sum, 1, this.index.highestId + 1);
    return sum.result();
  }

  #scan(job: JobId, sum: InventorySum, from: EntryId, until: EntryId): void {
    const index = this.index;
    const end = Math.min(until, index.highestId + 1);
    for (let id = from; id < end; id++) {
      if (!index.isLive(id) || !this.#leaseSets.isCountedFor(index.leaseSetOf(id), job)) continue;
      sum.add(index.lengthOf(id), index.digestLowOf(id), index.digestHighOf(id));
    }
  }
}

class InventorySum {
  #segmentCount = 0;
  #bytes = 0;
  readonly #digest = new DigestSum();

  add(lengthBytes: number, digestLow: number, digestHigh: number): void {
    this.#segmentCount++;
    this.#bytes += lengthBytes;
    this.#digest.addHalves(digestHigh, digestLow);
  }

  result(): Inventory {
    return {
      segmentCount: this.#segmentCount,
      bytes: this.#bytes,
      digest: this.#digest.toString(),
    };
  }
}
