/**
 * Keeps the regions of a cache directory within the space that its disk has. Other programs may use
 * the disk, too, so it can have less room than the configured capacity.
 *
 * Regions for which the disk has no room are shelved. While there are some, or while the disk
 * refuses writes, its free space is looked up regularly, and the cache grows again when there is
 * room.
 *
 * With a {@link FreeShare} the free space is always looked up. New regions leave the share free, and when
 * other files take some of it, regions are emptied and their blocks given back. Only the one free region
 * may use the share, because without it no region with a kept segment could be emptied.
 *
 * A directory that has more regions than are configured, or misfits, shrinks in the same way. What may not
 * be evicted stays, so a kill at any moment leaves a directory that the next start shrinks further.
 */
import type { Clock, Timer } from '../../../base/clock.ts';
import type { DiskShortage } from '../../../base/model/reports/disk-shortage.ts';
import type { Logger } from '../../../base/logger.ts';
import type { Region } from '../../regions/region.ts';
import type { NoPlace } from '../../regions/region-reclaimer.ts';
import type { RegionSet } from '../../regions/region-set.ts';
import type { RegionFiles } from './region-files.ts';

const CHECK_INTERVAL_MS = 1000;
/**
 * How long a full disk is left alone when it reports free space all the same. It may lack inodes, or
 * a quota may be used up.
 */
const REFUSAL_PAUSE_MS = 30_000;
/** With so much free space, writes to existing files are tried again. */
const WRITE_ROOM_BYTES = 1024 * 1024;
/**
 * A disk that reports free space but refuses this many writes in a row, with less than
 * `STREAK_GAP_MS` between them, counts as full until the next check. Each refused write costs a read
 * of the under store.
 */
const STREAK_COUNT = 32;
const STREAK_GAP_MS = 10_000;
/** So many misfits that had to stay are tried again at each check, in turn. */
const RETRIED_COUNT = 16;

/** The part of a disk that stays free for others. */
export interface FreeShare {
  /** Asked at each check, because a disk may be replaced or grow. */
  readonly bytes: () => Promise<number>;
  /** No ring counts on the configured size, so a smaller cache is no shortage. */
  readonly isSizeOptional: boolean;
}

export interface DiskRoomParts {
  readonly share?: FreeShare | undefined;
  readonly set: RegionSet;
  readonly files: Pick<RegionFiles, 'freeBytes' | 'roomFor'>;
  readonly clock: Clock;
  readonly logger: Logger;
  /** Called when space may have become free. */
  readonly onChange: () => void;
}

export class DiskRoom {
  /** One step towards fewer regions, or the emptying of a misfit. Never rejects. */
  shrink: (misfit?: Region) => Promise<NoPlace | undefined> = () => Promise.resolve('busy');
  /** Called when shelved regions are free again, or the disk takes writes again. */
  onGrown = (): void => undefined;
  readonly #parts: DiskRoomParts;
  readonly #regionSizeBytes: number;
  #freeBytes = 0;
  #shareBytes = 0;
  #refusesWrites = false;
  #pauseUntilMs = 0;
  #refusalCount = 0;
  #refusedAtMs = 0;
  #isShort = false;
  #isAsking = false;
  #isShrinking = false;
  /** The share is not free, and the cache has nothing more to give. */
  #isStuck = false;
  /** The same for the configured size. */
  #keepsExcess = false;
  #nextMisfit = 0;
  #isClosed = false;
  #timer: Timer | undefined;

  constructor(parts: DiskRoomParts) {
    this.#parts = parts;
    this.#regionSizeBytes = parts.set.regionSizeBytes;
  }

  /** Bytes of the regions beyond the settings, if protected data keeps them. */
  get keptExcessBytes(): number {
    return this.#keepsExcess ? this.#excessBytes : 0;
  }

  get #excessBytes(): number {
    const { excessCount, misfits } = this.#parts.set;
    const bytes = Math.max(0, excessCount) * this.#regionSizeBytes;
    return [...misfits].reduce((sum, { sizeBytes }) => sum + sizeBytes, bytes);
  }

  /** What is {@link missing}, if an operator should know of it. */
  get shortage(): DiskShortage | undefined {
    const { share, set, clock } = this.#parts;
    const isRefused = this.#refusesWrites || clock.nowMs() < this.#pauseUntilMs;
    const isInOrder = share?.isSizeOptional && !isRefused && !this.#isStuck && set.usableCount > 0;
    return isInOrder ? undefined : this.missing;
  }

  /** Undefined while the disk has room for the configured capacity. */
  get missing(): DiskShortage | undefined {
    const { lackingCount } = this.#parts.set;
    if (lackingCount === 0 && !this.#refusesWrites && !this.#isStuck) return undefined;
    const missingCount = lackingCount + withoutFiles(this.#parts.set).length;
    return {
      freeBytes: this.#freeBytes,
      neededBytes: Math.max(WRITE_ROOM_BYTES, this.#roomWithShare(missingCount)),
    };
  }

  /**
   * Why nothing can be stored now, not even in place of evicted segments: the disk is too `full` for
   * writes to existing files, or `busy` telling whether it is. Undefined when writes are possible.
   */
  get obstacle(): 'busy' | 'full' | undefined {
    if (!this.#refusesWrites) return undefined;
    return this.#isAsking ? 'busy' : 'full';
  }

  /** Adapts the number of regions to the free space of the disk. Never rejects. */
  async fit(): Promise<void> {
    await this.#check();
    if (this.#isShrinking) return;
    const { set, clock } = this.#parts;
    if (clock.nowMs() >= this.#pauseUntilMs) {
      const unallocated = withoutFiles(set);
      let fitCount = 0;
      const maxCount = unallocated.length - set.excessCount;
      while (fitCount < maxCount && this.#roomWithShare(fitCount + 1) <= this.#freeBytes)
        fitCount++;
      const hasLastFree = set.isFilled && set.freeCount > 0 && set.freeCount === unallocated.length;
      if (hasLastFree && this.#roomFor(1) <= this.#freeBytes) fitCount ||= 1;
      set.shelve(unallocated.slice(fitCount));
      if (set.unshelve(fitCount - unallocated.length) > 0) this.onGrown();
    }
    this.#isShrinking = true;
    await this.#giveRoomBack();
    this.#isShrinking = false;
    this.#settle();
  }

  /** Whether only other programs can fill the disk, even if the open region and the next one have no blocks yet. */
  async isRoomy(): Promise<boolean> {
    const { set, files } = this.#parts;
    const count = set.lackingCount + withoutFiles(set).length + 2;
    return this.#roomWithShare(count) <= (await files.freeBytes());
  }

  /** Makes a shelved region free although it takes some of the share. */
  borrow(): void {
    const isPaused = this.#parts.clock.nowMs() < this.#pauseUntilMs;
    if (!isPaused && this.#roomFor(1) <= this.#freeBytes) this.#parts.set.unshelve(1);
  }

  /** The count is fixed beforehand, because a file system may report freed blocks late. */
  async #giveRoomBack(): Promise<void> {
    const { set, logger } = this.#parts;
    const { excessCount } = set;
    const shareCount = Math.ceil((this.#shareBytes - this.#freeBytes) / this.#regionSizeBytes);
    const misfitCount = set.misfits.size;
    const obstacles = new Set<NoPlace | undefined>();
    for (const misfit of this.#nextMisfits()) obstacles.add(await this.shrink(misfit));
    if (set.misfits.size < misfitCount) {
      // The disk has to be measured again.
      this.#keepsExcess = false;
      return;
    }
    // These are given back when their readers have finished.
    let count = set.regions.filter(({ state }) => state === 'draining').length;
    let obstacle: NoPlace | undefined;
    while (count++ < Math.max(shareCount, excessCount) && !obstacle && !this.#isClosed)
      obstacle = await this.shrink();
    const givenCount = Math.max(0, excessCount - set.excessCount);
    if (obstacle !== 'busy') this.#isStuck = obstacle === 'full';
    this.#isStuck &&= givenCount < shareCount;
    this.#keepsExcess =
      obstacles.add(obstacle).has('full') || (this.#keepsExcess && obstacles.has('busy'));
    if (givenCount === 0) return;
    const bytes = givenCount * this.#regionSizeBytes;
    this.#freeBytes += bytes;
    const setting = shareCount > excessCount ? 'keepFreePercent' : 'directories';
    logger.info(`gave room back to the disk, for cache.${setting}`, { bytes });
  }

  #nextMisfits(): Region[] {
    const all = [...this.#parts.set.misfits];
    const from = this.#nextMisfit < all.length ? this.#nextMisfit : 0;
    this.#nextMisfit = from + RETRIED_COUNT;
    return this.#keepsExcess ? all.slice(from, this.#nextMisfit) : all;
  }

  /** The disk has no room for the files of this region, which must be free. */
  async regionRefused(region: Region): Promise<void> {
    const { set, clock } = this.#parts;
    set.shelve(new Set([region, ...withoutFiles(set)]));
    await this.#check();
    if (this.#freeBytes >= this.#roomFor(1)) this.#pauseUntilMs = clock.nowMs() + REFUSAL_PAUSE_MS;
    this.#settle();
  }

  /** The disk refused a write to an existing file. */
  async writeRefused(): Promise<void> {
    const nowMs = this.#parts.clock.nowMs();
    const isStreak = nowMs - this.#refusedAtMs < STREAK_GAP_MS;
    this.#refusalCount = isStreak ? this.#refusalCount + 1 : 1;
    this.#refusedAtMs = nowMs;
    this.#refusesWrites = true;
    this.#isAsking = true;
    await this.#check();
    if (this.#refusalCount >= STREAK_COUNT) this.#refusesWrites = true;
    this.#isAsking = false;
    this.#settle();
  }

  close(): void {
    this.#isClosed = true;
    this.#timer?.cancel();
  }

  async #check(): Promise<void> {
    const { files, share } = this.#parts;
    try {
      if (share) this.#shareBytes = await share.bytes();
      this.#freeBytes = await files.freeBytes();
    } catch {
      // The disk itself refuses what does not fit. With a share, the cache neither grows nor shrinks.
      this.#freeBytes = share ? this.#shareBytes : Number.MAX_SAFE_INTEGER;
    }
    if (this.#freeBytes >= WRITE_ROOM_BYTES) this.#refusesWrites = false;
  }

  /** Tells about a change, and plans the next check. */
  #settle(): void {
    const { logger, clock, share, onChange } = this.#parts;
    const { shortage } = this;
    if (shortage && !this.#isShort) {
      logger.warn('the disk is too full for the configured size of the cache', { ...shortage });
    } else if (!shortage && this.#isShort) {
      logger.info('the disk has room for the configured size of the cache again', {
        freeBytes: this.#freeBytes,
      });
      this.onGrown();
    }
    this.#isShort = shortage !== undefined;
    this.#timer?.cancel();
    if ((shortage ?? share ?? this.#excessBytes > 0) && !this.#isClosed) {
      this.#timer = clock.setTimer(CHECK_INTERVAL_MS, () => void this.fit());
    }
    onChange();
  }

  #roomWithShare(regionCount: number): number {
    return this.#roomFor(regionCount) + this.#shareBytes;
  }

  #roomFor(regionCount: number): number {
    return regionCount === 0
      ? 0
      : this.#parts.files.roomFor(regionCount * this.#regionSizeBytes, this.#regionSizeBytes);
  }
}

function withoutFiles(set: RegionSet): Region[] {
  return set.free.filter((region) => !region.isAllocated);
}
