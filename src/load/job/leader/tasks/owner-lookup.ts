/**
 * Finds the owners of a unit and the peers that may hold it, by the current ring, and tells which
 * peers are reachable.
 */
import { ownersOfCopies, type Copies } from '../../../../base/model/copies.ts';
import { holdersOf } from '../../../../base/model/stand-ins.ts';
import type { PeerId } from '../../../../base/ids.ts';
import { hasSameOwners } from '../../placement.ts';
import { peersNear, type FileSegment, type Placement } from '../../../../base/model/placement.ts';
import { hasChain, taskFor, type Unit } from './unit.ts';

interface Shape extends Copies {
  readonly segmented: boolean;
}

/** Peers after the owners of the ring that may hold a segment, or may fetch it for them. */
const NEAR_COUNT = 2;

export class OwnerLookup {
  readonly #shape: Shape;
  #placement: Placement;
  /** Segments may be on non-owners, because of an earlier ring or an earlier run. */
  #askPeersFirst: boolean;

  constructor(options: { shape: Shape; placement: Placement; askPeersFirst: boolean }) {
    this.#shape = options.shape;
    this.#placement = options.placement;
    this.#askPeersFirst = options.askPeersFirst;
  }

  get placement(): Placement {
    return this.#placement;
  }

  setPlacement(placement: Placement): void {
    if (!hasSameOwners(placement, this.#placement)) this.#askPeersFirst = true;
    this.#placement = placement;
  }

  /**
   * Whether the peer can be a source of copies, now or later. A peer that is neither on the ring
   * nor reachable may never come back, so nothing waits for it.
   */
  isSource(peer: PeerId): boolean {
    return this.#placement.isOnRing(peer) || this.#placement.isReachable(peer);
  }

  ownersOf(unit: Unit): readonly PeerId[] {
    return ownersOfCopies(this.#placement, this.#segmentOf(unit), this.#shape);
  }

  /** The owners, with stand-ins for those of the `full` peers that have any. */
  holdersOf(unit: Unit, full: readonly PeerId[]): readonly PeerId[] {
    return holdersOf(this.#placement, this.#segmentOf(unit), this.#shape, (peer) =>
      full.includes(peer),
    );
  }

  /** The owners of the unit by the ring, and the next peers on it: former or future owners. */
  nearOf(unit: Unit): readonly PeerId[] {
    return peersNear(this.#placement, this.#segmentOf(unit), this.#shape.replicaCount + NEAR_COUNT);
  }

  /** Reachable owners that neither hold the unit nor have a task for it. */
  freeOwnersOf(unit: Unit): readonly PeerId[] {
    const { owners, holders, tasks } = unit;
    // Searching short lists costs less than making a set.
    const busy = hasChain(unit) && new Set([...holders, ...tasks.map(({ owner }) => owner)]);
    return owners.filter(
      (owner) =>
        !(busy ? busy.has(owner) : holders.includes(owner) || taskFor(unit, owner)) &&
        this.#placement.isReachable(owner),
    );
  }

  /**
   * Peers that cannot be reached, and that the unit may wait for: as owners that lack it, or as
   * holders that others could copy it from.
   */
  silentPeersOf({ owners, holders }: Unit): readonly PeerId[] {
    return [...owners, ...holders].filter((peer) => !this.#placement.isReachable(peer));
  }

  /**
   * Peers that may already hold the unit: peers that never responded to a task for it, its first owners,
   * and the next peers on the ring.
   */
  likelyHoldersOf(unit: Unit, except: PeerId): PeerId[] {
    if (!this.#askPeersFirst && unit.tried.length === 0) return [];
    const near = this.#askPeersFirst
      ? [...this.nearOf(unit), ...unit.owners.slice(0, this.#shape.replicaCount + NEAR_COUNT)]
      : [];
    return this.reachable(new Set([...unit.tried, ...near])).filter((peer) => peer !== except);
  }

  reachable(peers: Iterable<PeerId>): PeerId[] {
    return [...peers].filter((peer) => this.#placement.isReachable(peer));
  }

  #segmentOf(unit: Unit): FileSegment {
    const { path } = unit.file.object;
    const { segmented } = this.#shape;
    return { path, index: Math.max(0, unit.index), segmented };
  }
}
