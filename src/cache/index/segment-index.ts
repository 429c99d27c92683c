/**
 * The index of resident segments: entries of 16 words in typed arrays, found through linear hashing
 * with chains. Each insertion adds at most one bucket, so no insertion has to rebuild the whole
 * table. An entry costs 64 bytes, and a bucket costs 4 bytes for 1.5 entries. Other threads look
 * segments up in the same memory: every change of a chain or a place happens under its lock.
 *
 * The index only stores words. The segment table decides what is leased and what is counted.
 *
 * Invariant: a live entry is in exactly one chain. Every entry, live or dead, is in at most one
 * region's list, and its id is not used again before `free`.
 */
import { invariant } from '../../base/invariant.ts';
import type { KeyHash } from './key-hash.ts';
import {
  CHAIN_NEXT,
  CRC,
  type EntryId,
  FILE_TIME,
  LENGTH,
  NO_ENTRY,
  OFFSET,
  RECORD_OFFSET,
  SegmentMemory,
  type SharedSegmentMemory,
  SLOT_FLAGS,
  SLOT_MASK,
  STANDING,
} from './segment-memory.ts';

export { NO_ENTRY, type EntryId } from './segment-memory.ts';

export interface SegmentLocation {
  /** Number of the region among all regions of the cache. */
  readonly slot: number;
  /** Byte offset in the region, a multiple of 64. */
  readonly offset: number;
  /** Byte offset of the segment's record in the region's sidecar. */
  readonly indexOffset: number;
}

const DIGEST_LOW = 4;
const DIGEST_HIGH = 5;
const REGION_NEXT = 7;
const LEASE_SET = 13;
const STAMP = 14;

const HEAT_SHIFT = 24;
const HEAT_MASK = 3;
const LIVE = 1 << 26;

const ENTRIES_PER_BUCKET = 1.5;

export const REGION_SLOT_MAX = SLOT_MASK;
/**
 * Largest number of reads that is counted for a segment. Each time its region is emptied, the
 * segment is moved and one read is subtracted.
 */
export const HEAT_MAX = HEAT_MASK;

export class SegmentIndex {
  readonly #memory: SegmentMemory;
  readonly #regionHeads: EntryId[] = [];
  readonly #takeCounts: number[] = [];
  #freeHead: EntryId = NO_ENTRY;
  #highestId: EntryId = 0;
  #liveCount = 0;

  /** @param share of the full size of the shared memory */
  constructor(share = 1) {
    this.#memory = new SegmentMemory(share);
  }

  /** Live entries. */
  get size(): number {
    return this.#liveCount;
  }

  /** Ids in use lie in `[1, highestId]`. */
  get highestId(): EntryId {
    return this.#highestId;
  }

  /** For threads that look segments up, see {@link SharedSegments}. */
  get shared(): SharedSegmentMemory {
    return this.#memory.shared;
  }

  /** Bytes of the entries and buckets. */
  get allocatedBytes(): number {
    const { entries, buckets } = this.#memory.shared;
    return entries.byteLength + buckets.byteLength;
  }

  /** @param timeS as in `SegmentKey` */
  find(hash: KeyHash, timeS?: number): EntryId {
    return this.#memory.ifOfTime(this.#memory.find(hash), timeS);
  }

  /** The hash must not be present. */
  insert(
    hash: KeyHash,
    entry: SegmentLocation & {
      readonly lengthBytes: number;
      readonly crc32c: number;
      readonly digestLow: number;
      readonly digestHigh: number;
      readonly leaseSet: number;
      /** Seconds by the clock of the cache. */
      readonly stamp: number;
      readonly timeS?: number | undefined;
      /** Flags of `STANDING`. */
      readonly standing: number;
    },
  ): EntryId {
    const memory = this.#memory;
    memory.lock.begin();
    const id = this.#allocate();
    const chunk = this.#chunk(id);
    const base = this.#base(id);
    for (let word = 0; word < 4; word++) chunk[base + word] = hash[word] ?? 0;
    chunk[base + DIGEST_LOW] = entry.digestLow;
    chunk[base + DIGEST_HIGH] = entry.digestHigh;
    chunk[base + LENGTH] = entry.lengthBytes;
    chunk[base + CRC] = entry.crc32c;
    chunk[base + LEASE_SET] = entry.leaseSet;
    chunk[base + STAMP] = entry.stamp;
    chunk[base + FILE_TIME] = entry.timeS ?? 0;
    chunk[base + SLOT_FLAGS] = LIVE | entry.standing;
    this.#place(id, entry);
    this.#chain(id, memory.bucketOf(hash[0] ?? 0));
    this.#liveCount++;
    if (this.#liveCount > memory.bucketCount * ENTRIES_PER_BUCKET) this.#splitBucket();
    memory.lock.end();
    return id;
  }

  /**
   * Sets the place of the segment and adds the entry to the list of that region. Only for entries
   * that are in no list: new ones, and those that `takeRegion` returned.
   */
  relocate(id: EntryId, location: SegmentLocation): void {
    this.#memory.lock.begin();
    this.#place(id, location);
    this.#memory.lock.end();
  }

  #place(id: EntryId, location: SegmentLocation): void {
    invariant(location.slot <= SLOT_MASK, `region slot ${location.slot} fits the index`);
    const chunk = this.#chunk(id);
    const base = this.#base(id);
    const flags = (chunk[base + SLOT_FLAGS] ?? 0) & ~SLOT_MASK;
    chunk[base + SLOT_FLAGS] = (flags | location.slot) >>> 0;
    chunk[base + OFFSET] = location.offset;
    chunk[base + RECORD_OFFSET] = location.indexOffset;
    chunk[base + REGION_NEXT] = this.#regionHeads[location.slot] ?? NO_ENTRY;
    this.#regionHeads[location.slot] = id;
  }

  /**
   * Removes the entry from its chain, so that it is not found any more. It stays in the list of its
   * region until `takeRegion`.
   */
  kill(id: EntryId): void {
    const chunk = this.#chunk(id);
    const base = this.#base(id);
    invariant(this.isLive(id), `entry ${id} is live`);
    const memory = this.#memory;
    memory.lock.begin();
    const bucket = memory.bucketOf(chunk[base] ?? 0);
    const next = chunk[base + CHAIN_NEXT] ?? NO_ENTRY;
    let other = memory.head(bucket);
    if (other === id) {
      memory.setHead(bucket, next);
    } else {
      while (this.#word(other, CHAIN_NEXT) !== id) other = this.#word(other, CHAIN_NEXT);
      this.#setWord(other, CHAIN_NEXT, next);
    }
    chunk[base + SLOT_FLAGS] = ((chunk[base + SLOT_FLAGS] ?? 0) & ~LIVE) >>> 0;
    this.#liveCount--;
    memory.lock.end();
  }

  /** Makes the id of a dead entry, which must be in no list, available again. */
  free(id: EntryId): void {
    invariant(!this.isLive(id), `entry ${id} is dead`);
    this.#memory.lock.begin();
    this.#setWord(id, SLOT_FLAGS, 0);
    this.#setWord(id, CHAIN_NEXT, this.#freeHead);
    this.#memory.lock.end();
    this.#freeHead = id;
  }

  /**
   * Empties the list of the region and returns its entries, including dead ones, the oldest first.
   */
  takeRegion(slot: number): EntryId[] {
    const ids: EntryId[] = [];
    this.forEachInRegion(slot, (id) => ids.push(id));
    this.#regionHeads[slot] = NO_ENTRY;
    this.#takeCounts[slot] = this.takeCountOf(slot) + 1;
    return ids.reverse();
  }

  /** Visits the entries of the region, including dead ones, the newest first. */
  forEachInRegion(slot: number, visit: (id: EntryId) => void): void {
    let id = this.#regionHeads[slot] ?? NO_ENTRY;
    while (id !== NO_ENTRY) {
      const next = this.#word(id, REGION_NEXT);
      visit(id);
      id = next;
    }
  }

  /** The same one by one. The region's list must not be taken meanwhile. */
  *inRegion(slot: number): Generator<EntryId> {
    for (
      let id = this.#regionHeads[slot] ?? NO_ENTRY;
      id !== NO_ENTRY;
      id = this.#word(id, REGION_NEXT)
    )
      yield id;
  }

  /** Grows when the region's list is taken. */
  takeCountOf(slot: number): number {
    return this.#takeCounts[slot] ?? 0;
  }

  isLive(id: EntryId): boolean {
    return (this.#word(id, SLOT_FLAGS) & LIVE) !== 0;
  }
  hashOf(id: EntryId): KeyHash {
    return this.#chunk(id).slice(this.#base(id), this.#base(id) + 4);
  }
  hashStartOf(id: EntryId): number {
    return this.#word(id, 0);
  }
  slotOf(id: EntryId): number {
    return this.#word(id, SLOT_FLAGS) & SLOT_MASK;
  }
  offsetOf(id: EntryId): number {
    return this.#word(id, OFFSET);
  }
  lengthOf(id: EntryId): number {
    return this.#word(id, LENGTH);
  }
  crc32cOf(id: EntryId): number {
    return this.#word(id, CRC);
  }
  indexOffsetOf(id: EntryId): number {
    return this.#word(id, RECORD_OFFSET);
  }
  digestLowOf(id: EntryId): number {
    return this.#word(id, DIGEST_LOW);
  }
  digestHighOf(id: EntryId): number {
    return this.#word(id, DIGEST_HIGH);
  }
  leaseSetOf(id: EntryId): number {
    return this.#word(id, LEASE_SET);
  }
  setLeaseSet(id: EntryId, leaseSet: number): void {
    this.#setWord(id, LEASE_SET, leaseSet);
  }
  timeOf(id: EntryId): number {
    return this.#word(id, FILE_TIME);
  }
  stampOf(id: EntryId): number {
    return this.#word(id, STAMP);
  }
  standingOf(id: EntryId): number {
    return this.#word(id, SLOT_FLAGS) & STANDING;
  }
  setStanding(id: EntryId, standing: number): void {
    this.#setWord(id, SLOT_FLAGS, ((this.#word(id, SLOT_FLAGS) & ~STANDING) | standing) >>> 0);
  }
  heatOf(id: EntryId): number {
    return (this.#word(id, SLOT_FLAGS) >>> HEAT_SHIFT) & HEAT_MASK;
  }
  setHeat(id: EntryId, heat: number): void {
    const others = this.#word(id, SLOT_FLAGS) & ~(HEAT_MASK << HEAT_SHIFT);
    this.#setWord(id, SLOT_FLAGS, (others | (Math.min(heat, HEAT_MAX) << HEAT_SHIFT)) >>> 0);
  }

  /** Adds one bucket and moves the entries that now belong to it. */
  #splitBucket(): void {
    const memory = this.#memory;
    const { source, target } = memory.addBucket();
    let id = memory.head(source);
    memory.setHead(source, NO_ENTRY);
    while (id !== NO_ENTRY) {
      const next = this.#word(id, CHAIN_NEXT);
      this.#chain(id, memory.bucketOf(this.#word(id, 0)));
      id = next;
    }
    invariant(target < 2 ** 30, 'the index has fewer than 2^30 buckets');
  }

  #chain(id: EntryId, bucket: number): void {
    this.#setWord(id, CHAIN_NEXT, this.#memory.head(bucket));
    this.#memory.setHead(bucket, id);
  }

  #allocate(): EntryId {
    const reused = this.#freeHead;
    if (reused !== NO_ENTRY) {
      this.#freeHead = this.#word(reused, CHAIN_NEXT);
      return reused;
    }
    const id = ++this.#highestId;
    this.#memory.addEntry(id);
    return id;
  }

  #chunk(id: EntryId): Uint32Array {
    const chunk = this.#memory.chunk(id);
    if (!chunk) invariant(false, `entry ${id} exists`);
    return chunk;
  }

  #base(id: EntryId): number {
    return this.#memory.base(id);
  }

  #word(id: EntryId, word: number): number {
    return this.#chunk(id)[this.#base(id) + word] ?? 0;
  }

  #setWord(id: EntryId, word: number, value: number): void {
    this.#chunk(id)[this.#base(id) + word] = value;
  }
}
