/**
 * How a directory gets its next snapshot. Every remedy that would publish one comes from here, so that none drops
 * the marker or a filter, undoes a rollback, or gets ahead of a publisher. Pure.
 */
import { REPEAT_ADVICE, type NextSnapshot } from '../../../base/model/snapshots/snapshot-risk.ts';
import type { ClusterState } from '../cluster-state.ts';
import { scheduleOfRoot } from './directory-owners.ts';
import { repeatCommandOf } from '../load-command.ts';
import { lineOf } from '../records/job-record.ts';
import { currentOf, isPublication, rankOf, type PublishedSet } from './snapshot-record.ts';
import { snapshotSettingsOf } from './snapshot-settings.ts';

type State = Pick<ClusterState, 'jobs' | 'schedules'>;

export function nextSnapshotOf(state: State, set: PublishedSet): NextSnapshot {
  const obstacle = obstacleOf(state, set);
  return obstacle ? { obstacle } : nextLoadOf(state, set);
}

function nextLoadOf(state: State, set: PublishedSet): Pick<NextSnapshot, 'command'> {
  const snapshot = currentOf(set);
  const settings = snapshotSettingsOf(state, snapshot);
  if (!settings) return {};
  const { ignoreNew } = state.jobs.get(snapshot.jobId)?.spec ?? {};
  return {
    command: repeatCommandOf({ ...settings, path: set.root, ...(ignoreNew && { ignoreNew }) }),
  };
}

/** The last clause of a message about the current snapshot. */
export function nextSnapshotText(state: State, set: PublishedSet): string {
  const { command, obstacle } = nextSnapshotOf(state, set);
  return (
    obstacle ?? (command ? `its publisher makes the next one with: ${command}` : REPEAT_ADVICE)
  );
}

function obstacleOf(state: State, set: PublishedSet): string | undefined {
  if (lineOf(state.jobs, { path: set.root }).some(({ spec }) => spec.snapshot))
    return 'the load of the next snapshot has not ended';
  const newest = set.snapshots.findLast(({ imported }) => imported === undefined);
  if (newest?.isStaged) return `snapshot ${newest.id} is staged, and is not promoted yet`;
  const schedule = scheduleOfRoot(state, set.root);
  if (schedule && !schedule.isPaused) return 'its schedule has not published the next snapshot yet';
  const current = currentOf(set);
  if (current.imported !== undefined)
    return "it is an import, which 'ringload load --from' with its lock file makes whole again";
  const isRolledBack =
    schedule ?? set.snapshots.some((it) => isPublication(it) && rankOf(it) > rankOf(current));
  return isRolledBack ? 'a rollback is in force, which a load would undo' : undefined;
}
