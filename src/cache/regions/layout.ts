/**
 * The layout of segments in a region file. Large segments have whole 4 KiB pages to themselves, so
 * that a writer can use direct I/O and pad the last page. Small segments are packed.
 */

/** Segments of at least this size start and end on page boundaries. */
export const LARGE_SEGMENT_MIN_BYTES = 64 * 1024;
export const LARGE_ALIGNMENT_BYTES = 4096;
export const SMALL_ALIGNMENT_BYTES = 64;

/** Smallest region: space for a few segments, for tests. */
export const REGION_SIZE_MIN_BYTES = 64 * 1024;
/** Offsets and lengths in a region fit 31 bits. */
export const REGION_SIZE_MAX_BYTES = 1024 * 1024 * 1024;
/**
 * 256 MiB: about a thousandth of a small disk. One reset for each 256 MiB written costs almost
 * nothing.
 */
export const REGION_SIZE_DEFAULT_BYTES = 256 * 1024 * 1024;
/**
 * At least two regions: one is filled, and one stays empty so that segments can be moved into it.
 */
export const REGION_COUNT_MIN = 2;

function alignmentOf(lengthBytes: number): number {
  return lengthBytes >= LARGE_SEGMENT_MIN_BYTES ? LARGE_ALIGNMENT_BYTES : SMALL_ALIGNMENT_BYTES;
}

function roundUp(value: number, multiple: number): number {
  return Math.ceil(value / multiple) * multiple;
}

/** Bytes of a region that a segment occupies, padding included. */
export function paddedBytesOf(lengthBytes: number): number {
  return roundUp(lengthBytes, alignmentOf(lengthBytes));
}

export function wholePagesOf(bytes: number): number {
  return bytes - (bytes % LARGE_ALIGNMENT_BYTES);
}

/** First offset at or after `tail` where a segment may start. */
export function placeAfter(tail: number, lengthBytes: number): number {
  return roundUp(tail, alignmentOf(lengthBytes));
}

/** Where the files of a region are. `id` is the number of the region in its cache directory. */
export function dataPathOf(directoryPath: string, id: number): string {
  return `${directoryPath}/region-${numberOf(id)}.dat`;
}

export function sidecarPathOf(directoryPath: string, id: number): string {
  return `${directoryPath}/region-${numberOf(id)}.idx`;
}

/** The sidecar of the region whose data is at that path. */
export function sidecarBeside(dataPath: string): string {
  return dataPath.replace(/\.dat$/, '.idx');
}

export function summaryPathOf(directoryPath: string, id: number): string {
  return `${directoryPath}/region-${numberOf(id)}.sum`;
}

function numberOf(id: number): string {
  return String(id).padStart(5, '0');
}
