/**
 * The room for segments that are being written. A reservation counts in the quotas of its path until it
 * ends. `admissions.ts` decides what it may evict, and `place-finder.ts` where it goes.
 */
import { within, type Clock } from '../../base/clock.ts';
import { RingloadError } from '../../base/errors.ts';
import type { JobId } from '../../base/ids.ts';
import { checkKey, type HashKey } from '../index/key-hash.ts';
import { paddedBytesOf } from '../regions/layout.ts';
import { quotaFull } from '../index/retention.ts';
import {
  segmentKeyOf,
  type Admission,
  type Extent,
  type Reservation,
  type SegmentKey,
} from '../segment-cache.ts';
import type { PlaceFinder, FoundPlace } from '../regions/place-finder.ts';
import type { Admissions, AdmissionParts } from './admissions.ts';
import type { CacheParts } from './cache-parts.ts';
import { cacheIoError } from './regions/disk.ts';
import {
  FileReservation,
  type ExtentPlace,
  type ReservedSegment,
  type Reserver,
} from './file-reservation.ts';
import { evictSegment } from './applied-retention.ts';
import type { CacheDirectory } from './regions/cache-directory.ts';
import type { DiskCare } from './disk-care.ts';

interface Wiring extends AdmissionParts, Pick<Reserver, 'stamp'> {
  readonly admissions: Admissions;
  readonly places: PlaceFinder<CacheDirectory>;
  readonly disks: DiskCare;
  readonly clock: Clock;
  readonly placeWaitMs: number;
  readonly hashKey: HashKey;
  readonly checkOpen: () => void;
}

export class Reservations {
  readonly #wiring: Wiring;
  readonly #parts: CacheParts;
  readonly #open = new Map<Extent, FileReservation>();
  readonly #reserver: Reserver;

  constructor(wiring: Wiring) {
    this.#wiring = wiring;
    this.#parts = wiring.parts;
    this.#reserver = {
      cache: wiring.parts,
      stamp: wiring.stamp,
      onEnd: (extent, segment) => {
        this.#giveBackQuota(segment);
        if (segment.stableIn)
          wiring.policy.ended(segment.stableIn, paddedBytesOf(segment.lengthBytes));
        this.#open.delete(extent);
      },
    };
  }

  /** Gets ready for the first reservation. */
  expectSegments(): void {
    this.#wiring.places.expect();
  }

  async reserve(
    key: SegmentKey,
    lengthBytes: number,
    loadedBy?: JobId,
    admission: Admission = 'wanted',
  ): Promise<Reservation> {
    this.#checkReservable(key, lengthBytes);
    for (const { refilling } of this.#wiring.disks.watches)
      if (refilling) await within(this.#wiring.clock, this.#wiring.placeWaitMs, refilling);
    // Before that the bytes below a quota are not known.
    if (this.#wiring.retention.hasQuota(key.path)) {
      await Promise.all([this.#parts.reading.done, this.#wiring.retention.protecting]);
      await this.#beforeQuotaEvicts(key, lengthBytes);
    }
    const segment = this.#reserveQuota(key, lengthBytes, loadedBy, admission);
    const steps = this.#wiring.admissions.stepsOf(admission, key.path, loadedBy);
    const found =
      this.#wiring.places.findNow(lengthBytes) ??
      (await this.#wiring.places.find(lengthBytes, steps).catch((error: unknown) => {
        this.#giveBackQuota(segment);
        throw error;
      }));
    return this.#reserveAt(found, segment);
  }

  reserveNow(
    key: SegmentKey,
    lengthBytes: number,
    loadedBy?: JobId,
    admission: Admission = 'wanted',
  ): Reservation | undefined {
    this.#checkReservable(key, lengthBytes);
    if (this.#wiring.retention.hasQuota(key.path)) {
      if (!this.#parts.reading.isDone) return undefined;
      if (this.#wiring.retention.protecting ?? this.#beforeQuotaEvicts(key, lengthBytes))
        return undefined;
    }
    const segment = this.#reserveQuota(key, lengthBytes, loadedBy, admission);
    const found = this.#wiring.places.findNow(lengthBytes);
    if (!found) this.#giveBackQuota(segment);
    return found && this.#reserveAt(found, segment);
  }

  #beforeQuotaEvicts({ path }: SegmentKey, lengthBytes: number): Promise<void> | undefined {
    const isFull = this.#wiring.retention.quotas.exceeds(
      this.#parts.table,
      path,
      paddedBytesOf(lengthBytes),
    );
    return isFull ? this.#parts.users.beforeEviction() : undefined;
  }

  #checkReservable(key: SegmentKey, lengthBytes: number): void {
    this.#wiring.checkOpen();
    checkKey(key);
    if (!Number.isSafeInteger(lengthBytes) || lengthBytes < 0) {
      throw new RingloadError('invalid_argument', `cannot reserve ${lengthBytes} bytes`);
    }
    if (paddedBytesOf(lengthBytes) > this.#wiring.regionSizeBytes) {
      throw new RingloadError(
        'invalid_argument',
        `cannot reserve ${lengthBytes} bytes for a segment: a cache file has ${this.#wiring.regionSizeBytes}`,
      );
    }
  }

  /**
   * Counts the bytes in the quotas of the path until they are given back.
   * @throws cache_full
   */
  #reserveQuota(
    key: SegmentKey,
    lengthBytes: number,
    loadedBy: JobId | undefined,
    admission: Admission,
  ): ReservedSegment {
    const { policy, retention } = this.#wiring;
    policy.findIdle();
    const quota = retention.quotas.reserve(
      { table: this.#parts.table, evict: (id) => evictSegment(this.#parts, id) },
      key.path,
      paddedBytesOf(lengthBytes),
      this.#wiring.admissions.underQuotas(admission, key, paddedBytesOf(lengthBytes), loadedBy),
    );
    if (quota) throw quotaFull(key.path, lengthBytes, quota);
    return {
      key: segmentKeyOf(key, key.index),
      hash: this.#wiring.hashKey(key),
      lengthBytes,
      loadedBy,
      isLoaded: admission !== 'trial',
      quotaGroup: retention.groupOf(key.path),
    };
  }

  #giveBackQuota({ quotaGroup, lengthBytes }: ReservedSegment): void {
    this.#wiring.retention.quotas.giveBack(quotaGroup, paddedBytesOf(lengthBytes));
  }

  #reserveAt(found: FoundPlace<CacheDirectory>, segment: ReservedSegment): Reservation {
    if (this.#wiring.admissions.joinsStablePart(found, segment))
      segment.stableIn = found.place.region;
    const reservation = new FileReservation(this.#reserver, found, segment);
    this.#open.set(reservation.extent, reservation);
    return reservation;
  }

  /**
   * Writes all of `bytes` at `position` of a reserved extent.
   * @throws cache_io, also when the reservation has ended.
   */
  async write(extent: Extent, position: number, bytes: Uint8Array): Promise<void> {
    if (bytes.length > 0) await this.#reservationOf(extent).write(position, bytes);
  }

  /**
   * The place of a reserved extent.
   * @throws cache_io
   */
  place(extent: Extent): ExtentPlace {
    return this.#reservationOf(extent).place();
  }

  /** Call it when another writer has written all bytes of a reserved extent. */
  written(extent: Extent): void {
    this.#parts.directories[extent.directoryIndex]?.files.markWritten();
  }

  /**
   * Call it when another writer failed to write to a reserved extent.
   * @returns the error as `cache_io`.
   */
  writeFailed(extent: Extent, systemCode: string, message: string): RingloadError {
    const error = Object.assign(new Error(message), { code: systemCode });
    const directory = this.#parts.directories[extent.directoryIndex];
    const region = directory?.set.regions[extent.regionId];
    if (directory && region) return directory.writeFailed(region, error);
    return cacheIoError(`write cache file ${extent.regionId}`, error);
  }

  #reservationOf(extent: Extent): FileReservation {
    this.#wiring.checkOpen();
    const reservation = this.#open.get(extent);
    if (reservation) return reservation;
    const name = `${extent.directoryIndex}:${extent.regionId}:${extent.offset}`;
    throw new RingloadError('cache_io', `cannot write to extent ${name}: it is not reserved`);
  }

  /** Bytes of the regions that segments of this path can get without any eviction. None below a quota. */
  unusedBytes(path: string): number {
    const { retention, regionSizeBytes } = this.#wiring;
    if (!retention.isKnown || retention.hasQuota(path)) return 0;
    return this.#parts.directories
      .filter(({ state, room }) => state === 'ok' && !room.obstacle)
      .reduce((sum, { set }) => sum + Math.max(0, set.freeCount - 1) * regionSizeBytes, 0);
  }
}
