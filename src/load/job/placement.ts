/** The cluster as the scheduler of a job sees it: owners of keys, and reachable peers. */
import type { Epoch, PeerId } from '../../base/ids.ts';
import type { Owners } from '../../base/model/placement.ts';
import { ownersWithout, ownersWithSpares } from '../../base/model/stand-ins.ts';

export interface Placement extends Pick<Owners, 'ownersOf' | 'selected' | 'clockwiseOf'> {
  readonly epoch: Epoch;
  /** Peers on the ring for which the next peers on the ring stand in. Absent: none. */
  readonly missed?: ReadonlySet<PeerId>;
  /** Each key has a second owner: see `leader/run/spare-copies.ts`. */
  readonly hasSpares?: true;
  /** All resident segments are on their owners. False while some may be on other peers. */
  readonly isInOrder: boolean;
  /** Selectors that need no member, because they are meant for guests. */
  readonly forGuests?: readonly string[] | undefined;
  /** The peers on the ring, missed or not, and those that drain. */
  readonly peers: readonly PeerId[];
  /** Peers on the ring. */
  readonly memberCount: number;
  /** Peers on the ring that are reachable. */
  readonly reachableCount: number;
  /** Bytes that all caches together can hold. */
  readonly capacityBytes: number;
  /** The zone of a member; empty if it has none. Absent: no member has one. */
  readonly zoneOf?: (peer: PeerId) => string;
  /** Whether the peer is on the ring. It may be alive or suspect. */
  readonly isOnRing: (peer: PeerId) => boolean;
  /**
   * Whether the peer, on the ring or draining, sent a sign of life lately. The current state of its
   * link does not count: otherwise each short break of a link would make other peers fetch its work
   * a second time.
   */
  readonly isReachable: (peer: PeerId) => boolean;
}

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
