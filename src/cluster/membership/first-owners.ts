/**
 * The owners of all keys as plain values, for threads that ask other peers by themselves: the
 * points of the ring, and the data endpoints of its members.
 */
import type { FileSegment } from '../../base/model/placement.ts';
import { placementKey, pointOf } from '../../ring/hash-points.ts';
import { collectOwners, firstIndexAt, type PointTable } from '../../ring/point-table.ts';

export interface FirstOwners {
  readonly table: PointTable;
  /** By the number of the member in the table; null: this peer, or one without a link. */
  readonly endpoints: readonly (string | null)[];
  /** Those of the endpoints that are in other zones. */
  readonly far: ReadonlySet<string>;
}

/** The data endpoints of those of the first `count` owners that can be asked. */
export function otherOwnersOf(
  { table, endpoints }: Omit<FirstOwners, 'far'>,
  segment: FileSegment,
  count: number,
): string[] {
  const owners = new Int32Array(Math.min(count, endpoints.length));
  collectOwners(table, firstIndexAt(table, pointOf(placementKey(segment))), owners);
  return [...owners].flatMap((owner) => endpoints[owner] ?? []);
}
