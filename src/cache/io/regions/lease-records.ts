/**
 * Writes leases to the sidecar that are not in the segment's own record: those of jobs that found
 * the segment already resident. The leases of one job in one region are collected into one record.
 *
 * A lease takes effect at once and is durable with the next group of records. The space for lease
 * records in a sidecar is bounded. A lease beyond the bound is lost at the next start of the peer,
 * and the job's owner takes it again.
 */
import type { JobId } from '../../../base/ids.ts';
import type { Crc32c } from '../../segment-cache.ts';
import type { Region } from '../../regions/region.ts';
import { LEASE_RECORD_MAX_COUNT, encodeLeaseRecord } from '../../regions/sidecar-format.ts';
import type { CacheDirectory } from './cache-directory.ts';

/**
 * Lease records may take this share of the region's size, but always at least the minimum below.
 */
const RECORDS_MAX_SHARE = 1 / 64;
const RECORDS_MIN_BYTES = 64 * 1024;
const OFFSET_BYTES = 4;
const RECORD_BYTES = 64;

export class LeaseRecords {
  readonly #crc32c: Crc32c;
  /** Offsets that the next group writes, by region and job. */
  readonly #open = new Map<Region, Map<JobId, number[]>>();

  constructor(crc32c: Crc32c) {
    this.#crc32c = crc32c;
  }

  add(copy: {
    readonly directory: CacheDirectory;
    readonly region: Region;
    readonly indexOffset: number;
    readonly job: JobId;
  }): void {
    const { directory, region, job } = copy;
    const gathered = this.#open.get(region)?.get(job);
    const costBytes = gathered ? OFFSET_BYTES : OFFSET_BYTES + RECORD_BYTES;
    const maxBytes = Math.max(RECORDS_MIN_BYTES, region.sizeBytes * RECORDS_MAX_SHARE);
    if (region.leaseRecordBytes + costBytes > maxBytes) return;
    region.leaseRecordBytes += costBytes;
    if (gathered && gathered.length < LEASE_RECORD_MAX_COUNT) {
      gathered.push(copy.indexOffset);
      return;
    }
    const offsets = [copy.indexOffset];
    const open = this.#open.get(region) ?? new Map<JobId, number[]>();
    this.#open.set(region, open.set(job, offsets));
    directory.commits.commitLater({
      region,
      isAboutNewData: false,
      encode: () => {
        if (open.get(job) === offsets) open.delete(job);
        if (open.size === 0 && this.#open.get(region) === open) this.#open.delete(region);
        return encodeLeaseRecord(job, offsets, { salt: region.salt, crc32c: this.#crc32c });
      },
    });
  }
}
