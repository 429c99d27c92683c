/**
 * Finds places for new segments in one directory, and empties regions when it is full. A region
 * with enough dead space goes first: all its live segments are moved to another region. Next is one
 * with enough retired segments, those that were replaced longest ago first. If there is
 * none, segments have to be evicted. Those that must be kept, and some that were read, are moved
 * before; the others are evicted. To be kept are leased segments and those whose rank the fill may
 * not evict (`eviction-steps.ts`).
 *
 * Known limit: a fill can get `cache_full` although some data could be evicted. The peer must have been
 * killed while it emptied a region, its disk must lack room for another one, readers must have used every
 * candidate at its one attempt after the restart, and a load must then lease segments in all regions.
 *
 * Invariant: a leased or pinned segment is never evicted, and a moved segment is durable in its new
 * place before its old region is reset.
 */
import type { RingloadError } from '../../base/errors.ts';
import { LARGE_ALIGNMENT_BYTES, paddedBytesOf, wholePagesOf } from './layout.ts';
import type { NewSegmentPlace, Region } from './region.ts';
import { GAIN_MIN_SHARE, type PlaceRequest, DEAD_MIN_SHARE } from './region-set.ts';
import { NO_RANKS, RANK_ON_TRIAL, type Ranks } from '../index/retention.ts';
import { stepsWithin, type EvictionStep } from './eviction-steps.ts';
import type { EvictionReason } from '../index/evictions.ts';
import type { EntryId } from '../index/segment-index.ts';
import { SCAN_SLICE_ENTRIES } from '../index/segment-table.ts';
import type { MoveSegment, ReclaimedDirectory, ReclaimedParts } from './reclaimed-parts.ts';

/**
 * `busy`: there may be space when readers or writers have finished. `full`: there is space only
 * when leases or pins end.
 */
export type NoPlace = 'busy' | 'full';

/** Number of regions that are emptied for one reservation before it has to wait. */
const ROUND_MAX_COUNT = 8;
/** Number of moves at the same time: enough that one sync covers many. */
const MOVE_BATCH_COUNT = 64;

const SHRINKING: EvictionReason = { cause: 'shrink' };

/** A region to empty, and what may be evicted of it. */
interface Victim extends Pick<EvictionStep, 'ranks' | 'isHot' | 'spared'> {
  readonly region: Region;
}

/** Called whenever something has to be evicted. */
type Steps = () => Iterable<EvictionStep>;

/** The bytes of a region that emptying it does not gain. */
type Cost = (region: Region, movedBytes: number) => number;
const asMoved: Cost = (_region, movedBytes) => movedBytes;
/** The same segments may leave the same end of the next region unused, and would be moved for ever. */
const withTail: Cost = (region, movedBytes) => (movedBytes > 0 ? movedBytes + region.tailSpace : 0);

export interface ShrinkRequest {
  /** The most that may be evicted at this moment. */
  readonly ranks: () => Ranks;
  /** Makes a shelved region free, if the disk has room for it. */
  readonly borrow: () => void;
  /** Takes a free region out of the set. */
  readonly giveBack: (region: Region) => Promise<void>;
}

export class RegionReclaimer<Directory extends ReclaimedDirectory> {
  readonly #directory: Directory;
  readonly #parts: Omit<ReclaimedParts<Directory>, 'directories'>;
  readonly #moveSegment: MoveSegment<Directory>;
  #queue: Promise<unknown> = Promise.resolve();
  #queueLength = 0;
  /** Of the call whose turn it is. */
  #reason = SHRINKING;
  /**
   * A change of the rules, or the end of the last process, interrupted the emptying of a region. The open
   * region has the only room to move segments into, so new segments wait until that is done.
   */
  #isInterrupted: boolean;

  constructor(
    directory: Directory,
    parts: Omit<ReclaimedParts<Directory>, 'directories'>,
    moveSegment: MoveSegment<Directory>,
  ) {
    this.#directory = directory;
    this.#parts = parts;
    this.#moveSegment = moveSegment;
    this.#isInterrupted = directory.set.freeCount === 0 && directory.set.usableCount > 1;
  }

  /**
   * A place in the open region, which gets pinned. Undefined when there is none, or when other
   * calls are already waiting for one.
   */
  tryPlace(lengthBytes: number): NewSegmentPlace | undefined {
    const isAllowed =
      this.#queueLength === 0 && !this.#isInterrupted && !this.#directory.room.obstacle;
    return isAllowed ? this.#allocate(lengthBytes) : undefined;
  }

  /**
   * A place for a segment, after emptying regions if necessary. Calls are served in their order.
   * @throws cache_io
   */
  makePlace(
    lengthBytes: number,
    steps: Steps,
    reason: EvictionReason,
  ): Promise<NewSegmentPlace | NoPlace> {
    return this.#inTurn(() => this.#makePlace(lengthBytes, steps), reason);
  }

  /**
   * Does one step towards a directory with fewer regions, or without this misfit. Returns the reason when
   * that is not possible.
   * @throws cache_io
   */
  shrink(request: ShrinkRequest, misfit?: Region): Promise<NoPlace | undefined> {
    return this.#inTurn(() =>
      misfit ? this.#emptyMisfit(misfit, request) : this.#shrink(request),
    );
  }

  /**
   * Frees the region if it has no segment, and gives its blocks back if it is beyond the reserve.
   * @throws cache_io
   */
  trim(region: Region, deallocate: () => Promise<void>): Promise<void> {
    return this.#inTurn(async () => {
      const { set, table, state } = this.#directory;
      if (state !== 'ok' || !this.#parts.reading.isDone || region.pinCount > 0) return;
      if (this.#isInterrupted || !this.#parts.retention.isKnown) return;
      if (region.state === 'sealed' && table.liveSpaceOf(region.slot) === 0)
        await this.#reclaim({ region, ranks: NO_RANKS }, 0);
      if (set.isBeyondReserve(region)) await deallocate();
    });
  }

  #inTurn<T>(work: () => Promise<T>, reason = SHRINKING): Promise<T> {
    this.#queueLength++;
    const result = this.#queue.then(() => {
      this.#reason = reason;
      return work();
    });
    this.#queue = result
      .catch(() => undefined)
      .finally(() => {
        this.#queueLength--;
      });
    return result;
  }

  /** Whether a segment of this length has a place only after others were evicted. */
  needsEviction(lengthBytes: number): boolean {
    const { set } = this.#directory;
    if (set.freeCount > 1) return false;
    return !this.#findEmptiest(this.#requestFor(paddedBytesOf(lengthBytes)));
  }

  /** Segments will come: the first one shall not wait for the files of its region. */
  expect(): void {
    if (!this.#directory.set.open) this.#prepareNext();
  }

  /** Opens the next region if that evicts nothing, and nothing else is going on. */
  openAhead(): void {
    const { set, room } = this.#directory;
    if (this.#queueLength > 0 || this.#isInterrupted || room.obstacle || set.freeCount <= 1) return;
    // The directory counts an error.
    const opened = this.#directory.openNextRegion().catch(() => undefined);
    void this.#inTurn(() => opened);
  }

  /** For a directory that is out of service: its fault may have interrupted the emptying of a region. */
  async restart(): Promise<void> {
    await this.idle();
    this.#isInterrupted = true;
  }

  /** Resolves when no call is under way. */
  async idle(): Promise<void> {
    await this.#queue;
  }

  #allocate(lengthBytes: number): NewSegmentPlace | undefined {
    const region = this.#directory.set.open;
    const offset = region?.allocate(lengthBytes);
    if (!region || offset === undefined) return undefined;
    this.#directory.pin(region);
    this.#directory.reservedBytes += paddedBytesOf(lengthBytes);
    if (region.tailSpace < region.sizeBytes / 2) this.#prepareNext();
    return { region, offset };
  }

  /**
   * Prepares the next region if more than one is free. Otherwise a region has to be emptied first.
   */
  #prepareNext(): void {
    if (this.#directory.set.freeCount > 1) this.#directory.prepareNextRegion();
  }

  async #makePlace(lengthBytes: number, steps: Steps): Promise<NewSegmentPlace | NoPlace> {
    for (let round = 0; round < ROUND_MAX_COUNT; round++) {
      this.#directory.checkServing();
      const { obstacle: fullDisk } = this.#directory.room;
      if (fullDisk) return fullDisk;
      if (this.#isInterrupted && !(await this.#resume(steps))) return 'busy';
      const place = this.#allocate(lengthBytes);
      if (place) return place;
      if (this.needsEviction(lengthBytes)) await this.#parts.users?.beforeEviction();
      const obstacle = await this.#advance(paddedBytesOf(lengthBytes), steps);
      if (obstacle) return obstacle;
    }
    return 'busy';
  }

  /** Packs the kept segments of several regions together, in one turn, so that no fill takes the gain. */
  async #shrink({ ranks, borrow, giveBack }: ShrinkRequest): Promise<NoPlace | undefined> {
    const directory = this.#directory;
    const { set } = directory;
    const { retention, reading, users } = this.#parts;
    for (let round = 0; round <= 1 / GAIN_MIN_SHARE && directory.state === 'ok'; round++) {
      const hasSurplus = set.freeCount > (set.isFilled ? 1 : 0);
      const region = hasSurplus ? set.free.findLast((it) => it.isAllocated) : undefined;
      if (region) return giveBack(region).then(() => undefined);
      await users?.beforeEviction();
      if (!retention.isKnown || !reading.isDone) return 'busy';
      if (!this.#gainsRegion(ranks())) return set.isDraining ? 'busy' : 'full';
      if (set.freeCount === 0 && !set.isDraining) borrow();
      const steps = (): Iterable<EvictionStep> => stepsWithin(ranks())(directory, true);
      const victim = this.#chooseVictim(this.#requestFor(0), steps, withTail);
      if (typeof victim === 'string') return victim;
      const reclaim = () =>
        this.#reclaim(
          { region: victim.region, ranks: victim.ranks & ranks(), spared: victim.spared },
          0,
        );
      set.sealEarly(victim.region);
      // The open region is filled up before the free one is opened.
      if (await reclaim()) {
        if (set.freeCount === 0 || this.#isInterrupted) return 'busy';
        await directory.openNextRegion();
        if (await reclaim()) return 'busy';
      }
      if (victim.region.state === 'draining') return undefined;
    }
    return 'busy';
  }

  /** Its kept segments get their places as those of a load do, and may need several regions. */
  async #emptyMisfit(region: Region, { ranks }: ShrinkRequest): Promise<NoPlace | undefined> {
    const directory = this.#directory;
    const { set, table } = directory;
    const { retention, reading } = this.#parts;
    while (directory.state === 'ok' && retention.isKnown && reading.isDone) {
      if (region.state !== 'sealed' || region.pinCount > 0) break;
      const ids = table.index.takeRegion(region.slot);
      table.putBack(ids);
      const length = ids
        .filter((id) => table.index.isLive(id) && table.isKept(id, ranks()))
        .reduce((max, id) => Math.max(max, table.index.lengthOf(id), 1), 0);
      if (length > set.regionSizeBytes) return 'full';
      if (length > 0) {
        const place = await this.#makePlace(length, () => stepsWithin(ranks())(directory, true));
        if (typeof place === 'string') return place;
        place.region.giveBack(place.offset, length);
        directory.unpin(place.region);
      }
      if (!(await this.#reclaim({ region, ranks: ranks() }, 0))) return undefined;
    }
    return 'busy';
  }

  /** Whether evicting all these ranks would make one more region free. */
  #gainsRegion(ranks: Ranks): boolean {
    let gain = 0;
    const { regions, misfits } = this.#directory.set;
    return regions.some((region) => {
      if (misfits.has(region)) return false;
      if (region.state !== 'open' && region.state !== 'sealed') return false;
      const kept = this.#knownKept(region, ranks) ?? this.#countKept(region, ranks);
      const share =
        1 - (region.state === 'open' ? kept : withTail(region, kept)) / region.sizeBytes;
      return share >= GAIN_MIN_SHARE && (gain += share) >= 1;
    });
  }

  /** Tries once more to free a region. False while the rules or the index are not known. */
  async #resume(steps: Steps): Promise<boolean> {
    if (!this.#parts.retention.isKnown || !this.#parts.reading.isDone) return false;
    this.#isInterrupted = false;
    if (this.#directory.set.freeCount === 0) await this.#advance(0, steps);
    return !(this.#isInterrupted as boolean);
  }

  /**
   * Does one step towards an open region with `space` free bytes. Returns the reason when that is
   * not possible.
   */
  async #advance(space: number, steps: Steps): Promise<NoPlace | undefined> {
    const { set } = this.#directory;
    if (set.freeCount > 1 || (set.freeCount === 1 && !set.isFilled)) {
      await this.#directory.openNextRegion();
      return undefined;
    }
    // The only region of a full disk is emptied itself: there is none to move segments into.
    if (set.open && set.usableCount === 1) set.sealEarly(set.open);
    const request = this.#requestFor(space);
    const choice = this.#chooseVictim(request, steps);
    if (typeof choice === 'string') return choice;
    if (set.freeCount > 0) await this.#directory.openNextRegion();
    return this.#reclaim(choice, request.room - request.space);
  }

  #requestFor(space: number): PlaceRequest {
    const { set } = this.#directory;
    if (set.freeCount > 0) {
      return { space, room: set.regionSizeBytes, mayTakeOpen: true };
    }
    // There is no free region to move segments into. This happens after a crash, with an abandoned
    // region, or with a slow reader.
    return { space: 0, room: wholePagesOf(set.open?.tailSpace ?? 0), mayTakeOpen: false };
  }

  #findEmptiest(request: PlaceRequest, cost = asMoved): Region | undefined {
    const { set, table } = this.#directory;
    return set.chooseEmptiest(request, (region) => cost(region, table.liveSpaceOf(region.slot)));
  }

  #findRetired(request: PlaceRequest, cost: Cost): Region | undefined {
    const { set, table } = this.#directory;
    const spaces = [...table.retiredSpace];
    for (let count = 1; count < 2 * spaces.length; count *= 2) {
      const oldest = new Map(spaces.slice(0, count));
      const keptOf = ({ slot }: Region): number =>
        table.liveSpaceOf(slot) - (oldest.get(slot) ?? 0);
      const region = set.chooseEmptiest(request, (each) => cost(each, keptOf(each)));
      if (region) return region;
    }
    return undefined;
  }

  /**
   * Chooses a region that can be emptied without evicting anything, or else one to empty at the
   * earliest possible step.
   */
  #chooseVictim(request: PlaceRequest, steps: Steps, cost = asMoved): Victim | NoPlace {
    let obstacle: NoPlace = 'full';
    // While segments are being assigned to groups, any of them may turn out to be pinned. While the
    // index is being filled, it is not known what a region holds.
    if (!this.#parts.retention.isKnown || !this.#parts.reading.isDone) return 'busy';
    const emptiest = this.#findEmptiest(request, cost);
    if (emptiest) return { region: emptiest, ranks: NO_RANKS };
    const retired = this.#findRetired(request, cost);
    if (retired) return { region: retired, ranks: 1 << RANK_ON_TRIAL };
    for (const step of steps()) {
      const choice = this.#chooseAtStep(request, step, cost);
      if (typeof choice !== 'string') return choice;
      if (choice === 'busy') obstacle = 'busy';
      if (choice === 'busy' && step.waits) break;
    }
    return obstacle;
  }

  #chooseAtStep(request: PlaceRequest, step: EvictionStep, cost: Cost): Victim | NoPlace {
    const { set, table } = this.#directory;
    const { ranks, isSparing, takes, spared } = step;
    if (spared) {
      const keptSpaceOf = (region: Region): number => {
        const kept = table.keptSpaceOf(region.slot, ranks, spared);
        if (kept > region.sizeBytes * (1 - DEAD_MIN_SHARE)) return region.sizeBytes;
        // The spared segments are moved after the others, and may begin on another page.
        return kept > 0 ? cost(region, kept) + LARGE_ALIGNMENT_BYTES : 0;
      };
      const choice = set.chooseVictim({ ...request, isSparing, keptSpaceOf });
      return choice.kind === 'victim' ? { ...step, region: choice.region } : choice.kind;
    }
    const count = (region: Region): number => this.#countKept(region, ranks);
    const known = (region: Region): number | undefined =>
      takes?.(region) === false ? region.sizeBytes : this.#knownKept(region, ranks);
    for (;;) {
      const choice = set.chooseVictim({
        ...request,
        isSparing,
        keptSpaceOf: (region) => cost(region, known(region) ?? count(region)),
      });
      if (choice.kind !== 'victim') return choice.kind;
      // Count again: leases may have been added since the last count. A removed lease has changed
      // `releaseCountOf`, so the count would have been repeated already.
      const before = known(choice.region);
      if (count(choice.region) === before) return { ...step, region: choice.region };
    }
  }

  #countKept(region: Region, ranks: Ranks): number {
    const { table } = this.#directory;
    const bytes = table.keptSpaceOf(region.slot, ranks);
    region.keptSpace[ranks] = { bytes, atReleaseCount: table.releaseCountOf(region.slot) };
    return bytes;
  }

  #knownKept({ keptSpace, slot }: Region, ranks: Ranks): number | undefined {
    const kept = keptSpace[ranks];
    return kept?.atReleaseCount === this.#directory.table.releaseCountOf(slot)
      ? kept.bytes
      : undefined;
  }

  /**
   * Moves the segments that must be kept, and read ones as far as `room` bytes allow. Evicts the
   * others and frees the region.
   */
  async #reclaim(
    { region: victim, ranks, isHot, spared }: Victim,
    room: number,
  ): Promise<NoPlace | undefined> {
    const { table } = this.#directory;
    // A summary would lack the entries that are taken out.
    victim.isSummarized = true;
    const remaining = new Set(table.index.takeRegion(victim.slot));
    let isEmptied = false;
    try {
      // Move twice, because a segment can get its first lease while others are being moved.
      if (await this.#moveKept(remaining, ranks)) {
        const isSpared = (id: EntryId) => table.index.isLive(id) && table.isSpared(id, spared);
        if (spared) await this.#moveAll([...remaining].filter(isSpared), remaining);
        if (isHot) await this.#moveHot(remaining, room, isHot);
        if (remaining.size > SCAN_SLICE_ENTRIES) await this.#evictInSlices(remaining, ranks);
        isEmptied = await this.#moveKept(remaining, ranks);
      }
    } finally {
      if (isEmptied || this.#directory.state === 'failed') {
        if (isEmptied) this.#parts.evictions?.note(remaining, this.#reason);
        table.purge(remaining);
      } else {
        table.putBack(remaining);
      }
    }
    if (!isEmptied) return 'busy';
    await this.#directory.retire(victim);
    return undefined;
  }

  async #evictInSlices(remaining: Set<EntryId>, ranks: Ranks): Promise<void> {
    const { table } = this.#directory;
    let seenCount = 0;
    for (const id of remaining) {
      if (++seenCount % SCAN_SLICE_ENTRIES === 0) await this.#directory.pause?.();
      if (!this.#parts.retention.isKnown) return;
      if (!table.index.isLive(id) || !table.isKept(id, ranks)) {
        remaining.delete(id);
        this.#parts.evictions?.note([id], this.#reason);
        table.purge([id]);
      }
    }
  }

  /**
   * Moves the segments that must be kept. False when one of them has no space. When it returns
   * true, none of the remaining segments must be kept.
   */
  async #moveKept(remaining: Set<EntryId>, ranks: Ranks): Promise<boolean> {
    const { table } = this.#directory;
    for (;;) {
      this.#isInterrupted = !this.#parts.retention.isKnown;
      if (this.#isInterrupted) return false;
      const kept = [...remaining].filter((id) => table.index.isLive(id) && table.isKept(id, ranks));
      if (kept.length === 0) return true;
      if (!(await this.#moveAll(kept, remaining))) return false;
    }
  }

  /** Moves segments that were read, the oldest first, up to half a region. */
  async #moveHot(
    remaining: Set<EntryId>,
    room: number,
    isHot: (id: EntryId) => boolean,
  ): Promise<void> {
    const { table, set } = this.#directory;
    const half = set.regionSizeBytes / 2;
    const used = room - (set.open?.tailSpace ?? 0);
    let budget = Math.min(half, room) - Math.max(0, used) - 2 * LARGE_ALIGNMENT_BYTES;
    const hot = [...remaining].filter((id) => {
      if (!table.index.isLive(id) || !isHot(id)) return false;
      budget -= paddedBytesOf(table.index.lengthOf(id));
      return budget >= 0;
    });
    await this.#moveAll(hot, remaining);
  }

  /** False when the open region has no space for one of them. */
  async #moveAll(ids: readonly EntryId[], remaining: Set<EntryId>): Promise<boolean> {
    const { index } = this.#directory.table;
    // The large segments go first: see `PlaceRequest.room`.
    const sorted = [...ids].sort((left, right) => index.lengthOf(right) - index.lengthOf(left));
    for (let start = 0; start < sorted.length; start += MOVE_BATCH_COUNT) {
      const batch = sorted.slice(start, start + MOVE_BATCH_COUNT);
      const moves = batch.map((id) => this.#move(id, remaining));
      const outcomes = await Promise.allSettled(moves);
      for (const outcome of outcomes) {
        if (outcome.status === 'rejected') throw outcome.reason as RingloadError;
        if (!outcome.value) return false;
      }
    }
    return true;
  }

  async #move(id: EntryId, remaining: Set<EntryId>): Promise<boolean> {
    const place = this.#allocate(this.#directory.table.index.lengthOf(id));
    if (!place) return false;
    try {
      await this.#moveSegment({ id, place, directory: this.#directory, remaining });
    } finally {
      this.#directory.unpin(place.region);
    }
    return true;
  }
}
