/**
 * The shares of principals in what a cluster has only so much of: holds, roots, schedules, rules, jobs and
 * frees. Each limit of the cluster refuses only a principal that has its share already. So nobody can use
 * one up for the others, and who is alone can use all of it. The state stays bounded, because only
 * admins make principals.
 *
 * Before `SHARES_FORMAT` there are no shares, and the maker of the oldest snapshot may roll back. Jobs,
 * schedules and pins of a release before 0.3.0 have no principal.
 */
import { ANYONE_NAME, shareOf } from '../../base/model/principal-limits.ts';

/** The first cluster format with shares, and with owners of snapshots and frees. */
export const SHARES_FORMAT = 7;

interface State {
  readonly format: number;
}

/** Whether what is done for this owner counts toward a share. */
export function hasShare({ format }: State, owner: string | undefined): owner is string {
  return format >= SHARES_FORMAT && isPrincipal(owner);
}

/** False for what was made without a token. */
export function isPrincipal(owner: string | undefined): owner is string {
  return owner !== undefined && owner !== '' && owner !== ANYONE_NAME;
}

/**
 * Whether the owner can get no further one.
 * @param isOwn whether one of `taken` is the owner's
 */
export function isUsedUp<T>(
  state: State,
  { taken, maxCount }: { readonly taken: readonly T[]; readonly maxCount: number },
  owner: string | undefined,
  isOwn: (each: T) => boolean,
): boolean {
  if (taken.length < maxCount) return false;
  return !hasShare(state, owner) || taken.filter(isOwn).length >= shareOf(maxCount);
}
