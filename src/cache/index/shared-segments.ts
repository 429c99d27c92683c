/**
 * Finds resident segments from a thread that serves readers, without the main thread.
 *
 * The places come from the memory of the segment index, so a segment is found as soon as it is
 * committed, and not any more as soon as it is dropped, evicted or moved. A segment that was opened
 * keeps its bytes in place until it is closed: see `region-board.ts`.
 */
import {
  type Crc32c,
  CHECKSUM_BLOCK_BYTES,
  type HeldSegment,
  isSameKey,
  type SegmentKey,
} from '../segment-cache.ts';
import { RecordCache } from '../read-budget.ts';
import { dataPathOf, sidecarPathOf } from '../regions/layout.ts';
import { RegionBoard } from '../regions/region-board.ts';
import {
  claimedLength,
  decodeBody,
  decodeRecord,
  RECORD_MAX_BYTES,
  RECORD_READ_BYTES,
} from '../regions/sidecar-format.ts';
import { hashSegmentKey, isSameHash, type KeyHash } from './key-hash.ts';
import { ReadTimes, type SharedReadTimes } from './read-times.ts';
import {
  CRC,
  LENGTH,
  NO_ENTRY,
  OFFSET,
  RECORD_OFFSET,
  SegmentMemory,
  SLOT_FLAGS,
  SLOT_MASK,
  STANDING,
  type EntryId,
  type SharedSegmentMemory,
} from './segment-memory.ts';

/** What one thread needs to read segments. Plain, so that it can be sent to the thread. */
export interface SharedSegmentCache {
  readonly segments: SharedSegmentMemory;
  readonly reads: SharedReadTimes;
  readonly regions: SharedArrayBuffer;
  /** The thread's uses of each region, see {@link RegionBoard}. */
  readonly reader: Int32Array;
  /** 1 when every segment on the disks is in the index. */
  readonly isRead: Int32Array;
  /** 1 while only the main thread may open segments. */
  readonly isBarred: Int32Array;
  /** Cache directories in the order of their regions: each has the slots from `firstSlot` on. */
  readonly directories: readonly { readonly path: string; readonly firstSlot: number }[];
}

export interface SharedSegmentsOptions {
  readonly cache: SharedSegmentCache;
  readonly crc32c: Crc32c;
  /** Reads into `target` what needs no wait, and returns the number of bytes. @throws what the system says */
  readonly read: (path: string, target: Buffer, position: number) => number;
  /** Fills `target`, up to the end of the file. */
  readonly readLater: (path: string, target: Buffer, position: number) => unknown;
}

interface Found {
  readonly id: EntryId;
  readonly slot: number;
  readonly offset: number;
  readonly lengthBytes: number;
  readonly crc32c: number;
  readonly indexOffset: number;
  readonly isStable: boolean;
}

/** A segment that was just moved is looked up again. */
const ATTEMPT_MAX_COUNT = 3;
const NO_CHECKSUMS = new Uint32Array(0);
const NO_SUCH_TIME = -1;
const CHAIN_MAX_COUNT = 1000;
const RECORDS_MAX_BYTES = 4 * 1024 * 1024;

export class SharedSegments {
  readonly #options: SharedSegmentsOptions;
  readonly #memory: SegmentMemory;
  readonly #board: RegionBoard;
  readonly #reads: ReadTimes;
  /** Block checksums of segments that were read a short while ago. */
  readonly #records = new RecordCache(RECORDS_MAX_BYTES);
  readonly #record = Buffer.allocUnsafeSlow(RECORD_READ_BYTES);
  /** Records that are being read from the disk, by their names in `#records`. */
  readonly #fetches = new Map<string, Promise<unknown>>();
  readonly #paths: { readonly data: string; readonly sidecar: string }[] = [];

  constructor(options: SharedSegmentsOptions) {
    this.#options = options;
    this.#memory = new SegmentMemory(options.cache.segments);
    this.#reads = new ReadTimes(options.cache.reads);
    this.#board = new RegionBoard(options.cache.regions);
  }

  /** Undefined: not resident, or the main thread has to find out. Close it after the last read. */
  open(key: SegmentKey, hash = hashSegmentKey(key)): HeldSegment | undefined {
    return this.#enter(hash, key.timeS, (found) => this.#checksumsOf(key, hash, found));
  }

  /** As {@link open}, but the segment counts as read only after {@link markRead}. */
  locate(key: SegmentKey, hash = hashSegmentKey(key)): HeldSegment | undefined {
    return this.#enter(hash, key.timeS, (found) => this.#checksumsOf(key, hash, found), false);
  }

  /** After {@link open} or {@link locate} has failed: the read of the segment's record, if one is under way. */
  pendingRecord(key: SegmentKey): Promise<unknown> | undefined {
    if (this.#fetches.size === 0) return undefined;
    const found = this.#find(hashSegmentKey(key), key.timeS);
    return found && this.#fetches.get(this.#nameOf(found));
  }

  /** The entry may have another segment by now, which then looks younger. */
  markRead(id: EntryId): void {
    const flags = this.#memory.chunk(id)?.[this.#memory.base(id) + SLOT_FLAGS];
    if (flags !== undefined) this.#reads.mark(id, (flags & STANDING) === 0);
  }

  /** False also while the index is read from the disks, or changes too fast to tell. */
  lacks(key: SegmentKey): boolean {
    if (Atomics.load(this.#options.cache.isRead, 0) === 0) return false;
    const hash = hashSegmentKey(key);
    const memory = this.#memory;
    const find = (): EntryId => memory.ifOfTime(memory.find(hash, CHAIN_MAX_COUNT), key.timeS);
    return memory.lock.read(find)?.value === NO_ENTRY;
  }

  /**
   * The segment whose key has this hash, to be read as a whole: its blocks have no checksums of
   * their own, unless there is one block only. A hash tells no time, so it finds no segment that needs one.
   */
  openWhole(hash: KeyHash): HeldSegment | undefined {
    return this.#enter(hash, NO_SUCH_TIME, () => NO_CHECKSUMS);
  }

  #enter(
    hash: KeyHash,
    timeS: number | undefined,
    checksumsOf: (found: Found) => Uint32Array | undefined,
    isRead = true,
  ): HeldSegment | undefined {
    const board = this.#board;
    const { reader, isBarred } = this.#options.cache;
    if (Atomics.load(isBarred, 0) === 1) return undefined;
    let found = this.#find(hash, timeS);
    for (let attempt = 0; found && attempt < ATTEMPT_MAX_COUNT; attempt++) {
      const { slot, offset } = found;
      board.enter(reader, slot);
      // Why again: the region may have been emptied before this thread was counted as its user.
      found = this.#find(hash, timeS);
      if (found?.slot === slot && found.offset === offset) {
        const held = this.#hold(found, checksumsOf);
        if (!held) board.leave(reader, slot);
        else if (isRead) this.#reads.mark(found.id, found.isStable);
        return held;
      }
      board.leave(reader, slot);
    }
    return undefined;
  }

  #find(hash: KeyHash, timeS: number | undefined): Found | undefined {
    const memory = this.#memory;
    return memory.lock.read(() => {
      const id = memory.ifOfTime(memory.find(hash, CHAIN_MAX_COUNT), timeS);
      const chunk = id === NO_ENTRY ? undefined : memory.chunk(id);
      if (!chunk) return undefined;
      const base = memory.base(id);
      return {
        id,
        slot: (chunk[base + SLOT_FLAGS] ?? 0) & SLOT_MASK,
        offset: chunk[base + OFFSET] ?? 0,
        lengthBytes: chunk[base + LENGTH] ?? 0,
        crc32c: chunk[base + CRC] ?? 0,
        indexOffset: chunk[base + RECORD_OFFSET] ?? 0,
        isStable: ((chunk[base + SLOT_FLAGS] ?? 0) & STANDING) === 0,
      };
    })?.value;
  }

  #hold(
    found: Found,
    checksumsOf: (found: Found) => Uint32Array | undefined,
  ): HeldSegment | undefined {
    const { id, slot, offset, lengthBytes, crc32c } = found;
    const generation = this.#board.generationOf(slot);
    const isOneBlock = lengthBytes <= CHECKSUM_BLOCK_BYTES;
    const blockCrc32c = isOneBlock ? new Uint32Array(1) : checksumsOf(found);
    if (!blockCrc32c) return undefined;
    if (isOneBlock) blockCrc32c[0] = crc32c;
    const path = this.#pathsOf(slot).data;
    let isOpen = true;
    const close = (): void => {
      if (isOpen) this.#board.leave(this.#options.cache.reader, slot);
      isOpen = false;
    };
    return { id, path, generation, offset, lengthBytes, crc32c, blockCrc32c, close };
  }

  /** Undefined when the record is damaged or has to come from the disk: the main thread deals with it. */
  #checksumsOf(key: SegmentKey, hash: KeyHash, found: Found): Uint32Array | undefined {
    const name = this.#nameOf(found);
    const known = this.#records.use(name);
    if (known) return known.blockCrc32c;
    const seal = { salt: this.#board.saltOf(found.slot), crc32c: this.#options.crc32c };
    const keep = (bytes: Buffer): Uint32Array | undefined => {
      const record = decodeRecord(bytes, seal);
      if (record?.kind !== 'segment' || record.offset !== found.offset) return undefined;
      const body = decodeBody(record);
      if (!isSameHash(record.hash, hash) || !isSameKey(body.key, key)) return undefined;
      this.#records.set(name, body);
      return body.blockCrc32c;
    };
    try {
      const bytes = this.#readRecord(found);
      if (bytes) return keep(bytes);
    } catch {
      return undefined;
    }
    if (!this.#fetches.has(name)) {
      const forget = (): boolean => this.#fetches.delete(name);
      this.#fetches.set(name, this.#fetchRecord(found).then(keep).then(forget, forget));
    }
    return undefined;
  }

  #nameOf({ slot, indexOffset }: Found): string {
    return `${slot}:${this.#board.generationOf(slot)}:${indexOffset}`;
  }

  /** @throws what the system says */
  #readRecord({ slot, indexOffset }: Found): Buffer | undefined {
    const { sidecar } = this.#pathsOf(slot);
    const readBytes = this.#options.read(sidecar, this.#record, indexOffset);
    const length = claimedLength(this.#record.subarray(0, readBytes), 0);
    if (length === undefined) return undefined;
    if (length <= readBytes) return this.#record.subarray(0, length);
    const bytes = Buffer.allocUnsafe(length);
    return this.#options.read(sidecar, bytes, indexOffset) === length ? bytes : undefined;
  }

  async #fetchRecord(found: Found, byteCount = RECORD_READ_BYTES): Promise<Buffer> {
    const bytes = Buffer.alloc(byteCount);
    await this.#options.readLater(this.#pathsOf(found.slot).sidecar, bytes, found.indexOffset);
    const length = Math.min(claimedLength(bytes, 0) ?? 0, RECORD_MAX_BYTES);
    return length > byteCount ? this.#fetchRecord(found, length) : bytes.subarray(0, length);
  }

  #pathsOf(slot: number): { readonly data: string; readonly sidecar: string } {
    const known = this.#paths[slot];
    if (known) return known;
    const { directories } = this.#options.cache;
    const directory = directories.findLast(({ firstSlot }) => firstSlot <= slot);
    const { path = '', firstSlot = 0 } = directory ?? {};
    const id = slot - firstSlot;
    const paths = { data: dataPathOf(path, id), sidecar: sidecarPathOf(path, id) };
    return (this.#paths[slot] = paths);
  }
}
