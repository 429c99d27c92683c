/**
 * The segment cache in memory, for simulations and for tests of its users. It makes the same
 * promises as the file store, except durability. It evicts the oldest segments first, not the
 * oldest regions.
 *
 * It keeps bytes only where some were written. So a simulation without bytes costs no memory;
 * reading such a segment fails its checksum.
 */
import { RingloadError } from '../../../src/base/errors.ts';
import type { JobId } from '../../../src/base/ids.ts';
import { invariant } from '../../../src/base/invariant.ts';
import {
  type Crc32c,
  CHECKSUM_BLOCK_BYTES,
  segmentName,
  type Admission,
  type CacheUsage,
  type Extent,
  type HashedSegments,
  type Inventory,
  type Reservation,
  type ResidentSegment,
  type WalkedSegment,
  type SegmentCheck,
  type SegmentChecksums,
  type SegmentKey,
  type SegmentReader,
  type SegmentCache,
} from '../../../src/cache/segment-cache.ts';
import {
  addDigests,
  formatDigest,
  segmentDigest,
  halfOf,
  segmentDigestText,
} from '../../../src/cache/digest.ts';
import { checkKey, hashSegmentKey, memoized } from '../../../src/cache/index/key-hash.ts';
import { paddedBytesOf } from '../../../src/cache/regions/layout.ts';
import { HEAT_MAX, MemoryEviction } from './memory-eviction.ts';
import { MemoryContents, type HeldSegment } from './memory-contents.ts';
import type { Retention } from '../../../src/cache/index/retention.ts';

const hashOf = memoized(hashSegmentKey);
const READ_CHUNK_BYTES = 1024 * 1024;

export interface MemorySegmentCacheOptions {
  readonly capacityBytes: number;
  /** Monotonic time for rules with a duration. Default: the time does not pass. */
  readonly nowMs?: () => number;
  readonly crc32c: Crc32c;
}

export class MemorySegmentCache implements SegmentCache {
  #beforeOpen: Parameters<SegmentCache['beforeOpen']>[0];
  readonly #crc32c: Crc32c;
  readonly #settled = new Set<JobId>();
  readonly #contents: MemoryContents;
  readonly #eviction: MemoryEviction;
  #nextOffset = 0;
  #corruptCount = 0;
  #isClosed = false;

  constructor(options: MemorySegmentCacheOptions) {
    this.#crc32c = options.crc32c;
    this.#contents = new MemoryContents(options.capacityBytes);
    this.#eviction = new MemoryEviction(this.#contents, options.nowMs ?? (() => 0));
  }

  lookup(key: SegmentKey): Promise<ResidentSegment | undefined> {
    const held = this.#contents.find(key);
    return Promise.resolve(held && describe(held));
  }

  async reserve(
    key: SegmentKey,
    lengthBytes: number,
    loadedBy?: JobId,
    admission: Admission = 'wanted',
  ): Promise<Reservation> {
    await Promise.resolve();
    return this.#reserve(key, lengthBytes, loadedBy, admission);
  }

  lacks(key: SegmentKey): boolean {
    return !this.#contents.find(key);
  }

  reserveNow(
    key: SegmentKey,
    lengthBytes: number,
    loadedBy?: JobId,
    admission: Admission = 'wanted',
  ): Reservation | undefined {
    const { takenBytes, capacityBytes } = this.#contents;
    if (takenBytes + paddedBytesOf(lengthBytes) > capacityBytes) return undefined;
    return this.#reserve(key, lengthBytes, loadedBy, admission);
  }

  #reserve(
    key: SegmentKey,
    lengthBytes: number,
    loadedBy: JobId | undefined,
    admission: Admission,
  ): Reservation {
    this.#checkOpen();
    checkKey(key);
    const space = paddedBytesOf(lengthBytes);
    if (
      !Number.isSafeInteger(lengthBytes) ||
      lengthBytes < 0 ||
      space > this.#contents.capacityBytes
    ) {
      throw new RingloadError(
        'invalid_argument',
        `cannot reserve ${lengthBytes} bytes for a segment`,
      );
    }
    this.#eviction.makeQuotaRoom(key.path, lengthBytes, admission);
    this.#eviction.makeRoom(space, admission);
    this.#contents.takenBytes += space;
    const offset = this.#nextOffset;
    this.#nextOffset += Math.max(1, space);
    const reserved = { lengthBytes, bytes: undefined, path: key.path };
    this.#contents.reserved.set(offset, reserved);
    const extent: Extent = { directoryIndex: 0, regionId: 0, offset, lengthBytes };
    return {
      extent,
      commit: async (checksums) => {
        await Promise.resolve();
        this.#checkOpen();
        this.#commit({ key: { ...key }, offset, checksums, loadedBy, admission });
      },
      abort: () => {
        if (this.#contents.reserved.delete(offset)) this.#contents.takenBytes -= space;
      },
    };
  }

  /**
   * Writes all of `bytes` at `position` of a reserved extent.
   * @throws cache_io
   */
  async write(extent: Extent, position: number, bytes: Uint8Array): Promise<void> {
    await Promise.resolve();
    if (bytes.length === 0) return;
    const reserved = this.#contents.reserved.get(extent.offset);
    if (reserved?.lengthBytes !== extent.lengthBytes) {
      throw new RingloadError(
        'cache_io',
        `cannot write to extent ${extent.offset}: it is not reserved`,
      );
    }
    invariant(
      position >= 0 && position + bytes.length <= extent.lengthBytes,
      `${bytes.length} bytes at ${position} fit the extent of ${extent.lengthBytes}`,
    );
    reserved.bytes ??= new Uint8Array(extent.lengthBytes);
    reserved.bytes.set(bytes, position);
  }

  beforeOpen(step: Parameters<SegmentCache['beforeOpen']>[0]): void {
    this.#beforeOpen = step;
  }

  async open(key: SegmentKey): Promise<SegmentReader | undefined> {
    await this.#beforeOpen?.(key);
    this.#checkOpen();
    const held = this.#contents.find(key);
    if (!held) return undefined;
    held.heat = Math.min(HEAT_MAX, held.heat + 1);
    held.readerCount++;
    let isClosed = false;
    return {
      ...describe(held),
      read: (offset, length) => this.#read(held, offset, length),
      close: () => {
        if (isClosed) return;
        isClosed = true;
        held.readerCount--;
        if (held.readerCount === 0 && !this.#contents.isResident(held)) {
          this.#contents.takenBytes -= paddedBytesOf(held.lengthBytes);
        }
      },
    };
  }

  async check(key: SegmentKey): Promise<SegmentCheck> {
    await Promise.resolve();
    this.#checkOpen();
    const held = this.#contents.find(key);
    if (!held) return { state: 'missing' };
    const { lengthBytes, checksums } = held;
    const { crc32c } = checksums;
    const bytes = held.bytes ?? new Uint8Array(lengthBytes);
    if (this.#crc32c(bytes) === crc32c) return { state: 'sound', lengthBytes, crc32c };
    this.#dropDamaged(held);
    return { state: 'damaged' };
  }

  async drop(key: SegmentKey): Promise<boolean> {
    await Promise.resolve();
    this.#checkOpen();
    const held = this.#contents.find(key);
    if (held) this.#contents.remove(held);
    return held !== undefined;
  }

  async free(key: SegmentKey): Promise<'freed' | 'leased' | 'missing'> {
    await Promise.resolve();
    this.#checkOpen();
    const held = this.#contents.find(key);
    if (!held) return 'missing';
    if (held.leases.size > 0) return 'leased';
    this.#contents.remove(held);
    return 'freed';
  }

  async *freeAll(
    _roots: readonly string[],
    isFreed: (path: string) => boolean,
  ): AsyncGenerator<WalkedSegment[]> {
    for await (const { key, lengthBytes } of this.segments()) {
      const outcome = isFreed(key.path) && (await this.free(key));
      const leases = outcome !== 'freed' && [...(this.#contents.find(key)?.leases ?? [])];
      if (outcome !== 'missing') yield [{ path: key.path, lengthBytes, ...(leases && { leases }) }];
    }
  }

  /** This cache takes the room at once. */
  retire(key: SegmentKey): Promise<'freed' | 'leased' | 'missing'> {
    return this.free(key);
  }

  revive(): void {}

  lease(key: SegmentKey, job: JobId): boolean {
    const held = this.#contents.find(key);
    held?.leases.add(job);
    if (held) held.isOnTrial = false;
    return held !== undefined;
  }

  #hashedCount = 0;
  readonly #keysByHash = new Map<string, SegmentKey>();

  declines(): boolean {
    return false;
  }

  watch(hash: Uint32Array): boolean {
    const keys = this.#keysByHash;
    if (!keys.has(hash.join()))
      for (const { key } of this.#contents.segments.values()) keys.set(hashOf(key).join(), key);
    const key = keys.get(hash.join());
    const held = key && this.#contents.find(key);
    if (held) this.#contents.watched.add(held);
    return held !== undefined;
  }

  get watchedLossCount(): number {
    return this.#contents.watchedLossCount;
  }

  async hashed(): Promise<HashedSegments> {
    const keys = new Map(
      [...this.#contents.segments.values()].map(({ key }) => [hashOf(key).join(), key]),
    );
    const segments: HashedSegments = {
      residentCount: keys.size,
      changeCount: ++this.#hashedCount,
      lossCount: this.#hashedCount,
      has: (hash, holder) =>
        segments.find(hash) !== undefined &&
        (!holder || this.leasesOf(keys.get(hash.join())!).includes(holder)),
      find: (hash) => {
        const key = keys.get(hash.join());
        const held = key && this.#contents.find(key);
        if (!held || held.isOnTrial) return undefined;
        const { lengthBytes, checksums, loadedBy } = held;
        const digest = segmentDigestText(key, lengthBytes, checksums.crc32c);
        return { lengthBytes, loadedBy, high: halfOf(digest, 0), low: halfOf(digest, 8) };
      },
      isProtected: (hash, holder) => this.leasesOf(keys.get(hash.join())!).includes(holder),
      protect: (hash, holder) => this.lease(keys.get(hash.join())!, holder),
    };
    return segments;
  }

  inheritLease(job: JobId, from: JobId): void {
    for (const { leases } of this.#contents.segments.values())
      if (leases.has(from)) leases.add(job);
  }

  releaseLease(job: JobId): void {
    this.#settled.delete(job);
    for (const held of this.#contents.segments.values()) held.leases.delete(job);
  }

  endLease(key: SegmentKey, job: JobId): void {
    this.#contents.find(key)?.leases.delete(job);
  }

  leasesOf(key: SegmentKey): JobId[] {
    return [...(this.#contents.find(key)?.leases ?? [])];
  }

  awaitProtection(protect: () => Promise<unknown>): void {
    this.#checkOpen();
    void protect();
  }

  openLeaseHolders(): JobId[] {
    const all = this.leaseHolders();
    for (const job of this.#settled) if (!all.has(job)) this.#settled.delete(job);
    return [...all].filter((job) => !this.#settled.has(job));
  }

  settleLease(job: JobId): void {
    this.#settled.add(job);
  }

  /** Jobs that hold leases here. */
  leaseHolders(): ReadonlySet<JobId> {
    const jobs = new Set<JobId>();
    for (const held of this.#contents.segments.values())
      for (const job of held.leases) jobs.add(job);
    return jobs;
  }

  inventory(job: JobId): Promise<Inventory> {
    let segmentCount = 0;
    let bytes = 0;
    let digest = 0n;
    for (const held of this.#contents.segments.values()) {
      if (!held.leases.has(job)) continue;
      segmentCount++;
      bytes += held.lengthBytes;
      const own = segmentDigest(held.key, held.lengthBytes, held.checksums.crc32c);
      digest = addDigests(digest, own);
    }
    return Promise.resolve({ segmentCount, bytes, digest: formatDigest(digest) });
  }

  async *segments(): AsyncGenerator<ResidentSegment> {
    await Promise.resolve();
    for (const held of [...this.#contents.segments.values()]) {
      if (this.#contents.isResident(held)) yield describe(held);
    }
  }

  setRetention(rules: Retention): Promise<void> {
    this.#eviction.rules = rules;
    return Promise.resolve();
  }

  expire(): Promise<number> {
    return Promise.resolve(this.#eviction.expire());
  }

  async confirmFiles(): Promise<void> {}

  readonly disks = { allowShrinking: (): void => undefined, onChange: (): void => undefined };

  usage(): CacheUsage {
    let usedBytes = 0;
    for (const { lengthBytes } of this.#contents.segments.values())
      usedBytes += paddedBytesOf(lengthBytes);
    return {
      capacityBytes: this.#contents.capacityBytes,
      usedBytes,
      segmentCount: this.#contents.segments.size,
      leasedBytes: this.#eviction.leasedBytes,
      pinnedBytes: this.#eviction.pinnedBytes,
      evictedSegmentCount: this.#eviction.evictedCount,
      corruptSegmentCount: this.#corruptCount,
      directories: [{ path: 'memory', state: 'ok' }],
    };
  }

  close(): Promise<void> {
    this.#isClosed = true;
    return Promise.resolve();
  }

  /**
   * Changes one byte of a resident segment, as a failing disk does. False when the segment has no
   * such byte.
   */
  corrupt(key: SegmentKey, position: number): boolean {
    const bytes = this.#contents.find(key)?.bytes;
    if (!bytes || position >= bytes.length) return false;
    bytes[position] = (bytes[position] ?? 0) ^ 1;
    return true;
  }

  #commit(segment: {
    key: SegmentKey;
    offset: number;
    checksums: SegmentChecksums;
    loadedBy: JobId | undefined;
    admission: Admission;
  }): void {
    const { key, offset, checksums, loadedBy, admission } = segment;
    const reserved = this.#contents.reserved.get(offset);
    invariant(reserved, 'a reservation is committed once');
    invariant(
      checksums.blockCrc32c.length === Math.ceil(reserved.lengthBytes / CHECKSUM_BLOCK_BYTES),
      `block checksums are given for ${reserved.lengthBytes} bytes`,
    );
    this.#contents.reserved.delete(offset);
    const name = segmentName(key);
    const older = this.#contents.segments.get(name);
    if (older) this.#contents.remove(older);
    const leases = new Set([
      ...(older?.leases ?? []),
      ...(loadedBy === undefined ? [] : [loadedBy]),
    ]);
    const { lengthBytes, bytes } = reserved;
    const fresh = { key, lengthBytes, checksums, loadedBy, leases, bytes };
    this.#contents.segments.set(name, {
      ...fresh,
      readerCount: 0,
      heat: 0,
      stamp: this.#eviction.stamp,
      isOnTrial: admission === 'trial' && older?.isOnTrial !== false,
    });
  }

  async *#read(held: HeldSegment, offset: number, length: number): AsyncGenerator<Uint8Array> {
    await Promise.resolve();
    const end = offset + length;
    if (!(offset >= 0 && length >= 0 && end <= held.lengthBytes)) {
      throw new RingloadError(
        'range_not_satisfiable',
        `cannot read ${length} bytes at ${offset}: the segment has ${held.lengthBytes}`,
      );
    }
    const bytes = held.bytes ?? new Uint8Array(held.lengthBytes);
    for (let position = offset; position < end;) {
      const start = position - (position % CHECKSUM_BLOCK_BYTES);
      const chunkEnd = Math.min(end, start + READ_CHUNK_BYTES);
      this.#checkBlocks(held, bytes, start, chunkEnd);
      yield bytes.slice(position, chunkEnd);
      position = chunkEnd;
    }
  }

  #checkBlocks(held: HeldSegment, bytes: Uint8Array, start: number, end: number): void {
    for (let at = start; at < end; at += CHECKSUM_BLOCK_BYTES) {
      const expected = held.checksums.blockCrc32c[at / CHECKSUM_BLOCK_BYTES];
      if (this.#crc32c(bytes.subarray(at, at + CHECKSUM_BLOCK_BYTES)) === expected) continue;
      this.#dropDamaged(held);
      throw new RingloadError(
        'segment_corrupt',
        `read segment ${held.key.index} of ${held.key.path}: a checksum failed`,
      );
    }
  }

  #dropDamaged(held: HeldSegment): void {
    if (!this.#contents.isResident(held)) return;
    this.#contents.remove(held);
    this.#corruptCount++;
  }

  #checkOpen(): void {
    if (this.#isClosed) throw new RingloadError('cache_io', 'the cache is closed');
  }
}

function describe(held: HeldSegment): ResidentSegment {
  return {
    key: held.key,
    lengthBytes: held.lengthBytes,
    crc32c: held.checksums.crc32c,
    ...(held.key.timeS && { timeS: held.key.timeS }),
    ...(held.loadedBy === undefined ? {} : { loadedBy: held.loadedBy }),
  };
}
