/**
 * Finds the place for a new segment: in the directory that was written to least, or in another one
 * if that has no space. No directory evicts while another one has free or dead space. A reservation
 * waits for a limited time until a place is free.
 */
import type { Clock } from '../../base/clock.ts';
import { takenRoomText } from '../../base/model/reports/cache-room.ts';
import { shortageText } from '../../base/model/reports/disk-shortage.ts';
import { RingloadError } from '../../base/errors.ts';
import { formatSize } from '../../base/units.ts';
import type { EvictionReason } from '../index/evictions.ts';
import { RANK_PINNED } from '../index/retention.ts';
import type { EvictionStep, EvictionSteps } from './eviction-steps.ts';
import type { MoveSegment, ReclaimedDirectory, ReclaimedParts } from './reclaimed-parts.ts';
import { RegionReclaimer, type NoPlace, type ShrinkRequest } from './region-reclaimer.ts';
import type { NewSegmentPlace, Region } from './region.ts';

/** A smaller rest of a full cache is only the gaps between segments. */
const REST_MIN_SHARE = 0.1;

export interface PlaceFinderOptions<Directory extends ReclaimedDirectory> {
  readonly parts: ReclaimedParts<Directory>;
  readonly moveSegment: MoveSegment<Directory>;
  readonly changes: ChangeSignal;
  readonly clock: Clock;
  readonly placeWaitMs: number;
  /** The table has the segments of a load that is only planned. */
  readonly isPlanned?: true;
  /** @throws cache_io once the cache is closed. */
  readonly checkOpen: () => void;
}

export interface FoundPlace<Directory extends ReclaimedDirectory> {
  readonly directory: Directory;
  readonly place: NewSegmentPlace;
}

/** After this wait for regions that are in use, a fill takes others that it would rather spare. */
const PRESSED_AFTER_MS = 250;
/** One disk is too slow for such segments, so a directory that has missed its turn opens a region. */
const SPREAD_MIN_BYTES = 256 * 1024;

export class PlaceFinder<Directory extends ReclaimedDirectory> {
  readonly #options: PlaceFinderOptions<Directory>;
  readonly #places: readonly RegionReclaimer<Directory>[];

  constructor(options: PlaceFinderOptions<Directory>) {
    const { parts, moveSegment } = options;
    this.#options = options;
    this.#places = parts.directories.map((each) => new RegionReclaimer(each, parts, moveSegment));
  }

  /** @throws cache_full, cache_io */
  async find(
    lengthBytes: number,
    steps: EvictionSteps,
    reason: EvictionReason,
  ): Promise<FoundPlace<Directory>> {
    const { clock, parts, placeWaitMs } = this.#options;
    const beganMs = clock.nowMs();
    let deadlineMs = beganMs + placeWaitMs;
    let isPressed = placeWaitMs === 0;
    for (;;) {
      this.#options.checkOpen();
      const changeCount = this.#options.changes.count;
      const found =
        this.findNow(lengthBytes) ??
        (await this.#makePlace(lengthBytes, (it) => steps(it, isPressed), reason));
      if (typeof found === 'object') return found;
      // Nothing can be evicted before the index is filled, so the time counts from then on.
      if (!parts.reading.isDone) deadlineMs = clock.nowMs() + placeWaitMs;
      const nowMs = clock.nowMs();
      const leftMs = deadlineMs - nowMs;
      if (found === 'full' || leftMs <= 0) throw this.#cacheFull(lengthBytes, found);
      const waitMs = isPressed ? leftMs : Math.min(leftMs, beganMs + PRESSED_AFTER_MS - nowMs);
      if (waitMs > 0) await this.#options.changes.wait(changeCount, clock, waitMs);
      isPressed ||= clock.nowMs() >= beganMs + PRESSED_AFTER_MS;
    }
  }

  /**
   * The directories in service. The one with the fewest reserved bytes for its capacity comes
   * first.
   */
  #inOrder(): Directory[] {
    const serving = this.#options.parts.directories.filter(({ state }) => state === 'ok');
    if (serving.length < 2) return serving;
    const share = (each: Directory): number => each.reservedBytes / Math.max(1, each.capacityBytes);
    return serving.sort((left, right) => share(left) - share(right));
  }

  /** A place in a region that is open; undefined when {@link find} has to make one. */
  findNow(lengthBytes: number): FoundPlace<Directory> | undefined {
    const directories = this.#inOrder();
    for (const [position, directory] of directories.entries()) {
      const place = this.#places[directory.index]?.tryPlace(lengthBytes);
      if (!place) continue;
      if (lengthBytes >= SPREAD_MIN_BYTES)
        for (const { index } of directories.slice(0, position)) this.#places[index]?.openAhead();
      return { directory, place };
    }
    return undefined;
  }

  async #makePlace(
    lengthBytes: number,
    stepsIn: (directory: Directory) => Iterable<EvictionStep>,
    reason: EvictionReason,
  ): Promise<FoundPlace<Directory> | 'busy' | 'full'> {
    let obstacle: 'busy' | 'full' | undefined;
    let failure: unknown;
    for (const directory of this.#withoutEvictionFirst(lengthBytes)) {
      try {
        const place = await this.#places[directory.index]?.makePlace(
          lengthBytes,
          () => stepsIn(directory),
          reason,
        );
        if (typeof place === 'object') return { directory, place };
        if (place && obstacle !== 'busy') obstacle = place;
      } catch (error) {
        failure = error;
      }
    }
    if (obstacle === undefined && failure !== undefined) throw failure as RingloadError;
    return obstacle ?? 'full';
  }

  /**
   * The directories in service. Those that need not evict anything for the segment come first.
   * @throws cache_full
   */
  #withoutEvictionFirst(lengthBytes: number): Directory[] {
    const directories = this.#inOrder();
    if (directories.length === 0) {
      const paths = this.#options.parts.directories.map(({ files }) => files.directoryPath);
      // With these details it counts as a full disk, so other peers stand in.
      throw new RingloadError(
        'cache_full',
        `no cache directory is in service: ${paths.join(', ')}`,
        {
          details: {
            lengthBytes,
            directory: paths[0] ?? '',
            freeBytes: 0,
            neededBytes: lengthBytes,
          },
        },
      );
    }
    if (directories.length === 1) return directories;
    const needsEviction = new Set(
      directories.filter(({ index }) => this.#places[index]?.needsEviction(lengthBytes) !== false),
    );
    return [
      ...directories.filter((each) => !needsEviction.has(each)),
      ...directories.filter((each) => needsEviction.has(each)),
    ];
  }

  #cacheFull(lengthBytes: number, obstacle: NoPlace): RingloadError {
    const { parts } = this.#options;
    const { leasedBytes } = parts.table;
    const pinnedBytes = parts.table.spaceAtRank[RANK_PINNED] ?? 0;
    // What is both pinned and leased counts as pinned, so that the two figures add up.
    const unleased = pinnedBytes > 0 ? parts.table.unleased() : [];
    const onlyPinned = unleased.filter(({ rank }) => rank === RANK_PINNED);
    const bothBytes = onlyPinned.reduce((left, { space }) => left - space, pinnedBytes);
    const heldBytes = Math.max(0, leasedBytes - bothBytes);
    const capacityBytes = capacityOf(parts);
    const fullDisks = parts.directories.flatMap(({ files, room }) =>
      room.missing ? [{ directory: files.directoryPath, ...room.missing }] : [],
    );
    const holders = this.#options.isPlanned
      ? 'this load, running loads and snapshots would hold'
      : 'running loads and snapshots hold';
    const { pinnedPaths } = parts.retention;
    const taken = takenRoomText({ capacityBytes, holders, heldBytes, pinnedBytes, pinnedPaths });
    const causes = fullDisks.map((disk) => shortageText(disk.directory, disk));
    const isMuch = (bytes: number): boolean => bytes > REST_MIN_SHARE * capacityBytes;
    const hasRest = isMuch(capacityBytes - heldBytes - pinnedBytes) && causes.length === 0;
    const otherBytes = (): number =>
      parts.table.unleased().reduce((sum, it) => sum + (it.rank === RANK_PINNED ? 0 : it.space), 0);
    const rest = hasRest ? [restText(obstacle, lengthBytes, isMuch(otherBytes()))] : [];
    return new RingloadError(
      'cache_full',
      `the cache is full: ${[...causes, taken, ...rest].join(', and ')}`,
      { details: { lengthBytes, capacityBytes, leasedBytes, pinnedBytes, ...fullDisks[0] } },
    );
  }

  /** See {@link RegionReclaimer.shrink}. */
  async shrink(
    { index }: Directory,
    request: ShrinkRequest,
    misfit?: Region,
  ): Promise<NoPlace | undefined> {
    return this.#places[index]?.shrink(request, misfit);
  }

  /** See {@link RegionReclaimer.trim}. */
  async trim({ index }: Directory, region: Region, deallocate: () => Promise<void>): Promise<void> {
    await this.#places[index]?.trim(region, deallocate);
  }

  /** See {@link RegionReclaimer.expect}. */
  expect(): void {
    if (this.#options.parts.reading.isDone) for (const places of this.#places) places.expect();
  }

  /** See {@link RegionReclaimer.restart}. */
  async restart({ index }: Directory): Promise<void> {
    await this.#places[index]?.restart();
  }

  /** Resolves when no directory is making space. */
  async idle(): Promise<void> {
    await Promise.all(this.#places.map((room) => room.idle()));
  }
}

function restText(obstacle: NoPlace, lengthBytes: number, hasOtherData: boolean): string {
  if (obstacle === 'busy') return 'the rest is being written or read';
  const gaps = `gaps that are too small for a segment of ${formatSize(lengthBytes)}`;
  return hasOtherData
    ? `the rest has other data that must stay, or ${gaps}`
    : `the rest consists of ${gaps}: a load with a smaller --segment-size can use them`;
}

/** Bytes that all directories in service can hold. */
export function capacityOf({
  directories,
}: {
  readonly directories: readonly Pick<ReclaimedDirectory, 'state' | 'capacityBytes'>[];
}): number {
  const serving = directories.filter(({ state }) => state !== 'failed');
  return serving.reduce((sum, { capacityBytes }) => sum + capacityBytes, 0);
}

/**
 * Wakes callers that wait for a change. A change between their last check and the start of the wait
 * also wakes them.
 */
export class ChangeSignal {
  #count = 0;
  #waiters: (() => void)[] = [];

  /** Number of changes so far. Read it before you look at the state that may change. */
  get count(): number {
    return this.#count;
  }

  notify(): void {
    this.#count++;
    const waiters = this.#waiters;
    this.#waiters = [];
    for (const wake of waiters) wake();
  }

  /** Resolves at the first change after `sinceCount`, or after `maxMs`. */
  wait(sinceCount: number, clock: Clock, maxMs: number): Promise<void> {
    if (this.#count !== sinceCount) return Promise.resolve();
    return new Promise((resolve) => {
      const timer = clock.setTimer(maxMs, () => {
        this.#waiters = this.#waiters.filter((waiter) => waiter !== wake);
        resolve();
      });
      const wake = (): void => {
        timer.cancel();
        resolve();
      };
      this.#waiters.push(wake);
    });
  }
}
