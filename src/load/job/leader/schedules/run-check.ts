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
import type { PeerId } from '../../../../base/ids.ts';
import { withAgesOnly } from '../../../../base/model/load-filters.ts';
import { DigestSum } from '../../../../cache/digest.ts';
import type { ClusterState } from '../../../../cluster/state/cluster-state.ts';
import {
  sameSpec,
  wholeCopyAmong,
  type JobCheckpoint,
  type JobRecord,
  withCopies,
} from '../../../../cluster/state/records/job-record.ts';
import { leaseOf, type OwnerTransport, type PassRef } from '../../protocol.ts';
import { commonRootOf } from '../../listing/roots.ts';
import type { JobSpec } from '../../spec/spec.ts';
import type { TaskSignals } from '../../task-signals.ts';
import { Attempts, type AttemptsOptions } from '../attempts.ts';
import { InventorySum } from '../progress/counters.ts';
import { type Caches, DeletedFiles } from '../deleted-files.ts';
import { InventoryRound } from '../run/inventory-comparison.ts';
import { JobLister, type JobListerOptions } from '../job-lister.ts';
import { sumListing, type Listed } from '../../snapshots/settled-listing.ts';
import { compileFilters } from '../../spec/file-filter.ts';
import {
  currentOf,
  foundStagedBy,
  publishedSetOf,
} from '../../../../cluster/state/snapshots/snapshot-record.ts';
import type { RingView } from '../../../../cluster/membership/ring-view.ts';
import type { RangeMemory } from '../../../../versions/ranges/range-memory.ts';
import type { ListPage } from '../../../../stores/under-store.ts';

export interface RunCheckOptions
  extends AttemptsOptions, Pick<JobListerOptions, 'stores' | 'logger' | 'splits' | 'keeper'> {
  readonly ranges: RangeMemory;
  readonly ring: Pick<RingView, 'placement'>;
  readonly state: () => ClusterState;
  readonly owners: Pick<OwnerTransport, 'inventory'>;
  /** Absent: deleted files stay. */
  readonly caches: Caches | undefined;
}

export interface CheckedRun {
  /** The last one of the schedule. */
  readonly job: JobRecord;
  /** What would be loaded now. */
  readonly spec: JobSpec;
  readonly onPage: (
    after: string | undefined,
    page: ListPage,
    commits: JobLister['commits'],
  ) => void;
}

/**
 * @param signals their abort ends the work
 * @throws RingloadError when the store cannot be listed
 */
export async function isStillCurrent(
  { job, spec: asked, onPage }: CheckedRun,
  options: RunCheckOptions,
  signals: TaskSignals,
): Promise<boolean> {
  const { checkpoint, id: jobId, run, term } = job;
  const { caches, state, ranges, ring } = options;
  if (job.state !== 'SUCCEEDED' || checkpoint?.epoch !== state().epoch) return false;
  const ran = job.spec as JobSpec;
  const [before, now] = [withCopies(ran, job.ownCopies ?? ran), withCopies(asked, asked)];
  const isSame = sameSpec(withAgesOnly(before), withAgesOnly(now));
  // An age means a later time by now, so the window may have other files.
  const spec = withCopies({ ...ran, ...asked }, ran);
  if (spec.reload || spec.verify || !isSame) return false;
  if (spec.snapshot && !isOutcomeInForce(state(), job)) return false;
  const pass = { jobId, run, term, pass: checkpoint.pass };
  const parts = { ...options, spec, signals, attempts: new Attempts(options) };
  const lister = new JobLister(parts);
  lister.onPage = (after, page) => onPage(after, page, lister.commits);
  // Rights depend on the target of a link, which no digest has.
  const listed = await sumListing(
    { spec, lister, ranges, accepts: compileFilters(spec), placement: ring.placement(true) },
    ({ refusal, linkTarget, isUnversioned }) => !!refusal || !!linkTarget || !!isUnversioned,
  );
  lister.onPage = undefined;
  if (!listed || !isCertified(listed, spec, checkpoint)) return false;
  // After the listing, which may take long: the counts are of the time of the success.
  if (!(await holdTheSame(pass, spec, checkpoint, options))) return false;
  if (caches && !spec.keepDeleted) {
    const roots = await lister.roots();
    const removal = { ...parts, caches, roots, holder: leaseOf(pass), onRemoved: () => undefined };
    await new DeletedFiles(removal).run((after, limit) => lister.next(after, limit));
  }
  return checkpoint.epoch === state().epoch;
}

/** A load by hand may have published other files since, and a staged snapshot may be promoted or gone. */
function isOutcomeInForce(state: ClusterState, job: JobRecord): boolean {
  const set = publishedSetOf(state, job.spec.path);
  return foundStagedBy(state, job) !== undefined || (!!set && currentOf(set).jobId === job.id);
}

/** Whether the files of the listing are those whose records the certificate counts. */
function isCertified(total: Listed, spec: JobSpec, { expected, guests }: JobCheckpoint): boolean {
  // With selected peers the number of homes differs from file to file, so one copy is compared.
  const whole = spec.on && !guests?.selectsNoMember && wholeCopyAmong(Object.values(expected));
  const replicaCount = whole ? 1 : spec.replicaCount;
  const certified = new InventorySum();
  for (const sum of whole ? [whole] : Object.values(expected))
    certified.addAll(new InventorySum(sum));
  const { recordCount, recordDigest } = certified.toJSON();
  // Each file has a record at each of its homes.
  const copies = new DigestSum();
  for (let copy = 0; copy < replicaCount; copy++) copies.add(total.digest);
  return total.fileCount * replicaCount === recordCount && copies.toString() === recordDigest;
}

async function holdTheSame(
  pass: PassRef,
  spec: JobSpec,
  { expected, indexWithin }: JobCheckpoint,
  { owners, state }: RunCheckOptions,
): Promise<boolean> {
  const afterFree = state().lastFree;
  const round = new InventoryRound(expected, { retryMs: 0, afterFree });
  const request = { ...pass, path: commonRootOf(spec, indexWithin), afterFree };
  const compare = async (peer: PeerId): Promise<void> => {
    round.mismatch(peer, await owners.inventory(peer, { ...request, hasEnded: true }));
  };
  await Promise.allSettled(round.open().map(compare));
  return round.isDone;
}
