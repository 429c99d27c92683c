/**
 * Finds the filled regions of one directory when the cache is opened or the directory returns, and reads the newest one,
 * which is filled further. Of the others it reads the summaries; the rest is read afterwards, see
 * `late-reading.ts`.
 */
import { setImmediate as pause } from 'node:timers/promises';
import { forEachAtOnce } from '../../../base/limits/work-limit.ts';
import { isSameHash, type KeyHash } from '../../index/key-hash.ts';
import type { NewSegment } from '../../index/segment-table.ts';
import { FoundSegments } from '../../regions/found-segments.ts';
import { SMALL_ALIGNMENT_BYTES, paddedBytesOf } from '../../regions/layout.ts';
import { decodeSummary, type RegionSummary } from '../../regions/region-summary.ts';
import type { Region } from '../../regions/region.ts';
import {
  SIDECAR_HEADER_BYTES,
  decodeHeader,
  decodePath,
  type SegmentRecord,
} from '../../regions/sidecar-format.ts';
import type { CacheDirectory } from './cache-directory.ts';
import { scanSidecar, type ScannedRecord } from './sidecar-scan.ts';

/** Number of regions whose headers or summaries are read at the same time. */
const FILES_AT_ONCE = 16;
const LEASES_WITHOUT_PAUSE = 64;

export interface RecoveredDirectory {
  readonly read: readonly RegionContent[];
  /** The newest one first. */
  readonly unread: readonly UnreadRegion[];
  /** Number of regions with a damaged header. Their segments are lost. */
  readonly damagedCount: number;
}

/** @throws cache_io when the directory cannot be used at all. */
export async function recoverDirectory(directory: CacheDirectory): Promise<RecoveredDirectory> {
  const { files, set } = directory;
  const present = await directory.attempt('prepare the files', () =>
    files.prepare(set.regions.length),
  );
  for (const region of set.regions) region.isAllocated = present.has(region.id);
  const named: Region[] = [];
  let damagedCount = 0;
  const allocated = set.regions.filter(({ isAllocated }) => isAllocated);
  await forEachAtOnce(allocated, FILES_AT_ONCE, async (region) => {
    const header = await readHeader(directory, region);
    if (header === 'sound') named.push(region);
    if (header !== 'sound') region.isAllocated = await files.hasBlocks(region).catch(() => true);
    if (header === 'damaged') damagedCount++;
  });
  named.sort((left, right) => right.sequence - left.sequence);
  const read: RegionContent[] = [];
  let newest: Region | undefined;
  while (!newest && named.length > 0) {
    const region = named.shift() as Region;
    read.push(await readRegion(directory, region));
    if (region.state === 'free' && region.indexTail > SIDECAR_HEADER_BYTES) newest = region;
  }
  set.adopt(newest ? [...named, newest] : []);
  // Threads remember bytes by their place, so the places of lost records must not be used again.
  if (newest && newest.indexTail < newest.knownIndexTail) set.sealEarly(newest);
  // The region that is filled further may come from a system that could not reserve its blocks.
  if (newest) newest.isSparse = await files.isSparse(newest).catch(() => false);
  // Files that are copied on write may have filled the disk. They get no further segment until they are emptied.
  if (newest && (await files.keepsCopying(newest).catch(() => false))) {
    set.sealEarly(newest);
    if (set.next) await files.dropCopied(set.next).catch(() => undefined);
  }
  await directory.room.fit();
  const unread = named.map((region) => new UnreadRegion(directory, region));
  await forEachAtOnce(unread, FILES_AT_ONCE, (each) => each.readSummary());
  return { read, unread, damagedCount };
}

/** Empties the sidecar of a region with a damaged header or truncated data on the disk, too. */
async function readHeader(
  directory: CacheDirectory,
  region: Region,
): Promise<'sound' | 'damaged' | 'none'> {
  const { files, crc32c } = directory;
  const bytes = new Uint8Array(SIDECAR_HEADER_BYTES);
  try {
    const length = await files.useSidecar(region, (file) => file.read(bytes, 0));
    if (length === 0) return 'none';
    const header = decodeHeader(bytes.subarray(0, length), crc32c);
    // Threads remember bytes by the sequence of their region, so another disk must not bring an old one.
    const isKnownOrNewer =
      header && (header.salt === region.salt || header.sequence > region.sequence);
    if (
      isKnownOrNewer &&
      header.regionId === region.id &&
      !(await files.isDataTruncated({ id: region.id, sizeBytes: header.regionSizeBytes }))
    ) {
      region.sizeBytes = header.regionSizeBytes;
      region.sequence = header.sequence;
      region.salt = header.salt;
      return 'sound';
    }
    await files.invalidate(region);
    return 'damaged';
  } catch (error) {
    // Continue: one unreadable file must not cost the other regions. If the fault persists, it
    // shows again when the region is filled.
    directory.countFailure(`read cache file ${region.id}`, error);
    return 'none';
  }
}

/**
 * A full region whose segments are not in the index yet. With a summary, single segments are found
 * on the disk.
 */
export class UnreadRegion {
  readonly region: Region;
  readonly directory: CacheDirectory;
  /** Resolves when its segments are in the index, or when the reading has ended early. */
  readonly added: Promise<void>;
  isAdded = false;
  readonly #resolve: () => void;
  #summary: RegionSummary | undefined;
  /** What was written after the summary. */
  #later: NewSegment[] = [];
  readonly #dropped = new Set<number>();

  constructor(directory: CacheDirectory, region: Region) {
    this.directory = directory;
    this.region = region;
    // Its segments are not in the index, from which summaries are made.
    region.isSummarized = true;
    ({ promise: this.added, resolve: this.#resolve } = Promise.withResolvers<void>());
  }

  get hasSummary(): boolean {
    return this.#summary !== undefined;
  }

  /** Reads the summary, and the records that were written after it. Never rejects. */
  async readSummary(): Promise<void> {
    const { region, directory } = this;
    const { files, crc32c } = directory;
    try {
      const bytes = await files.readSummary(region);
      const summary = bytes && decodeSummary(bytes, region, crc32c);
      const source = files.sidecarSource(region);
      const sizeBytes = await source.size();
      if (!summary || sizeBytes < summary.indexTail) return;
      let indexTail = summary.indexTail;
      const seal = { salt: region.salt, crc32c };
      for await (const window of scanSidecar(source, seal, indexTail)) {
        for (const { indexRecord, indexOffset } of window.records) {
          if (indexRecord.kind === 'drop') this.#dropped.add(indexRecord.indexOffset);
          const segment =
            indexRecord.kind === 'segment'
              ? newSegmentOf(region, indexRecord, indexOffset)
              : undefined;
          if (segment) this.#later.push(segment);
        }
        indexTail = window.validEnd;
      }
      if (sizeBytes > indexTail) {
        await files.useSidecar(region, (file) => file.truncate(indexTail));
      }
      region.indexTail = indexTail;
      this.#summary = summary;
    } catch {
      // The region is read as a whole, which meets the error again.
      this.#later = [];
      this.#dropped.clear();
    }
  }

  /** Offsets of records that may be about the segment, the newest first. */
  candidates(hash: KeyHash): readonly number[] {
    const known = this.#summary?.find(hash) ?? [];
    if (known.length === 0 && this.#later.length === 0) return known;
    const later = this.#later.filter((segment) => isSameHash(segment.hash, hash));
    return [...known, ...later.map(({ indexOffset }) => indexOffset)]
      .filter((offset) => !this.#dropped.has(offset))
      .sort((left, right) => right - left);
  }

  /** Looks the segment up on the disk. Undefined also when its record is damaged or unreadable. */
  async find(hash: KeyHash, candidates: readonly number[]): Promise<NewSegment | undefined> {
    const { region, directory } = this;
    for (const indexOffset of candidates) {
      const indexRecord = await directory
        .readRecord(region, indexOffset, hash)
        .catch(() => undefined);
      if (indexRecord) return newSegmentOf(region, indexRecord, indexOffset);
    }
    return undefined;
  }

  /** Reads all records. */
  read(): Promise<RegionContent> {
    return readRegion(this.directory, this.region, this.hasSummary);
  }

  /** Call it when its segments are in the index. */
  setAdded(): void {
    if (!this.hasSummary && this.region.indexTail > 0) {
      this.region.isSummarized = false;
      this.directory.summarize(this.region);
    }
    this.end();
  }

  /** Call it when its segments will not be in the index. */
  end(): void {
    this.isAdded = true;
    this.#resolve();
  }
}

export interface RegionContent {
  readonly segments: FoundSegments;
  /** Number of damaged records that were skipped. */
  readonly damagedCount: number;
}

/**
 * Reads the sidecar of one region: which segments the region holds, and which jobs lease them. Damage
 * never stops the reading: damaged segments are left out and loaded again when they are needed.
 * Also prepares the region for further records. A region that cannot be read to its end is taken
 * out of use; the segments that were found can be read.
 * @param hasTail true: the end of the records is known, and further ones may be written meanwhile
 */
async function readRegion(
  directory: CacheDirectory,
  region: Region,
  hasTail = false,
): Promise<RegionContent> {
  const { files, logger, crc32c } = directory;
  const segments = new FoundSegments(region.slot);
  const add = ({ indexRecord, indexOffset }: ScannedRecord): void => {
    if (indexRecord.kind === 'drop') segments.drop(indexRecord.indexOffset);
    else if (indexRecord.kind === 'lease') {
      region.leaseRecordBytes += indexRecord.indexOffsets.byteLength;
      for (const at of indexRecord.indexOffsets) segments.lease(at, indexRecord.job);
    } else {
      const segment = newSegmentOf(region, indexRecord, indexOffset);
      if (!segment) return;
      region.extendTail(segment.offset, segment.lengthBytes);
      region.paths.note(decodePath(indexRecord), indexOffset, indexRecord.bytes.length);
      segments.add(segment);
    }
  };
  let indexTail = SIDECAR_HEADER_BYTES;
  let damagedCount = 0;
  const source = files.sidecarSource(region);
  try {
    for await (const window of scanSidecar(source, { salt: region.salt, crc32c })) {
      for (const scanned of window.records) {
        add(scanned);
        const { indexRecord: it } = scanned;
        if (it.kind === 'lease' && it.indexOffsets.length > LEASES_WITHOUT_PAUSE) await pause();
      }
      ({ validEnd: indexTail, damagedCount } = window);
      await pause();
    }
    if (!hasTail && (await source.size()) > indexTail) {
      await files.useSidecar(region, (file) => file.truncate(indexTail));
    }
    // The previous process may have written records without syncing them. They are valid now,
    // because their data was synced before they were written. So sync them, or the next power cut
    // could remove them.
    if (indexTail > SIDECAR_HEADER_BYTES) {
      await files.useSidecar(region, (file) => file.datasync());
    }
  } catch (error) {
    // The region may have records that could not be read, so it must not be written to.
    directory.countFailure(`read all of cache file ${region.id}`, error);
    directory.abandon(region);
  }
  if (damagedCount > 0) {
    logger.warn('dropped damaged index entries', { region: region.id, damagedCount });
  }
  if (!hasTail) region.indexTail = indexTail;
  return { segments, damagedCount };
}

/** Undefined when the record names a place outside the region. */
function newSegmentOf(
  { slot, sizeBytes }: Region,
  indexRecord: SegmentRecord,
  indexOffset: number,
): NewSegment | undefined {
  const { hash, digest, crc32c, loadedBy, isLoaded, offset, lengthBytes, timeS } = indexRecord;
  const isInside = offset + paddedBytesOf(lengthBytes) <= sizeBytes;
  if (!isInside || offset % SMALL_ALIGNMENT_BYTES !== 0) return undefined;
  return {
    hash,
    digest,
    crc32c,
    loadedBy,
    isLoaded,
    offset,
    lengthBytes,
    timeS,
    slot,
    indexOffset,
  };
}
