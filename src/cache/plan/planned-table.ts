/**
 * The segments of a cache as a plan changes them: what the planned load stores, moves and evicts is
 * noted beside the real table, which stays as it is. It takes two bits for each resident segment, and
 * a few bytes for each one that the plan moves or stores.
 *
 * The real cache goes on meanwhile, so a segment may disappear under the plan. The plan is an
 * estimate then, and never fails for it.
 */
import type { Cohort, Cohorts } from '../index/cohorts.ts';
import type { CohortTest, RankedCohort, Spared } from '../index/eviction-order.ts';
import { paddedBytesOf } from '../regions/layout.ts';
import type { ReclaimedTable } from '../regions/reclaimed-parts.ts';
import { hasRank, type Rank, type Ranks } from '../index/retention.ts';
import type { QuotaTable } from '../index/quota-room.ts';
import type { EntryId } from '../index/segment-index.ts';
import type { SegmentTable } from '../index/segment-table.ts';

/** The segments that the planned load stores have ids from here on. */
const FIRST_PLANNED: EntryId = 2 ** 32;

export class PlannedTable implements ReclaimedTable, QuotaTable {
  readonly #table: SegmentTable;
  /** Resident segments that the plan has evicted or replaced. */
  readonly #gone = new BitSet();
  readonly #replaced = new BitSet();
  /** Resident segments that the planned load uses, and so leases. */
  readonly #leased = new BitSet();
  /** Lengths of the segments that the planned load stores, by id. */
  readonly #lengths: number[] = [];
  /** Regions that the plan has emptied: only what it put there since counts. */
  readonly #emptied = new Set<number>();
  /** What the plan has put into a region, by its slot. */
  readonly #added = new Map<number, EntryId[]>();
  /** The regions of the segments that the plan has moved, and how often it moved them. */
  readonly #moved = new Map<EntryId, { readonly slot: number; readonly count: number }>();
  /** Changes of the live space, for each slot in which the plan has changed anything. */
  readonly #space = new Map<number, number>();
  /** What the planned load leases, by slot. A region that has nothing else needs no look at its segments. */
  readonly #leasedSpace = new Map<number, number>();
  readonly #releaseCounts = new Map<number, number>();
  readonly #spaceByGroup = new Map<string, number>();
  /** The real table keeps what the plan evicts, so each search goes on where the last one has ended. */
  readonly #searches = new Map<
    string,
    { id?: EntryId | undefined; rest: Iterator<EntryId, undefined> }
  >();
  /** What the plan has evicted or leased of each cohort. */
  readonly #takenSpace = new Map<Readonly<Cohort>, number>();
  readonly cohorts: Pick<Cohorts, 'of'>;
  readonly spaceAtRank: number[];
  /** A plan takes retired segments for dead space. */
  readonly retiredSpace = new Map<number, number>();
  #leasedBytes = 0;
  #addedBytes = 0;
  /** The region that was emptied last. */
  #takenSlot = 0;

  readonly index = {
    takeRegion: (slot: number): EntryId[] => this.#takeRegion(slot),
    isLive: (id: EntryId): boolean =>
      id >= FIRST_PLANNED || (!this.#gone.has(id) && this.#table.index.isLive(id)),
    heatOf: (id: EntryId): number =>
      id >= FIRST_PLANNED
        ? 0
        : Math.max(0, this.#table.index.heatOf(id) - (this.#moved.get(id)?.count ?? 0)),
    lengthOf: (id: EntryId): number =>
      id >= FIRST_PLANNED
        ? (this.#lengths[id - FIRST_PLANNED] ?? 0)
        : this.#table.index.lengthOf(id),
  };

  constructor(table: SegmentTable) {
    this.#table = table;
    this.cohorts = table.cohorts;
    this.spaceAtRank = [...table.spaceAtRank];
    for (const slot of table.retiredSpace.keys())
      for (const id of this.#contentsOf(slot)) if (table.isRetired(id)) this.replace(id);
    this.#addedBytes = 0;
    this.evictedSlots.clear();
  }

  get leasedBytes(): number {
    return this.#table.leasedBytes + this.#leasedBytes;
  }

  /** By how much the plan changes the bytes in use; less than 0 if more goes than comes. */
  get addedBytes(): number {
    return this.#addedBytes;
  }

  /** The regions on the disk of the segments that the plan has evicted. */
  readonly evictedSlots = new Set<number>();

  /** Whether the plan has evicted the segment. */
  isEvicted(id: EntryId): boolean {
    return this.#gone.has(id) && !this.#replaced.has(id);
  }

  liveSpaceOf(slot: number): number {
    const resident = this.#emptied.has(slot) ? 0 : this.#table.liveSpaceOf(slot);
    return Math.max(0, resident + (this.#space.get(slot) ?? 0));
  }

  keptSpaceOf(slot: number, ranks: Ranks, spared?: Spared): number {
    if (this.#leasedSpace.get(slot) === this.liveSpaceOf(slot)) return this.liveSpaceOf(slot);
    if (!this.#space.has(slot) && !this.#emptied.has(slot))
      return this.#table.keptSpaceOf(slot, ranks, spared);
    let space = 0;
    for (const id of this.#contentsOf(slot))
      if (this.index.isLive(id) && (this.isKept(id, ranks) || this.isSpared(id, spared)))
        space += paddedBytesOf(this.index.lengthOf(id));
    return space;
  }

  releaseCountOf(slot: number): number {
    return this.#table.releaseCountOf(slot) + (this.#releaseCounts.get(slot) ?? 0);
  }

  isKept(id: EntryId, ranks: Ranks): boolean {
    return this.isLeased(id) || !hasRank(ranks, this.rankOf(id));
  }

  isLeased(id: EntryId): boolean {
    return id >= FIRST_PLANNED || this.#leased.has(id) || this.#table.isLeased(id);
  }

  rankOf(id: EntryId): Rank {
    return this.#table.rankOf(id);
  }

  groupOf(id: EntryId): string {
    return this.#table.groupOf(id);
  }

  isSpared(id: EntryId, spared: Spared | undefined): boolean {
    return id < FIRST_PLANNED && this.#table.isSpared(id, spared);
  }

  unleased(): RankedCohort[] {
    return this.#table
      .unleased()
      .map((it) => ({ ...it, space: it.space - (this.#takenSpace.get(it.cohort) ?? 0) }))
      .filter(({ space }) => space > 0);
  }

  *evictable(
    quotaPath: string,
    ranks: Ranks,
    isExpected?: CohortTest,
  ): Generator<EntryId, undefined> {
    const name = `${ranks} ${quotaPath}`;
    const search = this.#searches.get(name) ?? {
      rest: this.#table.evictable(quotaPath, ranks, isExpected),
    };
    this.#searches.set(name, search);
    for (
      search.id ??= search.rest.next().value;
      search.id !== undefined;
      search.id = search.rest.next().value
    )
      if (this.index.isLive(search.id) && !this.isLeased(search.id)) yield search.id;
  }

  spaceByGroup(): ReadonlyMap<string, number> {
    const sums = new Map(this.#table.spaceByGroup());
    for (const [group, space] of this.#spaceByGroup) add(sums, group, space);
    return sums;
  }

  /** The planned load stores a segment in the region. */
  put(slot: number, lengthBytes: number, { group, rank }: { group: string; rank: Rank }): void {
    const space = paddedBytesOf(lengthBytes);
    this.#lengths.push(lengthBytes);
    this.#addTo(slot, FIRST_PLANNED + this.#lengths.length - 1, space);
    add(this.#spaceByGroup, group, space);
    this.spaceAtRank[rank] = (this.spaceAtRank[rank] ?? 0) + space;
    this.#leasedBytes += space;
    this.#addedBytes += space;
  }

  /** The planned load uses a resident segment: it is not evicted any more. */
  lease(id: EntryId): void {
    if (this.isLeased(id)) return;
    this.#leased.add(id);
    const space = paddedBytesOf(this.index.lengthOf(id));
    add(this.#takenSpace, this.cohorts.of(id), space);
    add(this.#leasedSpace, this.#moved.get(id)?.slot ?? this.#table.index.slotOf(id), space);
    add(this.#space, this.#table.index.slotOf(id), 0);
    this.#leasedBytes += space;
  }

  /** The planned load stores the segment again: this copy is dead space. */
  replace(id: EntryId): void {
    this.remove(id);
    this.#replaced.add(id);
  }

  /** Removes a segment whose region stays. */
  remove(id: EntryId): void {
    const slot = this.#moved.get(id)?.slot ?? this.#table.index.slotOf(id);
    add(this.#space, slot, -paddedBytesOf(this.index.lengthOf(id)));
    add(this.#releaseCounts, slot, 1);
    this.#forget(id);
  }

  purge(ids: Iterable<EntryId>): number {
    let count = 0;
    for (const id of ids) {
      if (id >= FIRST_PLANNED || !this.index.isLive(id)) continue;
      this.#forget(id);
      count += 1;
    }
    return count;
  }

  putBack(ids: Iterable<EntryId>): void {
    for (const id of ids)
      if (this.index.isLive(id))
        this.#addTo(this.#takenSlot, id, paddedBytesOf(this.index.lengthOf(id)));
  }

  move(id: EntryId, slot: number): void {
    this.#addTo(slot, id, paddedBytesOf(this.index.lengthOf(id)));
    this.#moved.set(id, { slot, count: (this.#moved.get(id)?.count ?? 0) + 1 });
  }

  #forget(id: EntryId): void {
    const space = paddedBytesOf(this.index.lengthOf(id));
    const rank = this.rankOf(id);
    this.spaceAtRank[rank] = (this.spaceAtRank[rank] ?? 0) - space;
    add(this.#spaceByGroup, this.groupOf(id), -space);
    this.#addedBytes -= space;
    add(this.#takenSpace, this.cohorts.of(id), space);
    this.#gone.add(id);
    this.evictedSlots.add(this.#table.index.slotOf(id));
  }

  #takeRegion(slot: number): EntryId[] {
    const ids = this.#contentsOf(slot);
    this.#takenSlot = slot;
    this.#emptied.add(slot);
    this.#added.delete(slot);
    this.#leasedSpace.delete(slot);
    this.#space.delete(slot);
    add(this.#releaseCounts, slot, 1);
    return ids;
  }

  /** The entries of the region, the oldest first. */
  #contentsOf(slot: number): EntryId[] {
    const ids: EntryId[] = [];
    if (!this.#emptied.has(slot)) {
      this.#table.index.forEachInRegion(slot, (id) => {
        if (this.index.isLive(id)) ids.push(id);
      });
      ids.reverse();
    }
    for (const id of this.#added.get(slot) ?? []) ids.push(id);
    return ids;
  }

  #addTo(slot: number, id: EntryId, space: number): void {
    const ids = this.#added.get(slot);
    if (ids) ids.push(id);
    else this.#added.set(slot, [id]);
    add(this.#space, slot, space);
    if (this.isLeased(id)) add(this.#leasedSpace, slot, space);
  }
}

function add<Key>(sums: Map<Key, number>, key: Key, delta: number): void {
  sums.set(key, (sums.get(key) ?? 0) + delta);
}

/** A set of whole numbers from 0 on. It takes a bit for each number up to the largest one. */
class BitSet {
  #words = new Uint32Array(64);

  has(value: number): boolean {
    return ((this.#words[value >>> 5] ?? 0) & (1 << (value & 31))) !== 0;
  }

  add(value: number): void {
    const at = value >>> 5;
    if (at >= this.#words.length) {
      const words = new Uint32Array(Math.max(at + 1, 2 * this.#words.length));
      words.set(this.#words);
      this.#words = words;
    }
    this.#words[at] = (this.#words[at] ?? 0) | (1 << (value & 31));
  }
}
