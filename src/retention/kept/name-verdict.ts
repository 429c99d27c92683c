/**
 * The one place that says whether the caches have lost names of a loaded path (`records/holdings.ts`). The first row
 * that fits decides.
 *
 * | facts | the names are |
 * |---|---|
 * | the count is current, and as many are there | whole |
 * | loads have listed them all again since the last member went | whole |
 * | the count is current, fewer are there, and all were those of this load | lost |
 * | no loss is open, and fewer catalogues have gone than each name is in | whole |
 * | a witness has a name that its home lacks | lost |
 * | the witnesses had all names, and none of them can have gone too | whole |
 * | a count has shown a loss, and only writes have followed | lost |
 * | otherwise | unproved |
 *
 * So an outdated count never says that a name is lost.
 */
import type { PeerId } from '../../base/ids.ts';
import type { Holding, NameLoss } from '../../cluster/state/records/holding-record.ts';

export interface NameFacts {
  readonly held: Holding;
  /** The members that have gone, or have repaired their catalogues, since the last finished repair. */
  readonly gone: readonly PeerId[];
  /** Undefined unless the count is current, and the names were counted again. */
  readonly lackingCount: number | undefined;
  /** Of the names that are there. Undefined: they were not counted. */
  readonly foundCount: number | undefined;
  /** The count has no files of other loads that this one would not take. */
  readonly isOwnCount: boolean;
  readonly isRenewed: boolean;
  /** A load may be changing records, of which the witnesses hear later. */
  readonly isBeingLoaded: boolean;
}

/** What the witnesses have that the homes lack. */
export interface Testimony {
  readonly lostCount: number;
  readonly example?: string | undefined;
  /** They have further such records, which a change may have overtaken. */
  readonly isUnsure?: boolean | undefined;
}

export type NameVerdict =
  | { readonly names: 'whole' | 'unproved' }
  | { readonly names: 'lost'; readonly lostCount: number; readonly example?: string | undefined };

const WHOLE: NameVerdict = { names: 'whole' };

/** Undefined: the witnesses have to be asked. */
export function verdictByCount(facts: NameFacts): NameVerdict | undefined {
  const { held, gone, lackingCount = -1 } = facts;
  if (lackingCount === 0 || facts.isRenewed) return WHOLE;
  if (lackingCount > 0 && facts.isOwnCount) return { names: 'lost', lostCount: lackingCount };
  return !held.loss && gone.length < held.copyCount ? WHOLE : undefined;
}

/** @param testimony undefined: the members cannot tell */
export function verdictByWitnesses(facts: NameFacts, testimony?: Testimony): NameVerdict {
  const { lostCount = 0, example, isUnsure = false } = testimony ?? { isUnsure: true };
  if (lostCount > 0) return { names: 'lost', lostCount, example };
  if (!isUnsure && !lossOf(facts).isUnproved) return WHOLE;
  const { held, foundCount = Infinity } = facts;
  const known = held.loss?.fileCount ?? Infinity;
  const isStillLost = foundCount + known <= (held.count?.fileCount ?? 0);
  return isStillLost ? { names: 'lost', lostCount: known } : { names: 'unproved' };
}

/** The members whose names may be missing, and whether their witnesses can tell. */
export function lossOf(facts: NameFacts): NameLoss {
  const { held, gone } = facts;
  const of = [...new Set([...(held.loss?.of ?? []), ...gone])];
  const isCovered = gone.length < held.copyCount || sureAmong(facts, gone).length > 0;
  if (!(held.loss?.isUnproved ?? !isCovered)) return { of };
  // A second member that goes may be the witness of the first.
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
