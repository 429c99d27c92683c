/** How much of its cache a guest gives to the files that select it. */

/** Of the cache, at least, for what readers read and for the ends of regions. */
const SPARE_SHARE = 0.05;
const SPARE_REGION_COUNT = 2;

export function selectableBytesOf(capacityBytes: number, regionSizeBytes: number): number {
  const spareBytes = Math.max(SPARE_SHARE * capacityBytes, SPARE_REGION_COUNT * regionSizeBytes);
  return capacityBytes - Math.min(capacityBytes / 2, spareBytes);
}
