/** Makes the files that a pass holds at this owner the owner's part of a snapshot. */
import { RingloadError } from '../../../base/errors.ts';
import { leaseOf, type JobId } from '../../../base/ids.ts';
import type { FileRecord } from '../../../cache/file-catalog.ts';
import { segmentKeysOf, type SegmentKey } from '../../../cache/segment-cache.ts';
import type { SnapshotRecords } from '../../../cache/snapshots/snapshot-records.ts';
import type { FreezeRequest } from '../protocol.ts';

/** @throws conflict */
export async function freezePass(
  {
    snapshotRecords,
    cache,
  }: {
    readonly snapshotRecords: Pick<SnapshotRecords, 'freeze'>;
    readonly cache: { leasesOf(key: SegmentKey): readonly JobId[] };
  },
  request: FreezeRequest,
): Promise<void> {
  const { space, root, copies, sum } = request;
  const holder = leaseOf(request);
  const isHeld = (file: FileRecord): boolean => {
    for (const key of segmentKeysOf(file))
      if (cache.leasesOf(key).some((it) => it === holder || it === space)) return true;
    return false;
  };
  if (space && (await snapshotRecords.freeze({ space, root, copies, sum, holder, isHeld }))) return;
  const message = `no snapshot of ${root} was made: writes or other loads keep changing its cached files`;
  throw new RingloadError('conflict', message);
}
