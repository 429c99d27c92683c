/**
 * Who holds a key when an owner cannot: the next peer on the ring *stands in*. Loads, their moves, repair,
 * the rescue of snapshots and verification all decide it here. Readers ask the owners and then the other
 * members, so they need not know the reason.
 *
 * A silent owner is replaced for all its keys. An owner with a full disk keeps the segments that it has and
 * stays a home of records, so it is replaced segment by segment.
 */
import type { PeerId } from '../ids.ts';
import { ownersOfCopies, type Copies } from './copies.ts';
import type { FileSegment, Owners } from './placement.ts';

export type RingOwners = Pick<Owners, 'ownersOf' | 'selected'>;

/** Peers after the owners that may stand in for full disks. */
export const STAND_IN_MAX_COUNT = 8;

/** The first `count` peers in the order of the segment's owners that pass the test. */
export function firstOnRing(
  ring: RingOwners,
  segment: FileSegment,
  count: number,
  passes: (peer: PeerId) => boolean,
): PeerId[] {
  for (let askedCount = count + 2; ; askedCount *= 2) {
    const peers = ring.ownersOf(segment, askedCount);
    const found = peers.filter(passes);
    if (found.length >= count || peers.length < askedCount) return found.slice(0, count);
  }
}

/** The owners when the next peers on the ring stand in for the `missed` ones. */
export function ownersWithout(ring: RingOwners, missed: ReadonlySet<PeerId>): RingOwners {
  if (missed.size === 0) return ring;
  const isThere = (peer: PeerId): boolean => !missed.has(peer);
  return {
    ownersOf: (segment, count) => firstOnRing(ring, segment, count, isThere),
    selected: (on) => ring.selected?.(on).filter(({ id }) => isThere(id)) ?? [],
  };
}

/** The owners of a load with one copy that keeps spare copies: the next peer on the ring holds each key too. */
export function ownersWithSpares(ring: RingOwners): RingOwners {
  return { ...ring, ownersOf: (segment, count) => ring.ownersOf(segment, Math.max(2, count)) };
}

/**
 * The peers that are to hold a segment: its owners, and a stand-in for each one without room. Such an owner
 * stays in the list if no peer can stand in, or if a selector names it.
 * @param lacksRoom whether the peer lacks the segment and has a full disk
 */
export function holdersOf(
  ring: RingOwners,
  segment: FileSegment,
  copies: Copies,
  lacksRoom: (peer: PeerId) => boolean,
): readonly PeerId[] {
  const owners = ownersOfCopies(ring, segment, copies);
  if (!owners.some(lacksRoom)) return owners;
  const selected = (copies.on && ring.selected?.(copies.on)) ?? [];
  const spare = ring
    .ownersOf(segment, copies.replicaCount + STAND_IN_MAX_COUNT)
    .filter((peer) => !owners.includes(peer) && !lacksRoom(peer));
  const replaced = owners
    .filter((peer) => lacksRoom(peer) && !selected.some(({ id }) => id === peer))
    .slice(0, spare.length);
  return [...owners.filter((peer) => !replaced.includes(peer)), ...spare.slice(0, replaced.length)];
}
