/** Tells which files a series of rings has left where they were, so that repair sends nothing for them. */
import type { PeerId } from '../base/ids.ts';
import { EVERY_PEER, ownersOfCopies } from '../base/model/copies.ts';
import type { RingOwners } from '../base/model/stand-ins.ts';
import { LIVE_SPACES } from '../cache/file-catalog.ts';
import { witnessOf } from '../versions/loads/witnesses.ts';
import { segmentCountOf } from './copy-plan.ts';
import { liesAtHomes, type RecordTest } from './in-order.ts';

/** A file with more segments is almost sure to have one that moves. */
const SEGMENT_MAX_COUNT = 256;

export interface RingMoves {
  /** Whether this peer is a home of the file, and all its owners are the same in each ring. */
  readonly isUnmoved: RecordTest;
  /** A member has left, which may have stood in for any owner. */
  readonly hasLoss: boolean;
}

/**
 * Undefined if a ring is forgotten.
 * @param given from the ring of the last whole walk to the present one
 */
export function movesIn(
  self: PeerId,
  given: readonly (RingOwners | undefined)[],
): RingMoves | undefined {
  const rings = given.filter((ring) => ring !== undefined);
  const lists = rings.map(({ selected }) => selected?.([EVERY_PEER]).map(({ id }) => id) ?? []);
  const hasLoss = lists.some((ids, at) => lists[at - 1]?.some((id) => !ids.includes(id)));
  if (rings.length < given.length) return undefined;
  const hasNewWitness = new Set(lists.map((members) => witnessOf({ members }, self))).size > 1;
  const isUnmoved: RecordTest = (record) => {
    if (hasLoss && !liesAtHomes(record)) return false;
    const { path, segmented, space, replicaCount } = record;
    if (space === undefined ? hasNewWitness && replicaCount === 1 : LIVE_SPACES.includes(space))
      return false;
    const count = segmented ? Math.max(1, segmentCountOf(record)) : 1;
    for (let index = 0; index < Math.min(count, SEGMENT_MAX_COUNT); index++) {
      const [first = [], ...later] = rings.map((ring) =>
        ownersOfCopies(ring, { path, index, segmented }, record),
      );
      // A former home keeps the record of a snapshot that it has handed on.
      if (index === 0 && !space && !first.includes(self)) return false;
      if (!later.every((owners) => isSameList(first, owners))) return false;
    }
    return count <= SEGMENT_MAX_COUNT;
  };
  return { isUnmoved, hasLoss };
}

function isSameList(a: readonly PeerId[], b: readonly PeerId[]): boolean {
  return a.length === b.length && a.every((peer, at) => peer === b[at]);
}
