/**
 * Which paths the stretches of one sidecar have, in 4 bytes a segment. The index in memory has no names, so
 * a search by path reads sidecars, but only the stretches that may have the path. So a write, a free or a new
 * rule costs what is cached of its own path.
 *
 * Invariant: once the index is read, the record of each of its segments is noted here.
 */
import { PathFilter } from '../../base/collections/path-filter.ts';

export interface Stretch {
  /** Offset of its first record. */
  readonly from: number;
  /** Behind its last record. */
  until: number;
  readonly paths: PathFilter;
}

/** Segments of a stretch. The first ones are short, because a region of large segments has few. */
const [FIRST_COUNT, MAX_COUNT] = [32, 512];

export class SidecarPaths {
  readonly stretches: Stretch[] = [];
  #leftCount = 0;

  /** Records are noted in their order. */
  note(path: string, indexOffset: number, recordBytes: number): void {
    let last = this.stretches.at(-1);
    if (!last || this.#leftCount === 0) {
      this.#leftCount = Math.min(MAX_COUNT, FIRST_COUNT * 2 ** this.stretches.length);
      last = { from: indexOffset, until: 0, paths: new PathFilter(this.#leftCount) };
      this.stretches.push(last);
    }
    this.#leftCount--;
    last.until = indexOffset + recordBytes;
    last.paths.add(path);
  }
}
