/** What a fill may evict, as steps that are tried in order until one of them gives a region. */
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
  type Rank,
  type Ranks,
} from '../index/retention.ts';
import type { EntryId } from '../index/segment-index.ts';
import type { ReclaimedDirectory } from './reclaimed-parts.ts';
import type { Region } from './region.ts';

export interface EvictionStep {
  readonly ranks: Ranks;
  /** Take only a region of which at most half must be moved. */
  readonly isSparing: boolean;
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

/** A load evicts rank by rank. Loaded segments that were read get another round. */
export const stepsOfLoad: EvictionSteps = function* ({ table }) {
  const has = (ranks: Ranks): boolean =>
    table.spaceAtRank.some((space, rank) => space > 0 && hasRank(ranks, rank as Rank));
  const isHot = (id: EntryId): boolean => table.index.heatOf(id) > 0 && table.rankOf(id) > RANK_LOW;
  if (has(SPARE_RANKS)) yield { ranks: SPARE_RANKS, isSparing: true };
  if (has(1 << RANK_STABLE)) yield { ranks: ranksUpTo(RANK_IDLE), isSparing: true };
  if (has(1 << RANK_LOW)) yield { ranks: ranksUpTo(RANK_LOW), isSparing: true };
  yield { ranks: ranksUpTo(RANK_MEDIUM), isSparing: false, isHot };
  if (has(1 << RANK_HIGH)) yield { ranks: ranksUpTo(RANK_HIGH), isSparing: false, isHot };
};

/** The steps of a load that evicts only these ranks. */
export function stepsWithin(ranks: Ranks): EvictionSteps {
  return function* (directory, isPressed) {
    for (const step of stepsOfLoad(directory, isPressed))
      if ((step.ranks & ~ranks) === 0) yield step;
    yield { ranks, isSparing: false };
  };
}

const stepsOfSparingLoad: EvictionSteps = () => [{ ranks: EVICTABLE.sparing, isSparing: false }];

export const LOAD_STEPS = { wanted: stepsOfLoad, sparing: stepsOfSparingLoad } as const;
