/**
 * The resident segments with their leases, groups and ranks: the index and the lease table
 * together, with the sums that `usage` reports. It changes memory only; regions, files and
 * durability are handled elsewhere.
 *
 * A *retired* segment belongs to a replaced version. It can still be read, but its room counts as unused.
 * Of the rules of its path only the time to live applies. A lease makes it an ordinary segment again.
 *
 * Invariant: `usedBytes`, `leasedBytes` and `liveSpaceOf` are sums over live entries, including
 * padding. `usedBytes` leaves out the retired ones.
 */
import type { JobId } from '../../base/ids.ts';
import {
  type CohortTest,
  type RankedCohort,
  type Spared,
  inEvictionOrder,
  placeInOrder,
} from './eviction-order.ts';
import type { KeyHash } from './key-hash.ts';
import { DigestSum } from '../digest.ts';
import { paddedBytesOf } from '../regions/layout.ts';
import {
  HEAT_MAX,
  NO_ENTRY,
  SegmentIndex,
  type EntryId,
  type SegmentLocation,
} from './segment-index.ts';
import type { Inventory } from '../segment-cache.ts';
import {
  DEFAULT_POLICY,
  hasRank,
  RANK_COUNT,
  RANK_HIGH,
  RANK_IDLE,
  RANK_LOW,
  RANK_ON_TRIAL,
  RANK_PINNED,
  RANK_STABLE,
  type GroupPolicy,
  type Rank,
  type Ranks,
  type Others,
} from './retention.ts';
import { Cohorts } from './cohorts.ts';
import { LeaseTable } from './lease-table.ts';
import { ReadTimes } from './read-times.ts';
import { IDLE, LOADED, ON_TRIAL, READ } from './segment-memory.ts';
import { WatchedEntries } from './watched-entries.ts';

/** Number of entries that a scan examines between two pauses: a few milliseconds of work. */
export const SCAN_SLICE_ENTRIES = 8 * 1024;

/** In front of the group of a retired segment. No path begins with it. */
const RETIRED = '\0';

export interface NewSegment extends SegmentLocation {
  readonly hash: KeyHash;
  readonly lengthBytes: number;
  readonly crc32c: number;
  readonly digest: bigint;
  readonly loadedBy: JobId | undefined;
  /** As in `SegmentKey`. */
  readonly timeS?: number | undefined;
  /** The group of its path (see `retention.ts`). */
  readonly group?: string;
  /** See `cohorts.ts`. */
  readonly label?: string;
  /** Time of the commit, in seconds by the clock of the cache. Absent: it was found at the start. */
  readonly stamp?: number;
  /** A load has brought or used it, on this peer or another one. False: it was read through. */
  readonly isLoaded: boolean;
  /** Read through, and not admitted to the stable part. */
  readonly isOnTrial?: boolean;
}

/** Hears what happens to segments while others are still being read from the disks. */
export interface TableWatcher {
  readonly dropped: (hash: KeyHash) => void;
  readonly released: (job: JobId) => void;
}

export class SegmentTable {
  readonly index: SegmentIndex;
  readonly reads: ReadTimes;
  readonly cohorts: Cohorts;
  /** Grows when a loaded segment comes or goes, or a lease does. */
  changeCount = 0;
  /** Grows when a loaded segment goes, or no longer counts as loaded. */
  lossCount = 0;
  /** For so long after its load, data that nobody has read counts as in use. */
  startTicks = Infinity;
  readonly watched = new WatchedEntries();
  watcher: TableWatcher | undefined;
  onRead: ((id: EntryId) => void) | undefined;
  readonly #leaseSets = new LeaseTable();
  readonly #spaceAtRank = Array.from({ length: RANK_COUNT }, () => 0);
  #policyOf: (group: string) => GroupPolicy = () => DEFAULT_POLICY;
  /** Bytes of live segments by region slot, including padding. */
  readonly #spaceInRegion: number[] = [];
  /** The same for each rank of a slot. */
  readonly #rankSpaceInRegion: number[][] = [];
  /** By region slot: how often a segment that had to be kept may have left the region. */
  readonly #departureCounts: number[] = [];
  readonly #retiredSpace = new Map<number, number>();
  #retiredCount = 0;
  #usedBytes = 0;
  #releaseCount = 0;

  /** @param share of the 5 GiB of addresses for the shared index. Only this thread sees segments beyond it */
  constructor(share = 1) {
    this.index = new SegmentIndex(share);
    this.reads = new ReadTimes(share);
    this.cohorts = new Cohorts(this.index);
  }

  get usedBytes(): number {
    return this.#usedBytes;
  }
  get usedCount(): number {
    return this.index.size - this.#retiredCount;
  }
  /** Bytes of retired segments by region slot. The region with the latest retirement is the last one. */
  get retiredSpace(): ReadonlyMap<number, number> {
    return this.#retiredSpace;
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

  /** Bytes of the region's segments that have one of the ranks. Leases are not considered. */
  spaceIn(slot: number, ranks: Ranks): number {
    const spaces = this.#rankSpaceInRegion[slot] ?? [];
    let sum = 0;
    for (let rank = 0; rank < spaces.length; rank++)
      if (hasRank(ranks, rank as Rank)) sum += spaces[rank] ?? 0;
    return sum;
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
    let isLoaded = segment.isLoaded || leases.size > 0;
    if (older !== NO_ENTRY) {
      isLoaded ||= this.isLoaded(older);
      for (const job of this.#leaseSets.leasesOf(this.index.leaseSetOf(older))) leases.add(job);
      replaced = this.locationOf(older);
      this.kill(older);
    }
    const leaseSet = this.#leaseSets.of(segment.loadedBy, leases, segment.group ?? '');
    const space = paddedBytesOf(segment.lengthBytes);
    this.#leaseSets.enter(leaseSet, space);
    this.#usedBytes += space;
    this.#countSpace(segment.slot, space);
    const id = this.index.insert(segment.hash, {
      slot: segment.slot,
      offset: segment.offset,
      indexOffset: segment.indexOffset,
      lengthBytes: segment.lengthBytes,
      crc32c: segment.crc32c,
      digestLow: Number(segment.digest & 0xffff_ffffn),
      digestHigh: Number(segment.digest >> 32n),
      leaseSet,
      stamp: segment.stamp ?? 0,
      timeS: segment.timeS,
      standing: isLoaded ? LOADED : Number(segment.isOnTrial === true) * ON_TRIAL,
    });
    if (isLoaded) this.changeCount++;
    this.reads.add(id);
    this.cohorts.enter(id, {
      label: segment.label ?? '',
      usedAt: segment.stamp === undefined ? 0 : this.reads.now,
    });
    this.#countRank(id, space);
    return { replaced };
  }

  /** Makes the segment invisible. Its entry is freed with its region. */
  kill(id: EntryId): void {
    if (this.isLoaded(id)) this.changeCount++;
    if (this.isLoaded(id)) this.lossCount++;
    const leaseSet = this.index.leaseSetOf(id);
    const space = paddedBytesOf(this.index.lengthOf(id));
    this.#countRank(id, -space);
    this.#countRetired(id, -1);
    this.cohorts.leave(id);
    this.#leaseSets.leave(leaseSet, space);
    this.#usedBytes -= space;
    this.#countSpace(this.index.slotOf(id), -space);
    this.watcher?.dropped(this.index.hashOf(id));
    this.watched.leave(id);
    this.index.kill(id);
  }

  /** Removes entries that are in no region's list. Returns how many of them were in use. */
  purge(ids: Iterable<EntryId>): number {
    let liveCount = 0;
    for (const id of ids) {
      if (this.index.isLive(id)) {
        if (!this.isRetired(id)) liveCount++;
        this.kill(id);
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
    const space = paddedBytesOf(this.index.lengthOf(id));
    this.#countSpace(this.index.slotOf(id), -space);
    this.#countSpace(location.slot, space);
    this.#countRank(id, -space);
    this.#countRetired(id, -1);
    this.cohorts.countInRegion(id, -1);
    this.index.relocate(id, location);
    this.cohorts.countInRegion(id, 1);
    this.#countRetired(id, 1);
    this.#countRank(id, space);
    this.index.setHeat(id, Math.max(0, this.index.heatOf(id) - 1));
  }

  /** The entry of the segment if it is resident at that place; otherwise NO_ENTRY. */
  findAt(hash: KeyHash, slot: number, indexOffset: number): EntryId {
    const id = this.index.find(hash);
    return id !== NO_ENTRY &&
      this.index.slotOf(id) === slot &&
      this.index.indexOffsetOf(id) === indexOffset
      ? id
      : NO_ENTRY;
  }

  /** Counts a read. @param isMarked a serving thread has written its time already */
  touch(id: EntryId, isMarked = false): void {
    const standing = this.index.standingOf(id);
    if (!isMarked) this.reads.mark(id, standing === 0);
    // A first read also counts for the files of the load that the reader has yet to reach.
    this.cohorts.of(id).usedAt = this.reads.now;
    this.#setStanding(id, (standing & ~IDLE) | (standing & LOADED ? READ : 0));
    if (standing === 0) this.cohorts.moveToEnd(id);
    const heat = this.index.heatOf(id);
    if (heat < HEAT_MAX) this.index.setHeat(id, heat + 1);
    this.onRead?.(id);
  }

  /** Makes the segments of one slice idle that were not read, loaded or leased for so many ticks. */
  markIdle(ticks: number, from: EntryId): void {
    for (let id = from; id < from + SCAN_SLICE_ENTRIES && id <= this.index.highestId; id += 1) {
      if (!this.index.isLive(id)) continue;
      if (this.isLeased(id)) this.reads.mark(id, false);
      else if (this.reads.ageOf(id) >= ticks)
        this.#setStanding(id, (this.index.standingOf(id) & ~READ) | IDLE);
    }
  }

  isLoaded(id: EntryId): boolean {
    return (this.index.standingOf(id) & LOADED) !== 0;
  }

  #setStanding(id: EntryId, standing: number): void {
    if (standing === this.index.standingOf(id)) return;
    if (this.isLoaded(id) && !(standing & LOADED)) this.lossCount++;
    const space = paddedBytesOf(this.index.lengthOf(id));
    const slot = this.index.slotOf(id);
    this.#countRank(id, -space);
    const left = this.cohorts.leave(id);
    this.index.setStanding(id, standing);
    this.cohorts.enter(id, left);
    this.#countRank(id, space);
    this.#departureCounts[slot] = (this.#departureCounts[slot] ?? 0) + 1;
  }

  /** For a segment without a lease. It no longer counts for ended leases either. */
  retire(id: EntryId): void {
    this.#setStanding(id, ON_TRIAL);
    this.#changeGroup(id, this.#leaseSets.of(undefined, new Set(), RETIRED + this.groupOf(id)));
  }

  isRetired(id: EntryId): boolean {
    return this.groupOf(id).startsWith(RETIRED);
  }

  #countRetired(id: EntryId, sign: 1 | -1): void {
    if (!this.isRetired(id)) return;
    const slot = this.index.slotOf(id);
    const space = sign * paddedBytesOf(this.index.lengthOf(id));
    const sum = (this.#retiredSpace.get(slot) ?? 0) + space;
    if (sign > 0 || sum === 0) this.#retiredSpace.delete(slot);
    if (sum > 0) this.#retiredSpace.set(slot, sum);
    this.#retiredCount += sign;
    this.#usedBytes -= space;
  }

  /** Also brings a retired segment back. */
  countAsLoaded(id: EntryId): void {
    if (this.isRetired(id)) {
      const group = this.groupOf(id).slice(RETIRED.length);
      this.#changeGroup(id, this.#leaseSets.inGroup(this.index.leaseSetOf(id), group));
    }
    this.reads.mark(id, false);
    this.#setStanding(id, LOADED | (this.index.standingOf(id) & READ));
  }

  /** The segment counts as loaded from now on. */
  lease(id: EntryId, job: JobId): void {
    this.countAsLoaded(id);
    this.#setLeaseSet(id, this.#leaseSets.withLease(this.index.leaseSetOf(id), job));
    this.cohorts.of(id).usedAt = this.reads.now;
  }

  /** The segment does not count for the ended lease either. */
  endLease(id: EntryId, job: JobId): void {
    this.#setLeaseSet(id, this.#leaseSets.withoutLease(this.index.leaseSetOf(id), job));
    this.#releaseCount++;
  }

  inheritLease(job: JobId, from: JobId): void {
    this.#leaseSets.inherit(job, from);
    this.changeCount++;
  }

  #setLeaseSet(id: EntryId, to: number): void {
    const from = this.index.leaseSetOf(id);
    if (to === from) return;
    this.changeCount++;
    const space = paddedBytesOf(this.index.lengthOf(id));
    this.#leaseSets.enter(to, space);
    this.#leaseSets.leave(from, space);
    const left = this.cohorts.leave(id);
    this.index.setLeaseSet(id, to);
    this.cohorts.enter(id, left);
  }

  relabel(id: EntryId, label: string): void {
    if (this.cohorts.of(id).label === label) return;
    this.cohorts.enter(id, { label, usedAt: this.cohorts.leave(id).usedAt });
  }

  releaseLease(job: JobId): void {
    this.watcher?.released(job);
    for (const { first } of this.cohorts.where((id) => this.isLeasedBy(id, job)))
      this.cohorts.of(first).usedAt &&= this.reads.now;
    this.changeCount++;
    if (this.#leaseSets.release(job)) this.#releaseCount++;
  }

  /** Sets the policy of each group. */
  setPolicy(policyOf: (group: string) => GroupPolicy): void {
    this.#policyOf = policyOf;
    this.#spaceAtRank.fill(0);
    this.#rankSpaceInRegion.length = 0;
    for (const slot of this.#spaceInRegion.keys())
      for (const [{ first }, space] of this.cohorts.inRegion(slot))
        this.#countRank(first, space, slot);
    this.#releaseCount++;
  }

  /** Moves the segment to another group. */
  regroup(id: EntryId, group: string): void {
    const name = this.isRetired(id) ? RETIRED + group : group;
    this.#changeGroup(id, this.#leaseSets.inGroup(this.index.leaseSetOf(id), name));
  }

  #changeGroup(id: EntryId, leaseSet: number): void {
    if (leaseSet === this.index.leaseSetOf(id)) return;
    const space = paddedBytesOf(this.index.lengthOf(id));
    this.#countRank(id, -space);
    this.#countRetired(id, -1);
    this.#setLeaseSet(id, leaseSet);
    this.#countRetired(id, 1);
    this.#countRank(id, space);
    this.#releaseCount++;
  }

  policyOf(id: EntryId): GroupPolicy {
    const group = this.groupOf(id);
    if (!group.startsWith(RETIRED)) {
      const policy = this.#policyOf(group);
      return policy.others && this.isOfOthers(id, policy.others) ? policy.others : policy;
    }
    const { rank, ttlMs } = this.#policyOf(group.slice(RETIRED.length));
    const expires = ttlMs !== undefined && rank !== RANK_PINNED;
    return { rank: RANK_LOW, quotas: [], ...(expires && { ttlMs }) };
  }
  isOfOthers(id: EntryId, { jobs, withReads }: Others): boolean {
    return this.index.standingOf(id) & LOADED
      ? jobs.includes(this.loadsOf(id)[0] ?? '')
      : withReads;
  }
  groupOf(id: EntryId): string {
    return this.#leaseSets.groupOf(this.index.leaseSetOf(id));
  }
  spaceWhere(isCounted: Parameters<LeaseTable['spaceWhere']>[0]): number {
    return this.#leaseSets.spaceWhere(isCounted);
  }
  spaceByGroup(): ReadonlyMap<string, number> {
    return this.#leaseSets.spaceByGroup();
  }

  /** What is read through below a rule of low priority never gets into the stable part. */
  rankOf(id: EntryId): Rank {
    const { rank } = this.policyOf(id);
    const standing = this.index.standingOf(id);
    if (rank === RANK_PINNED) return rank;
    if (standing & LOADED) return standing & IDLE && rank !== RANK_HIGH ? RANK_IDLE : rank;
    if (rank === RANK_HIGH && !(standing & IDLE)) return rank;
    return standing === 0 && rank !== RANK_LOW ? RANK_STABLE : RANK_ON_TRIAL;
  }

  /** Whether the segment must be kept when those of these ranks are evicted. */
  isKept(id: EntryId, ranks: Ranks): boolean {
    return this.isLeased(id) || !hasRank(ranks, this.rankOf(id));
  }

  #countRank(id: EntryId, space: number, slot = this.index.slotOf(id)): void {
    const rank = this.rankOf(id);
    const inRegion = (this.#rankSpaceInRegion[slot] ??= this.#spaceAtRank.map(() => 0));
    inRegion[rank] = (inRegion[rank] ?? 0) + space;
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
  loadsOf(id: EntryId): JobId[] {
    return this.#leaseSets.loadsOf(this.index.leaseSetOf(id));
  }

  leaseHolders(): ReadonlySet<JobId> {
    return this.#leaseSets.holders();
  }
  openLeaseHolders(): JobId[] {
    return this.#leaseSets.openHolders();
  }
  settleLease(job: JobId): void {
    this.#leaseSets.settle(job);
  }

  locationOf(id: EntryId): SegmentLocation {
    return {
      slot: this.index.slotOf(id),
      offset: this.index.offsetOf(id),
      indexOffset: this.index.indexOffsetOf(id),
    };
  }

  /** Bytes of the region that must be kept when segments of these ranks are evicted. */
  keptSpaceOf(slot: number, ranks: Ranks, spared?: Spared): number {
    let kept = 0;
    for (const [{ first }, space] of this.cohorts.inRegion(slot))
      if (this.isKept(first, ranks) || this.isSpared(first, spared)) kept += space;
    return kept;
  }

  isSpared(id: EntryId, spared: Spared | undefined): boolean {
    return spared?.has(this.cohorts.of(id)) === true;
  }

  /** The cohorts without a lease. */
  unleased(): RankedCohort[] {
    return this.cohorts
      .where((id) => !this.isLeased(id))
      .map((cohort) => ({
        cohort,
        rank: this.rankOf(cohort.first),
        space: cohort.space,
        place: placeInOrder(this, cohort),
      }));
  }

  isUnder(id: EntryId, quotaPath: string): boolean {
    return this.policyOf(id).quotas.some(({ path }) => path === quotaPath);
  }

  /** The segments below the quota of this path that may be evicted, in their order. */
  evictable(
    quotaPath: string,
    ranks: Ranks,
    isExpected?: CohortTest,
  ): Generator<EntryId, undefined> {
    return inEvictionOrder(
      this,
      (id) => !this.isKept(id, ranks) && this.isUnder(id, quotaPath),
      isExpected,
    );
  }

  /** The segments that the job leases. */
  inventory(job: JobId): Inventory {
    const isCounted = (id: EntryId): boolean =>
      this.#leaseSets.isCountedFor(this.index.leaseSetOf(id), job);
    const digest = new DigestSum();
    let [segmentCount, bytes] = [0, 0];
    for (const cohort of this.cohorts.where(isCounted)) {
      segmentCount += cohort.count;
      bytes += cohort.bytes;
      digest.addAll(cohort.digest);
    }
    return { segmentCount, bytes, digest: digest.toString() };
  }
}
