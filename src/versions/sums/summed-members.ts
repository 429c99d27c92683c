/** Whose sums may be compared in place of names. */
import type { PeerId } from '../../base/ids.ts';
import type { ReadPlacement } from '../../base/model/placement.ts';
import type { ChangesInForce } from '../changes-in-force.ts';
import { touches } from '../../cluster/state/records/loaded-paths.ts';

/** The members whose sums stand for a listing. None: its records have to be looked at by name. */
export function summedAmong(
  cluster: {
    readonly ring: { readPlacement(): ReadPlacement };
    readonly changes: Pick<ChangesInForce, 'loadMarks'>;
  },
  root: string,
  peers: readonly PeerId[],
): readonly PeerId[] {
  const { isDispensable, members } = cluster.ring.readPlacement();
  // This peer may doubt records that their member has checked already.
  const isMarked = (peer: PeerId): boolean =>
    cluster.changes.loadMarks.of(peer).some(({ paths }) => touches(paths, root));
  return peers.some(isMarked) ? [] : peers.filter((peer) => !isDispensable?.(peer, root, members));
}
