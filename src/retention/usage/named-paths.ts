/**
 * The paths by which usage is shown: all snapshot directories, and up to a few thousand paths of rules,
 * principals, schedules and loads. Each serving thread has a copy of the list, and is told only which paths
 * are added and removed.
 */
import type { NamedChange } from '../../base/model/reports/read-tally.ts';
import { EMPTY_STATE, type ClusterState } from '../../cluster/state/cluster-state.ts';
import { rootsOf } from '../../cluster/state/records/job-record.ts';
import { isProved } from '../../cluster/state/records/loaded-paths.ts';

/**
 * The most paths besides the snapshot directories. There is a limit because each peer responds with a row for
 * each path.
 */
const NAMED_MAX_COUNT = 2500;
/**
 * A load with more paths than this adds none of them. They are mostly single files, which count toward the
 * directories above them.
 */
const LISTED_MAX_COUNT = 16;

export class NamedPaths {
  #sets = EMPTY_STATE.snapshots;
  #others: ReadonlySet<string> = new Set();

  /** @returns what has changed since the last call */
  follow(state: ClusterState, ofPrincipals: readonly string[]): NamedChange {
    const [oldSets, oldOthers] = [this.#sets, this.#others];
    const [sets, others] = [state.snapshots, othersIn(state, ofPrincipals)];
    [this.#sets, this.#others] = [sets, others];
    const touched = new Set(sets.changesSince(oldSets).map(({ root }) => root));
    for (const path of others) if (!oldOthers.has(path)) touched.add(path);
    for (const path of oldOthers) if (!others.has(path)) touched.add(path);
    const was = (path: string): boolean => oldOthers.has(path) || oldSets.has(path);
    const is = (path: string): boolean => others.has(path) || sets.has(path);
    return {
      added: [...touched].filter((path) => is(path) && !was(path)),
      removed: [...touched].filter((path) => was(path) && !is(path)),
    };
  }
}

/** The paths besides the snapshot directories. If there are too many, those of the oldest loads are left out. */
function othersIn(state: ClusterState, ofPrincipals: readonly string[]): Set<string> {
  const all = new Set<string>();
  const add = (paths: Iterable<string>): void => {
    for (const path of paths) if (all.size < NAMED_MAX_COUNT) all.add(path);
  };
  const addLoad = (roots: readonly string[]): void => {
    if (roots.length <= LISTED_MAX_COUNT) add(roots);
  };
  add(state.rules.keys());
  add(ofPrincipals);
  for (const { spec } of [...state.schedules.values(), ...[...state.jobs.values()].reverse()])
    if (spec.index === undefined) addLoad(rootsOf(spec));
  for (const load of state.loadedPaths?.toReversed() ?? []) if (isProved(load)) addLoad(load.paths);
  return all;
}

/**
 * A quick test that the list of paths is unchanged. That is the usual case, because most changes of the state
 * are checkpoints of known jobs, and renewals of holds.
 */
export function namesSamePaths(before: ClusterState, next: ClusterState): boolean {
  const { jobs } = before;
  const parts = ['rules', 'loadedPaths', 'schedules'] as const;
  return (
    parts.every((part) => before[part] === next[part]) &&
    next.snapshots.changesSince(before.snapshots).every((it) => it.before && it.after) &&
    (jobs === next.jobs || [...next.jobs.keys()].every((id) => jobs.has(id)))
  );
}
