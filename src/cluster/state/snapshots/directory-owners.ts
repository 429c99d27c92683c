/**
 * Who owns a snapshot directory. Only its owner or an admin publishes it, rolls it back, or removes it.
 *
 * A directory belongs to the first who publishes or stages it, from the submit of that load or schedule on, until an
 * admin hands it over. What was published without a token has no owner, and goes to its next publisher.
 */
import { cited, shell } from '../../../base/text/shell.ts';
import { TEAMS_FORMAT } from '../cluster-format.ts';
import type { ClusterState } from '../cluster-state.ts';
import { mayPublish, type RecordedSpec } from '../records/job-record.ts';
import type { ScheduleRecord } from '../records/schedule-record.ts';
import {
  currentOf,
  isPublished,
  publishedSetOf,
  snapshotJobs,
  type SnapshotSet,
} from './snapshot-record.ts';
import { isPrincipal } from '../shares.ts';

/** Before its format, who has made the first snapshot, for as long as it has one there, and then the oldest one. */
export function ownerOf({ format }: Pick<ClusterState, 'format'>, set: SnapshotSet): string {
  const { owner, snapshots } = set;
  if (format >= TEAMS_FORMAT) return owner ?? '';
  return (snapshots.find(({ madeBy }) => madeBy === owner) ?? snapshots[0])?.madeBy ?? '';
}

/** The owner once this principal has published the directory. @param set undefined: it is new */
export function ownerAfter(state: ClusterState, set: SnapshotSet | undefined, by: string): string {
  if (!set) return by;
  const owner = ownerOf(state, set);
  return state.format < TEAMS_FORMAT || isPrincipal(owner) ? owner : by;
}

/** Why the principal of the load may not publish its directory, unless it is an admin. Undefined: it may. */
export function whyNotOwner(state: ClusterState, spec: RecordedSpec): string | undefined {
  const { path, owner: by = '' } = spec;
  const set = publishedSetOf(state, path);
  // An import publishes only a directory without a current snapshot.
  const publishes = (load: RecordedSpec): boolean => mayPublish(load) && !(load.from && set);
  if (state.format < TEAMS_FORMAT || !publishes(spec)) return undefined;
  const jobs = snapshotJobs(state).filter((job) => job.spec.path === path && publishes(job.spec));
  const planned = [...jobs, scheduleOfRoot(state, path)].map((each) => each?.spec.owner);
  const owner = [state.snapshots.get(path)?.owner, ...planned].find(isPrincipal);
  if (owner === undefined || owner === by) return undefined;
  const text = `${by} may not publish ${path}: only its owner ${owner} or an admin may`;
  if (!set) return text;
  return `${text}; an admin hands it over with ${cited(shell`ringload snapshot hand-over ${path} ${by}`)}`;
}

/** At the change to `TEAMS_FORMAT`. The owner so far is often just the first job that has read the directory. */
export function withPublishersAsOwners(state: ClusterState): ClusterState {
  const scheduled = new Map(
    [...state.schedules.values()].flatMap(({ spec }) =>
      spec.snapshot ? [[spec.path, spec.owner]] : [],
    ),
  );
  const snapshots = state.snapshots
    .values()
    .filter(isPublished)
    .reduce((sets, set) => {
      const ofSchedule = scheduled.get(set.root);
      const owner = isPrincipal(ofSchedule) ? ofSchedule : currentOf(set).madeBy;
      return owner === set.owner ? sets : sets.with({ ...set, owner });
    }, state.snapshots);
  return { ...state, snapshots };
}

/** The schedule that publishes the directory. */
export function scheduleOfRoot(
  { schedules }: Pick<ClusterState, 'schedules'>,
  root: string,
): ScheduleRecord | undefined {
  return schedules.values().find(({ spec }) => spec.snapshot && spec.path === root);
}
