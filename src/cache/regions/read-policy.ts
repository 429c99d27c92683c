/**
 * Decides what stays of data that is read through.
 *
 * A miss is stored either in the *stable part*, which takes the room that loaded data leaves, or *on
 * trial* in a small window, whose oldest region the next misses overwrite. Where each segment is read
 * once an epoch, a fixed subset is the best that a cache can hold. So once the stable part is full, a
 * segment gets in only with a proof that it is needed more:
 *
 * - It was missed three times since the segments that would go were last read. In epochs of any order,
 *   a segment is read at most twice between two reads of another one.
 * - Or twice, and no reader has come back to the stable part at all since the first time.
 *
 * Each such segment takes room from the window. When the window lacks a region, the coldest region of
 * the stable part is emptied. Loaded data goes only when it is idle: its room then counts as window,
 * and a window that is too large lets every miss into the stable part.
 *
 * A miss that finds the whole window in use takes a region of the stable part. The window keeps that
 * region: otherwise other misses would join the stable part in its place, again and again.
 *
 * A quota has a stable part and a window of its own, and a segment has to get into each stable part above it.
 */
import type { Clock } from '../../base/clock.ts';
import type { KeyHash } from '../index/key-hash.ts';
import { TICK_MS } from '../index/read-times.ts';
import { EVICTABLE, RANK_STABLE, SPARE_RANKS, type Quota } from '../index/retention.ts';
import type { EntryId } from '../index/segment-index.ts';
import { SCAN_SLICE_ENTRIES, type SegmentTable } from '../index/segment-table.ts';
import type { EvictionStep, EvictionSteps } from './eviction-steps.ts';
import { MissHistory } from './miss-history.ts';
import { QuotaWindows, WINDOW_SHARE } from './quota-windows.ts';
import type { RegionSet } from './region-set.ts';
import type { Region } from './region.ts';

/** After a load, its job has this share of the idle time to begin reading. */
const START_SHARE = 1 / 24;
/** In a larger directory it has two regions at least: one holds what readers have ordered ahead. */
const SMALL_REGION_COUNT = 8;
/** Segments whose times stand for a region. */
const WITNESS_COUNT = 15;
/** Entries that one search for the coldest region looks at. The next one goes on behind them. */
const SEARCH_ENTRIES = 16 * 1024;
/** A miss looks at so many regions on average. The misses between two counts fill little of the window. */
const REGIONS_PER_MISS = 256;
/** Idle segments are looked for so many times within the idle time. */
const SWEEP_COUNT = 32;
/** A serving thread has marked a read that it reports, unless the mark is older than this. */
const REPORT_TICKS = 2000 / TICK_MS;

export const IDLE_DEFAULT_MS = 24 * 3600 * 1000;

interface Cold {
  readonly region: Region;
  readonly witnesses: readonly EntryId[];
}

/** The last search for the coldest region of a directory. */
interface Search {
  readonly cold: Cold | undefined;
  /** Of the region that was being filled. */
  readonly sequence: number;
  readonly nextId: number;
}

export class ReadPolicy {
  readonly quotas: QuotaWindows;
  readonly #table: SegmentTable;
  readonly #clock: Clock;
  readonly #openedMs: number;
  readonly #idleTicks: number;
  readonly #history = new MissHistory();
  readonly #searches = new Map<RegionSet, Search>();
  /** Windows that misses have needed since idle segments were last looked for, in regions. */
  readonly #neededCounts = new Map<RegionSet, number>();
  /** Bytes of admitted segments that are still being written, by region slot. */
  readonly #coming: number[] = [];
  /** The last count of spare bytes, and for how many more misses it stands. */
  readonly #spares = new Map<RegionSet, { readonly bytes: number; leftCount: number }>();
  #sweptAt = 0;
  #isMarking = false;
  /** Since when the misses are counted that fill half a window, and their bytes. */
  #pass = { start: 0, bytes: 0 };
  /** The start of the newest proof. What was read since then has not lost to it. */
  #proofStart = 0;

  constructor(table: SegmentTable, clock: Clock, idleMs: number) {
    this.#table = table;
    this.#clock = clock;
    this.#openedMs = clock.nowMs();
    this.#idleTicks = Math.ceil(idleMs / TICK_MS) + 1;
    table.startTicks = START_SHARE * this.#idleTicks;
    this.quotas = new QuotaWindows(table);
    this.setTime();
  }

  /** Call it before reads or segments are added to the table. */
  setTime(): void {
    this.#table.reads.now = 1 + Math.floor((this.#clock.nowMs() - this.#openedMs) / TICK_MS);
  }

  /** Call it before anything is evicted. */
  findIdle(): void {
    this.setTime();
    const { reads } = this.#table;
    if (reads.since(this.#sweptAt) < this.#idleTicks / SWEEP_COUNT) return;
    this.#sweptAt = reads.now;
    this.#neededCounts.clear();
    this.quotas.forgetNeeds();
    if (!this.#isMarking) this.#markIdle(1);
  }

  #markIdle(from: EntryId): void {
    const next = from + SCAN_SLICE_ENTRIES;
    this.#table.markIdle(this.#idleTicks, from);
    this.#isMarking = next <= this.#table.index.highestId;
    if (this.#isMarking) this.#clock.setTimer(0, () => this.#markIdle(next));
  }

  /** Serving threads have read these entries. Those that are gone are passed over. */
  noteReads(ids: Iterable<EntryId>): void {
    this.setTime();
    const { index, reads } = this.#table;
    for (const id of ids) {
      if (id > index.highestId || !index.isLive(id)) continue;
      this.#table.touch(id, reads.ageOf(id) <= REPORT_TICKS);
    }
  }

  /**
   * Whether a missed segment, which has got its place in that region, joins the stable part. If so,
   * call {@link ended} after its commit or abort.
   */
  admit(
    set: RegionSet,
    { slot }: Region,
    hash: KeyHash,
    space: number,
    quotas: readonly Quota[] = [],
  ): boolean {
    this.setTime();
    const { reads } = this.#table;
    const windowBytes = Math.min(
      this.#windowBytes(set),
      ...quotas.map((it) => this.quotas.windowBytes(it)),
    );
    this.#pass.bytes += space;
    if (this.#pass.bytes >= windowBytes / 2) {
      reads.passStart = this.#pass.start;
      this.#pass = { start: reads.now, bytes: 0 };
    }
    const full = quotas.filter((quota) => !this.quotas.hasRoom(quota, space));
    const coldAges = full.map((quota) => () => this.quotas.coldAge(quota));
    if (!this.hasRoom(set, space)) coldAges.push(() => this.#coldAge(set));
    const isAdmitted = coldAges.length === 0 || this.#hasProof(hash, coldAges);
    if (isAdmitted) this.#coming[slot] = (this.#coming[slot] ?? 0) + space;
    return isAdmitted;
  }

  /** Whether the stable part of the directory takes a missed segment without a proof. */
  hasRoom(set: RegionSet, space: number): boolean {
    let spare = this.#spares.get(set);
    if (!spare || --spare.leftCount <= 0) {
      spare = { bytes: this.#spareBytes(set), leftCount: set.regions.length / REGIONS_PER_MISS };
      this.#spares.set(set, spare);
    }
    return spare.bytes - space >= this.#windowBytes(set);
  }

  ended({ slot }: Region, space: number): void {
    this.#coming[slot] = (this.#coming[slot] ?? 0) - space;
  }

  /** What a miss may evict. If that gives no place, the reader gets its bytes past the cache. */
  readonly steps: EvictionSteps = ({ set }, isPressed) => this.#steps(set, isPressed);

  *#steps(set: RegionSet, isPressed: boolean): Generator<EvictionStep> {
    const { reads } = this.#table;
    const isHot = (id: EntryId): boolean => reads.ageOf(id) < reads.since(this.#proofStart);
    const stable = { ranks: EVICTABLE.trial, isSparing: true, isHot };
    const spare = { ranks: SPARE_RANKS, isSparing: true };
    const isShort = this.#spareBytes(set) <= this.#windowBytes(set) - (set.open?.sizeBytes ?? 0);
    const cold = isShort ? this.#coldest(set) : undefined;
    if (cold) yield { ...stable, takes: (region) => region === cold.region };
    // Readers may not have fetched yet what is in the newest region.
    if (!isPressed) yield { ...spare, takes: (region) => region !== set.open, waits: true };
    yield { ...spare, waits: !isPressed };
    const neededCount = 1 + Math.floor(this.#spareBytes(set) / set.regionSizeBytes);
    if (neededCount > (this.#neededCounts.get(set) ?? 0)) this.#neededCounts.set(set, neededCount);
    yield stable;
  }

  /** Whole regions. */
  #windowBytes(set: RegionSet): number {
    const count = Math.max(
      set.usableCount > SMALL_REGION_COUNT ? 2 : 1,
      Math.round(set.usableCount * WINDOW_SHARE),
      this.#neededCounts.get(set) ?? 0,
    );
    return count * set.regionSizeBytes;
  }

  /** The room in the regions that misses may overwrite, without the region that stays free. */
  #spareBytes(set: RegionSet): number {
    let sum = -set.regionSizeBytes;
    for (const region of set.regions) {
      if (region.state === 'shelved' || region.state === 'abandoned' || set.misfits.has(region))
        continue;
      const kept = this.#keptBytes(region) + (this.#coming[region.slot] ?? 0);
      if (kept <= region.sizeBytes / 2 || region === set.open) sum += region.sizeBytes - kept;
    }
    return sum;
  }

  #keptBytes({ slot }: Region): number {
    return this.#table.liveSpaceOf(slot) - this.#table.spaceIn(slot, SPARE_RANKS);
  }

  #coldAge(set: RegionSet): number {
    const cold = this.#coldest(set);
    return cold ? this.#ageOf(cold) : 0;
  }

  /** @param coldAges of what would go from each stable part that is full */
  #hasProof(hash: KeyHash, coldAges: readonly (() => number)[]): boolean {
    const { reads, index } = this.#table;
    const [last, beforeLast] = this.#history.add(hash, reads.now, index.size);
    const age = last < reads.since(reads.stableHit) ? last : beforeLast;
    if (age === Infinity || coldAges.some((coldAge) => age >= coldAge())) return false;
    this.#proofStart = reads.now - age;
    return true;
  }

  /** Ticks for which half of the region was not read. */
  #ageOf({ region, witnesses }: Cold): number {
    const { reads, index } = this.#table;
    const ages = witnesses
      .filter((id) => index.isLive(id) && index.slotOf(id) === region.slot)
      .map((id) => reads.ageOf(id))
      .sort((a, b) => a - b);
    return ages[ages.length >> 1] ?? 0;
  }

  /** Looks for it once for each region that is filled. */
  #coldest(set: RegionSet): Cold | undefined {
    const known = this.#searches.get(set);
    const sequence = set.open?.sequence ?? 0;
    if (known?.sequence === sequence) return known.cold;
    const { regions } = set;
    let cold: Cold | undefined;
    let coldAge = -1;
    let entryCount = 0;
    const consider = (region: Region | undefined): void => {
      if (!region || !this.#isOfStablePart(region)) return;
      const ids = this.#displaceable(region);
      entryCount += ids.length;
      const step = Math.ceil(ids.length / WITNESS_COUNT);
      const found = { region, witnesses: ids.filter((_id, at) => at % step === 0) };
      const age = this.#ageOf(found);
      if (age > coldAge) [cold, coldAge] = [found, age];
    };
    consider(known?.cold?.region);
    entryCount = 0;
    let nextId = known?.nextId ?? 0;
    for (let count = 0; count < regions.length && entryCount < SEARCH_ENTRIES; count++) {
      consider(regions[nextId]);
      nextId = (nextId + 1) % regions.length;
    }
    this.#searches.set(set, { cold, sequence, nextId });
    return cold;
  }

  /** Whether the region is full, no part of the window, and may be emptied for a miss. */
  #isOfStablePart(region: Region): boolean {
    const half = region.sizeBytes / 2;
    const kept = this.#keptBytes(region);
    const stable = this.#table.spaceIn(region.slot, 1 << RANK_STABLE);
    return region.state === 'sealed' && kept > half && kept - stable <= half;
  }

  #displaceable({ slot }: Region): EntryId[] {
    const table = this.#table;
    const ids: EntryId[] = [];
    table.index.forEachInRegion(slot, (id) => {
      if (table.index.isLive(id) && !table.isKept(id, EVICTABLE.trial)) ids.push(id);
    });
    return ids;
  }
}
