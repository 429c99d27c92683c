/**
 * The memory of the segment index, which the threads that serve readers share. The main thread
 * writes it through {@link SegmentIndex}; other threads look segments up with {@link SharedSegments}.
 */
import { GrowingMemory, SequenceLock } from '../../base/threads/shared-memory.ts';
import { isOtherUpload } from '../segment-cache.ts';
import type { KeyHash } from './key-hash.ts';

/** Number of an entry, 1 or more. */
export type EntryId = number;
export const NO_ENTRY = 0;

export const WORDS = 16;
export const CHAIN_NEXT = 6;
/** The region slot in the low 24 bits, and flags above. */
export const SLOT_FLAGS = 8;
export const OFFSET = 9;
export const LENGTH = 10;
export const CRC = 11;
export const RECORD_OFFSET = 12;
/** `timeS` of the key, or 0. */
export const FILE_TIME = 15;
export const SLOT_MASK = 0xff_ffff;
/** Flags of an entry. With none of them, the segment is in the stable part: see `read-policy.ts`. */
export const ON_TRIAL = 1 << 27;
export const LOADED = 1 << 28;
export const IDLE = 1 << 29;
/** Loaded, and read since. */
export const READ = 1 << 30;
export const STANDING = ON_TRIAL | LOADED | IDLE | READ;

const CHUNK_BITS = 11;
const CHUNK_ENTRIES = 1 << CHUNK_BITS;
const BUCKET_CHUNK_BITS = 14;
const BUCKET_CHUNK = 1 << BUCKET_CHUNK_BITS;
const INITIAL_BUCKET_BITS = 10;
/** Room for 67 million segments. */
const ENTRIES_MAX_BYTES = 2 ** 32 - 2 ** 16;
const BUCKETS_MAX_BYTES = 2 ** 28;

/** Words of `counts`. */
const LOCK = 0;
const BUCKET_BITS = 1;
/** Buckets below this one are already split for the next doubling. */
const SPLIT_NEXT = 2;

/** Plain, so that it can be sent to a thread. */
export interface SharedSegmentMemory {
  readonly counts: SharedArrayBuffer;
  readonly entries: SharedArrayBuffer;
  readonly buckets: SharedArrayBuffer;
}

export class SegmentMemory {
  readonly shared: SharedSegmentMemory;
  readonly lock: SequenceLock;
  readonly #counts: Int32Array;
  readonly #entries: GrowingMemory;
  readonly #buckets: GrowingMemory;

  /** @param from the memory of the thread that writes, or the share of the full size that a new one has */
  constructor(from: SharedSegmentMemory | number = 1) {
    const [shared, share] = typeof from === 'number' ? [undefined, from] : [from, 1];
    const counts = shared?.counts ?? new SharedArrayBuffer(12);
    this.#counts = new Int32Array(counts);
    this.lock = new SequenceLock(this.#counts, LOCK);
    const entriesFrom = shared?.entries ?? { maxBytes: share * ENTRIES_MAX_BYTES };
    const bucketsFrom = shared?.buckets ?? { maxBytes: share * BUCKETS_MAX_BYTES };
    this.#entries = new GrowingMemory(4 * CHUNK_ENTRIES * WORDS, entriesFrom);
    this.#buckets = new GrowingMemory(4 * BUCKET_CHUNK, bucketsFrom);
    this.shared = { counts, entries: this.#entries.buffer, buckets: this.#buckets.buffer };
    if (shared) return;
    this.#buckets.grow();
    this.#counts[BUCKET_BITS] = INITIAL_BUCKET_BITS;
  }

  get bucketBits(): number {
    return this.#counts[BUCKET_BITS] ?? 0;
  }

  get splitNext(): number {
    return this.#counts[SPLIT_NEXT] ?? 0;
  }

  get bucketCount(): number {
    return (1 << this.bucketBits) + this.splitNext;
  }

  /** Makes room for the entry with this id, the highest one. */
  addEntry(id: EntryId): void {
    if (!this.#entries.piece(id >> CHUNK_BITS)) this.#entries.grow();
  }

  /** Adds an empty bucket, into which the entries of the bucket `splitNext` are to be split. */
  addBucket(): { readonly source: number; readonly target: number } {
    const source = this.splitNext;
    const target = source + (1 << this.bucketBits);
    if (!this.#buckets.piece(target >> BUCKET_CHUNK_BITS)) this.#buckets.grow();
    if (source + 1 === 1 << this.bucketBits) {
      this.#counts[BUCKET_BITS] = this.bucketBits + 1;
      this.#counts[SPLIT_NEXT] = 0;
    } else {
      this.#counts[SPLIT_NEXT] = source + 1;
    }
    return { source, target };
  }

  /** @param stepMaxCount entries of a chain that are looked at; half a change may make a circle */
  find(hash: KeyHash, stepMaxCount = Infinity): EntryId {
    let id = this.head(this.bucketOf(hash[0] ?? 0));
    for (let step = 0; id !== NO_ENTRY && step < stepMaxCount; step++) {
      const chunk = this.chunk(id);
      if (!chunk) return NO_ENTRY;
      const base = this.base(id);
      if (
        chunk[base] === hash[0] &&
        chunk[base + 1] === hash[1] &&
        chunk[base + 2] === hash[2] &&
        chunk[base + 3] === hash[3]
      ) {
        return id;
      }
      id = chunk[base + CHAIN_NEXT] ?? NO_ENTRY;
    }
    return NO_ENTRY;
  }

  /** The time for which the segment was read through. 0: it is loaded, or has no time. */
  readThroughTimeOf(id: EntryId): number {
    const [chunk, base] = [this.chunk(id), this.base(id)];
    return (chunk?.[base + SLOT_FLAGS] ?? 0) & LOADED ? 0 : (chunk?.[base + FILE_TIME] ?? 0);
  }

  /** The entry, if it serves a key with this time. */
  ifOfTime(id: EntryId, timeS: number | undefined): EntryId {
    return id !== NO_ENTRY && isOtherUpload(this.readThroughTimeOf(id), timeS) ? NO_ENTRY : id;
  }

  bucketOf(hashWord: number): number {
    const bits = this.bucketBits;
    const low = (hashWord & ((1 << bits) - 1)) >>> 0;
    return low < this.splitNext ? (hashWord & ((2 << bits) - 1)) >>> 0 : low;
  }

  head(bucket: number): EntryId {
    return this.#buckets.piece(bucket >> BUCKET_CHUNK_BITS)?.[bucket & (BUCKET_CHUNK - 1)] ?? 0;
  }

  setHead(bucket: number, id: EntryId): void {
    const chunk = this.#buckets.piece(bucket >> BUCKET_CHUNK_BITS);
    if (chunk) chunk[bucket & (BUCKET_CHUNK - 1)] = id;
  }

  /** Undefined: the entry does not exist, or only the thread that writes sees it. */
  chunk(id: EntryId): Uint32Array | undefined {
    return this.#entries.piece(id >> CHUNK_BITS);
  }

  /** Where the words of the entry begin in its chunk. */
  base(id: EntryId): number {
    return (id & (CHUNK_ENTRIES - 1)) * WORDS;
  }
}
