/**
 * Finds the largest part of a load that one cache has room for. It counts region by region, because room
 * is gained only by emptying a region, and what has to stay is moved.
 */
import { WHOLE_PART } from '../../base/model/part.ts';
import { GAIN_MIN_SHARE } from '../regions/region-set.ts';

/** What a load would put on one peer. Bytes include padding. */
export interface PartDemand {
  /** The bytes of each step that has any. */
  readonly steps: readonly (readonly [step: number, bytes: number])[];
  /** The size of the segment that an average byte lies in. */
  readonly typicalBytes: number;
  /** All segments have that size. */
  readonly isUniform: boolean;
}

export interface LargestParts {
  /** If no loaded data of others is evicted. */
  readonly sparing: number;
  /** If all goes that is neither pinned nor leased. */
  readonly wanted: number;
  /** No cache directory is in service, so other peers stand in. */
  readonly hasNoDisk?: true;
}

/** What lies in a region, or below a quota. */
export class Contents {
  /** Pinned or leased. */
  keptBytes = 0;
  /** Other loaded data that is not of this load. */
  loadedBytes = 0;
  /** Other segments of this load's files, by step. They stay if they are in the part. */
  readonly ownBytes = new Map<number, number>();

  stayingBytes(part: number, isSparing: boolean): number {
    return this.keptBytes + (isSparing ? this.loadedBytes : 0) + bytesBelow(this.ownBytes, part);
  }
}

export interface CacheContents {
  readonly regionSizeBytes: number;
  /** All that can be filled, also the empty ones. */
  readonly regions: readonly Contents[];
  /** Of these, so many stay free. */
  readonly freeRegionCount: number;
  readonly quotas: readonly { readonly bytes: number; readonly contents: Contents }[];
  /** What is cached of this load's files, by step. */
  readonly heldBytes: ReadonlyMap<number, number>;
}

export function bytesBelow(steps: Iterable<readonly [number, number]>, part: number): number {
  let sum = 0;
  for (const [step, bytes] of steps) if (step < part) sum += bytes;
  return sum;
}

/** @param fits true for all parts up to some size */
export function largestPart(fits: (part: number) => boolean): number {
  let [low, high] = [0, WHOLE_PART];
  while (low < high) {
    const part = Math.ceil((low + high) / 2);
    if (fits(part)) low = part;
    else high = part - 1;
  }
  return low;
}

export function largestParts(cache: CacheContents, demand: PartDemand): LargestParts {
  const fits = fitting(cache, demand);
  const largest = (isSparing: boolean): number =>
    largestPart((part) => fits(part, part, isSparing));
  return { sparing: largest(true), wanted: largest(false) };
}

/** The largest part of what is cached of the load's files that can stay while `part` is loaded. */
export function stayingPart(cache: CacheContents, demand: PartDemand, part: number): number {
  const fits = fitting(cache, demand);
  return largestPart((staying) => staying <= part || fits(part, staying, true));
}

function fitting(cache: CacheContents, demand: PartDemand) {
  const { regionSizeBytes: size, regions, freeRegionCount, quotas, heldBytes } = cache;
  const { typicalBytes, isUniform } = demand;
  const roomBeside = (stayingBytes: number): number => {
    const gain = size - stayingBytes;
    if (gain < Math.max(typicalBytes, size * GAIN_MIN_SHARE)) return 0;
    // The end of a region is too short for the next segment.
    return gain - (isUniform ? gain % typicalBytes : Math.min(typicalBytes, gain / 2));
  };
  const missing = demand.steps.map(
    ([step, bytes]) => [step, Math.max(0, bytes - (heldBytes.get(step) ?? 0))] as const,
  );
  return (part: number, staying: number, isSparing: boolean): boolean => {
    let room = -freeRegionCount * roomBeside(0);
    for (const region of regions) room += roomBeside(region.stayingBytes(staying, isSparing));
    for (const { bytes, contents } of quotas)
      room = Math.min(room, bytes - contents.stayingBytes(staying, isSparing));
    return bytesBelow(missing, part) <= Math.max(0, room);
  };
}
