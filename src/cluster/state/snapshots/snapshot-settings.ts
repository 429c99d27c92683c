/** How a snapshot was published, and what that means for the next load of its directory. */
import { knowsDataSets } from '../cluster-format.ts';
import type { ClusterState } from '../cluster-state.ts';
import { departedFields, settingsOf, type Asked } from '../load-fields.ts';
import {
  isActiveState,
  lineOf,
  type Departure,
  type JobRecord,
  type RecordedSpec,
  type SnapshotSettings,
} from '../records/job-record.ts';
import { countsFor, currentOf, type SnapshotRecord, publishedSetOf } from './snapshot-record.ts';
import { invalidArgument } from '../../../base/errors.ts';

/** Of a snapshot from before cluster format 10 they are known for as long as its job is listed. */
export function snapshotSettingsOf(
  { jobs }: Pick<ClusterState, 'jobs'>,
  { settings, jobId }: SnapshotRecord,
): SnapshotSettings | undefined {
  const job = settings ? undefined : jobs.get(jobId);
  return job ? settingsOf(job.spec) : settings;
}

/**
 * A request that omits the number of its snapshots has the default. It takes a higher one from the newest load of
 * its principal: an active job, or else the one that has made a snapshot.
 */
export function withKeptCount(
  state: ClusterState,
  { omitsKeptCount, ...spec }: Asked,
): RecordedSpec {
  if (!omitsKeptCount || !knowsDataSets(state)) return spec;
  return { ...spec, keepSnapshots: Math.max(spec.keepSnapshots ?? 1, keptCountOf(state, spec)) };
}

/**
 * A schedule that omits the number of its snapshots lowers none: it has the number of the schedule that it replaces, or
 * else that of a load. The peer that takes the request asks here.
 */
export function withScheduledCount<Spec extends Asked>(
  state: Pick<ClusterState, 'jobs' | 'snapshots'>,
  { omitsKeptCount, ...own }: Spec,
  replaced: RecordedSpec | undefined,
): Spec {
  const spec = own as Spec;
  if (!omitsKeptCount) return spec;
  const earlier = replaced?.keepSnapshots ?? keptCountOf(state, spec);
  return { ...spec, keepSnapshots: Math.max(spec.keepSnapshots ?? 1, earlier) };
}

/**
 * A request to publish takes each filter and the marker that it omits, unless it has `reset`. They are those of the
 * newest active publication, or else of the current snapshot. The peer that takes the request asks here.
 * @throws invalid_argument
 */
export function withRemembered<Spec extends RecordedSpec & { readonly reset?: true }>(
  state: Pick<ClusterState, 'jobs' | 'snapshots'>,
  asked: Spec,
): Spec {
  const { reset, ...own } = asked;
  const spec = own as Spec;
  if (reset || !spec.snapshot || spec.from) return spec;
  const active = lineOf(state.jobs, spec).findLast((job) => job.spec.snapshot && !job.spec.from);
  const set = publishedSetOf(state, spec.path);
  const all = set ? [...set.snapshots, currentOf(set)] : [];
  const made = all.findLast(({ imported }) => imported === undefined);
  const earlier = active ? settingsOf(active.spec) : made && snapshotSettingsOf(state, made);
  const { keepSnapshots: _, ...remembered } = earlier ?? {};
  if (spec.ignoreNew && remembered.when !== undefined) {
    throw invalidArgument(
      `${spec.path} is published with the marker ${remembered.when}, which does not go with --ignore-new: add --reset to forget its marker and its filters`,
    );
  }
  return { ...remembered, ...spec };
}

/** Of the newest load of the same principal there. 1 if there is none. */
export function keptCountOf(
  state: Pick<ClusterState, 'jobs' | 'snapshots'>,
  spec: RecordedSpec,
): number {
  const { path, owner = '' } = spec;
  const active = lineOf(state.jobs, spec).findLast(
    (job) => job.spec.snapshot && (job.spec.owner ?? '') === owner,
  );
  const made = state.snapshots.get(path)?.snapshots.findLast((it) => countsFor(spec, it));
  const earlier = active?.spec ?? (made && snapshotSettingsOf(state, made));
  return earlier?.keepSnapshots ?? 1;
}

/** From the current snapshot. Undefined: there is none, the load makes no snapshot, or either is an import. */
export function departureOf(
  state: Pick<ClusterState, 'jobs' | 'snapshots'>,
  spec: RecordedSpec,
): Departure | undefined {
  const set = spec.snapshot && !spec.from ? publishedSetOf(state, spec.path) : undefined;
  const current = set && currentOf(set);
  const settings = current && snapshotSettingsOf(state, current);
  if (!settings || current.imported !== undefined) return undefined;
  const fields = departedFields(spec, settings);
  return fields.length > 0 ? { id: current.id, settings, fields } : undefined;
}

export function departureOfJob(
  state: Pick<ClusterState, 'jobs' | 'snapshots'>,
  job: JobRecord,
): Departure | undefined {
  return isActiveState(job.state) ? departureOf(state, job.spec) : job.departure;
}
