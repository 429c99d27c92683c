/**
 * The space in a region for one segment that is being written. It pins the region until it is
 * committed or aborted. The extent of an aborted reservation is free again when no write to it is
 * under way.
 */
import type { JobId } from '../../base/ids.ts';
import { invariant } from '../../base/invariant.ts';
import { segmentDigest } from '../digest.ts';
import type { KeyHash } from '../index/key-hash.ts';
import { LARGE_SEGMENT_MIN_BYTES } from '../regions/layout.ts';
import type { Place } from '../regions/region.ts';
import {
  CHECKSUM_BLOCK_BYTES,
  type Extent,
  type Reservation,
  type SegmentChecksums,
  type SegmentKey,
} from '../segment-store.ts';
import { encodeSegmentRecord } from '../regions/sidecar-format.ts';
import type { CacheDirectory } from './regions/cache-directory.ts';
import { recordReplaced } from './drop-copy.ts';
import type { AwaitedNow } from './regions/group-commit.ts';
import type { StoreParts } from './store-parts.ts';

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

interface ReservedSegment {
  readonly key: SegmentKey;
  readonly hash: KeyHash;
  readonly lengthBytes: number;
  readonly loadedBy: JobId | undefined;
  readonly isOnTrial: boolean;
  readonly stamp: () => number;
}

export class FileReservation implements Reservation {
  readonly extent: Extent;
  readonly #store: StoreParts;
  readonly #directory: CacheDirectory;
  readonly #place: Place;
  readonly #segment: Pick<ReservedSegment, 'key' | 'hash' | 'loadedBy' | 'isOnTrial' | 'stamp'>;
  readonly #onEnd: () => void;
  #state: 'open' | 'committing' | 'ended' = 'open';
  #writeCount = 0;

  /** Takes over the pin of the place's region. */
  constructor(
    parts: ReservedSegment & {
      readonly store: StoreParts;
      readonly directory: CacheDirectory;
      readonly place: Place;
      readonly onEnd: () => void;
    },
  ) {
    this.#store = parts.store;
    this.#directory = parts.directory;
    this.#place = parts.place;
    const { key, hash, loadedBy, isOnTrial, stamp } = parts;
    this.#segment = { key, hash, loadedBy, isOnTrial, stamp };
    this.#onEnd = parts.onEnd;
    this.extent = {
      directoryIndex: parts.directory.index,
      regionId: parts.place.region.id,
      offset: parts.place.offset,
      lengthBytes: parts.lengthBytes,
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

  async commit(checksums: SegmentChecksums, urgency?: AwaitedNow): Promise<bigint> {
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
    const { key, hash, loadedBy, isOnTrial, stamp } = this.#segment;
    const { crc32c, blockCrc32c } = checksums;
    const digest = segmentDigest(key, lengthBytes, crc32c);
    try {
      await this.#directory.commits.commit({
        region,
        isAboutNewData: true,
        urgency,
        encode: () =>
          encodeSegmentRecord(
            { key, hash, digest, offset, lengthBytes, crc32c, blockCrc32c, loadedBy },
            { salt: region.salt, crc32c: this.#store.crc32c },
          ),
        apply: (recordOffset) => {
          const group = this.#store.retention.groupOf(key.path);
          this.#apply({
            group,
            isOnTrial,
            stamp: stamp(),
            slot: region.slot,
            recordOffset,
            hash,
            digest,
            offset,
            lengthBytes,
            crc32c,
            loadedBy,
          });
        },
      });
      return digest;
    } finally {
      this.#state = 'ended';
      this.#onEnd();
      this.#directory.unpin(region);
    }
  }

  /**
   * Has no effect after a commit, even after a failed one: its record may already be on the disk.
   */
  abort(): void {
    if (this.#state !== 'open') return;
    this.#state = 'ended';
    this.#onEnd();
    if (this.#writeCount === 0) this.#giveBack();
  }

  #hasEnded(): boolean {
    return this.#state === 'ended' && this.#writeCount === 0;
  }

  #giveBack(): void {
    const { region, offset } = this.#place;
    region.giveBack(offset, this.extent.lengthBytes);
    this.#directory.unpin(region);
  }

  #apply(segment: Parameters<StoreParts['table']['put']>[0]): void {
    const { replaced } = this.#store.table.put(segment);
    if (replaced) recordReplaced(this.#store, segment.hash, replaced);
  }
}
