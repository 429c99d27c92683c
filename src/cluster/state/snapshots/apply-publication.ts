/** Makes a snapshot the current one: at the end of its load, or when it is promoted. */
import { unfiltered, withAgesOnly } from '../../../base/model/load-filters.ts';
import { snapshotIdOf } from '../../../base/model/snapshots/snapshot-path.ts';
import { DECISIONS_FORMAT, knowsDataSets, skipsRepeats, TEAMS_FORMAT } from '../cluster-format.ts';
import type { ClusterState } from '../cluster-state.ts';
import type { CommandOf } from '../commands.ts';
import { snapshotCopiesOf } from '../inherited-copies.ts';
import { settingsOf, storedSettingsOf } from '../load-fields.ts';
import { LOADS_FORMAT } from '../records/changes.ts';
import type { Departure, JobRecord, RecordedSpec } from '../records/job-record.ts';
import { SHARES_FORMAT } from '../shares.ts';
import { withImport } from './apply-import.ts';
import { withSet, withStep, withSurplus } from './apply-snapshot.ts';
import { ownerAfter, scheduleOfRoot } from './directory-owners.ts';
import { rejectedBeside } from './rejected-files.ts';
import { filesOf, nextId } from './snapshot-ids.ts';
import {
  countsFor,
  currentOf,
  inOrderOfKeeping,
  isPublished,
  publishedSetOf,
  rankOf,
  spaceOfPass,
  startsDigestOf,
  type IdSeries,
  type PublishedSet,
  type SnapshotRecord,
} from './snapshot-record.ts';

/** The verdict of a load that has found the files of a snapshot. */
export type Verdict = CommandOf<'job.finish'> & Required<Pick<CommandOf<'job.finish'>, 'listed'>>;

export interface Made {
  readonly snapshot: SnapshotRecord;
  /** Those of its directory, with its id. */
  readonly series: readonly IdSeries[];
}

/**
 * Makes the snapshot of a job that has SUCCEEDED the current one. A run of a schedule or a follow-up that has
 * found the files of the current snapshot renews it, so that such runs push out no other. A principal
 * renews and pushes out only what it has made itself, but a schedule also renews a publication by hand, which
 * stays that of its maker.
 */
export function publish(state: ClusterState, job: JobRecord, verdict: Verdict): ClusterState {
  const { spec, scheduleId } = job;
  const { listed, checkpoint } = verdict;
  if (spec.from) {
    const space = spaceOfPass(job, checkpoint.pass) ?? '';
    const made = withImport(state, job, space, {
      ...verdict,
      listed: filesBy(state, job, verdict),
    });
    const next = withSet(state, made.set);
    return made.set.current === made.id ? withStep(next, spec.path) : next;
  }
  const set = publishedSetOf(state, spec.path);
  const current = set && currentOf(set);
  const hasSameFiles = knowsDataSets(state)
    ? current && filesOf(current) === filesOf(listed)
    : current?.digest === listed.digest;
  const renewsAny = state.format >= TEAMS_FORMAT && scheduleId !== undefined;
  const isSame =
    hasSameFiles &&
    current &&
    (renewsAny ? current.imported === undefined : countsFor(spec, current));
  const renewed = (scheduleId ?? job.follows) && isSame ? current : undefined;
  const made = madeBy(state, job, verdict, renewed);
  const { departure } = state.jobs.get(job.id) ?? {};
  const followed = scheduleId === undefined ? withScheduleAfter(state, spec, departure) : state;
  // A promotion may have taken its number as a rank, or have come while the load ran.
  const isOvertaken = set?.snapshots.some(({ rank = 0 }) => rank >= rankOf(made.snapshot));
  return isOvertaken && !renewed
    ? withNewestCurrent(followed, spec, made)
    : withCurrent(followed, spec, made);
}

function filesBy({ claims }: ClusterState, { id }: JobRecord, { listed }: Verdict) {
  const { shared } = claims.find(({ jobId }) => jobId === id) ?? {};
  return { ...listed, ...(shared && { shared }) };
}

/** The snapshot of a load that is no import. @param renewed it has the same files, and gets the new records */
export function madeBy(
  state: ClusterState,
  job: JobRecord,
  verdict: Verdict,
  renewed: SnapshotRecord | undefined,
): Made {
  const { checkpoint, atMs, afterChange } = verdict;
  const { spec, snapshotNumber: number = 0, id: jobId } = job;
  const set = state.snapshots.get(spec.path);
  const content = {
    number,
    jobId,
    space: spaceOfPass(job, checkpoint.pass) ?? '',
    ...filesBy(state, job, verdict),
    ...(knowsDataSets(state) && afterChange !== undefined && { afterChange }),
    ...snapshotCopiesOf(state, job, isPublished(set) ? currentOf(set) : undefined),
    starts: startsDigestOf(state),
    madeBy: renewed?.madeBy ?? spec.owner ?? '',
    ...(knowsDataSets(state) && { settings: storedSettingsOf(state, spec) }),
  };
  const next = set && !renewed && knowsDataSets(state) ? nextId(set, content) : undefined;
  const { tags, predecessor, rank } = renewed ?? {};
  const snapshot = {
    id: renewed?.id ?? next?.id ?? snapshotIdOf(spec.path, number, jobId),
    createdAtMs: renewed?.createdAtMs ?? atMs,
    ...content,
    holders: renewed?.holders ?? [],
    ...(tags && { tags }),
    ...(predecessor && state.format >= LOADS_FORMAT && { predecessor }),
    ...(rank !== undefined && { rank }),
  };
  return { snapshot, series: next?.series ?? set?.series ?? [] };
}

/** As {@link withCurrent}, for a snapshot whose id may not show that it is the newest publication. */
export function withNewestCurrent(
  state: ClusterState,
  spec: RecordedSpec,
  made: Made,
): ClusterState {
  const rank = 1 + Math.max(0, ...(state.snapshots.get(spec.path)?.snapshots.map(rankOf) ?? []));
  return withCurrent(state, spec, { ...made, snapshot: { ...made.snapshot, rank } });
}

/** Switches the readers, and pushes out the snapshots beyond the number that the load keeps. */
function withCurrent(state: ClusterState, spec: RecordedSpec, made: Made): ClusterState {
  const { path: root, keepSnapshots: keepCount = 1, owner: by = '' } = spec;
  const { snapshot, series } = made;
  const { id } = snapshot;
  const set = state.snapshots.get(root);
  const current = isPublished(set) ? currentOf(set) : undefined;
  const wayBack =
    isPublished(set) && skipsRepeats(state) ? beforeRepeats(set, snapshot.digest) : undefined;
  const predecessor =
    state.format >= LOADS_FORMAT && id !== current?.id && (wayBack ?? current)?.id;
  // Its versioned path may have readers, and it takes no room of its own.
  const uncounted = wayBack && keepCount > 1 && current;
  const all = [
    ...(set?.snapshots.filter((each) => each.id !== id) ?? []),
    { ...snapshot, ...(predecessor && { predecessor }) },
  ];
  const own = all.filter((each) => countsFor(spec, each));
  const surplus = inOrderOfKeeping({ current: id, snapshots: all })
    .filter((each) => own.includes(each) && each !== uncounted)
    .slice(keepCount);
  const snapshots = all.map((each) =>
    own.includes(each) ? withSurplus(each, surplus.includes(each)) : each,
  );
  const owner = state.format >= SHARES_FORMAT && { owner: ownerAfter(state, set, by) };
  const next = { root, current: id, ...owner, snapshots, series, ...rejectedBeside(set, snapshot) };
  return withStep(withSet(state, next), root);
}

/** What the directory's schedule takes from a publication by hand. */
export function withScheduleAfter(
  state: ClusterState,
  spec: RecordedSpec,
  departure: Departure | undefined,
): ClusterState {
  const raised = withRaisedSchedule(state, spec);
  const isChange = departure?.fields.some((name) => name !== 'when');
  return isChange ? withRefilteredSchedule(raised, spec) : raised;
}

/** The owner's schedule takes a higher number of snapshots. Otherwise its next run would remove them. */
function withRaisedSchedule(state: ClusterState, spec: RecordedSpec): ClusterState {
  const { path, owner, keepSnapshots = 1 } = spec;
  const schedule = state.format >= TEAMS_FORMAT ? scheduleOfRoot(state, path) : undefined;
  if (!schedule || schedule.spec.owner !== owner) return state;
  if (keepSnapshots <= (schedule.spec.keepSnapshots ?? 1)) return state;
  const raised = { ...schedule, spec: { ...schedule.spec, keepSnapshots } };
  return { ...state, schedules: new Map(state.schedules).set(raised.id, raised) };
}

/** The schedule takes filters that have changed. Otherwise its next run would change them back. */
function withRefilteredSchedule(state: ClusterState, spec: RecordedSpec): ClusterState {
  const schedule = state.format >= DECISIONS_FORMAT ? scheduleOfRoot(state, spec.path) : undefined;
  if (!schedule) return state;
  const { when: _, keepSnapshots: _count, ...filters } = withAgesOnly(settingsOf(spec));
  const refiltered = { ...unfiltered(schedule.spec), ...filters };
  const next = { ...schedule, spec: refiltered, revision: schedule.revision + 1 };
  return { ...state, schedules: new Map(state.schedules).set(next.id, next) };
}

/** The snapshot with other files that a rollback returns to, if a load has only repeated the current one. */
function beforeRepeats(set: PublishedSet, digest: string): SnapshotRecord | undefined {
  const current = currentOf(set);
  if (current.digest !== digest) return undefined;
  return set.snapshots.find((each) => each.id === current.predecessor && each.digest !== digest);
}
