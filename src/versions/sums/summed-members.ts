/** Decides whether the members' sums may be compared in place of their names. */
import type { PeerId } from '../../base/ids.ts';
import type { ReadPlacement } from '../../base/model/placement.ts';
import type { ChangesInForce } from '../changes-in-force.ts';
import { touches } from '../../cluster/state/records/loaded-paths.ts';

/** The members whose sums can replace a listing of the root. Empty: the records have to be compared by name. */
export function summedAmong(
  cluster: {
    readonly ring: { readPlacement(): ReadPlacement };
    readonly changes: Pick<ChangesInForce, 'loadMarks'>;
  },
  root: string,
  peers: readonly PeerId[],
): readonly PeerId[] {
  const { isDispensable, members } = cluster.ring.readPlacement();
  // If a member has missed a load here, this peer may doubt records that the member has already checked and
  // summed as valid.
  const isMarked = (peer: PeerId): boolean =>
    cluster.changes.loadMarks.of(peer).some(({ paths }) => touches(paths, root));
  return peers.some(isMarked) ? [] : peers.filter((peer) => !isDispensable?.(peer, root, members));
}
