/**
 * Which writes lie on top of a snapshot. A write through a peer up to 0.9.0 does, if the snapshot lacks it. Readers of
 * the published directory then get that file as the store has it, until the directory is published again.
 */
import { fileAfter, type Change, type ChangeLog } from '../../cluster/state/records/changes.ts';
import type { SnapshotRecord } from '../../cluster/state/snapshots/snapshot-record.ts';

/** When the store was listed for a snapshot. */
export type SnapshotTime = Pick<SnapshotRecord, 'number' | 'afterChange'>;

export interface Write extends Pick<Change, 'number' | 'result'> {
  /** `lastSnapshot` of the state. That snapshot and earlier ones may lack the write. Absent: 0. */
  readonly afterSnapshot?: number;
}

/**
 * What the log keeps of the folded writes of a path: the numbers of the newest one. From cluster format 10 on it
 * has the change number too, and whether the store has confirmed that the file is deleted.
 */
export type LaterWrite = readonly [
  path: string,
  afterSnapshot: number,
  number?: number,
  isDeleted?: true,
];

export interface KeptWrites {
  /** The files of folded writes that a snapshot lacks, by path. */
  readonly laterFiles: readonly LaterWrite[];
  /** Directories in which any file may be such a one. */
  readonly laterTrees: readonly LaterWrite[];
}

export function keptIn(log: ChangeLog): KeptWrites {
  return log as ChangeLog & KeptWrites;
}

/** The one rule: a snapshot has the writes that had ended when its load was submitted, or listed the store. */
export function isLaterThan(snapshot: SnapshotTime, { number, afterSnapshot = 0 }: Write): boolean {
  return afterSnapshot >= snapshot.number && number > (snapshot.afterChange ?? 0);
}

/** Without its number, a write may be the newest of all. */
export function writeOf([, afterSnapshot, number = Infinity, isDeleted]: LaterWrite): Write {
  return {
    number,
    afterSnapshot,
    ...(isDeleted && { result: { afterChange: number, file: null } }),
  };
}

/** @param writes all of one path, in the order of the log */
export function folded(path: string, writes: readonly Write[]): LaterWrite {
  const afterSnapshot = writes.reduce((most, it) => Math.max(most, it.afterSnapshot ?? 0), 0);
  const { number = Infinity } = writes.at(-1) ?? {};
  if (number === Infinity) return [path, afterSnapshot];
  return fileAfter(writes) === null
    ? [path, afterSnapshot, number, true]
    : [path, afterSnapshot, number];
}
