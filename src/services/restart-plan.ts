/** Checks that the snapshots stay readable during a planned restart (`cluster/state/planned-restarts.ts`). */
import { RingloadError } from '../base/errors.ts';
import type { PeerId } from '../base/ids.ts';
import { shell } from '../base/text/shell.ts';
import type { ClusterState } from '../cluster/state/cluster-state.ts';
import { whyNoPlan } from '../cluster/state/planned-restarts.ts';
import { keptSnapshots } from '../repair/differences.ts';
import { countCopies, type CopyCountParts } from '../repair/snapshots/copy-counts.ts';

/** @throws conflict */
export async function checkRestarts(
  counting: CopyCountParts,
  state: ClusterState,
  ids: readonly PeerId[],
): Promise<void> {
  const obstacle = whyNoPlan(state, ids);
  if (obstacle !== undefined) throw new RingloadError('conflict', obstacle);
  const { members, isReachable } = counting.placement();
  const snapshots = keptSnapshots(state.snapshots.values());
  const countAt = (peers: readonly PeerId[]) => countCopies(counting, snapshots, { peers });
  const peers = members.filter(isReachable);
  const before = await countAt(peers);
  for (const id of ids) {
    const lostAnyway = (at: number): number => (isReachable(id) && before[at]?.lostFiles) || 0;
    const counts = await countAt(peers.filter((peer) => peer !== id));
    const short = counts.find(({ lostFiles }, at) => lostFiles > lostAnyway(at))?.snapshot;
    if (!short) continue;
    const { address = id } = state.members.get(id) ?? {};
    const message = `plan a restart: snapshot ${short.id} of ${short.root} cannot be read without ${address}; give it a second copy with ${shell`ringload load ${short.root} --snapshot --replicas 2`}, or restart without a plan`;
    throw new RingloadError('conflict', message);
  }
}
