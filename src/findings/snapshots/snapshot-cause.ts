/** Says that a snapshot is behind its store, and what renews it. Pure. */
import { REPEAT_ADVICE } from '../../base/model/snapshots/snapshot-risk.ts';
import type { Reason } from '../../base/waits/cause.ts';
import type { ClusterState } from '../../cluster/state/cluster-state.ts';
import { nextSnapshotOf } from '../../cluster/state/snapshots/next-snapshot.ts';
import {
  currentOf,
  type SnapshotRecord,
  type PublishedSet,
} from '../../cluster/state/snapshots/snapshot-record.ts';
import { filesOf } from '../../cluster/state/snapshots/snapshot-ids.ts';

export interface ReadSnapshot {
  readonly set: PublishedSet;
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
  const { obstacle, command = REPEAT_ADVICE } = nextSnapshotOf(state, set);
  if (obstacle) return ['behind', `${text}; ${obstacle}`];
  return ['behind', text, isVersioned ? `read a new snapshot, after this: ${command}` : command];
}
