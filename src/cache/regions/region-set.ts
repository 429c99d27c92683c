/**
 * The regions of one cache directory: which ones are free, which one is being filled, and which one
 * is emptied next. The region with the most dead space goes first: its live segments are moved, so
 * nothing is evicted. If no region has enough dead space, the oldest one is emptied, unless it is in
 * use or most of it must be kept. This class only decides; the directory does the work on the disk.
 *
 * One region always stays free, to move segments into. A region is opened only when another one is
 * free or can be emptied. So the segments that must be kept can always be moved before their region
 * is used again.
 *
 * After a change of the settings, more regions may be in use than are configured, and some may be
 * *misfits*, which have another size. Those are only read until they are emptied, and add no capacity.
 */
import { invariant } from '../../base/invariant.ts';
import type { Region } from './region.ts';

/** Emptying a region must free at least this share of it. If no region can, the cache is full. */
export const GAIN_MIN_SHARE = 1 / 16;

/**
 * A region is emptied without evicting anything if at least this share of it is dead. So at most
 * three bytes are moved for each byte gained.
 */
export const DEAD_MIN_SHARE = 1 / 4;

/** So many free regions keep their blocks. */
const RESERVE_COUNT = 2;

export interface PlaceRequest {
  /** Bytes that must be free after the kept segments of the victim were moved. */
  readonly space: number;
  /**
   * Free bytes for the moved segments and `space` together, in whole pages. Large segments are moved first,
   * so alignment takes nothing of them.
   */
  readonly room: number;
  /**
   * Whether the region that is being filled may be chosen. It may not if the kept segments are to
   * be moved into it.
   */
  readonly mayTakeOpen: boolean;
}

export interface VictimRequest extends PlaceRequest {
  /** Bytes of a region that must not be evicted. */
  readonly keptSpaceOf: (region: Region) => number;
  /** Choose only a region of which at most half must be moved. */
  readonly isSparing?: boolean;
}

/**
 * `busy`: a region could be emptied if it were not in use. `full`: every region holds too much that
 * must be kept.
 */
export type VictimChoice =
  | { readonly kind: 'victim'; readonly region: Region }
  | { readonly kind: 'busy' | 'full' };

export class RegionSet {
  readonly regions: readonly Region[];
  readonly regionSizeBytes: number;
  readonly configuredCount: number;
  #misfits = new Set<Region>();
  #free: Region[] = [];
  readonly #shelved: Region[] = [];
  /** Oldest first. */
  readonly #sealed: Region[] = [];
  #open: Region | undefined;
  #sequence = 0;
  #abandonedCount = 0;

  constructor(
    regions: readonly Region[],
    configuredCount = regions.length,
    regionSizeBytes = regions[0]?.sizeBytes ?? 0,
  ) {
    this.regions = regions;
    this.configuredCount = configuredCount;
    this.regionSizeBytes = regionSizeBytes;
  }

  get open(): Region | undefined {
    return this.#open;
  }
  get freeCount(): number {
    return this.#free.length;
  }
  /** The free region that is opened next. */
  get next(): Region | undefined {
    return this.#free[0];
  }
  get free(): readonly Region[] {
    return [...this.#free];
  }
  get misfits(): ReadonlySet<Region> {
    return this.#misfits;
  }
  /** Regions in use beyond the configured number. Negative if fewer are in use. */
  get excessCount(): number {
    return this.usableCount + this.#abandonedCount - this.configuredCount;
  }
  /** Regions of the configured size of the cache for whose files the disk has no room. */
  get lackingCount(): number {
    return Math.min(this.#shelved.length, Math.max(0, -this.excessCount));
  }
  /** Regions that hold segments or can take some. */
  get usableCount(): number {
    return this.regions.length - this.#abandonedCount - this.#shelved.length - this.#misfits.size;
  }
  /** Bytes that the usable regions can hold, except for the one that stays free. */
  get capacityBytes(): number {
    const usableCount = Math.min(this.usableCount, this.configuredCount);
    return Math.max(usableCount - 1, Math.min(usableCount, 1)) * this.regionSizeBytes;
  }
  /** Whether some region may hold segments. */
  get isFilled(): boolean {
    return this.#open !== undefined || this.#sealed.length > 0;
  }
  get isDraining(): boolean {
    return this.regions.some((region) => region.state === 'draining');
  }

  /**
   * A copy on which a plan can open and empty regions. It has no users, so emptied regions that are
   * still read are free in it.
   */
  copy(): RegionSet {
    const copies = new Map(this.regions.map((region) => [region, region.copy()]));
    const copiesOf = (regions: readonly Region[]): Region[] =>
      regions.flatMap((region) => copies.get(region) ?? []);
    const set = new RegionSet([...copies.values()], this.configuredCount, this.regionSizeBytes);
    set.#misfits = new Set(copiesOf([...this.#misfits]));
    set.#free = copiesOf(this.#free);
    for (const region of copiesOf(this.#shelved)) set.#shelved.push(region);
    for (const region of copiesOf(this.#sealed)) set.#sealed.push(region);
    set.#open = this.#open && copies.get(this.#open);
    set.#sequence = this.#sequence;
    set.#abandonedCount = this.#abandonedCount;
    for (const region of copies.values()) {
      if (region.state !== 'draining') continue;
      region.clear();
      set.release(region);
    }
    return set;
  }

  /** Whether it is free and has its blocks, and enough other free regions have theirs. */
  isBeyondReserve(region: Region): boolean {
    if (region.state !== 'free' || !region.isAllocated) return false;
    let count = 0;
    return (
      this.#free.find((it) => it === region || (it.isAllocated && ++count === RESERVE_COUNT)) !==
      region
    );
  }

  nextSequence(): number {
    return ++this.#sequence;
  }

  /** Makes the set ready for another {@link adopt}. Sequences keep growing. */
  reset(): void {
    for (const region of this.regions) {
      region.knownIndexTail = Math.max(region.knownIndexTail, region.indexTail);
      region.clear();
      region.state = 'free';
    }
    for (const list of [this.#free, this.#shelved, this.#sealed]) list.length = 0;
    this.#open = undefined;
    this.#misfits.clear();
    this.#abandonedCount = 0;
  }

  /** Sets the regions that recovery found filled. The newest one is filled further. */
  adopt(filled: Region[]): void {
    filled.sort((left, right) => left.sequence - right.sequence);
    this.#sequence = Math.max(this.#sequence, filled.at(-1)?.sequence ?? 0);
    const newest = filled.at(-1)?.sizeBytes === this.regionSizeBytes ? filled.pop() : undefined;
    for (const region of filled) this.#seal(region);
    if (newest) {
      newest.state = 'open';
      this.#open = newest;
    }
    for (const region of this.regions.filter(({ state }) => state === 'free')) {
      region.sizeBytes = this.regionSizeBytes;
      this.#free.push(region);
    }
  }

  /** Seals the region being filled, if any, and returns the free one to fill next. */
  openNext(): Region {
    const next = this.#free.shift();
    if (!next) invariant(false, 'a free region is there to be opened');
    if (this.#open) this.#seal(this.#open);
    next.state = 'open';
    next.knownIndexTail = 0;
    this.#open = next;
    return next;
  }

  /** Makes a region free again whose files could not be prepared. It is the next one to open. */
  takeBack(region: Region): void {
    invariant(region === this.#open, `region ${region.id} is being filled`);
    this.#open = undefined;
    region.state = 'free';
    this.#free.unshift(region);
  }

  /**
   * The region with the fewest live bytes, if moving them gains enough space. Undefined when only
   * evictions can help. Looks at one number for each region.
   */
  chooseEmptiest(
    { space, room, mayTakeOpen }: PlaceRequest,
    liveSpaceOf: (region: Region) => number,
  ): Region | undefined {
    let emptiest: Region | undefined;
    let least = Infinity;
    for (const region of this.#candidates(mayTakeOpen)) {
      const live = liveSpaceOf(region);
      if (live >= least || region.pinCount > 0) continue;
      if (live > region.sizeBytes * (1 - DEAD_MIN_SHARE)) continue;
      if (live + space > room) continue;
      emptiest = region;
      least = live;
      if (live === 0) break;
    }
    return emptiest;
  }

  /** Chooses the region to empty next when segments have to be evicted. */
  chooseVictim(request: VictimRequest): VictimChoice {
    let isBusy = this.isDraining;
    let best: { region: Region; kept: number } | undefined;
    for (const region of this.#candidates(request.mayTakeOpen)) {
      const kept = request.keptSpaceOf(region);
      const isWorth = region.sizeBytes - kept >= region.sizeBytes * GAIN_MIN_SHARE;
      if (!isWorth || kept + request.space > request.room) continue;
      if (region.pinCount > 0) {
        isBusy = true;
        continue;
      }
      // The oldest region is emptied first, but moving more than half of a region is the last
      // resort.
      if (kept <= region.sizeBytes / 2) return { kind: 'victim', region };
      if (!best || kept < best.kept) best = { region, kept };
    }
    if (best && request.isSparing !== true) return { kind: 'victim', region: best.region };
    return { kind: isBusy ? 'busy' : 'full' };
  }

  /** The regions that may be emptied, the oldest first. */
  #candidates(mayTakeOpen: boolean): readonly Region[] {
    return mayTakeOpen && this.#open ? [...this.#sealed, this.#open] : this.#sealed;
  }

  /** Ends the filling of a region before it is full. */
  sealEarly(region: Region): void {
    if (region !== this.#open) return;
    this.#open = undefined;
    this.#seal(region);
  }

  /** Puts empty regions aside until the disk has room for their files. They may be most of the set. */
  shelve(regions: Iterable<Region>): void {
    for (const region of regions) {
      if (region.state !== 'free') this.#forget(region);
      region.state = 'shelved';
      this.#shelved.push(region);
    }
    this.#free = this.#free.filter(({ state }) => state !== 'shelved');
  }

  /** Makes up to `maxCount` shelved regions free again, those with the lowest ids. Returns their number. */
  unshelve(maxCount: number): number {
    const regions = this.#shelved.sort((left, right) => left.id - right.id).splice(0, maxCount);
    for (const region of regions) {
      region.state = 'free';
      this.#free.push(region);
    }
    return regions.length;
  }

  /** Marks a region as emptied. Readers may still use it. */
  drain(region: Region): void {
    this.#forget(region);
    region.state = 'draining';
  }

  /** Makes a drained region free after it was reset. A misfit has lost its blocks by then. */
  release(region: Region): void {
    invariant(region.state === 'draining', `region ${region.id} was drained before its release`);
    region.state = 'free';
    region.sizeBytes = this.regionSizeBytes;
    this.#free.push(region);
    if (this.#misfits.delete(region) && this.excessCount > 0) this.shelve([region]);
  }

  /** Takes a region out of use until the next start. */
  abandon(region: Region): void {
    this.#forget(region);
    this.#misfits.delete(region);
    region.state = 'abandoned';
    this.#abandonedCount++;
  }

  #seal(region: Region): void {
    region.state = 'sealed';
    if (region.sizeBytes === this.regionSizeBytes) this.#sealed.push(region);
    else this.#misfits.add(region);
  }

  #forget(region: Region): void {
    if (this.#open === region) this.#open = undefined;
    for (const list of [this.#sealed, this.#free]) {
      const position = list.indexOf(region);
      if (position >= 0) list.splice(position, 1);
    }
  }
}
