/** The rights for a free, which several protocols offer. */
import { adminPinsOf } from '../../../cluster/state/rule-book.ts';
import { isPrincipal } from '../../../cluster/state/shares.ts';
import { requireLoad } from '../../../read/rights/principal.ts';
import { isAtOrBelow } from '../../../stores/path.ts';
import type { Attempt } from '../../../write/once/attempt.ts';
import type { FreeRequest } from '../../../retention/cache-report.ts';
import { requireMayEnd } from './makers.ts';
import { ownerOf, requireAdmin, type Use } from './use.ts';
import type { SnapshotStatus } from '../../../contract/values.ts';
import type { HttpServices } from '../services.ts';

/**
 * Begins a free in the name of the caller, and notes it. The role load may free its own pins and
 * snapshots, but not what an admin has pinned for ever.
 */
export function freeAs<Result>(
  use: Use,
  { cache, snapshots }: Pick<HttpServices, 'cache' | 'snapshots'>,
  {
    path,
    evenPinned = false,
  }: { readonly path: string; readonly evenPinned?: boolean | undefined },
  begin: (request: FreeRequest, attempt: Attempt) => Result,
): Result {
  requireLoad(use.caller, path);
  if (evenPinned) {
    const below = snapshots.known(path).filter(({ root }) => isAtOrBelow(path, root));
    requireMaker(use, below, 'free');
    requireOwner(use, below, 'free');
    if (adminPinsOf(cache.rules()).pinsAnyOf(path))
      requireAdmin(use, `free what an admin has pinned of ${path}`);
    for (const pin of cache.pinsTouching(path))
      requireMayEnd(
        use,
        snapshots,
        { ...pin, path: isAtOrBelow(path, pin.path) ? pin.path : path },
        'free the pin',
      );
  }
  const owner = ownerOf(use);
  const result = begin({ path, evenPinned, ...(owner && { owner }) }, use.attempt);
  use.note({ action: 'free', subject: path, ...(evenPinned && { details: 'even pinned' }) });
  return result;
}

/** @throws forbidden unless the caller is an admin, or has made all these snapshots */
export function requireMaker(use: Use, snapshots: readonly SnapshotStatus[], verb: string): void {
  const foreign = snapshots.find(({ madeBy }) => madeBy !== use.caller.name);
  if (foreign)
    requireAdmin(use, `${verb} snapshot ${foreign.id}, which ${foreign.madeBy} has made`);
}

/** @throws forbidden unless the caller is an admin, or no other principal owns the directories of these snapshots */
export function requireOwner(use: Use, snapshots: readonly SnapshotStatus[], verb: string): void {
  const foreign = snapshots.find(({ owner }) => isPrincipal(owner) && owner !== use.caller.name);
  if (foreign) requireAdmin(use, `${verb} ${foreign.root}, whose snapshots ${foreign.owner} owns`);
}
