/**
 * Finds the filled regions of one directory when the cache is opened, and reads the newest one,
 * which is filled further. Of the others it reads the summaries; the rest is read afterwards, see
 * `late-reading.ts`.
 */
import { forEachAtOnce } from '../../../base/work-limit.ts';
import type { Crc32c } from '../../crc32c.ts';
import type { Region } from '../../regions/region.ts';
import { SIDECAR_HEADER_BYTES, decodeHeader } from '../../regions/sidecar-format.ts';
import type { CacheDirectory } from './cache-directory.ts';
import { readRegion, type RegionContent } from './read-region.ts';
import { UnreadRegion } from './unread-region.ts';

/** Number of regions whose headers or summaries are read at the same time. */
const FILES_AT_ONCE = 16;

export interface RecoveredDirectory {
  readonly read: readonly RegionContent[];
  /** The newest one first. */
  readonly unread: readonly UnreadRegion[];
  /** Number of regions with a damaged header. Their segments are lost. */
  readonly damagedCount: number;
}

/** @throws cache_io when the directory cannot be used at all. */
export async function recoverDirectory(
  directory: CacheDirectory,
  parts: { readonly crc32c: Crc32c; readonly pause: () => Promise<void> },
): Promise<RecoveredDirectory> {
  const { files, set } = directory;
  const present = await directory.attempt('prepare the files', () =>
    files.prepare(set.regions.length),
  );
  for (const region of set.regions) region.isAllocated = present.has(region.id);
  const { named, damagedCount } = await readHeaders(directory, parts.crc32c);
  named.sort((left, right) => right.sequence - left.sequence);
  const read: RegionContent[] = [];
  let newest: Region | undefined;
  while (!newest && named.length > 0) {
    const region = named.shift() as Region;
    read.push(await readRegion(directory, region, parts));
    if (region.state === 'free' && region.recordTail > SIDECAR_HEADER_BYTES) newest = region;
  }
  set.adopt(newest ? [...named, newest] : []);
  // The region that is filled further may come from a system that could not reserve its blocks.
  if (newest) newest.isSparse = await files.isSparse(newest).catch(() => false);
  await directory.room.fit();
  const unread = named.map((region) => new UnreadRegion(directory, region));
  await forEachAtOnce(unread, FILES_AT_ONCE, (each) => each.readSummary(parts.crc32c));
  return { read, unread, damagedCount };
}

async function readHeaders(
  directory: CacheDirectory,
  crc32c: Crc32c,
): Promise<{ named: Region[]; damagedCount: number }> {
  const named: Region[] = [];
  let damagedCount = 0;
  const present = directory.set.regions.filter(({ isAllocated }) => isAllocated);
  await forEachAtOnce(present, FILES_AT_ONCE, async (region) => {
    const header = await readHeader(directory, region, crc32c);
    if (header === 'sound') named.push(region);
    if (header === 'damaged') damagedCount++;
  });
  return { named, damagedCount };
}

/** Empties the sidecar of a region with a damaged header on the disk, too. */
async function readHeader(
  directory: CacheDirectory,
  region: Region,
  crc32c: Crc32c,
): Promise<'sound' | 'damaged' | 'none'> {
  const { files } = directory;
  const bytes = new Uint8Array(SIDECAR_HEADER_BYTES);
  try {
    const length = await files.useSidecar(region, (file) => file.read(bytes, 0));
    if (length === 0) return 'none';
    const header = decodeHeader(bytes.subarray(0, length), crc32c);
    if (header?.regionId === region.id && header.regionSizeBytes === region.sizeBytes) {
      region.sequence = header.sequence;
      region.salt = header.salt;
      return 'sound';
    }
    await files.invalidate(region);
    return 'damaged';
  } catch (error) {
    // Continue: one unreadable file must not cost the other regions. If the fault persists, it
    // shows again when the region is filled.
    directory.logger.warn('cannot read a cache region', {
      region: region.id,
      reason: String(error),
    });
    return 'none';
  }
}
