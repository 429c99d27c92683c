/** Variants of the placement of a job: with stand-ins, and with spare copies. */
import type { PeerId } from '../../base/ids.ts';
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
