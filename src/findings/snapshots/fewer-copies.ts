/** Finds the published directories whose current snapshot was made with fewer copies than it has wanted. Pure. */
import { fewerCopiesText, REPEAT_ADVICE } from '../../base/model/snapshots/snapshot-risk.ts';
import type { ClusterState } from '../../cluster/state/cluster-state.ts';
import { respondingCount, wantedCountOf } from '../../cluster/state/inherited-copies.ts';
import { nextSnapshotOf } from '../../cluster/state/snapshots/next-snapshot.ts';
import { currentOf, isPublished } from '../../cluster/state/snapshots/snapshot-record.ts';
import type { CheckResult } from '../../contract/values.ts';
import { note } from '../check.ts';

/** A cluster may have thousands of directories. */
const NAMED_MAX_COUNT = 10;

export function checkFewerCopies(state: ClusterState): CheckResult[] {
  const sets = state.snapshots
    .values()
    .filter(isPublished)
    .filter((set) => wantedCountOf(state, currentOf(set)) > currentOf(set).replicaCount);
  const named = sets.slice(0, NAMED_MAX_COUNT).map((set) => {
    const [{ root }, snapshot] = [set, currentOf(set)];
    const wantedCount = wantedCountOf(state, snapshot);
    const text = fewerCopiesText({ ...snapshot, root }, wantedCount);
    if (respondingCount(state) < wantedCount) {
      const remedy = `start or add peers until ${wantedCount} respond, and then publish it again`;
      return { ...note('snapshot', text, remedy), path: root };
    }
    const { command, obstacle = REPEAT_ADVICE } = nextSnapshotOf(state, set);
    const remedy = command
      ? `once there is room, run: ${command}`
      : `once there is room, the next snapshot gets them; ${obstacle}`;
    return { ...note('snapshot', text, remedy), path: root };
  });
  if (sets.length === named.length) return named;
  const text = `${sets.length} published directories in all have fewer copies than they should`;
  return [...named, note('snapshot', text, "'ringload snapshot list' names them")];
}
