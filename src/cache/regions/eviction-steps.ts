/** What a fill may evict, as steps that are tried in order until one of them gives a region. */
import type { CohortTest, RankedCohort, Spared } from '../index/eviction-order.ts';
import {
  EVICTABLE,
  hasRank,
  RANK_HIGH,
  RANK_IDLE,
  RANK_LOW,
  RANK_MEDIUM,
  RANK_STABLE,
  ranksUpTo,
  SPARE_RANKS,
  type Ranks,
} from '../index/retention.ts';
import type { EntryId } from '../index/segment-index.ts';
import type { ReclaimedDirectory } from './reclaimed-parts.ts';
import type { Region } from './region.ts';

export interface EvictionStep {
  readonly ranks: Ranks;
  /** Take only a region of which at most half must be moved. */
  readonly isSparing: boolean;
  /** These are moved too. Absent: none. */
  readonly spared?: Spared | undefined;
  /** Absent: any region may be taken. */
  readonly takes?: (region: Region) => boolean;
  /** If its regions are in use, wait for them and do not go on to the next step. */
  readonly waits?: boolean;
  /** Segments of these ranks that are kept all the same, up to half a region. Absent: none. */
  readonly isHot?: (id: EntryId) => boolean;
}

/** @param isPressed the fill has waited a while for regions that are in use */
export type EvictionSteps = (
  directory: ReclaimedDirectory,
  isPressed: boolean,
) => Iterable<EvictionStep>;

/** Each step within a rank may evict so many times the bytes of the one before. */
const STEP_FACTOR = 1.25;

/** A load evicts rank by rank, and within a rank by `eviction-order.ts`. */
export function stepsOfLoad(isExpected?: CohortTest): EvictionSteps {
  return function* (directory) {
    const all = directory.table.unleased();
    const own = all.filter(({ cohort }) => isExpected?.(cohort));
    if (own.length > 0) yield* stepsAmong(directory, all, new Set(own.map(({ cohort }) => cohort)));
    yield* stepsAmong(directory, all);
  };
}

/** Loaded segments that were read get another round. */
function* stepsAmong(
  { table, set }: ReclaimedDirectory,
  all: readonly RankedCohort[],
  spared?: Spared,
): Generator<EvictionStep> {
  const others = all.filter(({ cohort }) => !spared?.has(cohort));
  const has = (ranks: Ranks): boolean => others.some(({ rank }) => hasRank(ranks, rank));
  const isHot = (id: EntryId): boolean => table.index.heatOf(id) > 0 && table.rankOf(id) > RANK_LOW;
  if (has(SPARE_RANKS)) yield { ranks: SPARE_RANKS, isSparing: true, spared };
  if (has(1 << RANK_STABLE)) yield { ranks: ranksUpTo(RANK_IDLE), isSparing: true, spared };
  for (const rank of [RANK_LOW, RANK_MEDIUM, RANK_HIGH] as const) {
    const step = { ranks: ranksUpTo(rank), isSparing: rank === RANK_LOW, isHot };
    const inOrder = others.filter((it) => it.rank === rank).sort((a, b) => a.place - b.place);
    let [space, neededSpace] = [0, set.regionSizeBytes / 4];
    for (const [at, each] of inOrder.entries()) {
      space += each.space;
      if (space < neededSpace || each.place === (inOrder[at + 1] ?? each).place) continue;
      neededSpace = STEP_FACTOR * space;
      const later = inOrder.slice(at + 1).map(({ cohort }) => cohort);
      yield { ...step, spared: new Set([...(spared ?? []), ...later]) };
    }
    if (inOrder.length > 0 || rank === RANK_MEDIUM) yield { ...step, spared };
  }
}

/** The steps of a load that evicts only these ranks. */
export function stepsWithin(ranks: Ranks): EvictionSteps {
  return function* (directory, isPressed) {
    for (const step of stepsOfLoad()(directory, isPressed))
      if ((step.ranks & ~ranks) === 0) yield step;
    yield { ranks, isSparing: false };
  };
}

export const stepsOfSparingLoad: EvictionSteps = () => [
  { ranks: EVICTABLE.sparing, isSparing: false },
];
