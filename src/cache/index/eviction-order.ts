/**
 * The order in which loaded data of one rank goes, in a whole cache and under a quota. It is an order of cohorts,
 * so the read and the unread files of one load each go together, however long an epoch takes.
 *
 * 1. What nobody has read, if its load has ended a while ago and no reader has begun with it.
 * 2. The rest, by its last read or the end of its load. So a new load yields only to data that was read since.
 *
 * What the evicting load will ask for goes after all other data, because it would be fetched again.
 */
import type { JobId } from '../../base/ids.ts';
import { catalogRange } from '../file-catalog.ts';
import type { Cohort, Cohorts } from './cohorts.ts';
import type { ReadTimes } from './read-times.ts';
import { RANK_COUNT, RANK_IDLE, RANK_STABLE, type Rank } from './retention.ts';
import type { SegmentIndex } from './segment-index.ts';
import { type EntryId, READ } from './segment-memory.ts';

/** The cached files of a load, as far as the index can tell them. Plain values. */
export interface ExpectedFiles {
  /** The load takes all files at and below these paths. */
  readonly roots: readonly string[];
  /** These jobs have loaded the same files. */
  readonly jobs: readonly JobId[];
}

export type CohortTest = (cohort: Readonly<Cohort>) => boolean;

/** Cohorts that an eviction leaves, although it may take their rank. */
export type Spared = ReadonlySet<Readonly<Cohort>>;

export interface RankedCohort {
  readonly cohort: Readonly<Cohort>;
  readonly rank: Rank;
  readonly space: number;
  /** See {@link placeInOrder}. */
  readonly place: number;
}

/** What it needs of the segment table. */
interface Table {
  readonly index: SegmentIndex;
  readonly reads: ReadTimes;
  readonly cohorts: Cohorts;
  readonly startTicks: number;
  rankOf(id: EntryId): Rank;
  isRetired(id: EntryId): boolean;
  loadsOf(id: EntryId): readonly JobId[];
}

const UNUSED = -(2 ** 34);

/** Lower ones go first. */
export function placeInOrder(
  { index, reads, startTicks }: Table,
  { first, usedAt }: Readonly<Cohort>,
): number {
  const [isRead, age] = [(index.standingOf(first) & READ) !== 0, reads.since(usedAt)];
  return !isRead && (usedAt === 0 || age >= startTicks) ? UNUSED - age : -age;
}

export function expectedAmong(table: Table, { roots, jobs }: ExpectedFiles): CohortTest {
  const isBelow = (label: string): boolean =>
    roots.some((root) => label === root || label.startsWith(catalogRange(root).prefix));
  return ({ first, label }) =>
    !table.isRetired(first) &&
    (isBelow(label) || table.loadsOf(first).some((job) => jobs.includes(job)));
}

/** Single segments, rank by rank. Of the stable part the least recently read go first, and otherwise the oldest. */
export function* inEvictionOrder(
  table: Table,
  isMeant: (id: EntryId) => boolean,
  isExpected?: CohortTest,
): Generator<EntryId, undefined> {
  const { cohorts, index, reads } = table;
  const timeOf = (id: EntryId, rank: Rank): number =>
    rank === RANK_STABLE ? -reads.ageOf(id) : index.stampOf(id);
  const heads = cohorts.where(isMeant).map((cohort) => {
    const [rest, rank] = [cohorts.segmentsOf(cohort), table.rankOf(cohort.first)];
    const id = rest.next().value ?? cohort.first;
    const tier = rank + (isExpected?.(cohort) ? RANK_COUNT : 0);
    const place = rank > RANK_IDLE ? placeInOrder(table, cohort) : 0;
    return { id, rest, rank, tier, place, time: timeOf(id, rank) };
  });
  type Head = (typeof heads)[number];
  const compare = (a: Head, b: Head): number =>
    a.tier - b.tier || a.place - b.place || a.time - b.time;
  heads.sort((a, b) => compare(b, a) || b.id - a.id);
  for (let head = heads.pop(); head; head = heads.pop()) {
    if (index.isLive(head.id) && isMeant(head.id)) yield head.id;
    const id = head.rest.next().value;
    if (id === undefined) continue;
    const next = { ...head, id, time: timeOf(id, head.rank) };
    heads.splice(heads.findLastIndex((other) => compare(other, next) >= 0) + 1, 0, next);
  }
}
