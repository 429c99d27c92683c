/**
 * The number of a pass, and which records the pass may replace. A pass that began after another one had ended
 * has seen the store later, so its version wins. If two passes overlap in time, either may have seen a given
 * file later, so the store has to decide.
 */
import type { JobId } from '../../base/ids.ts';
import type { ClusterState } from '../../cluster/state/cluster-state.ts';
import { reachOf } from '../../cluster/state/records/guests.ts';
import { activeJobsIn } from '../../cluster/state/records/job-record.ts';
import { RootSearch } from '../../cluster/state/root-set.ts';
import type { FileRecord } from '../../cache/file-catalog.ts';
import { withFirstNumber } from '../record-order.ts';

export interface PassNumber {
  /** The number of the pass in the log of changes. */
  readonly own: number;
  /** Every pass with a number below this had ended when this pass began, or loads other files. */
  readonly overlapsFrom: number;
}

/** The number of the newest pass of a job. The state must be from before that pass has listed anything. */
export function passNumberOf({ jobs }: Pick<ClusterState, 'jobs'>, id: JobId): PassNumber {
  const job = jobs.get(id);
  const own = job?.numbers?.last ?? 0;
  const reach = job ? reachOf(job.spec) : [];
  const search = new RootSearch(reach);
  let overlapsFrom = own;
  for (const other of activeJobsIn(jobs)) {
    if (other === job || !other.numbers) continue;
    const paths = reachOf(other.spec);
    if (reach.includes('') || paths.includes('') || search.overlaps(paths))
      overlapsFrom = Math.min(overlapsFrom, other.numbers.first);
  }
  return { own, overlapsFrom };
}

/** Whether the store has to decide between a known record and the version of a pass. */
export function isContested(
  known: FileRecord,
  { version }: FileRecord,
  overlapsFrom = Infinity,
): boolean {
  return known.version !== version && (known.loadNumber ?? -1) >= overlapsFrom;
}

/**
 * Gives the record whose version the store has confirmed a higher number than its rival, so that it wins at
 * every peer.
 */
export function outranking(record: FileRecord, { loadNumber = 0 }: FileRecord): FileRecord {
  const own = record.loadNumber ?? 0;
  return withFirstNumber({ ...record, loadNumber: Math.max(own, loadNumber + 1) }, own);
}
