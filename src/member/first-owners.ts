/**
 * The first owners of all keys as plain values, for threads that ask other peers by themselves: the
 * points of the ring, and the data endpoints of its members.
 */
import { placementKey, type Placement, pointOf } from '../ring/hash-points.ts';
import { firstIndexAt, type PointTable } from '../ring/point-table.ts';

export interface FirstOwners {
  readonly table: PointTable;
  /** By the number of the member in the table; null: this peer, or one without a link. */
  readonly endpoints: readonly (string | null)[];
}

export function firstOwnerOf(
  { table, endpoints }: FirstOwners,
  segment: Placement,
): string | undefined {
  const owner = table.owners[firstIndexAt(table, pointOf(placementKey(segment)))];
  return (owner === undefined ? undefined : endpoints[owner]) ?? undefined;
}
