/**
 * The room for segments that are being written. A reservation counts in the quotas of its path until it
 * ends. `admissions.ts` decides what it may evict, and `place-finder.ts` where it goes.
 */
import { within, type Clock } from '../../base/clock.ts';
import { RingloadError } from '../../base/errors.ts';
import type { JobId } from '../../base/ids.ts';
import type { EvictionCause } from '../index/evictions.ts';
import { checkKey, type HashKey } from '../index/key-hash.ts';
import type { EvictionSteps } from '../regions/eviction-steps.ts';
import { paddedBytesOf } from '../regions/layout.ts';
import { EVICTABLE, quotaFull } from '../index/retention.ts';
import {
  segmentKeyOf,
  type Admission,
  type Extent,
  type Reservation,
  type SegmentKey,
} from '../segment-cache.ts';
import type { PlaceFinder, FoundPlace } from '../regions/place-finder.ts';
import type { Admissions, AdmissionParts } from './admissions.ts';
import { whenLeasesKnown, type CacheParts } from './cache-parts.ts';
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

/** Waits for the room of a load's deleted files. Undefined: loaded data may go. */
type DeletedWait = () => Promise<unknown> | undefined;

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
    const awaitDeleted = this.#deletedWaitOf(admission, loadedBy);
    // Before that the bytes below a quota are not known.
    if (this.#wiring.retention.hasQuota(key.path)) {
      await whenLeasesKnown(this.#parts);
      await this.#beforeQuotaEvicts(key, lengthBytes);
      for (let wait; this.#exceedsQuota(key, lengthBytes) && (wait = awaitDeleted());) await wait;
    }
    const segment = this.#reserveQuota(key, lengthBytes, loadedBy, admission);
    const found =
      this.#wiring.places.findNow(lengthBytes) ??
      (await this.#findPlace(segment, admission, awaitDeleted).catch((error: unknown) => {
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
      if (this.#exceedsQuota(key, lengthBytes) && this.#deletedWaitOf(admission, loadedBy)())
        return undefined;
    }
    const segment = this.#reserveQuota(key, lengthBytes, loadedBy, admission);
    const found = this.#wiring.places.findNow(lengthBytes);
    if (!found) this.#giveBackQuota(segment);
    return found && this.#reserveAt(found, segment);
  }

  /** @throws cache_full, cache_io */
  async #findPlace(
    { key: { path }, lengthBytes, loadedBy }: ReservedSegment,
    admission: Admission,
    awaitDeleted: DeletedWait,
  ): Promise<FoundPlace<CacheDirectory>> {
    const { admissions, places } = this.#wiring;
    const steps = admissions.stepsOf(admission, path, loadedBy);
    const reason = { cause: causeOf(admission, loadedBy), path };
    for (;;) {
      const waits: Promise<unknown>[] = [];
      const untilLoaded: EvictionSteps = function* (...given) {
        for (const step of steps(...given)) {
          const wait = (step.ranks & ~EVICTABLE.trial) !== 0 && awaitDeleted();
          if (wait) return void waits.push(wait);
          yield step;
        }
      };
      try {
        return await places.find(lengthBytes, untilLoaded, reason);
      } catch (thrown) {
        if (waits.length === 0) throw thrown;
        await Promise.all(waits);
      }
    }
  }

  /** For one reservation. All its waits together last no longer than one for a place. */
  #deletedWaitOf(admission: Admission, job: JobId | undefined): DeletedWait {
    const { clock, placeWaitMs } = this.#wiring;
    let untilMs: number | undefined;
    return () => {
      if (admission !== 'wanted' || job === undefined) return undefined;
      const leftMs = (untilMs ??= clock.nowMs() + placeWaitMs) - clock.nowMs();
      const wait = leftMs > 0 ? this.#parts.users.awaitDeleted(job) : undefined;
      return wait && within(clock, Math.ceil(leftMs), wait);
    };
  }

  #exceedsQuota({ path }: SegmentKey, lengthBytes: number): boolean {
    const { quotas } = this.#wiring.retention;
    return quotas.exceeds(this.#parts.table, path, paddedBytesOf(lengthBytes));
  }

  #beforeQuotaEvicts(key: SegmentKey, lengthBytes: number): Promise<void> | undefined {
    return this.#exceedsQuota(key, lengthBytes) ? this.#parts.users.beforeEviction() : undefined;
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
      {
        table: this.#parts.table,
        evict: (id) => evictSegment(this.#parts, id, { cause: 'quota', path: key.path }),
      },
      key.path,
      paddedBytesOf(lengthBytes),
      this.#wiring.admissions.underQuotas(admission, key, paddedBytesOf(lengthBytes), loadedBy),
    );
    if (quota) throw quotaFull(key.path, lengthBytes, quota);
    return {
      key: segmentKeyOf({ ...key, mtimeMs: 1000 * (key.timeS ?? 0) }, key.index),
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
    this.#parts.evictions.forget(segment.hash);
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

function causeOf(admission: Admission, job: JobId | undefined): EvictionCause {
  if (admission === 'trial') return 'read';
  return job === undefined || admission === 'further' ? 'repair' : 'load';
}
