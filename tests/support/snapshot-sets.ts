/** Snapshot directories for states that no load has made. */
import type { JobId } from '../../src/base/ids.ts';
import { snapshotIdOf } from '../../src/base/model/snapshots/snapshot-path.ts';
import type {
  SnapshotRecord,
  SnapshotSet,
} from '../../src/cluster/state/snapshots/snapshot-record.ts';

/** A directory with one snapshot of one file. @param number no other snapshot may have it */
export function setOf(
  root: string,
  number: number,
  given: Partial<SnapshotRecord> = {},
): SnapshotSet {
  const jobId = `job-${String(number)}` as JobId;
  const snapshot: SnapshotRecord = {
    id: snapshotIdOf(root, number, jobId),
    number,
    jobId,
    space: `@${String(number)}.${jobId}.1.s`,
    createdAtMs: 0,
    fileCount: 1,
    bytes: 1,
    digest: number.toString(16).padStart(16, '0'),
    replicaCount: 1,
    starts: 0,
    madeBy: '',
    holders: [],
    ...given,
  };
  return { root, current: snapshot.id, snapshots: [snapshot] };
}
