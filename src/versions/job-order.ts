/** Orders jobs by when they have loaded, so that two records of a file can be compared. */
import type { ClusterState } from '../cluster/state/cluster-state.ts';
import type { JobOrder } from './record-order.ts';

/** @param positionsOf gives each job whose passes have no numbers a position, counted from 0 */
export function jobOrderOf(
  state: () => ClusterState,
  positionsOf: (jobs: ClusterState['jobs']) => JobOrder | undefined,
): JobOrder {
  let seen: ClusterState['jobs'] | undefined;
  let positionOf: JobOrder | undefined;
  return (job) => {
    const { jobs } = state();
    const number = jobs.get(job)?.numbers?.last;
    if (number !== undefined) return number;
    if (jobs !== seen) {
      seen = jobs;
      positionOf = positionsOf(jobs);
    }
    const position = positionOf?.(job);
    return position === undefined ? undefined : -1 / (position + 2);
  };
}
