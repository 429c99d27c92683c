/** What an owner takes from the jobs in the cluster state, apart from their tasks. */
import type { JobId } from '../../../base/ids.ts';
import { isSpace } from '../../../base/model/snapshots/snapshot-path.ts';
import type { ExpectedFiles } from '../../../cache/index/eviction-order.ts';
import type { SegmentCache } from '../../../cache/segment-cache.ts';
import type { ReplicatedState } from '../../../cluster/membership/consensus/replicated-state.ts';
import type { ClusterState } from '../../../cluster/state/cluster-state.ts';
import { isActiveState, isJobActive } from '../../../cluster/state/records/job-record.ts';
import { expectedFilesOf } from '../room/expected-files.ts';

/** Calls `onChange` when a member comes or goes while a job is active. */
export function watchMembers(
  state: Pick<ReplicatedState, 'current' | 'onChange'>,
  onChange: () => void,
): void {
  const upCountOf = ({ members }: ClusterState): number =>
    [...members.values()].filter((member) => member.state === 'up').length;
  let before = state.current;
  state.onChange((next) => {
    const hasChanged = next.members !== before.members && upCountOf(next) !== upCountOf(before);
    before = next;
    if (hasChanged && [...next.jobs.values()].some((job) => isActiveState(job.state))) onChange();
  });
}

/** A restart also restores the protection of segments for jobs that have ended meanwhile. */
export function unprotectEndedJobs(
  cache: Pick<SegmentCache, 'releaseLease'> & { leaseHolders(): ReadonlySet<JobId> },
  state: ClusterState,
): void {
  for (const holder of cache.leaseHolders()) {
    if (isSpace(holder)) continue;
    if (!isJobActive(state, holder.split('/')[0] as JobId)) cache.releaseLease(holder);
  }
}

/** The cached files that the job behind a lease has yet to ask for. */
export function expectedByHolder(state: ClusterState, holder: JobId): ExpectedFiles | undefined {
  const job = state.jobs.get(holder.split('/')[0] as JobId);
  return job && expectedFilesOf(state, job.spec);
}
