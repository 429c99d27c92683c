/**
 * The rule by which pins and snapshots protect a copy: while this peer should have it, or while its owners lack it.
 * Any other copy is *spare*. An owner counts only by its own word that it keeps the segment.
 */
import type { PeerId } from '../../base/ids.ts';
import { type Copies, ownersOfCopies } from '../../base/model/copies.ts';
import type { FileSegment } from '../../base/model/placement.ts';
import type { RingOwners } from '../../base/model/stand-ins.ts';

export interface Ownership {
  /** This peer is an owner on the ring, or is selected. */
  readonly isOwn: boolean;
  /** The first other owners. */
  readonly owners: readonly PeerId[];
  readonly replicaCount: number;
}

/** Selected peers that are asked beside the owners on the ring. */
const SELECTED_MAX_COUNT = 2;

export function ownershipOf(
  self: PeerId,
  ring: RingOwners,
  place: FileSegment,
  copies: Copies,
): Ownership {
  const { replicaCount } = copies;
  const all = ownersOfCopies(ring, place, copies);
  const others = all.filter((peer) => peer !== self);
  const owners = others.slice(0, replicaCount + SELECTED_MAX_COUNT);
  return { isOwn: others.length < all.length, owners, replicaCount };
}

/** @param keepers other peers that keep the segment */
export function isSpare(
  { isOwn, owners, replicaCount }: Ownership,
  keepers: ReadonlySet<PeerId>,
): boolean {
  return !isOwn && owners.length >= replicaCount && owners.every((peer) => keepers.has(peer));
}
