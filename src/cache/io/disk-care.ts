/** Looks after the disks of a cache: watches their health, keeps the cache within its room, and gives unused room back. */
import type { Ailments } from '../../base/ailments.ts';
import type { Clock } from '../../base/clock.ts';
import { EVICTABLE } from '../index/retention.ts';
import type { PlaceFinder } from '../regions/place-finder.ts';
import type { ReadPolicy } from '../regions/read-policy.ts';
import type { ShrinkRequest } from '../regions/region-reclaimer.ts';
import type { CacheParts } from './cache-parts.ts';
import { DiskWatch, type DiskWatchOptions } from './disk-watch.ts';
import type { CacheDirectory } from './regions/cache-directory.ts';

interface DiskCareOptions extends Pick<DiskWatchOptions, 'protect' | 'stamp'> {
  readonly parts: CacheParts;
  readonly places: PlaceFinder<CacheDirectory>;
  readonly policy: ReadPolicy;
  readonly clock: Clock;
}

interface ShareListener {
  /** False: loaded segments that must stay may lack their lease, so only others are evicted. */
  readonly hasAllLeases?: () => boolean;
  readonly onGrown?: () => void;
}

export class DiskCare {
  watches: readonly DiskWatch[] = [];
  readonly #options: DiskCareOptions;
  readonly #listeners: (() => void)[] = [];
  readonly #trimming = new Set<CacheDirectory>();
  #isClosed = false;

  constructor(options: DiskCareOptions) {
    this.#options = options;
  }

  /**
   * From now on, directories shrink that exceed their size, or whose disks lack the free share. Call it
   * when the peer knows what is protected.
   */
  allowShrinking({ hasAllLeases, onGrown }: ShareListener = {}): void {
    const { parts, places, policy } = this.#options;
    for (const directory of parts.directories) {
      const { room } = directory;
      const request: ShrinkRequest = {
        ranks: () => EVICTABLE[hasAllLeases?.() === false ? 'sparing' : 'wanted'],
        borrow: () => room.borrow(),
        giveBack: (region) => directory.giveBack(region),
      };
      if (onGrown) room.onGrown = onGrown;
      room.shrink = async (misfit) => {
        if (this.#isClosed) return 'busy';
        policy.findIdle();
        // The directory has counted the error.
        return places.shrink(directory, request, misfit).catch(() => 'busy' as const);
      };
    }
  }

  /** From now on the directories are probed, reported, and taken back after a fault. */
  watch(ailments: Ailments, relock?: DiskWatchOptions['relock']): void {
    const { parts, places, protect, stamp, clock } = this.#options;
    const onChange = (): void => this.#listeners.forEach((listener) => listener());
    const common = { cache: parts, protect, stamp, clock, ailments, relock, onChange };
    this.watches = parts.directories.map(
      (directory) =>
        new DiskWatch({
          ...common,
          directory,
          restartPlaces: () => places.restart(directory),
          onProbed: () => void this.#trim(directory),
        }),
    );
  }

  /** Calls the listener when a directory has gone out of service with its segments, or is back. */
  onChange(listener: () => void): void {
    this.#listeners.push(listener);
  }

  /** One region at a time, so that fills get their turns in between. */
  async #trim(directory: CacheDirectory): Promise<void> {
    const { set, table } = directory;
    if (this.#trimming.has(directory)) return;
    this.#trimming.add(directory);
    for (const region of set.regions) {
      const isEmpty = region.state === 'sealed' && table.liveSpaceOf(region.slot) === 0;
      if (this.#isClosed || !(isEmpty || set.isBeyondReserve(region))) continue;
      // The directory has counted the error.
      await this.#options.places
        .trim(directory, region, () => directory.deallocate(region))
        .catch(() => undefined);
    }
    this.#trimming.delete(directory);
  }

  async close(): Promise<void> {
    this.#isClosed = true;
    await Promise.all(this.watches.map((watch) => watch.close()));
  }
}
