/** Looks up and protects segments by the hashes of their keys, in memory alone. */
import { hexOfWord } from '../digest.ts';
import { LOADED, NO_ENTRY } from '../index/segment-memory.ts';
import type { SegmentTable } from '../index/segment-table.ts';
import type { HashedSegments } from '../segment-cache.ts';

export function hashedSegmentsOf(table: SegmentTable): HashedSegments {
  const { index } = table;
  return {
    find: (hash) => {
      const id = index.find(hash);
      if (id === NO_ENTRY || !(index.standingOf(id) & LOADED) || table.isRetired(id)) return;
      const digest = hexOfWord(index.digestHighOf(id)) + hexOfWord(index.digestLowOf(id));
      return { lengthBytes: index.lengthOf(id), digest, loadedBy: table.loadedByOf(id) };
    },
    protect: (hash, holder) => table.lease(index.find(hash), holder),
  };
}
