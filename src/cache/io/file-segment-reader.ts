/**
 * A segment that is open for reading. It pins its region until it is closed, so the bytes stay in
 * place even if the segment is evicted, replaced or dropped meanwhile.
 */
import { RingloadError } from '../../base/errors.ts';
import type { JobId } from '../../base/ids.ts';
import type { EntryId } from '../index/segment-index.ts';
import { decodeBody, type SegmentBody } from '../regions/sidecar-format.ts';
import {
  CHECKSUM_BLOCK_BYTES,
  type PlacedSegment,
  type ResidentSegment,
  type SegmentCheck,
  type SegmentKey,
  type SegmentPlace,
  type SegmentReader,
  isSameKey,
} from '../segment-cache.ts';
import {
  dropDamaged,
  dropUnreadable,
  copyOf,
  recordName,
  recordOf,
  residentOf,
  type SegmentCopy,
  type CacheParts,
} from './cache-parts.ts';

/**
 * Opens the segment of an entry, or says why that is not possible.
 * @throws cache_io
 */
export async function openSegment(
  cache: CacheParts,
  id: EntryId,
  key: SegmentKey,
  isCheck = false,
): Promise<FileSegmentReader | 'damaged' | 'missing'> {
  const reportedKey = isCheck ? undefined : key;
  const copy = copyOf(cache, id);
  // The entry may be another segment's after the wait for the record.
  const resident = residentOf(cache, id, key);
  copy.directory.pin(copy.region);
  let body: SegmentBody | undefined;
  try {
    body = await loadBody(cache, copy);
    if (!body) dropDamaged(cache, copy, reportedKey);
  } catch (error) {
    dropUnreadable(cache, copy, error, reportedKey);
    throw error;
  } finally {
    if (!body) copy.directory.unpin(copy.region);
  }
  if (!body) return 'damaged';
  if (!isSameKey(body.key, key)) {
    // Two keys have the same hash, and the other one is resident.
    copy.directory.unpin(copy.region);
    return 'missing';
  }
  return new FileSegmentReader(cache, copy, { ...resident, ...body }, reportedKey);
}

/** Undefined when the record is damaged. @throws cache_io */
async function loadBody(
  { records }: CacheParts,
  copy: SegmentCopy,
): Promise<SegmentBody | undefined> {
  const { region, location } = copy;
  const name = recordName(region, location.indexOffset);
  const known = records.use(name);
  if (known) return known;
  const indexRecord = await recordOf(copy);
  if (!indexRecord) return undefined;
  const body = decodeBody(indexRecord);
  records.set(name, body);
  return body;
}

export class FileSegmentReader implements SegmentReader, PlacedSegment {
  readonly key: SegmentKey;
  readonly lengthBytes: number;
  readonly crc32c: number;
  readonly loadedBy?: JobId;
  readonly copy: SegmentCopy;
  readonly #cache: CacheParts;
  readonly #blockCrc32c: Uint32Array;
  /** Undefined for a check: its result reports damage, so the `onDamaged` listener is not called. */
  readonly #reportedKey: SegmentKey | undefined;
  #isClosed = false;
  #activeReadCount = 0;

  /** Takes over the caller's pin of the region. */
  constructor(
    cache: CacheParts,
    copy: SegmentCopy,
    segment: ResidentSegment & SegmentBody,
    reportedKey: SegmentKey | undefined,
  ) {
    this.key = segment.key;
    this.lengthBytes = segment.lengthBytes;
    this.crc32c = segment.crc32c;
    if (segment.loadedBy !== undefined) this.loadedBy = segment.loadedBy;
    this.copy = copy;
    this.#cache = cache;
    this.#blockCrc32c = segment.blockCrc32c;
    this.#reportedKey = reportedKey;
  }

  async *read(offset: number, length: number): AsyncGenerator<Uint8Array> {
    const end = offset + length;
    const isInside =
      Number.isSafeInteger(offset) &&
      Number.isSafeInteger(length) &&
      offset >= 0 &&
      length >= 0 &&
      end <= this.lengthBytes;
    if (!isInside) {
      throw new RingloadError(
        'range_not_satisfiable',
        `cannot read ${length} bytes at ${offset}: the segment has ${this.lengthBytes}`,
      );
    }
    const { readBudget } = this.#cache;
    let position = offset;
    while (position < end) {
      const start = position - (position % CHECKSUM_BLOCK_BYTES);
      const chunkEnd = Math.min(end, start + readBudget.chunkBytes);
      const heldBytes = chunkEnd - start;
      readBudget.take(heldBytes);
      try {
        const blocks = await this.#readBlocks(start, chunkEnd);
        yield blocks.subarray(position - start, chunkEnd - start);
      } finally {
        readBudget.giveBack(heldBytes);
      }
      position = chunkEnd;
    }
  }

  /**
   * Reads the whole segment, checks every block, and closes it.
   * @throws segment_corrupt, cache_io
   */
  async check(): Promise<SegmentCheck> {
    const { lengthBytes, crc32c } = this;
    try {
      if (await this.#cache.scan({ ...this.place(), lengthBytes, crc32c }))
        return { state: 'sound', lengthBytes, crc32c };
      let crc = 0;
      for await (const chunk of this.read(0, lengthBytes)) crc = this.#cache.crc32c(chunk, crc);
      if (crc === crc32c) return { state: 'sound', lengthBytes, crc32c };
    } finally {
      this.close();
    }
    this.dropDamaged();
    return { state: 'damaged' };
  }

  get placed(): PlacedSegment {
    return this;
  }

  close(): void {
    if (this.#isClosed) return;
    this.#isClosed = true;
    this.#unpinWhenDone();
  }

  /** The place of its bytes, for a thread that reads and checks them itself. */
  place(): SegmentPlace {
    const { directory, region, location } = this.copy;
    const path = directory.files.dataPath(region);
    return {
      path,
      generation: region.sequence,
      offset: location.offset,
      blockCrc32c: this.#blockCrc32c,
    };
  }

  /**
   * Call it when a block does not match its checksum.
   * @returns the error for the reader.
   */
  damaged(): RingloadError {
    this.dropDamaged();
    return new RingloadError(
      'segment_corrupt',
      `read segment ${this.key.index} of ${this.key.path}: a checksum failed, the copy is dropped`,
    );
  }

  /**
   * Call it when another thread could not read the file.
   * @returns the error for the reader.
   */
  unread(systemCode: string, message: string): RingloadError {
    const { directory, region, location } = this.copy;
    directory.files.readFailed(region, location.offset, this.lengthBytes);
    const cause = Object.assign(new Error(message), { code: systemCode });
    const error = directory.countFailure(`read cache file ${region.id}`, cause);
    dropUnreadable(this.#cache, this.copy, error, this.#reportedKey);
    return error;
  }

  /** Drops and counts the segment. */
  dropDamaged(): void {
    dropDamaged(this.#cache, this.copy, this.#reportedKey);
  }

  async #readBlocks(start: number, end: number): Promise<Uint8Array> {
    if (this.#isClosed)
      throw new RingloadError('cancelled', 'the segment was closed before this read');
    this.#activeReadCount++;
    try {
      const segment = {
        ...this.copy,
        lengthBytes: this.lengthBytes,
        blockCrc32c: this.#blockCrc32c,
      };
      const blocks = await readBlocks(segment, start, end, this.#cache);
      if (blocks) return blocks;
    } catch (error) {
      dropUnreadable(this.#cache, this.copy, error, this.#reportedKey);
      throw error;
    } finally {
      this.#activeReadCount--;
      this.#unpinWhenDone();
    }
    throw this.damaged();
  }

  #unpinWhenDone(): void {
    if (!this.#isClosed || this.#activeReadCount > 0) return;
    this.copy.directory.unpin(this.copy.region);
  }
}

interface StoredSegment extends SegmentCopy {
  readonly lengthBytes: number;
  readonly blockCrc32c: Uint32Array;
}

/**
 * Reads blocks of a stored segment and checks each of them. All cached bytes that this thread reads
 * pass through here.
 * Reads the blocks that cover `[start, end)`, at most READ_CHUNK_BYTES. `start` must be a multiple
 * of the block size. Undefined when a block is damaged.
 * @throws cache_io
 */
export async function readBlocks(
  segment: StoredSegment,
  start: number,
  end: number,
  { crc32c, chunks }: CacheParts,
): Promise<Uint8Array | undefined> {
  const blocksEnd = Math.ceil(end / CHECKSUM_BLOCK_BYTES) * CHECKSUM_BLOCK_BYTES;
  const length = Math.min(blocksEnd, segment.lengthBytes) - start;
  const bytes = chunks.take(length);
  const { directory, region } = segment;
  const isWhole = await directory.attempt(`read cache file ${region.id}`, () =>
    directory.files.readData(region, bytes, segment.location.offset + start),
  );
  if (!isWhole) return undefined;
  const firstBlock = start / CHECKSUM_BLOCK_BYTES;
  for (let at = 0; at < length; at += CHECKSUM_BLOCK_BYTES) {
    const expected = segment.blockCrc32c[firstBlock + at / CHECKSUM_BLOCK_BYTES];
    if (crc32c(bytes.subarray(at, at + CHECKSUM_BLOCK_BYTES)) !== expected) return undefined;
  }
  return bytes;
}
