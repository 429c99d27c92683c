/**
 * Decides when a small range is worth the fetch of its whole segment, which the cache would not keep. That is so
 * for a reader that goes on in order, and once the small ranges of the segment have cost half as much. Until then
 * they are read past the cache.
 */
import { BoundedMap } from '../../base/collections/bounded-map.ts';
import { type SegmentKey, type SegmentRange, segmentName } from '../segment-cache.ts';

const SEGMENT_MAX_COUNT = 4096;
/** A request to the store costs about as much as so many bytes. */
const REQUEST_BYTES = 64 * 1024;

export class SmallMisses {
  readonly #passed = new BoundedMap<string, { end: number; costBytes: number }>(SEGMENT_MAX_COUNT);

  /** Notes the miss. */
  isWorthFill(key: SegmentKey, lengthBytes: number, { offset, length }: SegmentRange): boolean {
    const name = segmentName(key);
    const known = this.#passed.get(name);
    const costBytes = (known?.costBytes ?? 0) + Math.max(length, REQUEST_BYTES);
    const isInOrder = offset === known?.end || (offset === 0 && key.index > 0);
    const isWorth = isInOrder || costBytes >= lengthBytes / 2;
    if (isWorth) this.#passed.delete(name);
    else this.#passed.set(name, { end: offset + length, costBytes });
    return isWorth;
  }
}
