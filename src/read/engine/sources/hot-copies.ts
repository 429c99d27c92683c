/**
 * Makes extra copies of segments that readers of this peer read again and again from other peers.
 * They are ordinary copies, read from other peers only, within a budget of bytes. A copy that is
 * not read any more is freed.
 *
 * Invariant: the known copies never take more than the budget. A copy is not freed when this peer
 * has become an owner of the segment.
 */
import { BoundedMap } from '../../../base/collections/bounded-map.ts';
import type { Clock, Timer } from '../../../base/clock.ts';
import { toRingloadError } from '../../../base/errors.ts';
import type { Logger } from '../../../base/logger.ts';
import {
  segmentLengthOf,
  segmentName,
  type SegmentKey,
  type SegmentCache,
} from '../../../cache/segment-cache.ts';
import { keyOf, type SegmentSlice } from './segment-slice.ts';

export interface HotCopiesOptions {
  readonly cache: Pick<SegmentCache, 'free' | 'lookup'>;
  /** Copies the segment to this peer, from other peers only. @throws the reason why that failed */
  readonly copy: (slice: SegmentSlice) => Promise<void>;
  /** Whether this peer is an owner of the segment. */
  readonly isOwner: (slice: SegmentSlice) => boolean;
  /** 0: off. */
  readonly budgetBytes: number;
  readonly clock: Clock;
  readonly logger: Logger;
}

/**
 * A segment is hot when readers fetched four times its size from other peers, in at least four
 * reads, within a minute.
 */
const HOT_FACTOR = 4;
const HOT_READ_COUNT = 4;
const WINDOW_MS = 60_000;
/** A copy is freed after so long without a read. */
const COOL_AFTER_MS = 120_000;
const SWEEP_MS = 30_000;
/** Segments whose reads are counted; the least recently read one is forgotten first. */
const COUNTED_MAX_COUNT = 10_000;
const PARALLEL_COPIES = 2;

interface Reads {
  sinceMs: number;
  count: number;
  bytes: number;
}

interface Copy {
  readonly slice: SegmentSlice;
  readonly bytes: number;
  readMs: number;
  isMade: boolean;
}

export class HotCopies {
  readonly #options: HotCopiesOptions;
  readonly #reads = new BoundedMap<string, Reads>(COUNTED_MAX_COUNT);
  readonly #copies = new Map<string, Copy>();
  #copyingCount = 0;
  #bytes = 0;
  #timer: Timer | undefined;
  #isClosed = false;

  constructor(options: HotCopiesOptions) {
    this.#options = options;
  }

  /** Bytes of the copies. */
  get bytes(): number {
    return this.#bytes;
  }

  /** Readers read bytes of the segment, from this cache or from another peer. */
  served(from: 'local' | 'peer', slice: SegmentSlice, bytes: number): void {
    if (this.#options.budgetBytes <= 0 || this.#isClosed) return;
    const name = segmentName(keyOf(slice));
    const copy = this.#copies.get(name);
    if (copy) copy.readMs = this.#options.clock.nowMs();
    if (from === 'peer' && copy?.isMade) void this.#forgetIfGone(name, copy);
    if (from === 'peer' && !copy && this.#isHot(name, slice, bytes)) void this.#copy(name, slice);
  }

  /** Readers read segments of this cache. @param wasRead whether the segment is among them */
  servedHere(wasRead: (key: SegmentKey) => boolean): void {
    const nowMs = this.#options.clock.nowMs();
    for (const copy of this.#copies.values()) if (wasRead(keyOf(copy.slice))) copy.readMs = nowMs;
  }

  close(): void {
    this.#isClosed = true;
    this.#timer?.cancel();
  }

  #isHot(name: string, slice: SegmentSlice, bytes: number): boolean {
    const nowMs = this.#options.clock.nowMs();
    const known = this.#reads.get(name);
    const reads =
      known && nowMs - known.sinceMs < WINDOW_MS ? known : { sinceMs: nowMs, count: 0, bytes: 0 };
    reads.count += 1;
    reads.bytes += bytes;
    this.#reads.set(name, reads);
    return (
      reads.count >= HOT_READ_COUNT &&
      reads.bytes >= HOT_FACTOR * segmentLengthOf(slice.record, slice.index)
    );
  }

  async #copy(name: string, slice: SegmentSlice): Promise<void> {
    const { copy, isOwner, clock, logger } = this.#options;
    const bytes = segmentLengthOf(slice.record, slice.index);
    if (this.#copyingCount >= PARALLEL_COPIES || isOwner(slice)) return;
    if (!this.#makeRoom(bytes)) return;
    this.#reads.delete(name);
    this.#copyingCount += 1;
    this.#bytes += bytes;
    const made = { slice, bytes, readMs: clock.nowMs(), isMade: false };
    this.#copies.set(name, made);
    this.#scheduleSweep();
    try {
      await copy(slice);
      made.isMade = true;
    } catch (thrown) {
      this.#forget(name);
      const { code, message } = toRingloadError(thrown);
      logger.debug('could not copy a hot segment', { code, reason: message });
    } finally {
      this.#copyingCount -= 1;
    }
  }

  /** A copy that was evicted, or dropped as spare, is made again when the segment is hot. */
  async #forgetIfGone(name: string, copy: Copy): Promise<void> {
    const found = await this.#options.cache.lookup(keyOf(copy.slice)).catch(() => undefined);
    if (!found && this.#copies.get(name) === copy) this.#forget(name);
  }

  /** Frees the least recently read copies, but none that was read in the last minute. */
  #makeRoom(bytes: number): boolean {
    const { budgetBytes, clock } = this.#options;
    const coolest = [...this.#copies].sort(([, a], [, b]) => a.readMs - b.readMs);
    for (const [name, copy] of coolest) {
      if (this.#bytes + bytes <= budgetBytes) break;
      if (clock.nowMs() - copy.readMs < WINDOW_MS) return false;
      this.#drop(name, copy);
    }
    return this.#bytes + bytes <= budgetBytes;
  }

  #scheduleSweep(): void {
    this.#timer ??= this.#options.clock.setTimer(SWEEP_MS, () => {
      this.#timer = undefined;
      const nowMs = this.#options.clock.nowMs();
      for (const [name, copy] of [...this.#copies])
        if (nowMs - copy.readMs >= COOL_AFTER_MS) this.#drop(name, copy);
      if (this.#copies.size > 0 && !this.#isClosed) this.#scheduleSweep();
    });
  }

  #drop(name: string, { slice }: Copy): void {
    const { cache, isOwner } = this.#options;
    this.#forget(name);
    // An owner has to keep the segment: after a change of the ring this peer may be one.
    if (!isOwner(slice)) void cache.free(keyOf(slice)).catch(() => undefined);
  }

  #forget(name: string): void {
    const copy = this.#copies.get(name);
    if (!copy) return;
    this.#copies.delete(name);
    this.#bytes -= copy.bytes;
  }
}
