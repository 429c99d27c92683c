/**
 * Decides when a pass with one copy keeps a second, *spare* copy of everything. Pure.
 *
 * Each host that dies takes its share of all that is loaded. If hosts die faster than the store sends such a
 * share, no catch-up ever ends. With spare copies a death costs only a move between peers. They double the room
 * and the traffic, so a pass begins them only when it has lost a large part of its hosts, or when a catch-up
 * was too slow.
 *
 * They are no part of the verdict. They evict no loaded data, and end for good when one of them finds no room.
 */
import { hasSeveralCopies } from '../../../../base/model/copies.ts';
import type { PeerId } from '../../../../base/ids.ts';
import type { Placement } from '../../../../base/model/placement.ts';
import type { JobSpec } from '../../spec/spec.ts';

const GONE_MIN_COUNT = 2;
const GONE_MIN_SHARE = 1 / 4;
/** Of all caches, for both copies. */
const ROOM_MAX_SHARE = 3 / 4;

export interface PassLosses {
  /** The peers that have acknowledged anything. */
  readonly holders: Iterable<PeerId>;
  /** Catch-ups that have begun because the inventories lacked something. */
  readonly catchUpCount: number;
}

export function needsSpares({ holders, catchUpCount }: PassLosses, placement: Placement): boolean {
  if (catchUpCount > 1) return true;
  const { isOnRing, isReachable, memberCount } = placement;
  const goneCount = [...holders].filter((peer) => !isOnRing(peer) && !isReachable(peer)).length;
  return goneCount >= Math.max(GONE_MIN_COUNT, GONE_MIN_SHARE * (memberCount + goneCount));
}

/** A snapshot would keep its spare copies after the load, and `fit` uses all room. */
export function allowsSpares(spec: JobSpec, listedBytes: number, placement: Placement): boolean {
  if (hasSeveralCopies(spec) || spec.snapshot || spec.fit !== undefined) return false;
  return spec.metadataOnly || 2 * listedBytes <= ROOM_MAX_SHARE * placement.capacityBytes;
}
