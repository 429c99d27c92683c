/**
 * Finds out whether a load that has SUCCEEDED is still current, without a task for any file.
 *
 * The job's certificate has the sum of the digests of all records, and such a digest follows from what a
 * listing tells of a file. So the leader lists the paths and adds the digests up: an equal sum means the
 * same files in the same versions. Then each owner counts what it still has of the segments and records
 * that the job held there. If the ring is the same and all counts are those of the certificate, a new
 * job would load nothing. Files that others have brought into the caches since, and that the store has
 * deleted, are removed as a job would do it.
 *
 * Every doubt counts as a change: the job that follows decides.
 */
import type { PeerId } from '../../base/ids.ts';
import { DigestSum, recordDigestText } from '../../cache/digest.ts';
import type { ClusterState } from '../../cluster/cluster-state.ts';
import {
  sameSpec,
  wholeCopyAmong,
  type JobCheckpoint,
  type JobRecord,
} from '../../cluster/job-record.ts';
import { leaseOf, type OwnerTransport, type PassRef } from '../protocol.ts';
import { hasOneRoot } from '../listing/roots.ts';
import { compileFilters } from '../spec/file-filter.ts';
import type { JobSpec } from '../spec/spec.ts';
import type { TaskSignals } from '../task-signals.ts';
import { Attempts, type AttemptsOptions } from './attempts.ts';
import { InventorySum } from './counters.ts';
import { type Caches, DeletedFiles } from './deleted-files.ts';
import { InventoryRound } from './inventory-comparison.ts';
import { JobLister, type JobListerOptions } from './job-lister.ts';

export interface RunCheckOptions
  extends AttemptsOptions, Pick<JobListerOptions, 'stores' | 'logger'> {
  readonly state: () => ClusterState;
  readonly owners: Pick<OwnerTransport, 'inventory'>;
  /** Absent: deleted files stay. */
  readonly caches: Caches | undefined;
}

const PAGE_MAX_COUNT = 1000;

/**
 * @param spec what would be loaded now
 * @param signals their abort ends the work
 * @throws RingloadError when the store cannot be listed
 */
export async function isStillCurrent(
  job: JobRecord,
  spec: JobSpec,
  options: RunCheckOptions,
  signals: TaskSignals,
): Promise<boolean> {
  const { checkpoint, id: jobId, run, term } = job;
  const { caches, state } = options;
  if (job.state !== 'SUCCEEDED' || checkpoint?.epoch !== state().epoch) return false;
  if (spec.reload || spec.verify || !sameSpec(job.spec, spec)) return false;
  const pass = { jobId, run, term, pass: checkpoint.pass };
  const parts = { ...options, spec, signals, attempts: new Attempts(options) };
  const lister = new JobLister(parts);
  if (!(await listsTheSame(lister, spec, checkpoint))) return false;
  // After the listing, which may take long: the counts are of the time of the success.
  if (!(await holdTheSame(pass, spec, checkpoint, options))) return false;
  if (caches && !spec.keepDeleted) {
    const roots = await lister.roots();
    const removal = { ...parts, caches, roots, holder: leaseOf(pass), onRemoved: () => undefined };
    await new DeletedFiles(removal).run((after, limit) => lister.next(after, limit));
  }
  return checkpoint.epoch === state().epoch;
}

async function listsTheSame(
  lister: JobLister,
  spec: JobSpec,
  { expected }: JobCheckpoint,
): Promise<boolean> {
  const { on, segmentSizeBytes, segmented } = spec;
  // With selected peers the number of homes differs from file to file, so one copy is compared.
  const whole = on && wholeCopyAmong(Object.values(expected));
  const replicaCount = whole ? 1 : spec.replicaCount;
  const certified = new InventorySum();
  for (const sum of whole ? [whole] : Object.values(expected))
    certified.addAll(new InventorySum(sum));
  const { recordCount, recordDigest } = certified.toJSON();
  const accepts = compileFilters(spec);
  const listed = new DigestSum();
  let fileCount = 0;
  for (let after: string | undefined, isDone = false; !isDone;) {
    const page = await lister.next(after, PAGE_MAX_COUNT);
    if (page.unlisted?.some(({ isExcluded }) => !isExcluded)) return false;
    for (const object of page.objects) {
      if (!accepts(object)) continue;
      // The digest does not cover where a link leads, and rights depend on that.
      if (object.refusal || object.linkTarget) return false;
      const { path, version, sizeBytes } = object;
      listed.add(recordDigestText({ path, version, sizeBytes, segmentSizeBytes, segmented }));
      fileCount += 1;
    }
    if (fileCount * replicaCount > recordCount) return false;
    after = page.cursor ?? after;
    isDone = page.done;
  }
  // Each file has a record at each of its homes.
  const copies = new DigestSum();
  for (let copy = 0; copy < replicaCount; copy++) copies.addAll(listed);
  return fileCount * replicaCount === recordCount && copies.toString() === recordDigest;
}

async function holdTheSame(
  pass: PassRef,
  spec: JobSpec,
  { expected }: JobCheckpoint,
  { owners, state }: RunCheckOptions,
): Promise<boolean> {
  const afterFree = state().lastFree;
  const round = new InventoryRound(expected, { retryMs: 0, afterFree });
  const request = { ...pass, ...(hasOneRoot(spec) && { path: spec.path }), afterFree };
  const compare = async (peer: PeerId): Promise<void> => {
    round.mismatch(peer, await owners.inventory(peer, { ...request, hasEnded: true }));
  };
  await Promise.allSettled(round.open().map(compare));
  return round.isDone;
}
