/** A load that keeps its data claims each page of its listing from its owner's limit: `cluster/state/pin-record.ts`. */
import type { JobId } from '../../../base/ids.ts';
import type { LimitsOf } from '../../../base/principal-limits.ts';
import type { ClusterState } from '../../../cluster/state/cluster-state.ts';
import type { Command } from '../../../cluster/state/commands.ts';
import { copyCountOf, keepsData } from '../../../cluster/state/kept-bytes.ts';
import type { JobSpec } from '../spec/spec.ts';

/** Undefined: the job need not claim anything. Else it is given the bytes of one copy. */
export function claimOf(
  state: ClusterState,
  { jobId, run }: { readonly jobId: JobId; readonly run: number },
  limitsOf: LimitsOf,
): ((listedBytes: number) => Command) | undefined {
  const job = state.jobs.get(jobId);
  if (job?.spec.owner === undefined || limitsOf(job.spec.owner)?.maxKept === undefined) {
    return undefined;
  }
  if ((job.spec as JobSpec).metadataOnly || !keepsData(state, job)) return undefined;
  const copyCount = copyCountOf(state, job.spec);
  return (listedBytes) => ({ kind: 'job.claim', jobId, run, bytes: listedBytes * copyCount });
}
