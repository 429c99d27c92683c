/** What the care for snapshots knows of them and of the members. */
import type { PeerId } from '../../base/ids.ts';
import type { RepairPlacement } from '../../base/model/repair-placement.ts';
import { isSharedSpace } from '../../cache/sharing/shared-spaces.ts';
import { groupBy } from '../../base/collections/group-by.ts';
import { JOINT_SPACE, nameOf } from '../../cache/file-catalog.ts';

export interface KeptSnapshot {
  readonly root: string;
  readonly id: string;
  /** Of its records in the catalogues. */
  readonly space: string;
  readonly fileCount: number;
}

export interface SnapshotView {
  readonly self: PeerId;
  /** Those that their roots show come first. */
  readonly snapshots: () => readonly KeptSnapshot[];
  readonly placement: () => RepairPlacement;
  /** Whether the member is suspect or worse. Its copies do not count, though it may be on the ring. */
  readonly isAway: (peer: PeerId) => boolean;
}

/** Snapshots that one walk covers. */
export interface SnapshotGroup<Snapshot = KeptSnapshot> {
  /** Their records are at and below this name. */
  readonly name: string;
  readonly snapshots: readonly Snapshot[];
}

/** Those of one root that share their records are one group. */
export function groupsOf(all: readonly KeptSnapshot[]): SnapshotGroup[] {
  const byName = groupBy(all, ({ space, root: path }) => [
    isSharedSpace(space) ? nameOf({ path, space: JOINT_SPACE }) : space,
  ]);
  return Array.from(byName, ([name, snapshots]) => ({ name, snapshots }));
}
