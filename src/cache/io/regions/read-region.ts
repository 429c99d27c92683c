/**
 * Reads the sidecar of one region: which segments the region holds, and which jobs lease them. Damage
 * never stops the reading: damaged segments are left out and loaded again when they are needed.
 */
import type { JobId } from '../../../base/ids.ts';
import type { Crc32c } from '../../crc32c.ts';
import type { NewSegment } from '../../index/segment-table.ts';
import { SMALL_ALIGNMENT_BYTES, spaceOf } from '../../regions/layout.ts';
import type { Region } from '../../regions/region.ts';
import {
  SIDECAR_HEADER_BYTES,
  type LeaseRecord,
  type SegmentRecord,
} from '../../regions/sidecar-format.ts';
import type { CacheDirectory } from './cache-directory.ts';
import { scanSidecar, type ScannedRecord } from './sidecar-scan.ts';

/** By the offsets of the segments' records, the oldest record first. */
export interface RegionContent {
  readonly segments: ReadonlyMap<number, NewSegment>;
  /** Leases besides that of the job that loaded the segment. */
  readonly leases: ReadonlyMap<number, ReadonlySet<JobId>>;
  /** Number of damaged records that were skipped. */
  readonly damagedCount: number;
}

/**
 * Also prepares the region for further records. A region that cannot be read to its end is taken
 * out of use; the segments that were found can be read.
 */
export async function readRegion(
  directory: CacheDirectory,
  region: Region,
  parts: {
    readonly crc32c: Crc32c;
    /** Called between two parts of the work, so that other work can run. */
    readonly pause: () => Promise<void>;
    /** True: the end of the records is known, and further ones may be written meanwhile. */
    readonly hasTail?: boolean;
  },
): Promise<RegionContent> {
  const { files, logger } = directory;
  const { crc32c, pause, hasTail = false } = parts;
  const found = new FoundSegments(region);
  let recordTail = SIDECAR_HEADER_BYTES;
  let damagedCount = 0;
  const source = files.sidecarSource(region);
  try {
    for await (const window of scanSidecar(source, { salt: region.salt, crc32c })) {
      for (const scanned of window.records) found.add(scanned);
      ({ validEnd: recordTail, damagedCount } = window);
      await pause();
    }
    if (!hasTail && (await source.size()) > recordTail) {
      await files.useSidecar(region, (file) => file.truncate(recordTail));
    }
    // The previous process may have written records without syncing them. They are valid now,
    // because their data was synced before they were written. So sync them, or the next power cut
    // could remove them.
    if (recordTail > SIDECAR_HEADER_BYTES) {
      await files.useSidecar(region, (file) => file.datasync());
    }
  } catch (error) {
    // The region may have records that could not be read, so it must not be written to.
    directory.abandon(region);
    logger.warn('cannot read all of a cache region', { region: region.id, reason: String(error) });
  }
  if (damagedCount > 0) {
    logger.warn('dropped damaged records', { region: region.id, damagedCount });
  }
  if (!hasTail) region.recordTail = recordTail;
  return { segments: found.segments, leases: found.leases, damagedCount };
}

/** Undefined when the record names a place outside the region. */
export function newSegmentOf(
  { slot, sizeBytes }: Region,
  record: SegmentRecord,
  recordOffset: number,
): NewSegment | undefined {
  const { hash, digest, crc32c, loadedBy, offset, lengthBytes } = record;
  const isInside = offset + spaceOf(lengthBytes) <= sizeBytes;
  if (!isInside || offset % SMALL_ALIGNMENT_BYTES !== 0) return undefined;
  return { hash, digest, crc32c, loadedBy, offset, lengthBytes, slot, recordOffset };
}

class FoundSegments {
  readonly segments = new Map<number, NewSegment>();
  readonly leases = new Map<number, Set<JobId>>();
  readonly #region: Region;

  constructor(region: Region) {
    this.#region = region;
  }

  add({ record, recordOffset }: ScannedRecord): void {
    if (record.kind === 'segment') this.#addSegment(record, recordOffset);
    else if (record.kind === 'drop') this.segments.delete(record.recordOffset);
    else this.#lease(record);
  }

  #addSegment(record: SegmentRecord, recordOffset: number): void {
    const segment = newSegmentOf(this.#region, record, recordOffset);
    if (!segment) return;
    this.#region.extendTail(segment.offset, segment.lengthBytes);
    this.segments.set(recordOffset, segment);
  }

  #lease({ job, recordOffsets }: LeaseRecord): void {
    this.#region.leaseRecordBytes += recordOffsets.byteLength;
    for (const recordOffset of recordOffsets) {
      const jobs = this.leases.get(recordOffset);
      if (jobs) jobs.add(job);
      else this.leases.set(recordOffset, new Set([job]));
    }
  }
}
