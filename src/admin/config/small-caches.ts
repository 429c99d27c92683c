/** The sizes of regions and segments for caches that are too small for the defaults. */
import { formatSize, MIB } from '../../base/units.ts';
import { CACHE_SEGMENT_MIN_COUNT, DIRECTORY_REGION_MIN_COUNT } from './schema/relations.ts';
import type { ParsedConfig } from './schema/schema.ts';

/** Eviction frees whole regions, so a few large ones would empty much of the cache at once. */
const REGION_COUNT = 8;

/** A directory that can use less of its size is worth a word. */
const USABLE_MIN_SHARE = 0.8;

export function regionSizeFor(capacityBytes: number): number {
  return Math.floor(capacityBytes / REGION_COUNT / MIB) * MIB;
}

/**
 * The sizes that the directories have room for. A size that is set stays, and
 * so does a default that fits any directory, because a change of the size evicts all that is not protected.
 */
export function sizesOfSmallCache(
  { cache, load }: Pick<ParsedConfig, 'cache' | 'load'>,
  isSet: (key: string) => boolean,
): { readonly regionSizeBytes: number; readonly segmentSizeBytes: number } {
  const sizes = cache.directories.map(({ capacityBytes }) => capacityBytes);
  let { regionSizeBytes } = cache;
  let { segmentSizeBytes } = load;
  if (sizes.length === 0) return { regionSizeBytes, segmentSizeBytes };
  if (!isSet('load.segmentSizeBytes')) {
    const maxBytes = sizes.reduce((sum, bytes) => sum + bytes) / CACHE_SEGMENT_MIN_COUNT;
    while (segmentSizeBytes > Math.max(MIB, maxBytes)) segmentSizeBytes /= 2;
  }
  const isSmall = Math.max(...sizes) < regionSizeBytes * DIRECTORY_REGION_MIN_COUNT;
  if (isSmall && !isSet('cache.regionSizeBytes')) {
    const segmentBytes = Math.ceil(segmentSizeBytes / MIB) * MIB;
    regionSizeBytes = Math.max(regionSizeFor(Math.min(...sizes)), segmentBytes);
  }
  return { regionSizeBytes, segmentSizeBytes };
}

/** Why a directory holds much less data than its size, and what to do. Undefined if it does not. */
export function unusableRoomOf(
  capacityBytes: number,
  sizes: { readonly regionSizeBytes: number; readonly segmentSizeBytes: number },
): { readonly reason: string; readonly remedy: string } | undefined {
  const { regionSizeBytes, segmentSizeBytes } = sizes;
  const usableBytes = (Math.floor(capacityBytes / regionSizeBytes) - 1) * regionSizeBytes;
  if (usableBytes >= USABLE_MIN_SHARE * capacityBytes) return undefined;
  const smallerBytes = regionSizeFor(capacityBytes);
  const setting = `, or set --cache-region-size-bytes ${smallerBytes / MIB}MiB, which once evicts all that is not pinned or in a snapshot`;
  return {
    reason: `it holds ${formatSize(usableBytes)} of its ${formatSize(capacityBytes)}, because it consists of whole cache files of ${formatSize(regionSizeBytes)}, and one stays free`,
    remedy: `make it larger${smallerBytes >= segmentSizeBytes ? setting : ''}`,
  };
}
