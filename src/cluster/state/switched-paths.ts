/** The paths at which loads, frees, snapshots and mounts have changed what readers get, between two states. */
import type { ClusterState } from './cluster-state.ts';
import { isActiveState, rootsOf } from './records/job-record.ts';
import { haveSeriesMoved } from './snapshots/snapshot-ids.ts';

/** Undefined among them: a load of an index file, whose paths the state does not have. */
export function pathsBetween(before: ClusterState, after: ClusterState): (string | undefined)[] {
  const paths: (string | undefined)[] = [];
  for (const [id, job] of before.jobs === after.jobs ? [] : after.jobs) {
    const old = before.jobs.get(id);
    if (isActiveState(job.state) || (old && !isActiveState(old.state))) continue;
    for (const root of job.spec.index === undefined ? rootsOf(job.spec) : [undefined]) {
      paths.push(root);
    }
  }
  // A free counts when it is agreed, and again when the last peer has carried it out.
  for (const free of before.frees === after.frees ? [] : after.frees) {
    const isFinished = free.waitsFor.length === 0 && !before.frees.includes(free);
    if (isFinished || free.number > before.lastFree) paths.push(free.path);
  }
  for (const { root, before: set, after: next } of after.snapshots.changesSince(before.snapshots)) {
    if (!set) continue;
    const isSwitched =
      !next || next.current !== set.current || next.snapshots.length < set.snapshots.length;
    if (isSwitched || haveSeriesMoved(set, next)) paths.push(root);
  }
  for (const [path, mount] of before.mounts === after.mounts ? [] : after.mounts) {
    if (before.mounts.get(path) !== mount) paths.push(path);
  }
  return paths;
}
