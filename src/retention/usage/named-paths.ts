/** The paths by which usage is shown: those that somebody has named. */
import type { ClusterState } from '../../cluster/state/cluster-state.ts';
import { rootsOf } from '../../cluster/state/records/job-record.ts';
import { isProved } from '../../cluster/state/records/loaded-paths.ts';

/** Each serving thread has the list, and each peer responds with a row for each path. */
const NAMED_MAX_COUNT = 2500;
/** The paths of a longer list are mostly single files. They count toward the directories above them. */
const LISTED_MAX_COUNT = 16;

/** Sorted. If there are too many, those of the oldest loads are left out. */
export function namedPaths(state: ClusterState, ofPrincipals: readonly string[]): string[] {
  const loads = [...state.schedules.values(), ...[...state.jobs.values()].reverse()]
    .map(({ spec }) => (spec.index === undefined ? rootsOf(spec) : []))
    .concat(
      (state.loadedPaths ?? [])
        .filter(isProved)
        .map(({ paths }) => paths)
        .reverse(),
    )
    .filter((roots) => roots.length <= LISTED_MAX_COUNT);
  const all = [...state.rules.keys(), ...state.snapshots.keys(), ...ofPrincipals, ...loads.flat()];
  return [...new Set(all)].slice(0, NAMED_MAX_COUNT).sort();
}

/** Most changes of the state are checkpoints of known jobs. */
export function namesSamePaths(before: ClusterState, next: ClusterState): boolean {
  const { jobs } = before;
  const parts = ['rules', 'snapshots', 'loadedPaths', 'schedules'] as const;
  return (
    parts.every((part) => before[part] === next[part]) &&
    (jobs === next.jobs || [...next.jobs.keys()].every((id) => jobs.has(id)))
  );
}
