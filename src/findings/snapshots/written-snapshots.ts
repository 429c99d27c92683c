/** Finds the published directories whose readers get files that were written on top of the current snapshot. */
import type { ClusterState } from '../../cluster/state/cluster-state.ts';
import { nextSnapshotOf } from '../../cluster/state/snapshots/next-snapshot.ts';
import { isWrite } from '../../cluster/state/records/changes.ts';
import { isLaterThan, writeOf } from '../../cluster/state/snapshots/later-write.ts';
import { currentOf, setsAround } from '../../cluster/state/snapshots/snapshot-record.ts';
import { REPEAT_ADVICE } from '../../base/model/snapshots/snapshot-risk.ts';
import type { CheckResult } from '../../contract/values.ts';
import type { LivePaths } from '../../stores/live-paths.ts';
import { note } from '../check.ts';

/** Such writes are from a time in which the store accepted them. In a live store, readers get no snapshot. */
export function checkWrittenSnapshots(state: ClusterState, live: LivePaths): CheckResult[] {
  const { recent, laterFiles, laterTrees } = state.changes;
  const folded = [...laterFiles, ...laterTrees].map((it) => ({ path: it[0], ...writeOf(it) }));
  const results = new Map<string, CheckResult>();
  for (const write of [...recent.filter(isWrite), ...folded]) {
    for (const set of setsAround(state, write.path)) {
      const [{ root }, snapshot] = [set, currentOf(set)];
      if (results.has(root) || live.has(root) || !isLaterThan(snapshot, write)) continue;
      const { command, obstacle = REPEAT_ADVICE } = nextSnapshotOf(state, set);
      const text = `readers of ${root} do not get exactly snapshot ${snapshot.id}, because ${write.path} was written through a peer since`;
      const remedy = command ? `publish it again: ${command}` : `publish it again; ${obstacle}`;
      results.set(root, { ...note('snapshot', text, remedy), path: root });
    }
  }
  return [...results.values()];
}
