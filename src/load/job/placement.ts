/** Variants of the placement of a job: with stand-ins, with spare copies, and without slow peers. */
import type { PeerId } from '../../base/ids.ts';
import type { Copies } from '../../base/model/copies.ts';
import type { Placement } from '../../base/model/placement.ts';
import { ownersWithout, ownersWithSpares } from '../../base/model/stand-ins.ts';

/** The placement in which the next peers on the ring stand in for the `missed` ones. */
export function withoutPeers(placement: Placement, missed: ReadonlySet<PeerId>): Placement {
  if (missed.size === 0) return placement;
  const onRing = [...missed].filter((peer) => placement.isOnRing(peer));
  const reachable = onRing.filter((peer) => placement.isReachable(peer));
  return {
    ...placement,
    missed,
    memberCount: placement.memberCount - onRing.length,
    reachableCount: placement.reachableCount - reachable.length,
    ...ownersWithout(placement, missed),
    isOnRing: (peer) => placement.isOnRing(peer) && !missed.has(peer),
  };
}

export function withSpares(placement: Placement): Placement {
  return { ...placement, ...ownersWithSpares(placement), hasSpares: true };
}

/** Whether both have the same owners for every key. */
export function hasSameOwners(one: Placement, other: Placement): boolean {
  return (
    one.epoch === other.epoch && one.missed === other.missed && one.hasSpares === other.hasSpares
  );
}

/** The share of the other caches that a load may need if it goes without the slow peers. */
const FILLED_MAX_SHARE = 0.75;

/** The placement in which the slow peers count as silent, unless the load needs them for its copies. */
export function withSlowSilent(
  placement: Placement,
  { replicaCount, on = [] }: Copies,
  bytes: number,
): Placement {
  const { slow, selected } = placement;
  if (!slow) return placement;
  const isReachable = (peer: PeerId): boolean => placement.isReachable(peer) && !slow.has(peer);
  const reachableCount = placement.reachableCount - slow.size;
  const roomBytes = [...slow.values()].reduce((left, own) => left - own, placement.capacityBytes);
  const selectsOnlySlow = (selector: string): boolean => {
    const ids = selected?.([selector]).map(({ id }) => id) ?? [];
    return ids.length > 0 && !ids.some(isReachable);
  };
  const areNeeded =
    reachableCount < replicaCount ||
    bytes * replicaCount > FILLED_MAX_SHARE * roomBytes ||
    on.some(selectsOnlySlow);
  return areNeeded ? placement : { ...placement, isReachable, reachableCount };
}
