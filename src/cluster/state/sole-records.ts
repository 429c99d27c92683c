/** Whether readers can do without the catalogue of a slow member, because other members have its records. */
import type { ClusterState } from './cluster-state.ts';
import { activeJobsAround, recordsAround, takesAllFiles } from './records/loaded-paths.ts';
import { rootsOf } from './records/job-record.ts';
import { startsDigestOf } from './snapshots/snapshot-record.ts';
import { RootSet } from './root-set.ts';

/** Changes whenever a member may have lost records, or become their owner. */
export function holdersNameOf(state: Pick<ClusterState, 'epoch' | 'members'>): string {
  return `${state.epoch} ${startsDigestOf(state)}`;
}

/**
 * Whether every record at and below the path was loaded with several copies. One load has to cover the path,
 * because the state lacks the loads of earlier releases.
 */
export function hasSeveralOwners(state: ClusterState, path: string): boolean {
  const ended = recordsAround(state, path);
  const active = activeJobsAround(state, path).map(({ spec }) => spec);
  const roots = [
    ...ended.filter(takesAllFiles).map(({ paths }) => paths),
    ...active.filter(({ index }) => index === undefined).map(rootsOf),
  ];
  return (
    ended.every(({ proof }) => proof !== undefined && proof.replicaMinCount > 1) &&
    active.every(({ replicaCount }) => replicaCount > 1) &&
    roots.some((each) => RootSet.of(each).covers(path))
  );
}
