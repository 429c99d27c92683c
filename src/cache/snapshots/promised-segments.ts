/**
 * Keeps two peers from letting go of a segment in trust of each other, as they might with different rings or
 * records. A peer that says "I keep it" has made a *promise*, which overrides each search for spare copies that is
 * under way. A search that begins later asks the other peer again.
 */
import { segmentName, type SegmentKey } from '../segment-cache.ts';

export class PromisedSegments {
  /** For each search, the segments that were promised since it began. */
  readonly #searches = new Set<Set<string>>();

  /** Call it before you look whether the segment is here. */
  promise(key: SegmentKey): void {
    for (const names of this.#searches) names.add(segmentName(key));
  }

  /** @param search has to let go of a segment in the same turn in which it finds it not promised */
  async during<T>(search: (isPromised: (key: SegmentKey) => boolean) => Promise<T>): Promise<T> {
    const names = new Set<string>();
    this.#searches.add(names);
    try {
      return await search((key) => names.has(segmentName(key)));
    } finally {
      this.#searches.delete(names);
    }
  }
}
