/**
 * The space in a region for one segment that is being written. It pins the region until it is
 * committed or aborted. The extent of an aborted reservation is free again when no write to it is
 * under way.
 */
import type { JobId } from '../../base/ids.ts';
import { invariant } from '../../base/invariant.ts';
import { segmentDigestText } from '../digest.ts';
import type { KeyHash } from '../index/key-hash.ts';
import { LARGE_SEGMENT_MIN_BYTES } from '../regions/layout.ts';
import type { FoundPlace } from '../regions/place-finder.ts';
import type { NewSegmentPlace, Region } from '../regions/region.ts';
import {
  CHECKSUM_BLOCK_BYTES,
  type Extent,
  type Reservation,
  type SegmentChecksums,
  type SegmentKey,
} from '../segment-cache.ts';
import { encodeSegmentRecord } from '../regions/sidecar-format.ts';
import type { CacheDirectory } from './regions/cache-directory.ts';
import { recordReplaced, type CacheParts } from './cache-parts.ts';
import type { AwaitedNow } from './regions/group-commit.ts';

/** The place of a reserved extent in a file. */
export interface ExtentPlace {
  readonly path: string;
  readonly offset: number;
  readonly length: number;
  /** True when no other segment shares a page with the extent. */
  readonly ownsPages: boolean;
  /** Hash of the segment's key. */
  readonly hash: KeyHash;
}

export interface ReservedSegment {
  readonly key: SegmentKey;
  readonly hash: KeyHash;
  readonly lengthBytes: number;
  readonly loadedBy: JobId | undefined;
  readonly isLoaded: boolean;
  /** Set if it is read through and joins the stable part: the region that it goes to. */
  stableIn?: Region;
  /** The group of paths in whose quotas the reservation counts. */
  readonly quotaGroup: string;
}

/** What all reservations of a cache share. */
export interface Reserver {
  readonly cache: CacheParts;
  readonly stamp: () => number;
  readonly onEnd: (extent: Extent, segment: ReservedSegment) => void;
}

export class FileReservation implements Reservation {
  readonly extent: Extent;
  digest: string | undefined;
  readonly #reserver: Reserver;
  readonly #directory: CacheDirectory;
  readonly #place: NewSegmentPlace;
  readonly #segment: ReservedSegment;
  #state: 'open' | 'committing' | 'ended' = 'open';
  #writeCount = 0;

  /** Takes over the pin of the place's region. */
  constructor(
    reserver: Reserver,
    { directory, place }: FoundPlace<CacheDirectory>,
    segment: ReservedSegment,
  ) {
    this.#reserver = reserver;
    this.#directory = directory;
    this.#place = place;
    this.#segment = segment;
    this.extent = {
      directoryIndex: directory.index,
      regionId: place.region.id,
      offset: place.offset,
      lengthBytes: segment.lengthBytes,
    };
  }

  async write(position: number, bytes: Uint8Array): Promise<void> {
    invariant(this.#state === 'open', 'bytes are written before commit or abort');
    invariant(
      position >= 0 && position + bytes.length <= this.extent.lengthBytes,
      `${bytes.length} bytes at ${position} fit the extent of ${this.extent.lengthBytes}`,
    );
    const { region, offset } = this.#place;
    this.#directory.checkServing();
    this.#writeCount++;
    try {
      await this.#directory.writeData(region, bytes, offset + position);
    } finally {
      this.#writeCount--;
      // If the reservation was aborted during this write, the end of the last write frees the
      // extent.
      if (this.#hasEnded()) this.#giveBack();
    }
  }

  /**
   * The place for a writer that does not use {@link write}. That writer must have finished before
   * commit or abort.
   * @throws cache_io
   */
  place(): ExtentPlace {
    invariant(this.#state === 'open', 'bytes are written before commit or abort');
    const { region, offset } = this.#place;
    this.#directory.checkServing();
    const { lengthBytes } = this.extent;
    return {
      path: this.#directory.files.dataPath(region),
      offset,
      length: lengthBytes,
      ownsPages: lengthBytes >= LARGE_SEGMENT_MIN_BYTES,
      hash: this.#segment.hash,
    };
  }

  commit(checksums: SegmentChecksums, urgency?: AwaitedNow): Promise<void> {
    invariant(this.#state === 'open', 'a reservation is committed once');
    invariant(this.#writeCount === 0, 'all writes are done before commit');
    const { lengthBytes } = this.extent;
    const blockCount = Math.ceil(lengthBytes / CHECKSUM_BLOCK_BYTES);
    invariant(
      checksums.blockCrc32c.length === blockCount,
      'each block of the extent has a checksum',
    );
    this.#state = 'committing';
    const { region, offset } = this.#place;
    const { cache, stamp } = this.#reserver;
    const { key, hash, loadedBy, isLoaded, stableIn } = this.#segment;
    const { crc32c, blockCrc32c } = checksums;
    this.digest = segmentDigestText(key, lengthBytes, crc32c);
    // What the record and the index have of the segment. The last four are known later.
    const segment = {
      key,
      hash,
      digest: BigInt(`0x${this.digest}`),
      slot: region.slot,
      offset,
      lengthBytes,
      crc32c,
      blockCrc32c,
      loadedBy,
      isLoaded,
      timeS: key.timeS,
      isOnTrial: !isLoaded && !stableIn,
      group: '',
      label: '',
      stamp: 0,
      indexOffset: 0,
    };
    return this.#directory.commits.commit({
      region,
      isAboutNewData: true,
      urgency,
      encode: () => encodeSegmentRecord(segment, { salt: region.salt, crc32c: cache.crc32c }),
      apply: (indexOffset, recordBytes) => {
        region.paths.note(key.path, indexOffset, recordBytes);
        segment.label = cache.labels.labelOf(key.path);
        segment.group = cache.retention.groupOf(key.path);
        segment.stamp = stamp();
        segment.indexOffset = indexOffset;
        const { replaced } = cache.table.put(segment);
        if (replaced) recordReplaced(cache, hash, replaced);
      },
      ended: () => {
        this.#state = 'ended';
        this.#reserver.onEnd(this.extent, this.#segment);
        this.#directory.unpin(region);
      },
    });
  }

  /**
   * Has no effect after a commit, even after a failed one: its record may already be on the disk.
   */
  abort(): void {
    if (this.#state !== 'open') return;
    this.#state = 'ended';
    this.#reserver.onEnd(this.extent, this.#segment);
    if (this.#writeCount === 0) this.#giveBack();
  }

  hold(): (() => void) | undefined {
    invariant(this.#state === 'open', 'a segment is held before its commit');
    const { isLoaded, stableIn } = this.#segment;
    if (isLoaded || stableIn) return undefined;
    const { region } = this.#place;
    this.#directory.pin(region);
    return () => this.#directory.unpin(region);
  }

  #hasEnded(): boolean {
    return this.#state === 'ended' && this.#writeCount === 0;
  }

  #giveBack(): void {
    const { region, offset } = this.#place;
    region.giveBack(offset, this.extent.lengthBytes);
    this.#directory.unpin(region);
  }
}
