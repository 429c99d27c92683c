/**
 * Orders loads that each fit into the caches, but not together. Pure.
 *
 * An owner that finds its cache full names the *rivals*, whose leases hold room there. The last of these jobs by
 * priority and age yields: its run ends, and the next one waits without a place. A load without rivals fails.
 *
 * No load waits for one that has stalled for a minute, or longer after several runs. A load with a surplus
 * (`owner/surplus-leases.ts`) takes no room from another principal, and one with `fit` and no size takes none at
 * all.
 */
import type { JobId } from '../../../base/ids.ts';
import type { ClusterState } from '../../../cluster/state/cluster-state.ts';
import { isActiveState, type JobRecord } from '../../../cluster/state/records/job-record.ts';
import type { RoomRivals } from '../protocol.ts';
import { JOB_PRIORITIES } from '../spec/spec.ts';

/** The active job to which this one has yielded. */
export function roomTakerOf({ jobs }: ClusterState, job: JobRecord): JobRecord | undefined {
  const taker = job.waitsFor && jobs.get(job.waitsFor);
  return taker && isActiveState(taker.state) && isActiveState(job.state) ? taker : undefined;
}

/**
 * Undefined if room is on its way already.
 * @param standsStill such a rival yields to any load, and so does a load beyond the limit of its principal
 */
export function nextYield(
  { jobs }: ClusterState,
  id: JobId,
  { rivals, hasSurplus }: RoomRivals,
  standsStill: (job: JobRecord) => boolean,
): { readonly job: JobRecord; readonly to: JobId } | undefined {
  const asking = jobs.get(id);
  const all = [...jobs.values()].filter(
    (job) =>
      (job === asking || rivals.includes(job.id)) && isActiveState(job.state) && !job.waitsFor,
  );
  if (!asking || all.length <= rivals.length) return undefined;
  const classOf = (job: JobRecord): number =>
    job !== asking && standsStill(job)
      ? 2
      : Number(hasSurplus && job.spec.owner === asking.spec.owner);
  const rankOf = ({ spec }: JobRecord): number => JOB_PRIORITIES.indexOf(spec.priority ?? 'medium');
  // The sort is stable, and the state has the jobs in the order of their submission.
  const [job, before] = all
    .sort((a, b) => classOf(a) - classOf(b) || rankOf(a) - rankOf(b))
    .reverse();
  return job && before && { job, to: job === asking ? before.id : id };
}
