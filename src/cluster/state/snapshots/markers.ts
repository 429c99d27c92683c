/**
 * The markers that a start with `ifMissing` and `snapshot` has to respect, so that it takes in no half upload. Pure.
 *
 * Only the peer that takes the request asks here. A load counts for as long as its job is listed.
 */
import { cited, shell } from '../../../base/text/shell.ts';
import { isAtOrBelow } from '../../../stores/path.ts';
import { newestJobOf, type ClusterState } from '../cluster-state.ts';
import { isActiveState, type JobRecord } from '../records/job-record.ts';
import { touches } from '../records/loaded-paths.ts';
import type { ScheduleRecord } from '../records/schedule-record.ts';
import { snapshotSetAt } from './snapshot-record.ts';

/** Those at, above and below the path whose directory has no snapshot. */
export interface Markers {
  /** The last load of each directory, if it had a marker. */
  readonly jobs: readonly JobRecord[];
  readonly schedules: readonly ScheduleRecord[];
}

export function markersAround(state: ClusterState, path: string): Markers {
  const counts = ({ spec }: JobRecord | ScheduleRecord): boolean =>
    spec.when !== undefined && touches([spec.path], path) && !snapshotSetAt(state, spec.path);
  const roots = new Set([...state.jobs.values()].filter(counts).map(({ spec }) => spec.path));
  return {
    jobs: [...roots].flatMap((root) => newestJobOf(state, { path: root }) ?? []).filter(counts),
    schedules: [...state.schedules.values()].filter(counts),
  };
}

/**
 * Why the start has to wait for somebody else. Undefined: it need not.
 * @param takesMarker it makes the snapshot of the path itself, with a marker
 */
export function whyAwaited(
  { jobs, schedules }: Markers,
  path: string,
  takesMarker: boolean,
): string | undefined {
  const job = jobs.find(
    ({ state, spec }) => state !== 'SUCCEEDED' && !(takesMarker && spec.path === path),
  );
  if (job && isActiveState(job.state))
    return `${job.spec.path} gets its first snapshot from job ${job.id}, which needs ${markerOf(job)}`;
  const schedule = schedules.find(({ spec }) => isAtOrBelow(path, spec.path));
  if (schedule)
    return `${schedule.spec.path} gets its first snapshot from the next run of schedule ${schedule.id}`;
  return (
    job &&
    `the upload may be incomplete, because job ${job.id} needs ${markerOf(job)} and is ${job.state}: its publisher goes on with ${cited(shell`ringload job retry ${job.id}`)}, or loads ${job.spec.path} without --when`
  );
}

export function markerOf({ spec }: JobRecord): string {
  return `${spec.path}/${spec.when ?? ''}`;
}
