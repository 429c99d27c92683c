/**
 * The state of one region in memory: how far it is filled, which holes aborted reservations and
 * alignment left, and how many users prevent it from being reset. It does no I/O.
 *
 * Invariant: extents that are in use never overlap. An extent that was given back can be used
 * again.
 */
import { invariant } from '../../base/invariant.ts';
import { placeAfter, paddedBytesOf } from './layout.ts';
import { SidecarPaths } from './sidecar-paths.ts';

/**
 * `free`: empty; `open`: being filled; `sealed`: full; `draining`: emptied, but still read;
 * `abandoned`: a sync failed, so the region is only read until the next start; `shelved`: empty, and
 * the disk or the configured size has no room for its files.
 */
export type RegionState = 'free' | 'open' | 'sealed' | 'draining' | 'abandoned' | 'shelved';

/**
 * Largest number of holes that are remembered for a region. The space of further holes is free
 * again only when the region is reset.
 */
const HOLE_MAX_COUNT = 1024;

/** The place of a new segment. */
export interface NewSegmentPlace {
  readonly region: Region;
  readonly offset: number;
}

interface Hole {
  offset: number;
  space: number;
}

export class Region {
  /** Number among all regions of the cache. */
  readonly slot: number;
  readonly directoryIndex: number;
  /** Number of the region in its directory, which is also in the names of its files. */
  readonly id: number;
  /** That of its set, unless the region is a misfit. */
  sizeBytes: number;
  state: RegionState = 'free';
  /** Position in the order in which the directory's regions were filled. */
  sequence = 0;
  /** Random start value of the checksums of its records. Every reset chooses a new one. */
  salt = 0;
  /** Length of the valid part of the sidecar, in bytes. */
  indexTail = 0;
  paths = new SidecarPaths();
  /** The length that the sidecar had when the directory went out of service. */
  knownIndexTail = 0;
  /** Whether its data file has its full size on the disk. */
  isAllocated = false;
  /** The file system cannot reserve blocks, so a write may still find the disk full. */
  isSparse = false;
  /** Whether its summary was written, or could not be. */
  isSummarized = false;
  /** Bytes of the sidecar that lease records take. */
  leaseRecordBytes = 0;
  /** Number of readers, reservations, commits and scans that need the region unchanged. */
  pinCount = 0;
  /**
   * By set of ranks: the bytes that must be kept when these ranks are evicted, and the value
   * of `releaseCountOf` at which they were counted.
   */
  readonly keptSpace: { bytes: number; atReleaseCount: number }[] = [];
  #tail = 0;
  #holes: Hole[] = [];

  constructor(place: { slot: number; directoryIndex: number; id: number; sizeBytes: number }) {
    this.slot = place.slot;
    this.directoryIndex = place.directoryIndex;
    this.id = place.id;
    this.sizeBytes = place.sizeBytes;
  }

  /** The same region without its users, for a plan. */
  copy(): Region {
    const copy = new Region(this);
    copy.state = this.state;
    copy.sequence = this.sequence;
    copy.#tail = this.#tail;
    copy.#holes = [...this.#holes];
    return copy;
  }

  /** Free bytes after the last extent. */
  get tailSpace(): number {
    return this.sizeBytes - this.#tail;
  }

  /** The offset for a new segment; undefined when the region has no space for it. */
  allocate(lengthBytes: number): number | undefined {
    const space = paddedBytesOf(lengthBytes);
    const fromHole = this.#takeHole(lengthBytes, space);
    if (fromHole !== undefined) return fromHole;
    const offset = placeAfter(this.#tail, lengthBytes);
    if (offset + space > this.sizeBytes) return undefined;
    this.#addHole({ offset: this.#tail, space: offset - this.#tail });
    this.#tail = offset + space;
    return offset;
  }

  /** Frees the extent of an aborted reservation. */
  giveBack(offset: number, lengthBytes: number): void {
    const space = paddedBytesOf(lengthBytes);
    invariant(offset + space <= this.#tail, `extent at ${offset} was handed out`);
    if (space === 0) return;
    if (offset + space === this.#tail) {
      this.#tail = offset;
      this.#mergeTail();
    } else {
      this.#addHole({ offset, space });
    }
  }

  /** Marks everything up to the end of this extent as used. */
  extendTail(offset: number, lengthBytes: number): void {
    this.#tail = Math.max(this.#tail, offset + paddedBytesOf(lengthBytes));
  }

  /** Forgets all extents and holes. */
  clear(): void {
    invariant(this.pinCount === 0, `region ${this.id} has no users when it is cleared`);
    this.#tail = 0;
    this.#holes = [];
    this.indexTail = 0;
    this.paths = new SidecarPaths();
    this.isSummarized = false;
    this.leaseRecordBytes = 0;
    this.keptSpace.length = 0;
  }

  #takeHole(lengthBytes: number, space: number): number | undefined {
    for (const [position, hole] of this.#holes.entries()) {
      const offset = placeAfter(hole.offset, lengthBytes);
      const end = offset + space;
      if (end > hole.offset + hole.space || space === 0) continue;
      const before = { offset: hole.offset, space: offset - hole.offset };
      const after = { offset: end, space: hole.offset + hole.space - end };
      const rest = [before, after].filter((part) => part.space > 0);
      this.#holes.splice(position, 1, ...rest);
      return offset;
    }
    return undefined;
  }

  #addHole(hole: Hole): void {
    if (hole.space > 0 && this.#holes.length < HOLE_MAX_COUNT) this.#holes.push(hole);
  }

  /** Adds the holes that touch the free end of the region to it. */
  #mergeTail(): void {
    for (;;) {
      const position = this.#holes.findIndex((hole) => hole.offset + hole.space === this.#tail);
      const hole = this.#holes[position];
      if (!hole) return;
      this.#tail = hole.offset;
      this.#holes.splice(position, 1);
    }
  }
}
