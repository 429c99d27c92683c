/** Says that a snapshot is behind its store, and what renews it. Pure. */
import { shellWord } from '../base/text/shell-word.ts';
import type { Reason } from '../base/waits/cause.ts';
import type { ClusterState } from '../cluster/state/cluster-state.ts';
import { lineOf } from '../cluster/state/records/job-record.ts';
import {
  currentOf,
  type SnapshotRecord,
  type SnapshotSet,
} from '../cluster/state/records/snapshot-record.ts';
import { filesOf } from '../cluster/state/snapshot-ids.ts';
import { snapshotSettingsOf } from '../cluster/state/snapshot-settings.ts';
import { loadCommandOf } from './path-cause.ts';

export interface ReadSnapshot {
  readonly set: SnapshotSet;
  readonly snapshot: SnapshotRecord;
  /** The reader names it, and does not follow the directory. */
  readonly isVersioned: boolean;
}

/** @param example a name that the store has */
export function behindReason(state: ClusterState, read: ReadSnapshot, example: string): Reason {
  const { set, snapshot, isVersioned } = read;
  const { root } = set;
  const text = `asks for files that the store has, such as ${example}, but snapshot ${snapshot.id} of ${root} is behind and lacks them`;
  if (filesOf(snapshot) !== filesOf(currentOf(set)))
    return ['behind', text, 'read the current snapshot, or a new one if that lacks them too'];
  const obstacle = obstacleOf(state, set);
  if (obstacle) return ['behind', `${text}; ${obstacle}`];
  const command = commandOf(state, set) ?? 'repeat the load that has made it';
  return ['behind', text, isVersioned ? `read a new snapshot, after this: ${command}` : command];
}

/** Why no load is advised. */
function obstacleOf(state: ClusterState, set: SnapshotSet): string | undefined {
  if (lineOf(state.jobs, { path: set.root }).some(({ spec }) => spec.snapshot))
    return 'the load of the next one has not ended';
  const isScheduled = [...state.schedules.values()].some(
    ({ spec, isPaused }) => spec.snapshot && spec.path === set.root && !isPaused,
  );
  if (isScheduled) return 'its schedule has not published them yet';
  const isRolledBack = set.snapshots.some(({ number }) => number > currentOf(set).number);
  return isRolledBack ? 'a rollback has returned to it, which a load would undo' : undefined;
}

/** Undefined if the options of the snapshot are not known. */
function commandOf(state: ClusterState, set: SnapshotSet): string | undefined {
  const snapshot = currentOf(set);
  const settings = snapshotSettingsOf(state, snapshot);
  if (!settings) return undefined;
  const { when, modifiedAfterMs, modifiedBeforeMs } = settings;
  const timeOf = (flag: string, ms: number | undefined) =>
    ms !== undefined && `${flag} ${new Date(ms).toISOString()}`;
  return [
    loadCommandOf({ ...settings, path: set.root }),
    timeOf('--modified-after', modifiedAfterMs),
    timeOf('--modified-before', modifiedBeforeMs),
    '--snapshot',
    when !== undefined && `--when ${shellWord(when)}`,
    state.jobs.get(snapshot.jobId)?.spec.ignoreNew && '--ignore-new',
  ]
    .filter(Boolean)
    .join(' ');
}
