/**
 * A listing as sums over ranges of paths. Two listings that are cut at the same paths show which ranges
 * differ. There is a bounded number of ranges, so they grow with the number of files.
 */
import { DigestSum, recordDigestText } from '../../../../cache/digest.ts';
import { comparePaths } from '../../../../stores/path.ts';
import type { ListPage, UfsObject } from '../../../../stores/under-store.ts';
import { compileFilters, type FileFilter } from '../../spec/file-filter.ts';
import type { JobSpec } from '../../spec/spec.ts';
import { entryOf, LeftOutFiles } from '../../listing/left-out.ts';
import type { LeftOut } from '../../../../cluster/state/records/job-record.ts';
import type { NameRange } from '../../../../cache/file-catalog.ts';

/** The paths after those of the range before it. */
export class ListedRange {
  /** Undefined: it reaches to the end. */
  last: string | undefined;
  /** Of the files that pass the filters. */
  fileCount = 0;
  bytes = 0;
  /** Of their records. */
  readonly digest = new DigestSum();
  filteredCount = 0;
  /** The sums do not tell all: a path cannot be listed, or a link leads to it, on which rights depend. */
  isDoubted = false;
  /** The listing tells what no record has: a filtered file, a hash, or that there is no version. */
  tellsMore = false;
  /** A later listing differs, or a client has written here. */
  hasChanged = false;

  constructor(last?: string) {
    this.last = last;
  }

  get size(): number {
    return this.fileCount + this.filteredCount;
  }

  addAll(other: ListedRange): void {
    this.fileCount += other.fileCount;
    this.bytes += other.bytes;
    this.digest.addAll(other.digest);
    this.filteredCount += other.filteredCount;
    this.isDoubted ||= other.isDoubted;
    this.tellsMore ||= other.tellsMore;
    this.hasChanged ||= other.hasChanged;
  }

  isSameAs(other: ListedRange): boolean {
    if (this.isDoubted || other.isDoubted || this.size !== other.size) return false;
    return this.fileCount === other.fileCount && String(this.digest) === String(other.digest);
  }
}

/** A range takes some hundred bytes. */
const RANGE_MAX_COUNT = 4096;
const FIRST_RANGE_SIZE = 16;

export class ListedRanges {
  ranges: ListedRange[];
  /** False: the store has an order of its own, or the names came from the caches. Only the total counts. */
  isOrdered = true;
  /** Of this listing, or of the last one that was compared with it. */
  #leftOut = new LeftOutFiles();
  readonly #spec: JobSpec;
  readonly #accepts: FileFilter;
  /** Files after which a range is cut. */
  #rangeSize: number;
  /** The range of the last path that was added. */
  #at = 0;

  constructor(spec: JobSpec, ranges = [new ListedRange()], rangeSize = FIRST_RANGE_SIZE) {
    this.#spec = spec;
    this.#accepts = compileFilters(spec);
    this.ranges = ranges;
    this.#rangeSize = rangeSize;
  }

  get total(): ListedRange {
    const total = new ListedRange();
    for (const range of this.ranges) total.addAll(range);
    return total;
  }

  /** Empty ranges with the same ends, which are never cut. */
  forComparison(): ListedRanges {
    const ranges = this.ranges.map(({ last }) => new ListedRange(last));
    return new ListedRanges(this.#spec, ranges, Infinity);
  }

  /** The same ranges, with the changed ones emptied for a new listing. */
  withoutChanged(): ListedRanges {
    const ranges = this.ranges.map((each) => (each.hasChanged ? new ListedRange(each.last) : each));
    return new ListedRanges(this.#spec, ranges, this.#rangeSize);
  }

  /** @param other from {@link forComparison} */
  markDifferences(other: ListedRanges): void {
    this.#leftOut = other.#leftOut;
    this.ranges.forEach((range, at) => {
      range.hasChanged ||= !other.isOrdered || other.ranges[at]?.isSameAs(range) !== true;
    });
  }

  /** What the filters leave out of the ranges that have not changed. */
  get unchangedLeftOut(): LeftOut {
    const files = this.#leftOut
      .toJSON()
      .files?.filter(({ path }) => !this.rangeOf(path).hasChanged);
    return { count: this.withoutChanged().total.filteredCount, ...(files && { files }) };
  }

  /** The ranges that are meant, with neighbours joined. */
  spansOf(isMeant: (range: ListedRange) => boolean): NameRange[] {
    const spans: NameRange[] = [];
    this.ranges.forEach((range, at) => {
      if (!isMeant(range)) return;
      const before = this.ranges[at - 1];
      const after = before && isMeant(before) ? spans.pop()?.after : before?.last;
      spans.push({ after, last: range.last });
    });
    return spans;
  }

  rangeOf(path: string): ListedRange {
    let [low, high] = [0, this.ranges.length - 1];
    while (low < high) {
      const middle = (low + high) >> 1;
      if (comparePaths(this.ranges[middle]?.last ?? path, path) < 0) low = middle + 1;
      else high = middle;
    }
    return this.ranges[low] as ListedRange;
  }

  add({ objects, unlisted = [], hasOwnOrder }: ListPage): void {
    if (hasOwnOrder === true || objects[0]?.isRemembered === true) this.isOrdered = false;
    for (const object of objects) this.#addFile(object);
    for (const each of unlisted) {
      const { path, isExcluded } = each;
      const range = this.rangeOf(path);
      range.tellsMore = true;
      if (isExcluded) range.filteredCount += 1;
      else range.isDoubted = true;
      if (isExcluded)
        this.#leftOut.add({ path, sizeBytes: 0, version: '', mtimeMs: 0 }, entryOf(each));
    }
  }

  /** Call it after the last page: only a listing that goes on needs to know its place. */
  end(): void {
    this.#shrink(this.ranges.length);
  }

  #addFile(object: UfsObject): void {
    const { path, version, sizeBytes } = object;
    let range = this.ranges[this.#at] as ListedRange;
    while (range.last !== undefined && comparePaths(range.last, path) < 0)
      range = this.ranges[++this.#at] as ListedRange;
    if (this.#accepts(object)) {
      const { segmentSizeBytes, segmented } = this.#spec;
      range.digest.add(recordDigestText({ path, version, sizeBytes, segmentSizeBytes, segmented }));
      range.fileCount += 1;
      range.bytes += sizeBytes;
      if (object.refusal || object.linkTarget) range.isDoubted = true;
      if (object.hash || object.isUnversioned) range.tellsMore = true;
    } else {
      this.#leftOut.add(object, 'file');
      range.filteredCount += 1;
      range.tellsMore = true;
    }
    if (range.size < this.#rangeSize || range.last === path || !this.isOrdered) return;
    this.ranges.splice(++this.#at, 0, new ListedRange(range.last));
    // A copy, since the path may be a slice that keeps the whole text of its page.
    range.last = structuredClone(path);
    if (this.#at > RANGE_MAX_COUNT) this.#shrink(this.#at);
  }

  /** Joins neighbours among the first `count` ranges until these are few enough. */
  #shrink(count: number): void {
    let done = this.ranges.splice(0, count);
    while (done.length > RANGE_MAX_COUNT) {
      this.#rangeSize *= 2;
      done = joined(done, this.#rangeSize);
    }
    this.#at = done.length;
    this.ranges = done.concat(this.ranges);
  }
}

function joined(ranges: readonly ListedRange[], maxSize: number): ListedRange[] {
  const fewer: ListedRange[] = [];
  for (const range of ranges) {
    let open = fewer.at(-1);
    if (!open || open.size + range.size > maxSize) fewer.push((open = new ListedRange()));
    open.addAll(range);
    open.last = range.last;
  }
  return fewer;
}
