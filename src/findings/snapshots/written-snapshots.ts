/** Finds the published directories whose readers get files that an earlier release has written on top of the snapshot. */
import type { ClusterState } from '../../cluster/state/cluster-state.ts';
import { nextSnapshotOf } from '../../cluster/state/snapshots/next-snapshot.ts';
import {
  currentOf,
  isPublished,
  type SnapshotRecord,
} from '../../cluster/state/snapshots/snapshot-record.ts';
import { REPEAT_ADVICE } from '../../base/model/snapshots/snapshot-risk.ts';
import type { CheckResult } from '../../contract/values.ts';
import type { LivePaths } from '../../stores/live-paths.ts';
import { note } from '../check.ts';

/** In a live store, readers get no snapshot. */
export function checkWrittenSnapshots(
  state: ClusterState,
  live: LivePaths,
  writes: { hasAny(snapshot: SnapshotRecord, root: string): boolean },
): CheckResult[] {
  return [...state.snapshots.values()].filter(isPublished).flatMap((set) => {
    const [{ root }, snapshot] = [set, currentOf(set)];
    if (live.has(root) || !writes.hasAny(snapshot, root)) return [];
    const { command, obstacle = REPEAT_ADVICE } = nextSnapshotOf(state, set);
    const text = `readers of ${root} do not get exactly snapshot ${snapshot.id}, because files were written there through a peer of an earlier release`;
    const remedy = command ? `publish it again: ${command}` : `publish it again; ${obstacle}`;
    return { ...note('snapshot', text, remedy), path: root };
  });
}
