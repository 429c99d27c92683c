/** What the care for snapshots knows of them and of the members. */
import type { PeerId } from '../../base/ids.ts';
import type { Copies } from '../../base/model/copies.ts';
import type { Owners } from '../../base/model/placement.ts';
import type { RepairPlacement } from '../../base/model/repair-placement.ts';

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

/** Whether every segment of the file is meant to be on two peers or more. */
export function hasSecondCopy({ replicaCount, on }: Copies, placement: Owners): boolean {
  return replicaCount > 1 || (on !== undefined && (placement.selected?.(on).length ?? 0) > 1);
}
