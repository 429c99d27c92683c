/**
 * The one place that says whether the caches have lost names of a loaded path. The *count* is the number of
 * files in the path's holding (`records/holdings.ts`). It is *current* if nothing has changed at the path
 * since it was made. The first row that fits decides.
 *
 * | facts | the names are |
 * |---|---|
 * | the count is current, and the catalogues have as many names | whole |
 * | loads have listed all names again since the last member went | whole |
 * | the count is current and has only this load's files, and the catalogues have fewer names | lost |
 * | no earlier loss is open, and fewer catalogues have gone than each name has copies | whole |
 * | a witness has a name that its home lacks | lost |
 * | the witnesses had all names, and none of them can have gone too | whole |
 * | an earlier count has shown a loss, and only writes have followed | lost |
 * | otherwise | unproved |
 *
 * So an outdated count never says that a name is lost.
 */
import type { PeerId } from '../../base/ids.ts';
import type { Holding, NameLoss } from '../../cluster/state/records/holding-record.ts';

export interface NameFacts {
  readonly held: Holding;
  /**
   * The members that have gone, or have repaired their catalogues, since the last finished repair. Empty if
   * the count is outdated, and all of them have left after a drain (`ended-drains.ts`).
   */
  readonly gone: readonly PeerId[];
  /**
   * How many names fewer there are than the holding says. Undefined if its count is outdated, or the names
   * were not counted again.
   */
  readonly lackingCount: number | undefined;
  /** How many names the catalogues have. Undefined: they were not counted. */
  readonly foundCount: number | undefined;
  /** The holding's count includes no files of other loads that this load would not take. */
  readonly isOwnCount: boolean;
  readonly isRenewed: boolean;
  /** A load may be changing records right now, and the witnesses hear of that only later. */
  readonly isBeingLoaded: boolean;
}

/** The names that witnesses have and that their homes lack. */
export interface Testimony {
  readonly lostCount: number;
  readonly example?: string | undefined;
  /** The witnesses have further such names, but a change may have outdated their records. */
  readonly isUnsure?: boolean | undefined;
}

export type NameVerdict =
  | { readonly names: 'whole' | 'unproved' }
  | { readonly names: 'lost'; readonly lostCount: number; readonly example?: string | undefined };

const WHOLE: NameVerdict = { names: 'whole' };

/** Decides by the first four rows of the table. Undefined: the witnesses have to be asked. */
export function verdictByCount(facts: NameFacts): NameVerdict | undefined {
  const { held, gone, lackingCount = -1 } = facts;
  if (lackingCount === 0 || facts.isRenewed) return WHOLE;
  if (lackingCount > 0 && facts.isOwnCount) return { names: 'lost', lostCount: lackingCount };
  return !held.loss && gone.length < held.copyCount ? WHOLE : undefined;
}

/** Decides by the other rows. @param testimony undefined if the witnesses could not be asked */
export function verdictByWitnesses(facts: NameFacts, testimony?: Testimony): NameVerdict {
  const { lostCount = 0, example, isUnsure = false } = testimony ?? { isUnsure: true };
  if (lostCount > 0) return { names: 'lost', lostCount, example };
  if (!isUnsure && !lossOf(facts).isUnproved) return WHOLE;
  const { held, foundCount = Infinity } = facts;
  const known = held.loss?.fileCount ?? Infinity;
  const isStillLost = foundCount + known <= (held.count?.fileCount ?? 0);
  return isStillLost ? { names: 'lost', lostCount: known } : { names: 'unproved' };
}

/** The members whose names may be missing, and whether their witnesses are sure to have all these names. */
export function lossOf(facts: NameFacts): NameLoss {
  const { held, gone } = facts;
  const of = [...new Set([...(held.loss?.of ?? []), ...gone])];
  const isCovered = gone.length < held.copyCount || sureAmong(facts, gone).length > 0;
  if (!(held.loss?.isUnproved ?? !isCovered)) return { of };
  // If a second member has gone, it may have been the witness of the first.
  const isOnlyLoss = (held.loss?.of.length ?? 0) + gone.length === 1;
  const { unwitnessedFrom } = held.loss ?? held;
  return { of, isUnproved: true, ...(isOnlyLoss && !!unwitnessedFrom && { unwitnessedFrom }) };
}

/** Those of these members whose witnesses have the last version of each of their records. */
export function sureAmong(facts: NameFacts, members: readonly PeerId[]): PeerId[] {
  const { held, gone, isBeingLoaded } = facts;
  const isLastSure = gone.length === 1 && held.isWitnessed === true && !isBeingLoaded;
  return members.filter((id) =>
    held.loss?.of.includes(id) ? !held.loss.isUnproved : isLastSure && gone.includes(id),
  );
}
