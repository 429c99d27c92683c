/** How much of its cache a guest may fill with the files that are selected for it. */

/** At least this share of the cache stays free for what readers read, and for the unused ends of cache files. */
const SPARE_SHARE = 0.05;
const SPARE_REGION_COUNT = 2;

export function selectableBytesOf(capacityBytes: number, regionSizeBytes: number): number {
  const spareBytes = Math.max(SPARE_SHARE * capacityBytes, SPARE_REGION_COUNT * regionSizeBytes);
  return capacityBytes - Math.min(capacityBytes / 2, spareBytes);
}
