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
import { TIME_LIMITS } from '../../../base/model/load-filters.ts';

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
  // A window that moves is no departure.
  const moved: readonly string[] = TIME_LIMITS.filter(
    ({ age }) => settings[age] !== undefined && settings[age] === spec[age],
  ).map(({ time }) => time);
  const fields = departedFields(spec, settings).filter((name) => !moved.includes(name));
  return fields.length > 0 ? { id: current.id, settings, fields } : undefined;
}

export function departureOfJob(
  state: Pick<ClusterState, 'jobs' | 'snapshots'>,
  job: JobRecord,
): Departure | undefined {
  return isActiveState(job.state) ? departureOf(state, job.spec) : job.departure;
}
