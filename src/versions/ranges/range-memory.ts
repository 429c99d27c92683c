/**
 * The one comparison of a listing that loads, snapshots and schedules share. They cut it into the same
 * ranges (`range-cutter.ts`), and the leader remembers the sums of each (`range-summary.ts`). So an unchanged
 * range costs one hash, and not three for each file.
 *
 * Invariant: a summary is kept under a hash of everything that it was computed from. So nothing ever has to be
 * forgotten, and a summary says nothing about the caches: their owners are asked each time.
 */
import { createHash } from 'node:crypto';
import { BoundedMap } from '../../base/collections/bounded-map.ts';
import { MIB } from '../../base/units.ts';
import type { UfsObject } from '../../stores/under-store.ts';
import { RangeCutter, type ListedRange, type RangeRules } from './range-cutter.ts';
import { summaryOf, type RangeSummary } from './range-summary.ts';

/** Ten million files take about 20 MiB with one copy, and 30 MiB with two. */
const MEMORY_MAX_BYTES = 96 * MIB;
/** Of an entry, besides its text. */
const ENTRY_BYTES = 120;
const SHARE_COUNT = 128;
const NUMBER_COUNT = 5;

export class RangeMemory {
  /** Texts, because the garbage collector does not look into them. */
  readonly #known = new BoundedMap<string, string>(MEMORY_MAX_BYTES, {
    weightOf: ({ length }) => ENTRY_BYTES + length,
  });

  cutter(rules: RangeRules, after: string | undefined, shareCount = SHARE_COUNT): RangeCutter {
    return new RangeCutter(rules, after, shareCount);
  }

  /** Equal keys mean equal files, which are loaded in the same way on the same ring. */
  keyOf({ objects }: ListedRange, { shape, placement }: Omit<RangeRules, 'rootOf'>): string {
    const { segmentSizeBytes, segmented, replicaCount, on } = shape;
    const head = [placement.epoch, segmentSizeBytes, segmented, replicaCount, on, objects.length];
    return hashOf(JSON.stringify(head), objects);
  }

  summaryOf(
    range: ListedRange,
    rules: Omit<RangeRules, 'rootOf'>,
    key = this.keyOf(range, rules),
  ): RangeSummary {
    const known = this.#known.use(key);
    if (known) return JSON.parse(known) as RangeSummary;
    const summary = summaryOf(range.objects, rules);
    this.#known.set(key, JSON.stringify(summary));
    return summary;
  }
}

/** The lengths of all texts are among the numbers, so two lists of files never have the same input. */
function hashOf(head: string, objects: readonly UfsObject[]): string {
  const numbers = new Float64Array(NUMBER_COUNT * objects.length);
  let [text, at] = ['', 0];
  for (const { path, version, sizeBytes, mtimeMs, linkTarget } of objects) {
    text += path + version + (linkTarget ?? '');
    numbers[at++] = path.length;
    numbers[at++] = version.length;
    numbers[at++] = linkTarget?.length ?? -1;
    numbers[at++] = sizeBytes;
    numbers[at++] = mtimeMs;
  }
  return createHash('sha256').update(head).update(numbers).update(text).digest('base64');
}
