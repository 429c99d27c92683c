/** What all users of the ring know of it: readers, the scheduler of a job, repair and verification. */
import { livePathOf } from './snapshots/snapshot-path.ts';
import type { Epoch, PeerId } from '../ids.ts';

/** How owners are chosen: clockwise on the ring, or spread over zones. */
export const PLACEMENTS = ['ring', 'zones'] as const;
export type PlacementKind = (typeof PLACEMENTS)[number];

/** A segment, as far as its owners depend on it. */
export interface FileSegment {
  readonly path: string;
  /** 0-based index of the segment. */
  readonly index: number;
  /** False: all segments of the file are placed with its metadata. */
  readonly segmented: boolean;
}

/** A member of the ring that a selector matches: see `copies.ts`. */
export interface SelectedPeer {
  readonly id: PeerId;
  readonly address: string;
  readonly capacityBytes: number;
}

export interface Owners {
  /** Peers that may hold data, reachable or not. Their catalogues together list every cached file. */
  readonly members: readonly PeerId[];
  /** The first `count` distinct owners of a segment; fewer if the ring has fewer peers. */
  readonly ownersOf: (segment: FileSegment, count: number) => readonly PeerId[];
  /** The members of the ring that match one of the selectors, in order of ids. Absent: none. */
  readonly selected?: (on: readonly string[]) => readonly SelectedPeer[];
  /** The first `count` peers from the segment's point on. Absent: these are its owners. */
  readonly clockwiseOf?: ((segment: FileSegment, count: number) => readonly PeerId[]) | undefined;
  readonly isReachable: (peer: PeerId) => boolean;
  /** Whether it is another member that hardly gets the CPU. Absent: none is. */
  readonly isSlow?: (peer: PeerId) => boolean;
}

/** The ring as the scheduler of a job sees it. */
export interface Placement extends Pick<Owners, 'ownersOf' | 'selected' | 'clockwiseOf'> {
  readonly epoch: Epoch;
  /** Peers on the ring for which the next peers on the ring stand in. Absent: none. */
  readonly missed?: ReadonlySet<PeerId>;
  /** The reachable peers on the ring that hardly get the CPU, with the bytes that their caches can hold. */
  readonly slow?: ReadonlyMap<PeerId, number>;
  /** Each key has a second owner: see `load/job/leader/run/spare-copies.ts`. */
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

/** The ring as readers see it. */
export interface ReadPlacement extends Owners {
  readonly self: PeerId;
  /** The peers of each set of labels: a selector takes all of them or none. Absent: no labels. */
  readonly labelGroups?: () => readonly (readonly PeerId[])[];
  /**
   * Whether the peer is slow, and the others of these peers have all its records at and below the path.
   * Absent: never.
   */
  readonly isDispensable?: (peer: PeerId, path: string, among: readonly PeerId[]) => boolean;
  /** The members that may have bytes of the file which a reload has replaced. Absent: none, for any file. */
  readonly missedReloadOf?: ((path: string) => readonly PeerId[]) | undefined;
}

/** Members that have missed a reload of the file count as slow, so its readers ask all other holders first. */
export function forBytesOf(placement: ReadPlacement, path: string): ReadPlacement {
  const { self, isSlow, missedReloadOf } = placement;
  const missed = missedReloadOf?.(livePathOf(path));
  if (!missed?.length) return placement;
  return {
    ...placement,
    isSlow: (peer) => isSlow?.(peer) === true || (peer !== self && missed.includes(peer)),
  };
}

/** For work that does without unreachable members, and so need not wait for slow ones. */
export function withoutSlow<T extends Pick<Owners, 'isReachable' | 'isSlow'>>(placement: T): T {
  const { isReachable, isSlow } = placement;
  return { ...placement, isReachable: (peer) => isReachable(peer) && !isSlow?.(peer) };
}

/**
 * The first `count` owners, and the peers that were the first owner before others joined. In a ring by
 * zone these may come late among the owners: after one peer of every zone.
 */
export function peersNear(
  placement: Pick<Owners, 'ownersOf' | 'clockwiseOf'>,
  segment: FileSegment,
  count: number,
): readonly PeerId[] {
  const owners = placement.ownersOf(segment, count);
  const clockwise = placement.clockwiseOf?.(segment, count);
  return clockwise ? [...new Set([...owners, ...clockwise])] : owners;
}

/** Whether bytes between peers of these zones are known to leave a zone. Empty: no zone. */
export function crossesZones(one = '', other = ''): boolean {
  return one !== other && one !== '' && other !== '';
}
