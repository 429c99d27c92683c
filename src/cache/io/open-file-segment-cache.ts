/**
 * Opens the segment cache on disk: checks its configuration, creates its parts, and recovers the
 * segments on the disk.
 */
import { resolve } from 'node:path';

import { addressSpaceLimit } from '../../base/limits/process-limits.ts';
import type { Clock } from '../../base/clock.ts';
import { RingloadError } from '../../base/errors.ts';
import type { Logger } from '../../base/logger.ts';
import { ChunkPool, ReadBudget, RecordCache } from '../read-budget.ts';
import type { Crc32c, ScanSegment } from '../segment-cache.ts';
import { hashSegmentKey, memoized, type HashKey } from '../index/key-hash.ts';
import {
  LARGE_ALIGNMENT_BYTES,
  REGION_COUNT_MIN,
  REGION_SIZE_DEFAULT_BYTES,
  REGION_SIZE_MAX_BYTES,
  REGION_SIZE_MIN_BYTES,
} from '../regions/layout.ts';
import { IDLE_DEFAULT_MS, ReadPolicy } from '../regions/read-policy.ts';
import { RegionSet } from '../regions/region-set.ts';
import { Region } from '../regions/region.ts';
import { RegionBoard } from '../regions/region-board.ts';
import { REGION_SLOT_MAX } from '../index/segment-index.ts';
import { SegmentTable } from '../index/segment-table.ts';
import { CacheDirectory } from './regions/cache-directory.ts';
import { ChangeSignal } from '../regions/place-finder.ts';
import { nodeDisk, type Disk } from './regions/disk.ts';
import type { FreeShare } from './regions/disk-room.ts';
import { FilePool } from '../../base/limits/file-pool.ts';
import { formatSize } from '../../base/units.ts';
import { FileSegmentCache } from './file-segment-cache.ts';
import { LateReading } from './late-reading.ts';
import { LeaseRecords } from './regions/lease-records.ts';
import { nativeCrc32c } from './checksums/native-crc32c.ts';
import { RegionFiles, type LastRegion } from './regions/region-files.ts';
import { Evictions } from '../index/evictions.ts';
import { CachedBytesCount } from './cached-bytes.ts';
import { AppliedRetention } from './applied-retention.ts';
import type { CacheParts, CacheUsers } from './cache-parts.ts';

/** With less address space, the index reserves less in proportion. */
const FULL_INDEX_MIN_BYTES = 64 * 2 ** 30;

export interface FileSegmentCacheOptions {
  /**
   * The cache directories, each on its own disk. The capacity is rounded down to whole regions; at
   * least two are needed.
   */
  readonly directories: readonly {
    readonly path: string;
    readonly capacityBytes: number;
    /** Bytes of the disk that new regions leave free for others. Default 0. */
    readonly keptFreeBytes?: number;
    readonly share?: FreeShare | undefined;
  }[];
  /** A multiple of 4096 between 64 KiB and 1 GiB. Default 256 MiB. No segment may be larger. */
  readonly regionSizeBytes?: number;
  readonly clock: Clock;
  readonly logger: Logger;
  /** Number of errors within a minute after which a directory is out of service. Default 5. */
  readonly errorMaxCount?: number;
  /** How long `reserve` waits for readers and writers to finish with a region. Default 10 s. */
  readonly placeWaitMs?: number;
  /** Data that was neither loaded nor read for this time gives way to misses. Default a day. */
  readonly idleMs?: number;
  /** Largest number of region files that stay open. Default 256. */
  readonly openFileMaxCount?: number;
  /** True: evict nothing before the first call of `setRetention`. Default false. */
  readonly awaitsRetention?: boolean;
  /**
   * True: the cache is open as soon as the newest region of each directory is read; call `readRest`
   * for the others. Default false: when all are read.
   */
  readonly isReadLate?: boolean;
  /**
   * Number of fills that readers wait for. Segments that are loaded ahead let those fills go first.
   */
  readonly demands?: { readonly value: number };
  /** Memory for the records of segments that are read often, in bytes. Default 16 MiB. */
  readonly recordCacheMaxBytes?: number;
  /** Reads the bytes of checks and moves. If it declines, this thread does. */
  readonly scan: ScanSegment;
  readonly users: CacheUsers;
  /** Tests replace the disk, the checksum function and the hash of keys. */
  readonly disk?: Disk;
  readonly crc32c?: Crc32c;
  readonly hashKey?: HashKey;
}

/**
 * Opens the cache and recovers its segments. A directory that cannot be used is reported as failed,
 * and the others serve. The leases of the jobs that loaded the segments apply again: call
 * `releaseLease` for each job in `leaseHolders()` that has ended.
 * @throws config_invalid
 */
export async function openFileSegmentCache(
  options: FileSegmentCacheOptions,
): Promise<FileSegmentCache> {
  const regionSizeBytes = options.regionSizeBytes ?? REGION_SIZE_DEFAULT_BYTES;
  checkOptions(options, regionSizeBytes);
  const disk = options.disk ?? nodeDisk;
  const crc32c = options.crc32c ?? nativeCrc32c;
  const pool = new FilePool(
    options.openFileMaxCount ?? 256,
    (path) => disk.open(path, { create: false }),
    (file) => file.close(),
  );
  const table = new SegmentTable(Math.min(1, addressSpaceLimit() / FULL_INDEX_MIN_BYTES));
  const policy = new ReadPolicy(table, options.clock, options.idleMs ?? IDLE_DEFAULT_MS);
  const changes = new ChangeSignal();
  const regions: Region[] = [];
  const found = await Promise.all(
    options.directories.map(async ({ path, capacityBytes, keptFreeBytes, share }) => {
      const files = new RegionFiles({
        directoryPath: resolve(path),
        disk,
        pool,
        crc32c,
        keptFreeBytes,
      });
      const configuredCount = Math.floor(capacityBytes / regionSizeBytes);
      // The recovery meets the error again.
      const last = await files.lastFilled().catch(() => undefined);
      const length = slotCountOf(configuredCount, regionSizeBytes, last);
      return { path, share, files, configuredCount, length };
    }),
  );
  const slotCount = found.reduce((sum, { length }) => sum + length, 0);
  if (!(slotCount <= REGION_SLOT_MAX))
    throw invalid(
      `the cache has ${slotCount} cache files: at most ${REGION_SLOT_MAX} are possible`,
    );
  const board = new RegionBoard(slotCount);
  const directories = found.map(({ path, share, files, configuredCount, length }, index) => {
    const own = Array.from(
      { length },
      (_, id) =>
        new Region({
          slot: regions.length + id,
          directoryIndex: index,
          id,
          sizeBytes: regionSizeBytes,
        }),
    );
    // A large cache has more regions than a call can have arguments.
    for (const region of own) regions.push(region);
    return new CacheDirectory({
      index,
      share,
      set: new RegionSet(own, configuredCount),
      files,
      table,
      board,
      clock: options.clock,
      logger: options.logger.child({ directory: path }),
      errorMaxCount: options.errorMaxCount ?? 5,
      crc32c,
      demands: options.demands,
      onChange: () => {
        changes.notify();
      },
    });
  });
  const retention = new AppliedRetention(options.awaitsRetention ?? false);
  const reading = new LateReading();
  const labels = new CachedBytesCount(table);
  const parts: CacheParts = {
    labels,
    scan: options.scan,
    table,
    crc32c,
    counters: { corrupt: 0 },
    evictions: new Evictions(table, options.clock),
    records: new RecordCache(options.recordCacheMaxBytes ?? 16 * 1024 * 1024),
    leaseRecords: new LeaseRecords(crc32c),
    readBudget: new ReadBudget(),
    chunks: new ChunkPool(),
    users: options.users,
    retention,
    reading,
    regions,
    board,
    directories,
  };
  await reading.start(parts);
  void reading.done.then(() => {
    changes.notify();
  });
  if (options.isReadLate !== true) {
    reading.begin();
    await reading.done;
  }
  return new FileSegmentCache({
    labels,
    retention,
    policy,
    parts,
    pool,
    changes,
    clock: options.clock,
    placeWaitMs: options.placeWaitMs ?? 10_000,
    regionSizeBytes,
    hashKey: memoized(options.hashKey ?? hashSegmentKey),
  });
}

/** Every region on the disk gets a slot, and so do those into which its segments may have to move. */
function slotCountOf(
  configuredCount: number,
  sizeBytes: number,
  last: LastRegion | undefined,
): number {
  if (!last) return configuredCount;
  const spareCount = last.sizeBytes === sizeBytes ? REGION_COUNT_MIN : configuredCount;
  return Math.max(configuredCount, last.id + 1 + spareCount);
}

function checkOptions(options: FileSegmentCacheOptions, regionSizeBytes: number): void {
  const isRegionSize =
    Number.isSafeInteger(regionSizeBytes) &&
    regionSizeBytes >= REGION_SIZE_MIN_BYTES &&
    regionSizeBytes <= REGION_SIZE_MAX_BYTES &&
    regionSizeBytes % LARGE_ALIGNMENT_BYTES === 0;
  if (!isRegionSize) {
    throw invalid(
      `a cache file size of ${regionSizeBytes} bytes is not valid: use a multiple of ` +
        `${LARGE_ALIGNMENT_BYTES} between ${REGION_SIZE_MIN_BYTES} and ${REGION_SIZE_MAX_BYTES}`,
    );
  }
  if (options.directories.length === 0) throw invalid('the cache has no directory');
  const paths = new Set(options.directories.map(({ path }) => resolve(path)));
  if (paths.size < options.directories.length)
    throw invalid('two cache directories have the same path');
  for (const { path, capacityBytes } of options.directories) {
    const count = Math.floor(capacityBytes / regionSizeBytes);
    if (!(count >= REGION_COUNT_MIN)) {
      throw invalid(
        `the cache directory ${path} has a capacity of ${formatSize(capacityBytes)}: at least ` +
          `${REGION_COUNT_MIN} cache files of ${formatSize(regionSizeBytes)} are needed`,
      );
    }
  }
}

function invalid(message: string): RingloadError {
  return new RingloadError('config_invalid', message);
}
