/**
 * The segment cache on disk: region files in several directories, with one index in memory. This
 * file implements lookups and the protection of segments; `reservations.ts` makes room for a segment,
 * `file-segment-reader.ts` opens and reads it, and `cache-figures.ts` counts.
 *
 * Invariant: the data and the record of a segment were durable before `lookup` reports it.
 */
import type { Clock } from '../../base/clock.ts';
import { RingloadError } from '../../base/errors.ts';
import type { JobId } from '../../base/ids.ts';
import type { ExpectedFiles } from '../index/eviction-order.ts';
import type { Evictions } from '../index/evictions.ts';
import type { HashKey } from '../index/key-hash.ts';
import { EVICTABLE, type Retention } from '../index/retention.ts';
import type { ReadPolicy } from '../regions/read-policy.ts';
import { NO_ENTRY, type EntryId } from '../index/segment-index.ts';
import type {
  CacheUsage,
  Extent,
  HashedSegments,
  Inventory,
  KeptCopies,
  Reservation,
  ResidentSegment,
  SegmentCheck,
  SegmentKey,
  SegmentCache,
  SegmentRange,
} from '../segment-cache.ts';
import { type ChangeSignal, PlaceFinder } from '../regions/place-finder.ts';
import { Admissions } from './admissions.ts';
import {
  recordDrop,
  copyOf,
  placeOf,
  recordName,
  residentOf,
  whenLeasesKnown,
  type CacheParts,
} from './cache-parts.ts';
import type { FilePool } from '../../base/limits/file-pool.ts';
import type { DiskFile } from './regions/disk.ts';
import { openSegment, type FileSegmentReader } from './file-segment-reader.ts';
import { listSegments } from './list-segments.ts';
import type { AppliedRetention } from './applied-retention.ts';
import type { CacheDirectory } from './regions/cache-directory.ts';
import { moveSegment } from './regions/move-segment.ts';
import type { SegmentPlan } from '../plan/cache-plan.ts';
import { FileCacheRoom } from './file-cache-room.ts';
import type { CachedBytesCount } from './cached-bytes.ts';
import { DiskCare } from './disk-care.ts';
import { FileCachePlan } from './file-cache-plan.ts';
import { freeSegments, noteFreed } from './free-segments.ts';
import { hashedSegmentsOf } from './hashed-segments.ts';
import { keptCopiesOf } from './kept-copies.ts';
import { Reservations } from './reservations.ts';
import { CacheFigures } from './cache-figures.ts';
import { OutsideReaders } from './outside-readers.ts';

interface Wiring {
  readonly parts: CacheParts;
  readonly retention: AppliedRetention;
  readonly labels: CachedBytesCount;
  readonly policy: ReadPolicy;
  readonly pool: FilePool<DiskFile>;
  readonly changes: ChangeSignal;
  readonly clock: Clock;
  readonly placeWaitMs: number;
  readonly regionSizeBytes: number;
  readonly hashKey: HashKey;
}

export class FileSegmentCache implements SegmentCache {
  readonly disks: DiskCare;
  readonly reservations: Reservations;
  readonly copies: KeptCopies;
  readonly figures: CacheFigures;
  readonly readers: OutsideReaders;
  readonly evictions: Pick<Evictions, 'totals' | 'segmentCount' | 'takeSums' | 'onFirst' | 'of'>;
  readonly #admissions: Admissions;
  readonly #wiring: Wiring;
  readonly #parts: CacheParts;
  readonly #places: PlaceFinder<CacheDirectory>;
  readonly #stamp: () => number;
  readonly #protectors: (() => Promise<unknown>)[] = [];
  #beforeOpen: Parameters<SegmentCache['beforeOpen']>[0];
  #isClosed = false;

  constructor(wiring: Wiring) {
    this.#wiring = wiring;
    this.#parts = wiring.parts;
    this.evictions = wiring.parts.evictions;
    this.figures = new CacheFigures(wiring.parts, wiring.labels);
    this.readers = new OutsideReaders(wiring.parts, wiring.policy);
    this.#admissions = new Admissions(wiring, wiring.parts.users.expectedBy);
    const openedMs = wiring.clock.nowMs();
    // The age of a segment that was found at the start is not known. It counts from the start.
    this.#stamp = () => Math.floor((wiring.clock.nowMs() - openedMs) / 1000);
    const shared = { ...wiring, stamp: this.#stamp, checkOpen: () => this.#checkOpen() };
    const places = (this.#places = new PlaceFinder({
      ...shared,
      moveSegment: (move) => moveSegment({ ...move, cache: wiring.parts }),
    }));
    const protect = () => Promise.all(this.#protectors.map((each) => each()));
    const disks = (this.disks = new DiskCare({ ...shared, places, protect }));
    this.reservations = new Reservations({
      ...shared,
      places,
      disks,
      admissions: this.#admissions,
    });
    this.copies = keptCopiesOf(wiring.parts, {
      find: (key) => (this.#isClosed ? NO_ENTRY : this.#find(key)),
      drop: (id) => this.#dropEntry(id),
      confirm: () => this.confirmFiles(),
    });
  }

  async confirmFiles(): Promise<void> {
    await Promise.all(this.#parts.directories.map((directory) => directory.confirmFiles()));
  }

  async lookup(key: SegmentKey): Promise<ResidentSegment | undefined> {
    const id = this.#parts.reading.isDone
      ? this.#find(key)
      : this.#find(key) || (await this.#findLater(key));
    return id === NO_ENTRY ? undefined : residentOf(this.#parts, id, key);
  }

  reserve(...wanted: Parameters<Reservations['reserve']>): Promise<Reservation> {
    return this.reservations.reserve(...wanted);
  }

  reserveNow(...wanted: Parameters<Reservations['reserve']>): Reservation | undefined {
    return this.reservations.reserveNow(...wanted);
  }

  write(extent: Extent, position: number, bytes: Uint8Array): Promise<void> {
    return this.reservations.write(extent, position, bytes);
  }

  declines(key: SegmentKey, lengthBytes: number, range: SegmentRange): boolean {
    return this.lacks(key) && this.#admissions.declines(key, lengthBytes, range);
  }

  lacks(key: SegmentKey): boolean {
    return this.#parts.reading.isDone && this.#find(key) === NO_ENTRY;
  }

  /**
   * Begins a plan of a load: it tells what the cache would store and evict, and changes nothing. It
   * costs two bits for each resident segment while it is used.
   */
  plan(expected?: ExpectedFiles): SegmentPlan {
    this.#wiring.policy.findIdle();
    return new FileCachePlan({
      parts: this.#parts,
      rules: this.#wiring.retention.rules,
      expected,
      find: async (key) => this.#find(key) || (await this.#findLater(key)),
    });
  }

  /** The room for a load, by the rules that hold now. */
  room(): FileCacheRoom {
    return new FileCacheRoom(this.#parts, this.#wiring.retention.rules, (key) => this.free(key));
  }

  beforeOpen(step: Parameters<SegmentCache['beforeOpen']>[0]): void {
    this.#beforeOpen = step;
    this.readers.barThreads(step !== undefined);
  }

  async open(key: SegmentKey): Promise<FileSegmentReader | undefined> {
    if (this.#beforeOpen) await this.#beforeOpen(key);
    this.#checkOpen();
    const id = this.#find(key) || (await this.#findLater(key));
    if (id === NO_ENTRY) return undefined;
    const opened = await openSegment(this.#parts, id, key);
    if (typeof opened === 'string') return undefined;
    const { hash, location } = opened.copy;
    const { table } = this.#parts;
    this.#wiring.policy.setTime();
    if (table.findAt(hash, location.slot, location.indexOffset) === id) table.touch(id);
    return opened;
  }

  /** Number of the segment's entry in the index; 0 when it is not resident. */
  entryOf(key: SegmentKey): number {
    return this.#find(key);
  }

  async check(key: SegmentKey): Promise<SegmentCheck> {
    this.#checkOpen();
    const id = this.#find(key) || (await this.#findLater(key));
    if (id === NO_ENTRY) return { state: 'missing' };
    const { region, location } = copyOf(this.#parts, id);
    // A record from memory would hide that its bytes on the disk are damaged.
    this.#parts.records.delete(recordName(region, location.indexOffset));
    try {
      const opened = await openSegment(this.#parts, id, key, true);
      return typeof opened === 'string' ? { state: opened } : await opened.check();
    } catch (error) {
      // The copy is dropped already. Pass on only errors that do not concern this segment.
      const code = error instanceof RingloadError ? error.code : 'internal';
      if (code !== 'segment_corrupt' && code !== 'cache_io') throw error;
      return { state: 'damaged' };
    }
  }

  async drop(key: SegmentKey): Promise<boolean> {
    this.#checkOpen();
    const id = this.#find(key) || (await this.#findLater(key));
    for (const { missed } of this.#outOfService()) missed.add(this.#wiring.hashKey(key), 'dropped');
    return this.#dropEntry(id);
  }

  /** Drops a segment that was read through, unless a load or a rule has come to keep it. */
  async dropUnloaded(key: SegmentKey): Promise<void> {
    this.#checkOpen();
    const id = this.#find(key);
    if (id !== NO_ENTRY && !this.#parts.table.isKept(id, EVICTABLE.sparing))
      await this.#dropEntry(id);
  }

  async #dropEntry(id: EntryId): Promise<boolean> {
    if (id === NO_ENTRY) return false;
    const copy = copyOf(this.#parts, id);
    this.#parts.table.kill(id);
    this.#wiring.changes.notify();
    try {
      await recordDrop(this.#parts, copy, copy.location.indexOffset);
    } catch {
      // The directory has counted the error. The segment is dropped in memory, but a restart may
      // bring it back.
      copy.directory.missed.add(copy.hash, 'dropped');
    }
    return true;
  }

  async free(key: SegmentKey): Promise<'freed' | 'leased' | 'missing'> {
    const { reading, retention } = this.#parts;
    if (!reading.isDone || retention.protecting) await whenLeasesKnown(this.#parts);
    const id = this.#find(key);
    if (id !== NO_ENTRY && this.#parts.table.isLeased(id)) return 'leased';
    this.#checkOpen();
    for (const { missed } of this.#outOfService()) missed.add(this.#wiring.hashKey(key), 'freed');
    if (id !== NO_ENTRY && copyOf(this.#parts, id).directory.lacksLeases) return 'missing';
    return (await this.#dropEntry(id)) ? 'freed' : 'missing';
  }

  freeAll(...[roots, isFreed]: Parameters<SegmentCache['freeAll']>) {
    this.#checkOpen();
    return freeSegments(this.#parts, roots, isFreed, () => this.#wiring.changes.notify());
  }

  async retire(key: SegmentKey): Promise<'freed' | 'leased' | 'missing'> {
    const { table } = this.#parts;
    await whenLeasesKnown(this.#parts);
    const id = this.#find(key);
    if (id === NO_ENTRY || table.isRetired(id)) return 'missing';
    if (table.isLeased(id)) return 'leased';
    table.retire(id);
    this.#wiring.changes.notify();
    return 'freed';
  }

  revive(key: SegmentKey): void {
    const id = this.#find(key);
    if (id === NO_ENTRY || !this.#parts.table.isRetired(id)) return;
    this.#wiring.policy.setTime();
    this.#parts.table.countAsLoaded(id);
  }

  lease(key: SegmentKey, job: JobId): boolean {
    const { table, leaseRecords } = this.#parts;
    const id = this.#find(key);
    if (id === NO_ENTRY) return false;
    if (table.isLeasedBy(id, job)) return true;
    this.#wiring.policy.setTime();
    table.lease(id, job);
    if (table.loadedByOf(id) !== job && !this.#isClosed) {
      const { directory, region } = placeOf(this.#parts, table.index.slotOf(id));
      leaseRecords.add({ directory, region, indexOffset: table.index.indexOffsetOf(id), job });
    }
    return true;
  }

  async hashed(): Promise<HashedSegments> {
    await this.#parts.reading.done;
    this.#wiring.policy.setTime();
    return hashedSegmentsOf(this.#parts.table);
  }

  /** False: the segment is not in the index. Otherwise its loss will raise {@link watchedLossCount}. */
  watch(hash: Uint32Array): boolean {
    const { index, watched } = this.#parts.table;
    const id = index.find(hash);
    if (id !== NO_ENTRY) watched.add(id);
    return id !== NO_ENTRY;
  }

  get watchedLossCount(): number {
    return this.#parts.table.watched.lossCount;
  }

  /** Empty when the segment is not in the index. */
  leasesOf(key: SegmentKey): JobId[] {
    const id = this.#find(key);
    return id === NO_ENTRY ? [] : [...this.#parts.table.leasesOf(id)];
  }

  /**
   * Evicts and frees nothing until `protect` has protected what must outlast a restart. It is called again
   * for each directory that returns.
   */
  awaitProtection(protect: () => Promise<unknown>): void {
    this.#protectors.push(protect);
    void this.#wiring.retention.waitFor(protect()).then(() => this.#wiring.changes.notify());
  }

  /** Lets `job` lease what is left of the segments of `from`. These leases end with the process. */
  inheritLease(job: JobId, from: JobId): void {
    this.#parts.table.inheritLease(job, from);
  }

  /** Ends an inherited lease of one segment. Undefined if the job has none. */
  endLease(key: SegmentKey, job: JobId): ResidentSegment | undefined {
    const id = this.#find(key);
    if (id === NO_ENTRY || !this.#parts.table.isLeasedBy(id, job)) return undefined;
    this.#parts.table.endLease(id, job);
    return residentOf(this.#parts, id, key);
  }

  releaseLease(job: JobId): void {
    this.#wiring.policy.setTime();
    this.#parts.table.releaseLease(job);
    this.#wiring.changes.notify();
  }

  async setRetention(rules: Retention): Promise<void> {
    const done = this.#wiring.retention.set(this.#parts, rules);
    this.#wiring.changes.notify();
    await done;
    this.#wiring.changes.notify();
  }

  async expire(): Promise<number> {
    await this.#wiring.retention.protecting;
    const count = await this.#wiring.retention.expire(this.#parts, this.#stamp());
    if (count > 0) this.#wiring.changes.notify();
    return count;
  }

  /**
   * Reads the index of the regions that were not needed to open the cache. Resolves when every
   * segment on the disks is in the index, or when the cache is closed. Never rejects.
   */
  readRest(): Promise<void> {
    this.#parts.reading.begin();
    return this.whenRead();
  }

  /** As {@link readRest}, but does not begin the reading. */
  whenRead(): Promise<void> {
    return this.#parts.reading.done;
  }

  /** Of {@link leaseHolders}, those that are not settled. */
  openLeaseHolders(): JobId[] {
    return this.#parts.table.openLeaseHolders();
  }

  /** The caller sees to the end of this holder's leases, so nobody needs to check them again and again. */
  settleLease(job: JobId): void {
    this.#parts.table.settleLease(job);
  }

  /**
   * Jobs that hold leases here. After a start these include jobs that ended while the peer was
   * down, and some are missing until {@link readRest} resolves.
   */
  leaseHolders(): ReadonlySet<JobId> {
    return this.#parts.table.leaseHolders();
  }

  async inventory(job: JobId): Promise<Inventory> {
    await this.#parts.reading.done;
    await this.confirmFiles();
    return this.#parts.table.inventory(job);
  }

  async *segments(
    roots?: readonly string[],
    isFreed?: (path: string) => boolean,
  ): AsyncIterable<ResidentSegment> {
    // A directory may return during the listing, or go out.
    if (isFreed) noteFreed(this.#parts, isFreed);
    yield* listSegments(this.#parts, roots);
    if (isFreed) noteFreed(this.#parts, isFreed);
  }

  usage(): CacheUsage {
    return this.figures.usage();
  }

  async close(): Promise<void> {
    if (this.#isClosed) return;
    this.#isClosed = true;
    this.#wiring.changes.notify();
    await Promise.all([this.#parts.reading.stop(), this.disks.close()]);
    await this.#places.idle();
    await Promise.all(this.#parts.directories.map((directory) => directory.close()));
    await this.#wiring.pool.close();
  }

  #outOfService(): CacheDirectory[] {
    return this.#parts.directories.filter(({ state }) => state !== 'ok');
  }

  #find(key: SegmentKey): EntryId {
    const { index } = this.#parts.table;
    const id = index.find(this.#wiring.hashKey(key), key.timeS);
    return id === NO_ENTRY || placeOf(this.#parts, index.slotOf(id)).directory.purging
      ? NO_ENTRY
      : id;
  }

  /** For a segment that is not in the index: it may be in a region that was not read yet. */
  async #findLater(key: SegmentKey): Promise<EntryId> {
    const { reading } = this.#parts;
    if (reading.isDone) return NO_ENTRY;
    await reading.lookUp(this.#wiring.hashKey(key));
    // The reading also ends when the cache is closed.
    this.#checkOpen();
    return this.#find(key);
  }

  #checkOpen(): void {
    if (this.#isClosed) throw new RingloadError('cache_io', 'the cache is closed');
  }
}
