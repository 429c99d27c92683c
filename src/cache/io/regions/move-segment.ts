/**
 * Moves one segment to another region of its directory and checks every block of it. The old place
 * stays valid until the new one is durable. A damaged segment is dropped instead.
 */
import { failpoint } from '../../../base/failpoint.ts';
import { READ_CHUNK_BYTES } from '../../read-budget.ts';
import {
  decodeBody,
  encodeSegmentRecord,
  type SegmentRecord,
} from '../../regions/sidecar-format.ts';
import type { CacheDirectory } from './cache-directory.ts';
import {
  copyOf,
  dropDamaged,
  recordDrop,
  recordOf,
  type SegmentCopy,
  type StoreParts,
} from '../store-parts.ts';
import type { SegmentMove } from '../../regions/reclaimed-parts.ts';
import { readBlocks } from '../file-segment-reader.ts';

interface Move extends SegmentMove<CacheDirectory> {
  readonly store: StoreParts;
}

/** @throws cache_io when the new place cannot be written. */
export async function moveSegment(move: Move): Promise<void> {
  const { id, place, store } = move;
  if (!store.table.index.isLive(id)) return;
  const copy = copyOf(store, id);
  const record = await recordOf(copy).catch(() => undefined);
  if (!record || !(await copyBlocks(move, copy, record))) {
    place.region.giveBack(place.offset, store.table.index.lengthOf(id));
    dropDamaged(store, copy, record && decodeBody(record).key);
    return;
  }
  failpoint('cache.segment.copied');
  await commitMove(move, record);
}

/** False when the source is damaged or cannot be read. */
async function copyBlocks(move: Move, copy: SegmentCopy, record: SegmentRecord): Promise<boolean> {
  const { place, directory, store } = move;
  const source = { ...record, ...decodeBody(record), ...copy };
  for (let start = 0; start < record.lengthBytes; start += READ_CHUNK_BYTES) {
    const end = Math.min(record.lengthBytes, start + READ_CHUNK_BYTES);
    const bytes = await readBlocks(source, start, end, store).catch(() => undefined);
    if (!bytes) return false;
    await directory.writeData(place.region, bytes, place.offset + start);
    store.chunks.giveBack(bytes);
  }
  return true;
}

async function commitMove(move: Move, record: SegmentRecord): Promise<void> {
  const { id, place, directory, store, remaining } = move;
  const { region, offset } = place;
  const { table } = store;
  await directory.commits.commit({
    region,
    isAboutNewData: true,
    encode: () =>
      encodeSegmentRecord(
        { ...record, ...decodeBody(record), offset, isLoaded: table.isLoaded(id) },
        { salt: region.salt, crc32c: store.crc32c },
      ),
    apply: (recordOffset) => {
      if (!table.index.isLive(id)) {
        // The segment was dropped during the move. Drop the new copy too, or it would come back
        // after a restart.
        recordDrop(store, { region, directory }, recordOffset).catch(() => undefined);
        return;
      }
      table.move(id, { slot: region.slot, offset, recordOffset });
      remaining.delete(id);
      for (const job of table.leasesOf(id)) {
        if (job === record.loadedBy) continue;
        store.leaseRecords.add({ directory, region, recordOffset, job });
      }
    },
  });
}
