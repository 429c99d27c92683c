/**
 * Moves one segment to another region of its directory and checks every block of it. The old place
 * stays valid until the new one is durable. A damaged segment is dropped instead.
 */
import { failpoint } from '../../../base/failpoint.ts';
import { READ_CHUNK_BYTES } from '../../read-budget.ts';
import {
  decodeBody,
  decodePath,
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
  type CacheParts,
} from '../cache-parts.ts';
import type { SegmentMove } from '../../regions/reclaimed-parts.ts';
import { readBlocks } from '../file-segment-reader.ts';

interface Move extends SegmentMove<CacheDirectory> {
  readonly cache: CacheParts;
}

/** @throws cache_io when the new place cannot be written. */
export async function moveSegment(move: Move): Promise<void> {
  const { id, place, cache } = move;
  if (!cache.table.index.isLive(id)) return;
  const copy = copyOf(cache, id);
  const indexRecord = await recordOf(copy).catch(() => undefined);
  if (!indexRecord || !(await copyBlocks(move, copy, indexRecord))) {
    place.region.giveBack(place.offset, cache.table.index.lengthOf(id));
    // The segment may be sound, and returns with its disk.
    move.directory.checkServing();
    dropDamaged(cache, copy, indexRecord && decodeBody(indexRecord).key);
    return;
  }
  failpoint('cache.segment.copied');
  await commitMove(move, indexRecord);
}

/** False when the source is damaged or cannot be read. */
async function copyBlocks(
  move: Move,
  copy: SegmentCopy,
  indexRecord: SegmentRecord,
): Promise<boolean> {
  const { place, directory, cache } = move;
  const source = { ...indexRecord, ...decodeBody(indexRecord), ...copy };
  const { lengthBytes, crc32c, blockCrc32c, offset } = source;
  const path = copy.directory.files.dataPath(copy.region);
  const copyTo = { path: directory.files.dataPath(place.region), offset: place.offset };
  if (await cache.scan({ path, offset, lengthBytes, crc32c, blockCrc32c, copyTo })) {
    directory.files.markWritten();
    return true;
  }
  for (let start = 0; start < indexRecord.lengthBytes; start += READ_CHUNK_BYTES) {
    const end = Math.min(indexRecord.lengthBytes, start + READ_CHUNK_BYTES);
    const bytes = await readBlocks(source, start, end, cache).catch(() => undefined);
    if (!bytes) return false;
    await directory.writeData(place.region, bytes, place.offset + start);
    cache.chunks.giveBack(bytes);
  }
  return true;
}

async function commitMove(move: Move, indexRecord: SegmentRecord): Promise<void> {
  const { id, place, directory, cache, remaining } = move;
  const { region, offset } = place;
  const { table } = cache;
  await directory.commits.commit({
    region,
    isAboutNewData: true,
    encode: () =>
      encodeSegmentRecord(
        { ...indexRecord, ...decodeBody(indexRecord), offset, isLoaded: table.isLoaded(id) },
        { salt: region.salt, crc32c: cache.crc32c },
      ),
    apply: (indexOffset, recordBytes) => {
      if (!table.index.isLive(id)) {
        // The segment was dropped during the move. Drop the new copy too, or it would come back
        // after a restart.
        recordDrop(cache, { region, directory }, indexOffset).catch(() => undefined);
        return;
      }
      region.paths.note(decodePath(indexRecord), indexOffset, recordBytes);
      table.move(id, { slot: region.slot, offset, indexOffset });
      remaining.delete(id);
      for (const job of table.leasesOf(id)) {
        if (job === indexRecord.loadedBy) continue;
        cache.leaseRecords.add({ directory, region, indexOffset, job });
      }
    },
  });
}
