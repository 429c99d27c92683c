/**
 * Which snapshot an id or a tag means, for reads, holds, mounts, rollbacks and removals.
 *
 * A load without a change makes a *repeat*: a snapshot with a new number and the random digits of the one that has
 * the same files. Their ids form a *series*. An id of a series outlasts its own snapshot, for as long as any snapshot
 * has these files. So the state needs no list of ids, however often a directory is loaded.
 *
 * An import is of no series, because it may end before or after a load with a lower number.
 *
 * Rare cases:
 * - Snapshots have other files if their segment size, their placement or the target of a symbolic link differs.
 * - A number between two repeats means their files too, even if a failed load or another directory has taken it.
 * - A series keeps a limited number of ranges of numbers. If a directory alternates between two sets of files
 *   about 15 times, the oldest bare numbers end. Whole ids go on.
 * - A series remembers 32 removed ids. Beyond that, its oldest ids end.
 */
import {
  digitsOfJob,
  partsOfId,
  snapshotIdFrom,
} from '../../../base/model/snapshots/snapshot-path.ts';
import type { IdSeries, SnapshotRecord, SnapshotSet } from './snapshot-record.ts';

/** Of one series. Beyond them its oldest numbers, or its oldest ids, end. */
const RANGE_MAX_COUNT = 16;
const REMOVED_MAX_COUNT = 32;
const DIGITS_COUNT = 0x1_00_00;

type Files = Pick<SnapshotRecord, 'digest' | 'links'>;

export interface NamedSnapshot {
  /** That of the snapshot, or another one of its series. */
  readonly id: string;
  readonly snapshot: SnapshotRecord;
}

/** Equal for snapshots that give the same bytes to the same principals. */
export function filesOf({ digest, links = '' }: Files): string {
  return digest + links;
}

/** The staged snapshot that has exactly these files. */
export function stagedWith(set: SnapshotSet | undefined, found: Files): SnapshotRecord | undefined {
  return set?.snapshots.find((each) => each.isStaged && filesOf(each) === filesOf(found));
}

/**
 * An id whose own snapshot is gone means the oldest one with its files. That stays the oldest while it is held, so
 * each renewal and the release find the same hold.
 * @param name `current`, a tag, an id, or the number with which an id begins
 */
export function resolveSnapshot(
  set: SnapshotSet | undefined,
  name: string,
): NamedSnapshot | undefined {
  if (!set) return undefined;
  const isNumber = /^[1-9]\d*$/.test(name);
  const exact = name === 'current' ? set.current : name;
  const own = set.snapshots.find(({ id, tags }) =>
    isNumber
      ? id.startsWith(`${name}-`)
      : id === exact || tags?.some((tag) => !tag.isPin && !tag.isFormer && tag.name === name),
  );
  if (own) return { id: own.id, snapshot: own };
  const { number } = partsOfId(name);
  for (const series of set.series ?? []) {
    const id = snapshotIdFrom(set.root, number, series.digits);
    const isMeant = isNumber
      ? series.numbers.some(([from, to]) => from <= number && number <= to)
      : id === name;
    const [snapshot] = isMeant && isIn(series, number) ? byAge(set, series.files) : [];
    if (snapshot) return { id, snapshot };
  }
  return undefined;
}

function isIn({ first, numbers, removed = [] }: IdSeries, number: number): boolean {
  const [, last = 0] = numbers.at(-1) ?? [];
  return first <= number && number <= last && !removed.includes(number);
}

function byAge({ snapshots }: SnapshotSet, files: string): SnapshotRecord[] {
  return snapshots
    .filter((each) => filesOf(each) === files && each.imported === undefined)
    .sort((a, b) => partsOfId(a.id).number - partsOfId(b.id).number);
}

/** The id of a new snapshot of the set, and the series with it. */
export function nextId(
  set: SnapshotSet,
  made: Files & Pick<SnapshotRecord, 'number' | 'jobId'>,
): { readonly id: string; readonly series: readonly IdSeries[] } {
  const { number, jobId } = made;
  const files = filesOf(made);
  const others = (set.series ?? [])
    .filter((each) => each.files !== files)
    .map(({ isOpen: _, ...closed }) => closed);
  const repeated = seriesOf(set, files);
  const id = snapshotIdFrom(set.root, number, repeated?.digits ?? unusedDigits(set, jobId));
  if (!repeated) return { id, series: others };
  const earlier = [...repeated.numbers];
  const [from = number] = (repeated.isOpen && earlier.pop()) || [];
  const numbers = [...earlier, [from, number] as const].slice(-RANGE_MAX_COUNT);
  return { id, series: [...others, { ...repeated, numbers, isOpen: true }] };
}

/** The id of a new import, and the series with it. */
export function importId(
  set: SnapshotSet,
  { number, jobId }: Pick<SnapshotRecord, 'number' | 'jobId'>,
): ReturnType<typeof nextId> {
  const series = (set.series ?? []).map(({ isOpen: _, ...closed }) => closed);
  return { id: snapshotIdFrom(set.root, number, unusedDigits(set, jobId)), series };
}

/** A snapshot that was never repeated is a series of one, which is not stored. */
function seriesOf(set: SnapshotSet, files: string): IdSeries | undefined {
  const stored = set.series?.find((each) => each.files === files);
  const single = byAge(set, files).at(-1);
  if (stored ?? !single) return stored;
  const { number, digits } = partsOfId(single.id);
  return { files, digits, first: number, numbers: [[number, number]] };
}

/** The id of other files must never fall into a series. */
function unusedDigits({ snapshots, series = [] }: SnapshotSet, jobId: string): string {
  const used = [...snapshots.map(({ id }) => partsOfId(id)), ...series].map((it) => it.digits);
  let digits = digitsOfJob(jobId);
  while (used.includes(digits))
    digits = ((Number.parseInt(digits, 16) + 1) % DIGITS_COUNT).toString(16).padStart(4, '0');
  return digits;
}

/** The set in which the id means nothing, now or after any further load. */
export function withoutId(set: SnapshotSet, id: string): SnapshotSet {
  const { number, digits } = partsOfId(id);
  const series = set.series?.map((each) => {
    if (each.digits !== digits || !isIn(each, number)) return each;
    const removed = [...(each.removed ?? []), number].sort((a, b) => a - b);
    const forgotten = removed.length > REMOVED_MAX_COUNT ? removed.shift() : undefined;
    return { ...each, removed, ...(forgotten !== undefined && { first: forgotten + 1 }) };
  });
  const snapshots = set.snapshots.filter((each) => each.id !== id);
  return { ...set, snapshots, ...(series && { series }) };
}

/** Without the series whose files no snapshot has. */
export function withLiveSeries({ series: all = [], ...set }: SnapshotSet): SnapshotSet {
  const series = all.filter(({ files }) => byAge(set, files).length > 0);
  return { ...set, ...(series.length > 0 && { series }) };
}

/** Whether an id that has outlasted its snapshot may mean other records in `after`, or none. */
export function haveSeriesMoved(before: SnapshotSet, after: SnapshotSet | undefined): boolean {
  const textOf = (set: SnapshotSet, files: string): string => {
    const { first, removed } = set.series?.find((each) => each.files === files) ?? {};
    return JSON.stringify([first, removed, byAge(set, files)[0]?.space]);
  };
  return (before.series ?? []).some(
    ({ files }) => !after || textOf(before, files) !== textOf(after, files),
  );
}
